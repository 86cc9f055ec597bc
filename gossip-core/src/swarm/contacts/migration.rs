//! Changes of address, of this member and of its contacts.
//!
//! A member gives each contact a cookie. When it turns up elsewhere, the cookie proves its name and a token its new
//! address, and it stays a contact: that takes one and a half RTTs, as the migration of a QUIC connection does.

use super::contact::NatState;
use super::upkeep::MAX_PINGS;
use crate::id::ShortId;
use crate::swarm::Swarm;
use crate::swarm::event::{ContactEvent, Event, Parting};
use crate::swarm::output::{Draft, Errand};
use crate::swarm::subtree::Name;
use crate::swarm::wire::{NatInfo, Peer};
use crate::{Address, Instant};

/// Bytes of a datagram with a ping to a stranger, at most.
const PING_BYTES: usize = 96;

impl<A: Address> Swarm<A> {
    /// Tells this member that its address may have changed, as from Wi-Fi to a mobile network. It pings its peers at
    /// once, and is served again within a few RTTs.
    ///
    /// Without this hint it finds out by its next ping: within a second or so while it keeps messages, and within a
    /// [`keep_alive`](crate::swarm::Config::keep_alive) while the swarm is idle.
    pub fn network_changed(&mut self, now: Instant) {
        self.advance(now);
        if !self.is_stopped() {
            self.revalidate();
            self.walk();
        }
    }

    /// Pings all contacts in the tree. Those behind a NAT will not answer at a new address, so it asks the others for
    /// referrals to them, which lead to hole punching.
    pub(super) fn revalidate(&mut self) {
        let rounds = self.state.config.ping_interval * (2 * MAX_PINGS).into();
        (self.nat.next_revalidation, self.nat.dropped_by) = (self.state.now + rounds, None);
        self.nat.ask_anew();
        self.attempts.reset();
        self.upkeep.alert();
        self.restart_search();
        for place in 0..self.table.tree().len() {
            let contact = &mut self.table.all_mut()[place];
            // Pings from an address that has gone do not count against it.
            if !core::mem::replace(&mut contact.is_stale, true) {
                contact.pings = 0;
            }
            self.ping_out_of_turn(place, Errand::Search);
        }
    }

    /// Notes what a ping or a valid ack of a contact says about NAT.
    pub(super) fn on_nat_info(&mut self, name: Name, nat: Option<NatInfo>, is_ack: bool) {
        let Some(contact) = self.table.get_mut(name) else { return };
        let (known, was_stale) = (contact.nat, core::mem::take(&mut contact.is_stale));
        let (could_drop, is_leaf) = (contact.quiet_rounds >= MAX_PINGS.into(), contact.is_leaf());
        contact.on_exchange();
        if let Some(nat @ NatInfo { is_hub, seen, .. }) = nat {
            // Anybody can forge the source of a ping.
            let cookie = if is_ack { Some(nat.cookie) } else { known.map(|known| known.cookie) };
            contact.nat = cookie.map(|cookie| NatState { is_hub, seen, cookie });
            let has_moved = known.is_some_and(|known| known.seen != seen);
            if has_moved {
                self.sender.on_new_route(name);
            }
            // A contact whose ping arrives has dropped this member for reasons of its own.
            let is_dropped = is_ack && could_drop && !nat.is_contact;
            if (has_moved || is_dropped) && !is_leaf {
                self.on_trouble(name, was_stale, has_moved);
            }
        }
        self.update_leaf_status(false);
    }

    /// Handles a contact that has dropped this member, or sees that it `has_moved`.
    fn on_trouble(&mut self, name: Name, was_stale: bool, has_moved: bool) {
        if !was_stale && self.nat.next_revalidation <= self.state.now {
            self.revalidate();
            self.nat.dropped_by = (!has_moved).then_some(name);
        } else if !has_moved && self.nat.dropped_by.take_if(|first| *first != name).is_some() {
            self.nat.doubt(self.state.now);
        }
    }

    /// Moves a contact to the address from which it has sent a valid ack, if that has its cookie.
    pub(super) fn migrate(&mut self, peer: &Peer<A>, nat: Option<NatInfo>) {
        let Some(contact) = self.table.get_mut(peer.name).filter(|it| it.is_proven_by(nat)) else {
            return;
        };
        let address = contact.move_to(peer.address.clone());
        self.state.stats.contacts.moved += 1;
        self.state.emit(Event::Contact(ContactEvent::Down { address, why: Parting::Moved }));
        self.state.emit(Event::Contact(ContactEvent::Up { address: peer.address.clone() }));
        self.sender.on_new_route(peer.name);
    }

    /// Pings a stranger that has sent something else than a ping in the name of a contact, if that earns so many
    /// bytes. The contact may not know that it has moved.
    pub(crate) fn challenge(&mut self, short: ShortId, address: A, allowance: usize) {
        if allowance >= PING_BYTES
            && self.may_meet(&address)
            && let Some(contact) = self.table.sender(short, None)
            && contact.nat.is_some()
            && contact.pings == 0
        {
            contact.pings = 1;
            let name = contact.name;
            self.send_to(Peer { name, address }, Draft::Ping(Errand::Probe));
        }
    }
}
