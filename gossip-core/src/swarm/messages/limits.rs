//! Limits on what a member accepts: the payload size, and the rate of each origin and each peer.
//!
//! A member drops a copy beyond `max_peer_rate` without an ack, and a copy beyond `max_origin_rate` with one. It
//! acknowledges a copy of a payload above `broadcast.max_payload`, reports a gap, and forwards nothing. An attacker
//! gets a fresh rate limit with each new name.

use core::time::Duration;

use super::publish::DATAGRAM_COST;
use crate::Address;
use crate::congestion::Pacer;
use crate::journal::kept::KeptMessage;
use crate::journal::message::MessageCopy;
use crate::swarm::Swarm;
use crate::swarm::subtree::Name;
use crate::util::index_map::IndexMap;

/// The burst of a peer's rate limit. An origin's burst is a whole window, because a member may fetch that much at once.
const PEER_BURST: Duration = Duration::from_secs(1);

/// The rate limits of the peers that have sent copies lately.
pub(crate) type PeerRates = IndexMap<Name, Pacer>;

/// Returns the bytes that a copy is charged, which match its publisher's own rate limit.
fn cost(copy: &MessageCopy<'_>) -> u64 {
    (copy.payload.len() + DATAGRAM_COST) as u64
}

impl<A: Address> Swarm<A> {
    /// Counts a copy against its sender. Returns whether it is within the rate limit.
    pub(super) fn admit_from_peer(&mut self, peer: Name, copy: &MessageCopy<'_>) -> bool {
        let rate = self.state.config.peer_rate();
        let pacer = self.peer_rates.get_or_insert(peer, Pacer::default());
        let is_admitted = pacer.admit(self.state.now, cost(copy), rate, PEER_BURST);
        self.state.stats.screening.over_peer_rate += u64::from(!is_admitted);
        is_admitted
    }

    /// Counts an authentic copy against its origin, if it is new. Returns whether it is within the rate limit.
    pub(super) fn admit_from_origin(&mut self, copy: &MessageCopy<'_>) -> bool {
        let now = self.state.now;
        let rate = self.state.config.origin_rate();
        let burst = self.journal.window.retention;
        let is_admitted = self.journal.window.get_mut(&copy.origin).is_none_or(|origin| {
            origin.seen.contains(copy.sequence) || origin.rate.admit(now, cost(copy), rate, burst)
        });
        self.state.stats.screening.over_origin_rate += u64::from(!is_admitted);
        is_admitted
    }

    /// Returns whether a new message, or the payload of a new fragment, exceeds `max_payload`.
    ///
    /// All fragments but the last have the same size, so any of them gives a lower bound. The exact sum at the final
    /// arrival catches borderline cases and false sizes.
    pub(super) fn is_too_large(&self, origin: Name, kept: &KeptMessage) -> bool {
        let len = kept.payload.len();
        // The last fragment may be shorter than the others, so it says nothing about them.
        let least = match kept.fragment {
            Some(it) if it.remaining() > 0 => len.saturating_mul(it.count.get() as usize - 1) + 1,
            _ => len,
        };
        let origin = self.journal.window.get(&origin);
        let others = origin.and_then(|origin| origin.len_if_one_fragment_missing(kept.base()));
        least.max(len + others.unwrap_or(0)) > self.state.config.broadcast.max_payload
    }
}
