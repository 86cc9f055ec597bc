//! Probes of the direct link to one member.
//!
//! A probe is a call. If the call and its response each fit in a datagram, the node sends them directly and
//! unfragmented, without a relay or a TCP fallback.

use std::future::ready;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use gossip_tokio::NodeId;
use gossip_tokio::direct::CallError;
use tokio::sync::Mutex;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval, sleep, timeout_at};

use crate::state::Agent;

/// The topic of small probes. The response is empty.
pub(super) const PING: &str = "gossip-agent/ping";

/// The topic of full-size probes. A call cannot quite fill a datagram, but its response does.
pub(super) const PADDED_PING: &str = "gossip-agent/padded-ping";

/// Time between the probes of two members, and between any two retries. With the default budget, a run on healthy
/// links takes about 0.7 Mbit/s each way.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_millis(30);

/// Time after which a probe has failed, unless the rate limit has delayed its retries.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Time from the start of a run within which delayed retries may prolong a probe.
const RETRY_PERIOD: Duration = Duration::from_secs(6);

/// Minimum timeout for one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

/// Number of calls after which a probe gives up. The node's own retransmissions are too few to tell a lossy link from
/// a missing one: the profile `wan` has none within the timeout.
const ATTEMPTS: u32 = 8;

/// Minimum time between attempts. Earlier attempts stay open, so the RTT may be longer.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(300);

/// Bytes that the node reserves in a datagram alongside a response. A larger response would travel over TCP.
const ANSWER_OVERHEAD: usize = 65;

/// The state of a link, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Link {
    Working,
    /// It loses full-size datagrams, as a path MTU black hole does.
    SmallOnly,
    Missing,
}

/// Sends the probes of one run.
pub(super) struct Prober<'a> {
    agent: &'a Agent,
    /// The rate limit for all attempts after the first. An overloaded network or host delays every answer, and
    /// unlimited retries would multiply its load.
    retries: Mutex<Interval>,
    started: Instant,
}

impl<'a> Prober<'a> {
    pub(super) fn new(agent: &'a Agent) -> Self {
        let mut retries = interval(PROBE_INTERVAL);
        retries.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { agent, retries: Mutex::new(retries), started: Instant::now() }
    }

    /// Probes a member with a full-size datagram. Unless it answers promptly, small ones follow, and then full-size
    /// ones again: only their loss after an answer points to the size, and not to a member that had stalled.
    pub(super) async fn link(&self, id: NodeId) -> Link {
        let padding = vec![0; self.agent.gossip.read(|node| node.max_question())];
        let diagnosis = async {
            sleep(ATTEMPT_INTERVAL).await;
            if self.ping(id).await.is_none() {
                return Link::Missing;
            }
            self.probe(id, PADDED_PING, &padding).await.map_or(Link::SmallOnly, |_| Link::Working)
        };
        tokio::select! {
            Some(_) = self.call(id, PADDED_PING, &padding, TIMEOUT) => Link::Working,
            link = diagnosis => link,
        }
    }

    /// Returns the RTT of a small probe, if the member answers.
    pub(super) async fn ping(&self, id: NodeId) -> Option<Duration> {
        self.probe(id, PING, &[]).await
    }

    /// Returns the RTT of the first attempt that succeeds.
    async fn probe(&self, id: NodeId, topic: &str, payload: &[u8]) -> Option<Duration> {
        let deadline = Instant::now() + TIMEOUT;
        let attempt = |number| async move {
            if number > 0 {
                sleep(ATTEMPT_INTERVAL * number).await;
                self.retries.lock().await.tick().await;
            }
            let time_left = deadline.saturating_duration_since(Instant::now());
            self.call(id, topic, payload, time_left.max(ATTEMPT_TIMEOUT)).await
        };
        let attempts: FuturesUnordered<_> = (0..ATTEMPTS).map(attempt).collect();
        let end = deadline.max(self.started + RETRY_PERIOD);
        timeout_at(end, attempts.filter_map(ready).next()).await.ok()?
    }

    /// Returns the RTT of a call that the member answers or declines. The member must have topics: otherwise this
    /// node declines in its place.
    async fn call(
        &self,
        id: NodeId,
        topic: &str,
        payload: &[u8],
        timeout: Duration,
    ) -> Option<Duration> {
        let sent = Instant::now();
        let answer = self.agent.gossip.call(id, topic, payload, timeout).await;
        matches!(answer, Ok(_) | Err(CallError::Declined | CallError::Leaving))
            .then(|| sent.elapsed())
    }
}

/// Returns the answer to a full-size probe, which fills the datagram budget of this node.
pub(super) fn padded_answer(agent: &Agent) -> Vec<u8> {
    vec![0; agent.gossip.read(|node| node.config().datagram_budget) - ANSWER_OVERHEAD]
}
