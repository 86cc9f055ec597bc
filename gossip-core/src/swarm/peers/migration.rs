//! Address migration, of this member and of its peers.
//!
//! A member gives each peer a cookie. When the member moves, the cookie proves its name and a token proves its new
//! address, so it remains a peer. This takes one and a half RTTs, like QUIC connection migration. Without encryption,
//! an on-path attacker can read the cookie and take over the peer's place.
//!
//! A member pings a non-peer that sends anything else under a peer's short id, within the amplification limit. If a
//! member sees its own fingerprint change, or finds that it was dropped or suspended, it pings all peers in the tree.
//! It then asks for referrals to those that stay silent, which leads to hole punching.

use super::maintenance::MAX_UNANSWERED_PINGS;
use crate::id::ShortId;
use crate::swarm::Swarm;
use crate::swarm::event::{ContactEvent, Event, Parting};
use crate::swarm::output::{Draft, PingKind};
use crate::swarm::subtree::Name;
use crate::swarm::wire::{NatInfo, PeerInfo};
use crate::{Address, Instant};

/// Maximum size of a datagram with a ping to a non-peer. A lower value would let a challenge exceed the amplification
/// limit, and a higher one leaves more small datagrams unchallenged.
const MAX_CHALLENGE_BYTES: usize = 96;

impl<A: Address> Swarm<A> {
    /// Notifies the member that its address may have changed, for example from Wi-Fi to a mobile network.
    ///
    /// The member pings its peers immediately, and receives messages again within a few RTTs. Without this call, it
    /// detects the change with its next ping: by default within a second in a steady stream of messages, within two
    /// while it retains any, and within [`keep_alive`](crate::swarm::Config::keep_alive) while the swarm is idle.
    pub fn network_changed(&mut self, now: Instant) {
        self.advance_clock(now);
        if !self.is_stopped() {
            self.revalidate_peers();
            self.start_walk();
        }
    }

    /// Pings all peers in the tree. Those behind a NAT will not answer at a new address, so it asks the others for
    /// referrals to them, which lead to hole punching.
    pub(super) fn revalidate_peers(&mut self) {
        let hold_down = self.state.config.ping_interval * (2 * MAX_UNANSWERED_PINGS).into();
        self.nat.next_revalidation = self.state.now + hold_down;
        self.nat.dropped_by = None;
        self.nat.restart_detection();
        self.attempts.reset();
        self.maintenance.activity.stay_active();
        self.restart_discovery();
        for index in 0..self.table.tree().len() {
            let peer = &mut self.table.all_mut()[index];
            // Pings sent from a former address do not count against it.
            if !core::mem::replace(&mut peer.is_stale, true) {
                peer.unanswered_pings = 0;
            }
            self.ping_now(index, PingKind::Discover);
        }
    }

    /// Records the NAT info from a peer's ping or valid ack.
    pub(super) fn on_nat_info(&mut self, name: Name, nat: NatInfo, is_ack: bool) {
        let Some(peer) = self.table.get_mut(name) else { return };
        let known = peer.nat;
        let was_stale = core::mem::take(&mut peer.is_stale);
        // A peer drops a member for silence only after this many rounds.
        let could_drop = peer.idle_rounds >= MAX_UNANSWERED_PINGS.into();
        let is_leaf = peer.is_leaf();
        peer.on_exchange();
        // Anybody can forge the source of a ping.
        let cookie = if is_ack { nat.cookie } else { known.cookie };
        peer.nat = NatInfo { cookie, ..nat };
        let has_moved = known.observed != nat.observed;
        if has_moved {
            self.sender.on_new_route(name);
        }
        // If the peer's ping arrives, this member is reachable, and was dropped for another reason.
        let is_dropped = is_ack && could_drop && !nat.is_peer;
        // Anybody can pose as a leaf, so its reports trigger nothing.
        if (has_moved || is_dropped) && !is_leaf {
            self.on_dropped_or_moved(name, was_stale, has_moved);
        }
        self.update_leaf_status(false);
    }

    /// Handles a peer that has dropped this member, or reports that this member `has_moved`.
    fn on_dropped_or_moved(&mut self, name: Name, was_stale: bool, has_moved: bool) {
        // The answers to a revalidation report the same change again, and must not start the next one.
        if !was_stale && self.nat.next_revalidation <= self.state.now {
            self.revalidate_peers();
            self.nat.dropped_by = (!has_moved).then_some(name);
        } else if !has_moved && self.nat.dropped_by.take_if(|first| *first != name).is_some() {
            // One peer may have had an outage of its own. A second one shows that this member was unreachable.
            self.nat.revoke_public_address(self.state.now);
        }
    }

    /// Moves a peer to the source address of a valid ack, if the ack carries the peer's cookie.
    pub(super) fn migrate(&mut self, peer: &PeerInfo<A>, nat: NatInfo) {
        let Some(known) = self.table.get_mut(peer.name).filter(|it| it.matches_cookie(nat)) else {
            return;
        };
        let address = known.move_to(peer.address.clone());
        self.state.stats.contacts.moved += 1;
        self.maintenance.activity.on_loss();
        self.state.emit(Event::Contact(ContactEvent::Down { address, why: Parting::Moved }));
        self.state.emit(Event::Contact(ContactEvent::Up { address: peer.address.clone() }));
        self.sender.on_new_route(peer.name);
    }

    /// Pings an unknown address that has sent anything but a ping under a peer's short id, if the reply budget allows.
    /// The peer may not know that it has moved.
    ///
    /// The ping counts as unanswered, which allows one at a time.
    pub(crate) fn challenge_address(&mut self, short: ShortId, address: A, reply_budget: usize) {
        if reply_budget >= MAX_CHALLENGE_BYTES
            && self.is_allowed_address(&address)
            && let Some(peer) = self.table.find_sender(short, None)
            && peer.unanswered_pings == 0
        {
            peer.unanswered_pings = 1;
            let name = peer.name;
            self.send_to(PeerInfo { name, address }, Draft::Ping(PingKind::Probe));
        }
    }
}
