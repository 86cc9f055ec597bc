//! Changes of address, of this member and of its contacts.
//!
//! A member gives each contact a cookie. When it turns up elsewhere, the cookie proves its name and a token its new address,
//! and it stays a contact: that takes one and a half RTTs, as the migration of a QUIC connection does.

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
    /// Tells this member that its address may have changed, as from Wi-Fi to a mobile network. It pings all contacts
    /// and its seeds at once, and is served again within a few RTTs.
    ///
    /// Without this hint it finds out by its next datagram: within a [`ping_interval`](crate::swarm::Config::ping_interval)
    /// while it keeps messages, and within a [`keep_alive`](crate::swarm::Config::keep_alive) while the swarm is idle.
    pub fn network_changed(&mut self, now: Instant) {
        self.advance(now);
        if !self.is_stopped() {
            self.revalidate();
            self.walk();
        }
    }

    /// Pings all contacts. Those behind a NAT will not answer at a new address, so it asks the others for referrals to
    /// them, which lead to hole punching.
    pub(super) fn revalidate(&mut self) {
        let rounds = self.state.config.ping_interval * (MAX_PINGS / 2).into();
        self.nat.next_revalidation = self.state.now + rounds;
        self.attempts.reset();
        self.upkeep.alert();
        self.restart_search();
        for place in 0..self.table.all().len() {
            let contact = &mut self.table.all_mut()[place];
            // Pings from an address that has gone do not count against it.
            (contact.is_stale, contact.pings) = (true, 0);
            self.ping(place, Errand::Search);
        }
    }

    /// Notes what a ping or a valid ack of a contact says about NAT.
    pub(super) fn on_nat_info(&mut self, name: Name, nat: Option<NatInfo>, is_ack: bool) {
        let Some(contact) = self.table.get_mut(name) else { return };
        let (known, was_stale) = (contact.nat, core::mem::take(&mut contact.is_stale));
        let could_drop = contact.quiet_rounds >= MAX_PINGS.into();
        contact.on_exchange();
        // Anybody can forge the source of a ping.
        if is_ack {
            contact.nat =
                nat.map(|NatInfo { is_hub, seen, cookie, .. }| NatState { is_hub, seen, cookie });
        } else if let Some((known, nat)) = contact.nat.as_mut().zip(nat) {
            (known.is_hub, known.seen) = (nat.is_hub, nat.seen);
        }
        if let Some((known, nat)) = known.zip(nat) {
            let (has_moved, is_dropped) = (known.seen != nat.seen, !nat.is_contact && could_drop);
            if has_moved {
                self.sender.on_new_route(name);
            }
            // Another contact may have shown the move already.
            if has_moved && self.nat.is_public_at(known.seen) || is_dropped && !was_stale {
                self.nat.reset(self.state.now, !has_moved);
            }
            if (has_moved || is_dropped)
                && !was_stale
                && self.nat.next_revalidation <= self.state.now
            {
                self.revalidate();
            }
        }
        self.update_leaf_status(false);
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
