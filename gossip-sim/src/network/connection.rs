//! The cost of a request: a model of TCP, precise enough to react to loss as TCP does.
//!
//! Connecting takes one RTT. A frame travels as segments of 1,400 bytes: ten in the first window, and twice as many in
//! each following one, one RTT apart. A lost segment is retransmitted after 200 ms, then 400, and so on. There is no
//! fast retransmit, and acks are never lost.
//!
//! A host that is down or partitioned never responds, so the request times out. A host without a process refuses the
//! connection after one RTT. A host with a paused process accepts it.
//!
//! As in the adapters, a connection stays open for 5 s after a reply, and any request except a probe can reuse it. That
//! saves the handshake, but each frame begins with the initial window.
//!
//! Segments share limited links with datagrams. A window that overflows a queue loses one segment,
//! and continues when its earlier segments have left. Acknowledgements take no bandwidth.

use std::collections::VecDeque;
use std::ops::{Index, IndexMut};
use std::time::Duration;

use gossip_core::{Instant, RequestId};

use crate::network::{Links, PacketKind};

/// Identifier of a connection in [`Connections`].
pub(crate) type ConnectionId = u32;

/// Payload of a segment, in bytes.
const MSS: usize = 1_400;
/// The initial congestion window, in segments.
const INITIAL_WINDOW: usize = 10;
/// Time before the first retransmission, in microseconds.
const INITIAL_RTO: u64 = 200_000;
/// Time for which a client keeps an idle connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// The size of a frame's length prefix, in bytes.
pub(crate) const LENGTH_PREFIX: usize = 4;
/// Capacity up to which buffers are kept.
const MAX_POOLED_CAPACITY: usize = 1 << 16;

/// Segments to deliver in one direction.
#[derive(Debug)]
pub(crate) struct Transfer {
    /// Segments of the current window that have not arrived yet.
    outstanding: usize,
    /// Segments of later windows.
    unsent: usize,
    window: usize,
    rto: u64,
    /// The mean payload of the segments, in bytes.
    segment_len: usize,
}

/// The outcome of sending a window, and the microseconds until the next step.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// Segments remain to be sent or retransmitted.
    Partial(u64),
    /// The last segment arrives.
    Complete(u64),
}

impl Transfer {
    /// Returns a single segment without payload: a SYN, a SYN-ACK or a reset.
    pub(crate) fn control() -> Self {
        Self { outstanding: 1, unsent: 0, window: INITIAL_WINDOW, rto: INITIAL_RTO, segment_len: 0 }
    }

    /// Returns the segments of a frame of `len` bytes.
    pub(crate) fn frame(len: usize) -> Self {
        let segments = (LENGTH_PREFIX + len).div_ceil(MSS);
        let outstanding = segments.min(INITIAL_WINDOW);
        let segment_len = (LENGTH_PREFIX + len).div_ceil(segments);
        Self { outstanding, unsent: segments - outstanding, segment_len, ..Self::control() }
    }

    /// Sends the outstanding segments, of which none arrives if the other host is not `up`.
    pub(crate) fn send(
        &mut self,
        links: &mut Links,
        now: u64,
        (from, to): (usize, usize),
        up: bool,
    ) -> Progress {
        let mut accepted = 0;
        let mut queued = 0;
        while accepted < self.outstanding
            && let Some(wait) = links.transmit_segment(now, from, to, self.segment_len)
        {
            accepted += 1;
            queued = wait;
        }
        let has_overflowed = accepted < self.outstanding;
        let mut arrived = 0;
        for _ in 0..accepted {
            if up && !links.draw_loss(PacketKind::Segment, from, to) {
                arrived += 1;
            }
        }
        self.outstanding -= arrived;
        if has_overflowed && arrived > 0 {
            self.rto = INITIAL_RTO;
            return Progress::Partial(queued);
        }
        if self.outstanding > 0 {
            let pause = self.rto;
            self.rto *= 2;
            return Progress::Partial(queued + pause);
        }
        let delay = queued + links.delay(PacketKind::Segment, from, to);
        if self.unsent == 0 {
            return Progress::Complete(delay);
        }
        self.window *= 2;
        self.outstanding = self.unsent.min(self.window);
        self.unsent -= self.outstanding;
        self.rto = INITIAL_RTO;
        Progress::Partial(delay + links.delay(PacketKind::Segment, to, from))
    }
}

