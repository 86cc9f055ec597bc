//! A model of TCP: the handshake, and the task that moves the bytes of a connection as segments.
//!
//! Segments share the links' loss and queues with datagrams. Acks are never lost, and take neither time nor bandwidth.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, split};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::links::Route;
use super::packets::{Ack, Content, Payload, Segment};
use super::switch::Switch;
use super::window::{MSS, Window};

/// Time for which bytes wait at a cut. After that the connection stays open and silent, as with TCP's longest backoff.
const RETRANSMISSION_LIMIT: Duration = Duration::from_secs(1);

/// The retransmission timeouts (RTO), and the retransmissions after which TCP gives up, as on Linux.
const SYN_RTO: Duration = Duration::from_secs(1);
const MIN_RTO: Duration = Duration::from_millis(200);
const MAX_RTO: Duration = Duration::from_mins(2);
const MAX_SYN_RETRANSMISSIONS: usize = 6;
const MAX_RETRANSMISSIONS: usize = 15;

/// The resolution of tokio's timers.
const TICK: Duration = Duration::from_millis(1);

/// The bytes of a segment in flight. An empty one marks their end.
type InFlight = (Vec<u8>, Transmission);

/// One direction of a connection.
struct Flow<'s> {
    switch: &'s Arc<Switch>,
    route: Route,
    /// How often the network had forgotten its connections at the handshake.
    times_forgotten: u64,
}

/// Exchanges SYN and SYN-ACK, and waits until the route is not cut. Returns how often the network has
/// forgotten its connections.
pub(super) async fn handshake(switch: &Arc<Switch>, route: Route) -> io::Result<u64> {
    let syn = Transmission::start(switch, route, Content::Syn, None, SYN_RTO);
    syn.complete(switch, route).await.ok_or(ErrorKind::TimedOut)?;
    switch.up(route).await;
    Ok(switch.lock().times_forgotten)
}

/// Moves bytes between two streams until both directions have ended.
pub(super) async fn relay(
    switch: Arc<Switch>,
    route: Route,
    times_forgotten: u64,
    near: DuplexStream,
    far: DuplexStream,
) {
    let (from_near, to_near) = split(near);
    let (from_far, to_far) = split(far);
    let flow = |route| Flow { switch: &switch, route, times_forgotten };
    // A direction fails when its receiver is dropped, whose last bytes must still arrive.
    let _ = tokio::join!(
        flow(route).forward(from_near, to_far),
        flow(route.reverse()).forward(from_far, to_near),
    );
}

