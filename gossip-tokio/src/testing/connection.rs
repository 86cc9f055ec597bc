//! A model of TCP: the handshake, and the task that moves the bytes of a connection as segments.
//!
//! Segments share the links' loss and queues with datagrams. Acks are never lost, and take neither time nor bandwidth.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, split};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep, timeout};

use super::links::Route;
use super::packets::{Ack, Arrival, MIN_RTO, Payload, Segment};
use super::switch::Switch;
use super::window::{MSS, Window};

/// Time for which bytes wait at a cut. After that the connection stays open and silent, as with TCP's longest backoff.
const RETRANSMISSION_LIMIT: Duration = Duration::from_secs(1);

/// The first retransmission timeout of a handshake.
const SYN_RTO: Duration = Duration::from_secs(1);

/// The bytes of a segment in flight. An empty one marks their end.
type InFlight = (Vec<u8>, Arrival);

/// One direction of a connection.
struct Flow<'s> {
    switch: &'s Arc<Switch>,
    route: Route,
    /// The switch's generation at the handshake.
    generation: u64,
}

/// Exchanges SYN and SYN-ACK, and waits until the route is not cut. Returns the switch's generation.
pub(super) async fn handshake(switch: &Arc<Switch>, route: Route) -> io::Result<u64> {
    for route in [route, route.reverse()] {
        transmit(switch, route, 0, SYN_RTO).await.or(Err(ErrorKind::TimedOut))?;
    }
    switch.up(route).await;
    Ok(switch.lock().generation)
}

/// Moves bytes between two streams until both directions have ended.
pub(super) async fn relay(
    switch: Arc<Switch>,
    route: Route,
    generation: u64,
    near: DuplexStream,
    far: DuplexStream,
) {
    let (from_near, to_near) = split(near);
    let (from_far, to_far) = split(far);
    let flow = |route| Flow { switch: &switch, route, generation };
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
            let timeout = if len == MSS { rtt } else { rtt + MIN_RTO };
            let arrival = transmit(self.switch, self.route, len, timeout);
            last_sent = Some(Instant::now());
            // If the receiver has failed, this future is dropped next.
            let _ = segments.send((buffer[..len].to_vec(), arrival));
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
            let (bytes, arrival) = in_flight.recv().await.expect("the sender is alive");
            let ack = match arrival.await {
                Ok(ack) if self.passes().await => ack,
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
        is_up && self.switch.lock().generation == self.generation
    }
}

/// Sends a segment of `len` bytes, whose first loss the sender notices after `timeout`.
fn transmit(switch: &Arc<Switch>, route: Route, len: usize, timeout: Duration) -> Arrival {
    let (segment, arrival) = Segment::new(len, timeout);
    switch.send(route, Payload::Segment(segment));
    arrival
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