/// The stage of a connection, named after what is in transit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Syn,
    SynAck,
    Request,
    Reply,
    /// The server's host has no process.
    Refusal,
    /// The server closes without a reply.
    Reset,
}

impl Stage {
    pub(crate) fn is_from_client(self) -> bool {
        matches!(self, Self::Syn | Self::Request)
    }
}

/// One request and its reply.
pub(crate) struct Connection {
    pub(crate) id: RequestId,
    pub(crate) client: usize,
    /// The client's generation that made the request. A later generation does not receive the reply.
    pub(crate) client_generation: u32,
    /// The server; `None` for an unused address.
    pub(crate) server: Option<usize>,
    pub(crate) server_generation: u32,
    pub(crate) deadline: Instant,
    pub(crate) stage: Stage,
    pub(crate) transfer: Transfer,
    /// Whether the last segment of the transfer is in flight, so that there is nothing more to send.
    pub(crate) arriving: bool,
    /// Whether the client has its outcome.
    pub(crate) finished: bool,
    /// Whether the connection stays open after the reply.
    pub(crate) is_kept: bool,
    pub(crate) request: Vec<u8>,
    pub(crate) reply: Vec<u8>,
    /// Number of references from the timeline and from inboxes. The connection ends with the last.
    references: u8,
}

/// The idle connections of one client process, oldest first.
#[derive(Default)]
pub(crate) struct IdleConnections(VecDeque<Idle>);

struct Idle {
    server: usize,
    server_generation: u32,
    until: Instant,
}

impl IdleConnections {
    pub(crate) fn push(&mut self, now: Instant, server: usize, server_generation: u32) {
        self.0.push_back(Idle { server, server_generation, until: now + IDLE_TIMEOUT });
    }

    /// Takes the latest connection to this generation of a server. Returns whether there was one.
    pub(crate) fn take(&mut self, now: Instant, server: usize, generation: u32) -> bool {
        self.0.retain(|idle| now < idle.until);
        let is_to_server =
            |idle: &Idle| idle.server == server && idle.server_generation == generation;
        let Some(index) = self.0.iter().rposition(is_to_server) else { return false };
        self.0.remove(index);
        true
    }
}

/// All connections.
#[derive(Default)]
pub(crate) struct Connections {
    connections: Vec<Option<Connection>>,
    free: Vec<ConnectionId>,
    buffers: Vec<Vec<u8>>,
}

impl Connections {
    /// Creates a connection without references. Takes the content of `request` and leaves it empty.
    pub(crate) fn open(
        &mut self,
        id: RequestId,
        (client, client_generation): (usize, u32),
        server: Option<usize>,
        deadline: Instant,
        request: &mut Vec<u8>,
    ) -> ConnectionId {
        let buffer = self.buffers.pop().unwrap_or_default();
        let connection = Connection {
            id,
            client,
            client_generation,
            server,
            server_generation: 0,
            deadline,
            stage: Stage::Syn,
            transfer: Transfer::control(),
            arriving: false,
            finished: false,
            is_kept: false,
            request: std::mem::replace(request, buffer),
            reply: self.buffers.pop().unwrap_or_default(),
            references: 0,
        };
        if let Some(free) = self.free.pop() {
            self.connections[free as usize] = Some(connection);
            return free;
        }
        self.connections.push(Some(connection));
        (self.connections.len() - 1) as ConnectionId
    }

    /// Adds a reference to a connection.
    pub(crate) fn retain(&mut self, id: ConnectionId) {
        self[id].references += 1;
    }

    /// Drops a reference to a connection.
    pub(crate) fn release(&mut self, id: ConnectionId) {
        self[id].references -= 1;
        if self[id].references == 0
            && let Some(connection) = self.connections[id as usize].take()
        {
            self.recycle_buffer(connection.request);
            self.recycle_buffer(connection.reply);
            self.free.push(id);
        }
    }

    fn recycle_buffer(&mut self, mut buffer: Vec<u8>) {
        if (1..=MAX_POOLED_CAPACITY).contains(&buffer.capacity()) {
            buffer.clear();
            self.buffers.push(buffer);
        }
    }