impl Flow<'_> {
    async fn forward(
        self,
        from: ReadHalf<DuplexStream>,
        to: WriteHalf<DuplexStream>,
    ) -> io::Result<()> {
        let (segments, in_flight) = unbounded_channel();
        let (acks, acked) = unbounded_channel();
        tokio::try_join!(self.send(from, &segments, acked), self.deliver(to, in_flight, &acks))?;
        Ok(())
    }

    async fn send(
        &self,
        mut from: ReadHalf<DuplexStream>,
        segments: &UnboundedSender<InFlight>,
        mut acks: UnboundedReceiver<Ack>,
    ) -> io::Result<()> {
        let latency = self.switch.lock().links.latency_of(self.route);
        let mut rtt = 2 * latency;
        let mut window = Window::new();
        let mut buffer = vec![0; MSS];
        let mut last_sent: Option<Instant> = None;
        loop {
            let len = from.read(&mut buffer).await?;
            let is_idle = last_sent.is_none_or(|at| at.elapsed() > rtt + MIN_RTO);
            while !acks.is_empty() || !window.has_room(len) {
                let ack = acks.recv().await.expect("the sender is alive");
                window.on_ack(ack.len, ack.was_retransmitted);
                if !ack.was_retransmitted {
                    rtt = ack.delay + latency;
                }
            }
            // Without a rate limit, there is no capacity for slow start to find.
            if is_idle && window.is_empty() && self.switch.lock().links.is_limited(self.route) {
                window.restart();
            }
            window.on_send(len);
            // More segments follow a full one, and their acks reveal its loss.
            let fast_retransmit = (len == MSS).then_some(rtt);
            let content = Content::Bytes(len);
            let transmission = Transmission::start(
                self.switch,
                self.route,
                content,
                fast_retransmit,
                rtt + MIN_RTO,
            );
            last_sent = Some(Instant::now());
            // If the receiver has failed, this future is dropped next.
            let _ = segments.send((buffer[..len].to_vec(), transmission));
            if len == 0 {
                return Ok(());
            }
        }
    }

    /// Hands the segments to the receiver in order, so that a lost one blocks those behind it.
    async fn deliver(
        &self,
        mut to: WriteHalf<DuplexStream>,
        mut in_flight: UnboundedReceiver<InFlight>,
        acks: &UnboundedSender<Ack>,
    ) -> io::Result<()> {
        let receiver = self.switch.host(self.route.to);
        loop {
            let (bytes, transmission) = in_flight.recv().await.expect("the sender is alive");
            let ack = match transmission.complete(self.switch, self.route).await {
                Some(ack) if self.passes().await => ack,
                _ => return Err(receiver_dropped(&mut to).await),
            };
            receiver.running().await;
            if bytes.is_empty() {
                return to.shutdown().await;
            }
            to.write_all(&bytes).await?;
            // The sender needs no acks after its last segment.
            let _ = acks.send(ack);
        }
    }

    /// Waits at a cut. Returns `false` if the connection has fallen silent.
    async fn passes(&self) -> bool {
        let is_up = timeout(RETRANSMISSION_LIMIT, self.switch.up(self.route)).await.is_ok();
        is_up && self.switch.lock().times_forgotten == self.times_forgotten
    }
}

/// A segment that has been sent.
struct Transmission {
    content: Content,
    sent_at: Instant,
    rto: Duration,
    arrival: oneshot::Receiver<Ack>,
}

impl Transmission {
    fn start(
        switch: &Arc<Switch>,
        route: Route,
        content: Content,
        fast_retransmit: Option<Duration>,
        rto: Duration,
    ) -> Self {
        let (arrived, arrival) = oneshot::channel();
        switch.send(route, Payload::Segment(Segment { content, fast_retransmit, arrived }));
        Self { content, sent_at: Instant::now(), rto, arrival }
    }

    /// Waits for the arrival, and retransmits after each timeout. Returns `None` if TCP gives up.
    ///
    /// A connection calls this for one segment at a time, so each ack clocks out the next overdue retransmission.
    async fn complete(mut self, switch: &Arc<Switch>, route: Route) -> Option<Ack> {
        let is_syn = self.content == Content::Syn;
        let limit = if is_syn { MAX_SYN_RETRANSMISSIONS } else { MAX_RETRANSMISSIONS };
        let mut retransmissions = 0;
        loop {
            if let Some(mut ack) = self.arrival(switch, route).await {
                ack.was_retransmitted |= retransmissions > 0;
                return Some(ack);
            }
            sleep_until(self.sent_at + self.rto).await;
            if retransmissions == limit {
                return None;
            }
            retransmissions += 1;
            self = Self::start(switch, route, self.content, None, MAX_RTO.min(2 * self.rto));
        }
    }

    /// Waits until the segment has arrived or is lost.
    ///
    /// The switch's timer may belong to another runtime that is idle, so this also moves the packets now and then.
    async fn arrival(&mut self, switch: &Switch, route: Route) -> Option<Ack> {
        let mut delay = switch.lock().links.latency_of(route);
        loop {
            if let Ok(result) = timeout_at(self.sent_at + delay, &mut self.arrival).await {
                return result.ok();
            }
            drop(switch.advance());
            delay = TICK.max(2 * self.sent_at.elapsed());
        }
    }
}

/// Waits until the receiver is dropped, without sending it anything. A stream reveals that only by a failed write.
async fn receiver_dropped(to: &mut WriteHalf<DuplexStream>) -> io::Error {
    loop {
        if let Err(error) = to.write(&[]).await {
            return error;
        }
        sleep(RETRANSMISSION_LIMIT).await;
    }
}
