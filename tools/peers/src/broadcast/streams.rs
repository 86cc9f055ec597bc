//! The model of the QUIC connections on which iroh-gossip relies.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use iroh_gossip::proto::InEvent;

use crate::simulated::Air;

/// Time until QUIC sends a lost packet again for the first time, by RFC 9002: about one round trip,
/// and the 25 ms by which the receiver may delay its acknowledgement.
const PROBE_TIMEOUT: Duration = Duration::from_millis(30);

/// Reliable streams over the simulated network: each frame is a datagram of its own.
pub(super) struct Streams {
    pub(super) air: Air<(u32, InEvent<u32>)>,
    /// When the last frame from one node to another arrives.
    arrivals: HashMap<(u32, u32), u64>,
    /// The connections on which a node received something, by their ends.
    open: HashSet<[u32; 2]>,
}

impl Streams {
    pub(super) fn new(air: Air<(u32, InEvent<u32>)>) -> Self {
        Self { air, arrivals: HashMap::new(), open: HashSet::new() }
    }

    /// Sends a frame until it is not lost. It arrives after all earlier ones of its stream.
    pub(super) fn send(&mut self, from: u32, to: u32, len: usize, event: InEvent<u32>) {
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
}

/// Returns the ends of a connection in ascending order.
fn ends(one: u32, other: u32) -> [u32; 2] {
    [one.min(other), one.max(other)]
}