    /// Ends the connection for its client, and frees its frames. The connection itself lasts until its deadline.
    pub(crate) fn finish(&mut self, id: ConnectionId) {
        let connection = &mut self[id];
        connection.finished = true;
        let request = std::mem::take(&mut connection.request);
        let reply = std::mem::take(&mut connection.reply);
        self.recycle_buffer(request);
        self.recycle_buffer(reply);
    }
}

impl Index<ConnectionId> for Connections {
    type Output = Connection;

    fn index(&self, id: ConnectionId) -> &Connection {
        self.connections[id as usize].as_ref().expect("a referenced connection exists")
    }
}

impl IndexMut<ConnectionId> for Connections {
    fn index_mut(&mut self, id: ConnectionId) -> &mut Connection {
        self.connections[id as usize].as_mut().expect("a referenced connection exists")
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Access, Latency, Link, Network};

    const ONE_WAY: u64 = 1_000;

    fn links(loss: f64) -> Links {
        let latency = Latency::Constant(Duration::from_millis(1));
        let network = Network { latency, ..Network::lan() }.loss(loss);
        Links::new(network, 1)
    }

    /// Returns the time of a transfer, and its number of windows.
    fn transmit(mut transfer: Transfer, links: &mut Links) -> (u64, usize) {
        let mut time = 0;
        for sent in 1.. {
            match transfer.send(links, time, (0, 1), true) {
                Progress::Partial(pause) => time += pause,
                Progress::Complete(delay) => return (time + delay, sent),
            }
        }
        unreachable!()
    }

    #[test]
    fn each_window_after_the_first_adds_an_rtt() {
        let mut links = links(0.0);
        assert_eq!(transmit(Transfer::control(), &mut links), (ONE_WAY, 1));
        assert_eq!(transmit(Transfer::frame(0), &mut links), (ONE_WAY, 1));
        let first_window = MSS * INITIAL_WINDOW - LENGTH_PREFIX;
        assert_eq!(transmit(Transfer::frame(first_window), &mut links), (ONE_WAY, 1));
        assert_eq!(transmit(Transfer::frame(first_window + 1), &mut links), (3 * ONE_WAY, 2));
        // 10 + 20 + 40 segments in three windows, and one more.
        assert_eq!(transmit(Transfer::frame(70 * MSS - 4), &mut links), (5 * ONE_WAY, 3));
        assert_eq!(transmit(Transfer::frame(70 * MSS), &mut links), (7 * ONE_WAY, 4));
    }

    #[test]
    fn a_frame_takes_the_time_of_the_slower_link_whatever_its_queue() {
        for queue in [0, 30, 2_000].map(Duration::from_millis) {
            for (up, down) in [(1.0, 5.0), (5.0, 1.0)] {
                let mut links = links(0.0);
                links.accesses.set(0, 0, Access::default().uplink(Link::mbit(up).queue(queue)));
                links.accesses.set(0, 1, Access::default().downlink(Link::mbit(down).queue(queue)));
                // 100 segments of 1,440 bytes take 1.152 s at 1 Mbit/s.
                let (time, _) = transmit(Transfer::frame(100 * MSS - LENGTH_PREFIX), &mut links);
                assert!((1_152_000..1_170_000).contains(&time), "{time} us with {queue:?}");
            }
        }
    }

    #[test]
    fn retransmissions_back_off_exponentially() {
        let mut links = links(0.0);
        let mut transfer = Transfer::control();
        for doubled in 0..5 {
            assert_eq!(
                transfer.send(&mut links, 0, (0, 1), false),
                Progress::Partial(200_000 << doubled)
            );
        }
        assert_eq!(transfer.send(&mut links, 0, (0, 1), true), Progress::Complete(ONE_WAY));
    }

    #[test]
    fn delay_under_loss_follows_the_geometric_series() {
        let mut links = links(0.1);
        let trials = 20_000;
        let mut time = 0;
        let mut first = 0;
        for _ in 0..trials {
            let (took, sent) = transmit(Transfer::control(), &mut links);
            time += took - ONE_WAY;
            first += u64::from(sent == 1);
        }
        assert!((17_700..18_300).contains(&first), "{first}");
        // The sum over k of 0.1^k x 200 ms x 2^(k-1) is 25 ms.
        assert!((23_000..27_000).contains(&(time / trials)), "{}", time / trials);
    }
}
