//! The state of one peer.

use core::time::Duration;

use crate::swarm::subtree::Name;
use crate::swarm::wire::{NatInfo, PeerInfo};
use crate::util::rtt::PackedRtt;

/// Bounds of the ack timeout. A lower minimum retransmits after shorter pauses of a nearby peer, and a higher maximum
/// lets a slow peer delay a failover for longer.
pub(crate) const MIN_ACK_TIMEOUT: Duration = Duration::from_millis(10);
const MAX_ACK_TIMEOUT: Duration = Duration::from_secs(3);

/// Number of unanswered pings from which a peer is *silent*. It is still kept, but its subtree counts as lacking it.
///
/// With fewer, random loss sets off searches for peers. With more, a crashed peer is replaced later.
const SILENT_PINGS: u8 = 4;

/// Factor by which the smoothed RTT must exceed a sample to be reset. With less, ordinary variation would reset it.
const RTT_RESET_FACTOR: u32 = 16;

/// What a peer is to this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Regular,
    /// The peer exceeds its subtree's limit, and is kept only because it needs this member. Anybody can claim that, so
    /// it evicts no other peer.
    Overflow,
    /// A leaf that gets all messages from this member.
    Leaf,
    /// A leaf that gets its messages from another hub, and only announcements from this member.
    Standby,
}

/// A peer: a member with which this member exchanges datagrams directly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contact<A> {
    pub(crate) name: Name,
    address: A,
    rtt: PackedRtt,
    /// Maintenance rounds since datagrams last went both ways.
    pub(super) idle_rounds: u16,
    /// Unanswered pings and timed-out copies since it was last heard.
    pub(super) unanswered_pings: u8,
    pub(crate) missed_copies: u8,
    pub(crate) role: Role,
    /// The peer's latest NAT info, with the cookie of its latest ack.
    pub(super) nat: NatInfo,
    /// Whether the peer has yet to answer since this member's address may have changed.
    pub(super) is_stale: bool,
}

impl<A: Clone> Contact<A> {
    pub(super) fn new(PeerInfo { name, address }: PeerInfo<A>, role: Role, nat: NatInfo) -> Self {
        Self {
            name,
            address,
            rtt: PackedRtt::default(),
            idle_rounds: 0,
            unanswered_pings: 0,
            missed_copies: 0,
            role,
            nat,
            is_stale: false,
        }
    }

    /// Returns the source address of the peer's datagrams. You can save it as a seed for the next start.
    pub fn address(&self) -> &A {
        &self.address
    }

    /// Returns the peer's [position](crate::Swarm::position).
    pub fn position(&self) -> u64 {
        self.name.position()
    }

    /// Returns the smoothed RTT to the peer, with a resolution of 0.1 ms.
    pub fn round_trip(&self) -> Duration {
        self.rtt.get().smoothed().unwrap_or_default()
    }

    /// Returns whether the peer is a [leaf](crate::Swarm::is_leaf) that uses this member as a hub.
    pub fn is_leaf(&self) -> bool {
        matches!(self.role, Role::Leaf | Role::Standby)
    }

    pub(crate) fn info(&self) -> PeerInfo<A> {
        PeerInfo { name: self.name, address: self.address.clone() }
    }

    pub(crate) fn ack_timeout(&self) -> Duration {
        let timeout = self.rtt.get().timeout().unwrap_or_default();
        timeout.max(self.round_trip() * 3 / 2).clamp(MIN_ACK_TIMEOUT, MAX_ACK_TIMEOUT)
    }

    /// Returns the number of missed acks. The last ping does not count, because it may still be in flight.
    pub(crate) fn missed_acks(&self) -> u8 {
        self.missed_copies.saturating_add(self.unanswered_pings.saturating_sub(1))
    }

    /// Returns whether the peer is probably gone.
    pub(crate) fn is_silent(&self) -> bool {
        self.unanswered_pings >= SILENT_PINGS
    }

    /// Returns whether a ping or ack carries this peer's migration cookie.
    pub(super) fn matches_cookie(&self, nat: NatInfo) -> bool {
        self.nat.cookie == nat.cookie
    }

    /// Records an RTT sample. A sample far below the mean resets the estimate, which a pause must have inflated.
    pub(super) fn on_rtt_sample(&mut self, rtt: Duration) {
        if self.round_trip() > RTT_RESET_FACTOR * rtt.max(MIN_ACK_TIMEOUT) {
            self.rtt = PackedRtt::default();
        }
        self.rtt.sample(rtt);
    }

    pub(crate) fn on_heard(&mut self) {
        self.unanswered_pings = 0;
        self.missed_copies = 0;
    }

    /// Records a request or a reply. Only outgoing datagrams refresh a NAT mapping, so other traffic does not count.
    pub(crate) fn on_exchange(&mut self) {
        self.idle_rounds = 0;
    }

    /// Changes the peer's address, and returns the old one.
    pub(super) fn move_to(&mut self, address: A) -> A {
        self.on_heard();
        self.rtt = PackedRtt::default();
        core::mem::replace(&mut self.address, address)
    }
}
