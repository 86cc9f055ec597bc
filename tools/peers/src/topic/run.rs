//! One round of one system.

use std::io;
use std::time::{Duration, Instant};

use cpu_time::ProcessTime;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::Error;
use crate::runtime::tokio;

/// Time between the start of a system and its first message.
const WARM_UP: Duration = Duration::from_secs(1);

/// Timeout of a round.
const LIMIT: Duration = Duration::from_mins(5);

/// The parameters of a round.
#[derive(Clone, Copy, Debug)]
pub(super) struct Task {
    pub(super) subscribers: usize,
    pub(super) messages: u32,
    /// Bytes of a message.
    pub(super) payload: usize,
    /// The maximum datagram size of gossip's nodes.
    pub(super) datagram_budget: usize,
}

/// The result of a round.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    pub(super) messages_per_second: f64,
    /// CPU of the process, user and system, for each message that a subscriber reads.
    pub(super) cpu_us: f64,
    /// Datagrams that all nodes send for each message that a subscriber reads, if the system counts them.
    pub(super) datagrams: Option<f64>,
}

/// The tasks that read the messages. Each ends with its last one.
pub(super) type Subscribers = JoinSet<io::Result<()>>;

/// The node of a system that publishes. The system runs until it is dropped.
pub(super) trait Publisher: Send + 'static {
    /// Publishes a message, once there is room.
    fn publish(&mut self, payload: &[u8]) -> impl Future<Output = io::Result<()>> + Send;

    /// Returns the datagrams that all nodes have sent, acks included, if the system counts them.
    fn datagrams_sent(&self) -> Option<u64> {
        None
    }
}

/// The messages that one subscriber has read.
pub(super) struct Inbox {
    is_read: Vec<bool>,
    count: usize,
}

impl Inbox {
    pub(super) fn new(task: Task) -> Self {
        Self { is_read: vec![false; task.messages as usize], count: 0 }
    }

    /// Records a message, which begins with its number.
    pub(super) fn read(&mut self, payload: &[u8]) -> io::Result<()> {
        let number = payload.first_chunk().map(|number| u32::from_le_bytes(*number));
        match number.and_then(|number| self.is_read.get_mut(number as usize)) {
            Some(is_read) if !*is_read => *is_read = true,
            _ => return Err(io::Error::other("a message came twice, or is none of this round")),
        }
        self.count += 1;
        Ok(())
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    pub(super) fn is_complete(&self) -> bool {
        self.count == self.is_read.len()
    }
}

/// Starts a system on a runtime of its own, and measures until all subscribers have read all messages.
pub(super) fn run<P: Publisher>(
    task: Task,
    start: impl AsyncFnOnce(Task, &mut Subscribers) -> Result<P, Error>,
) -> Result<Run, Error> {
    let round = async {
        let mut subscribers = Subscribers::new();
        let publisher = start(task, &mut subscribers).await?;
        sleep(WARM_UP).await;
        let sent_before = publisher.datagrams_sent();
        let begin = Instant::now();
        let cpu = ProcessTime::now();
        // The publisher stays until the end, because it may have to retransmit.
        let publisher = tokio::spawn(publish(task, publisher)).await??;
        while let Some(outcome) = subscribers.join_next().await {
            outcome??;
        }
        let seconds = begin.elapsed().as_secs_f64();
        let cpu = cpu.elapsed();
        let messages = f64::from(task.messages);
        let deliveries = messages * task.subscribers as f64;
        let sent = publisher.datagrams_sent().zip(sent_before);
        Ok(Run {
            messages_per_second: messages / seconds,
            cpu_us: cpu.as_secs_f64() * 1e6 / deliveries,
            datagrams: sent.map(|(after, before)| (after - before) as f64 / deliveries),
        })
    };
    let outcome = tokio()?.block_on(async { timeout(LIMIT, round).await });
    outcome.map_err(|_| format!("messages are still missing after {LIMIT:?}"))?
}

/// Publishes all messages. Returns the publisher.
async fn publish<P: Publisher>(task: Task, mut publisher: P) -> io::Result<P> {
    let mut payload = vec![7; task.payload];
    for number in 0..task.messages {
        payload[..4].copy_from_slice(&number.to_le_bytes());
        publisher.publish(&payload).await?;
    }
    Ok(publisher)
}
