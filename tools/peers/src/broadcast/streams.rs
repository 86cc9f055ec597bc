//! The model of the QUIC connections on which iroh-gossip relies.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::mem;
use std::time::Duration;

use iroh_gossip::proto::InEvent;

use crate::simulated::Net;

/// Time until QUIC's first retransmission of a lost packet, by RFC 9002: about one RTT, plus the
/// 25 ms by which the receiver may delay its ack.
const PROBE_TIMEOUT: Duration = Duration::from_millis(30);

/// Silence after which iroh 1.4 gives up a connection: the default of its `max_idle_timeout`.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Reliable streams over the simulated network: each frame is a datagram of its own.
pub(crate) struct Streams {
    pub(super) net: Net<(u32, InEvent<u32>)>,
    /// When the last frame from one node to another arrives.
    arrivals: HashMap<(u32, u32), u64>,
    /// The connections on which a node received something, by their ends.
    open: BTreeSet<[u32; 2]>,
    idle_timeout: Duration,
    /// The nodes that are cut off from the others.
    side: HashSet<u32>,
    /// The frames that wait at the cut with their lengths, by sender and receiver.
    stalled: BTreeMap<[u32; 2], Vec<(usize, InEvent<u32>)>>,
    /// When each stalled stream breaks, ascending.
    deadlines: VecDeque<(u64, [u32; 2])>,
}

impl Streams {
    pub(super) fn new(net: Net<(u32, InEvent<u32>)>, idle_timeout: Duration) -> Self {
        Self {
            net,
            arrivals: HashMap::new(),
            open: BTreeSet::new(),
            idle_timeout,
            side: HashSet::new(),
            stalled: BTreeMap::new(),
            deadlines: VecDeque::new(),
        }
    }

    /// Takes the next input of a node, as [`Net::next`] does. The input may report a broken connection.
    pub(super) fn next(&mut self, limit: u64) -> Option<(u32, InEvent<u32>)> {
        while let Some(&(at, [from, to])) = self.deadlines.front().filter(|(at, _)| *at <= limit) {
            if let Some(earlier) = self.net.next(at) {
                return Some(earlier);
            }
            self.deadlines.pop_front();
            self.open.remove(&ends(from, to));
            let frames = self.stalled.remove(&[from, to]).unwrap_or_default();
            let has_closed = matches!(frames.last(), Some((_, InEvent::PeerDisconnected(_))));
            if !has_closed {
                return Some((from, InEvent::PeerDisconnected(to)));
            }
        }
        self.net.next(limit)
    }

    /// Retransmits a frame until it arrives. It follows all earlier frames of its stream.
    pub(super) fn send(&mut self, from: u32, to: u32, len: usize, event: InEvent<u32>) {
        if self.is_cut(from, to) {
            self.stall(from, to).push((len, event));
            return;
        }
        let mut waited = Duration::ZERO;
        let mut timeout = PROBE_TIMEOUT;
        let delay = loop {
            if let Some(passage) = self.net.send(from, to, len) {
                break passage.delay;
            }
            waited += timeout;
            timeout *= 2;
        };
        let last = self.arrivals.entry((from, to)).or_default();
        *last = (*last).max(self.net.after(waited) + delay);
        self.net.schedule(*last, (to, event));
    }

    /// Records that a frame has arrived.
    pub(super) fn on_received(&mut self, from: u32, to: u32) {
        self.open.insert(ends(from, to));
    }

    /// Closes a connection if it is open. The other node notices when it has read all frames.
    pub(super) fn close(&mut self, from: u32, to: u32) {
        if self.open.remove(&ends(from, to)) {
            self.send(from, to, 0, InEvent::PeerDisconnected(from));
        }
    }

    /// Cuts these nodes off from the others. Keep-alives stall even the connections without frames.
    pub(crate) fn split(&mut self, side: &[u32]) {
        self.side = side.iter().copied().collect();
        for [one, other] in self.open.clone() {
            if self.is_cut(one, other) {
                self.stall(one, other);
                self.stall(other, one);
            }
        }
    }

    /// Heals the partition. The streams that have not broken resume immediately.
    pub(crate) fn heal(&mut self) {
        self.side.clear();
        self.deadlines.clear();
        for ([from, to], frames) in mem::take(&mut self.stalled) {
            for (len, event) in frames {
                self.send(from, to, len, event);
            }
        }
    }

    fn is_cut(&self, from: u32, to: u32) -> bool {
        self.side.contains(&from) != self.side.contains(&to)
    }

    /// Starts the timeout of a stream unless it runs, and returns the frames that wait.
    fn stall(&mut self, from: u32, to: u32) -> &mut Vec<(usize, InEvent<u32>)> {
        self.stalled.entry([from, to]).or_insert_with(|| {
            self.deadlines.push_back((self.net.after(self.idle_timeout), [from, to]));
            Vec::new()
        })
    }
}

/// Returns the ends of a connection in ascending order.
fn ends(one: u32, other: u32) -> [u32; 2] {
    [one.min(other), one.max(other)]
}

#[cfg(test)]
mod tests {
    use std::iter;

    use gossip_sim::Network;
    use iroh_gossip::proto::PeerData;

    use super::*;

    /// Cuts node 0 off, which is connected to node 1. Ten seconds later node 2 dials it.
    fn cut() -> Streams {
        let mut streams = Streams::new(Net::new(3, Network::lan(), 1), IDLE_TIMEOUT);
        streams.on_received(0, 1);
        streams.split(&[0]);
        assert_eq!(inputs(&mut streams, 10), []);
        streams.send(2, 0, 1, InEvent::UpdatePeerData(PeerData::default()));
        streams
    }

    /// Returns each input until a second: its second, its node, and whether it reports a break.
    fn inputs(streams: &mut Streams, until: u64) -> Vec<(u64, u32, bool)> {
        let next = || {
            let (node, event) = streams.next(until * 1_000_000)?;
            let is_break = matches!(event, InEvent::PeerDisconnected(_));
            Some((streams.net.now() / 1_000_000, node, is_break))
        };
        iter::from_fn(next).collect()
    }

    #[test]
    fn connections_and_dials_break_after_the_timeout() {
        assert_eq!(inputs(&mut cut(), 100), [(30, 0, true), (30, 1, true), (40, 2, true)]);
    }

    #[test]
    fn short_partition_only_delays_frames() {
        let mut streams = cut();
        assert_eq!(inputs(&mut streams, 29), []);
        streams.heal();
        assert_eq!(inputs(&mut streams, 100), [(29, 0, false)]);
    }
}
