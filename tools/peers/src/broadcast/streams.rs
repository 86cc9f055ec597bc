//! The model of the QUIC connections on which iroh-gossip relies.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::mem;
use std::time::Duration;

use iroh_gossip::proto::InEvent;

use crate::simulated::Air;

/// Time until QUIC sends a lost packet again for the first time, by RFC 9002: about one round trip,
/// and the 25 ms by which the receiver may delay its acknowledgement.
const PROBE_TIMEOUT: Duration = Duration::from_millis(30);

/// Silence after which iroh 1.4 gives up a connection: the default of its `max_idle_timeout`.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Reliable streams over the simulated network: each frame is a datagram of its own.
pub(crate) struct Streams {
    pub(super) air: Air<(u32, InEvent<u32>)>,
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
    pub(super) fn new(air: Air<(u32, InEvent<u32>)>, idle_timeout: Duration) -> Self {
        Self {
            air,
            arrivals: HashMap::new(),
            open: BTreeSet::new(),
            idle_timeout,
            side: HashSet::new(),
            stalled: BTreeMap::new(),
            deadlines: VecDeque::new(),
        }
    }

    /// Takes the next input of a node, as [`Air::next`] does. It may tell of a broken connection.
    pub(super) fn next(&mut self, limit: u64) -> Option<(u32, InEvent<u32>)> {
        while let Some(&(at, [from, to])) = self.deadlines.front().filter(|(at, _)| *at <= limit) {
            if let Some(earlier) = self.air.next(at) {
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
        self.air.next(limit)
    }

    /// Sends a frame until it is not lost. It arrives after all earlier ones of its stream.
    pub(super) fn send(&mut self, from: u32, to: u32, len: usize, event: InEvent<u32>) {
        if self.is_cut(from, to) {
            self.stall(from, to).push((len, event));
            return;
        }
        let (mut waited, mut timeout) = (Duration::ZERO, PROBE_TIMEOUT);
        let delay = loop {
            if let Some(passage) = self.air.send(from, to, len) {
                break passage.delay;
            }
            waited += timeout;
            timeout *= 2;
        };
        let last = self.arrivals.entry((from, to)).or_default();
        *last = (*last).max(self.air.after(waited) + delay);
        self.air.schedule(*last, (to, event));
    }

    /// Notes that a frame has arrived.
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

    /// Ends the split. The streams that have not broken go on at once.
    pub(crate) fn heal(&mut self) {
        self.side.clear();
        self.deadlines.clear();
        for ([from, to], frames) in mem::take(&mut self.stalled) {
            frames.into_iter().for_each(|(len, event)| self.send(from, to, len, event));
        }
    }

    fn is_cut(&self, from: u32, to: u32) -> bool {
        self.side.contains(&from) != self.side.contains(&to)
    }

    /// Starts the timeout of a stream unless it runs, and returns the frames that wait.
    fn stall(&mut self, from: u32, to: u32) -> &mut Vec<(usize, InEvent<u32>)> {
        self.stalled.entry([from, to]).or_insert_with(|| {
            self.deadlines.push_back((self.air.after(self.idle_timeout), [from, to]));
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
        let mut streams = Streams::new(Air::new(3, Network::lan(), 1), IDLE_TIMEOUT);
        streams.on_received(0, 1);
        streams.split(&[0]);
        assert_eq!(inputs(&mut streams, 10), []);
        streams.send(2, 0, 1, InEvent::UpdatePeerData(PeerData::default()));
        streams
    }

    /// Returns each input until a second: its second, its node, and whether it tells of a break.
    fn inputs(streams: &mut Streams, until: u64) -> Vec<(u64, u32, bool)> {
        let next = || {
            let (node, event) = streams.next(until * 1_000_000)?;
            let is_break = matches!(event, InEvent::PeerDisconnected(_));
            Some((streams.air.now() / 1_000_000, node, is_break))
        };
        iter::from_fn(next).collect()
    }

    #[test]
    fn connections_and_dials_break_after_the_timeout() {
        assert_eq!(inputs(&mut cut(), 100), [(30, 0, true), (30, 1, true), (40, 2, true)]);
    }

    #[test]
    fn shorter_split_only_delays_frames() {
        let mut streams = cut();
        assert_eq!(inputs(&mut streams, 29), []);
        streams.heal();
        assert_eq!(inputs(&mut streams, 100), [(29, 0, false)]);
    }
}
