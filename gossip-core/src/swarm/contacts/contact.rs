//! What a member knows of one contact.

use core::time::Duration;

use crate::rtt::PackedRtt;
use crate::swarm::subtree::Name;
use crate::swarm::wire::Peer;

/// Bounds of the wait for an answer.
pub(crate) const MIN_PATIENCE: Duration = Duration::from_millis(10);
const MAX_PATIENCE: Duration = Duration::from_secs(3);

/// A member to which this one talks directly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contact<A> {
    pub(crate) name: Name,
    address: A,
    rtt: PackedRtt,
    /// Rounds of upkeep, pings and overdue copies since it was last heard.
    pub(super) quiet_rounds: u8,
    pub(super) pings: u8,
    pub(crate) missed_copies: u8,
    /// Whether it is kept only because it needs this member. Anybody can say so, so a guest takes nobody's place.
    pub(crate) is_guest: bool,
    /// Whether it compares heads, once its first summary has shown that.
    pub(crate) has_heads: Option<bool>,
}

impl<A: Clone> Contact<A> {
    pub(super) fn new(Peer { name, address }: Peer<A>) -> Self {
        let rtt = PackedRtt::default();
        Self {
            name,
            address,
            rtt,
            quiet_rounds: 0,
            pings: 0,
            missed_copies: 0,
            is_guest: false,
            has_heads: None,
        }
    }

    /// Returns where its datagrams come from. That makes a good seed for the next start.
    pub fn address(&self) -> &A {
        &self.address
    }

    /// Returns its [position](crate::Swarm::position).
    pub fn position(&self) -> u64 {
        self.name.position()
    }

    /// Returns the smoothed round-trip time, to a tenth of a millisecond.
    pub fn round_trip(&self) -> Duration {
        self.rtt.get().smooth().unwrap_or_default()
    }

    pub(crate) fn peer(&self) -> Peer<A> {
        Peer { name: self.name, address: self.address.clone() }
    }

    /// Returns how long to wait for its answer.
    pub(crate) fn patience(&self) -> Duration {
        let timeout = self.rtt.get().timeout().unwrap_or_default();
        timeout.max(self.round_trip() * 3 / 2).clamp(MIN_PATIENCE, MAX_PATIENCE)
    }

    /// Returns the number of answers that it owes. The last ping may be on its way.
    pub(crate) fn debts(&self) -> u8 {
        self.missed_copies.saturating_add(self.pings.saturating_sub(1))
    }

    /// Returns whether it is probably gone.
    pub(crate) fn is_silent(&self) -> bool {
        self.pings > 3
    }

    /// Notes a round trip. One that is far shorter than the mean shows that this has measured a pause.
    pub(super) fn on_round_trip(&mut self, round_trip: Duration) {
        if self.round_trip() > 16 * round_trip.max(MIN_PATIENCE) {
            self.rtt = PackedRtt::default();
        }
        self.rtt.sample(round_trip);
    }

    pub(crate) fn on_heard(&mut self) {
        (self.quiet_rounds, self.pings, self.missed_copies) = (0, 0, 0);
    }
}
