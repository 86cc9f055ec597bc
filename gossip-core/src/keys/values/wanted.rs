//! A large value that this node lacks, and the members that offer it.

use alloc::vec::Vec;
use core::mem;

use super::FIRST_PART;
use super::partial::{Identity, Partial};
use crate::NodeId;
use crate::id::ShortId;
use crate::keys::message::Piece;
use crate::util::backoff::Backoff;
use crate::wire::NOT_A_RUMOR;

/// Number of members that a node remembers for each value.
const MAX_OFFERS: usize = 4;

const MAX_PART_SCALE: Backoff = Backoff::new(5);

/// A member's version of a value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Offer {
    pub(super) from: NodeId,
    pub(super) is_remote: bool,
    pub(super) stamp: u64,
    pub(super) len: usize,
}

#[derive(Clone, Debug)]
pub(super) struct Wanted {
    pub(super) key: ShortId,
    /// The lowest rumour age among the offers. The rumour continues at that age once the value has arrived.
    pub(super) round: u8,
    /// The current source first.
    pub(super) offers: Vec<Offer>,
    identity: Option<Identity>,
    pub(super) partial: Partial,
    /// Doubles the part size each time the download restarts, until one part holds all of it. A source retains only a
    /// few rewritten values.
    pub(super) part_scale: Backoff,
    /// Number of time slices with almost no progress.
    stalls: u32,
}

impl Wanted {
    pub(super) fn new(key: ShortId) -> Self {
        Self {
            key,
            round: NOT_A_RUMOR,
            offers: Vec::new(),
            identity: None,
            partial: Partial::default(),
            part_scale: Backoff::NONE,
            stalls: 0,
        }
    }

    pub(super) fn is_from(&self, member: NodeId) -> bool {
        self.offers.first().is_some_and(|offer| offer.from == member)
    }

    pub(super) fn is_remote(&self) -> bool {
        self.offers.first().is_some_and(|offer| offer.is_remote)
    }

    pub(super) fn is_started(&self) -> bool {
        self.identity.is_some()
    }

    /// Returns whether the value exceeds one initial part. Only a started value outlives its offers.
    pub(super) fn is_large(&self) -> bool {
        self.offers.first().is_none_or(|offer| offer.len > FIRST_PART)
    }

    pub(super) fn is_rumor(&self) -> bool {
        self.round != NOT_A_RUMOR
    }

    /// Returns the sync version of the received bytes.
    pub(super) fn begun_version(&self) -> Option<[u8; 4]> {
        Some(self.identity?.version)
    }

    /// Returns whether the received bytes belong to the same version as a piece.
    pub(super) fn has_begun(&self, piece: &Piece<'_>) -> bool {
        self.identity == Some(Identity::of(piece))
    }

    /// Returns whether switching sources could discard the received bytes: only this source is known to retain them
    /// after a rewrite.
    pub(super) fn is_pinned(&self) -> bool {
        self.identity.is_some_and(|begun| self.offers.iter().any(|offer| offer.stamp > begun.stamp))
    }

    /// Counts a time slice with almost no progress. Returns whether to try any other source. That may discard the bytes
    /// so far, and the link may be what is slow, so each source gets twice as long as the one before.
    pub(super) fn on_stall(&mut self) -> bool {
        self.stalls = self.stalls.saturating_add(1);
        self.stalls.is_power_of_two()
    }

    /// Discards the received bytes.
    pub(super) fn clear(&mut self) {
        self.identity = None;
        self.partial = Partial::default();
    }

    /// Adds an offer. It displaces the current source only if that is in another zone and the offer is not.
    pub(super) fn add_offer(&mut self, offer: Offer) {
        if let Some(known) = self.offers.iter_mut().find(|known| known.from == offer.from) {
            *known = offer;
            return;
        }
        let is_first = self.offers.is_empty() || (self.is_remote() && !offer.is_remote);
        let index = if is_first { 0 } else { 1 };
        self.offers.insert(index, offer);
        self.offers.truncate(MAX_OFFERS);
    }

    /// Switches to another member that can continue the download, and is no further away.
    pub(super) fn switch_source(&mut self) {
        let current = self.offers[0];
        let fits =
            |offer: &Offer| offer.stamp == current.stamp && (current.is_remote || !offer.is_remote);
        if let Some(index) = self.offers[1..].iter().position(fits) {
            self.offers.rotate_left(index + 1);
        }
    }

    /// Adds a piece. Returns the value once it is complete.
    pub(super) fn add_piece(&mut self, piece: &Piece<'_>) -> Option<Vec<u8>> {
        let identity = Identity::of(piece);
        if self.identity.replace(identity).is_some_and(|known| known != identity) {
            self.partial = Partial::default();
            self.part_scale.increase(MAX_PART_SCALE);
        }
        self.partial.add(piece.at.first as usize, piece.bytes);
        if self.partial.prefix.len() < piece.record.value.len() {
            return None;
        }
        self.identity = None;
        Some(mem::take(&mut self.partial).prefix)
    }
}
