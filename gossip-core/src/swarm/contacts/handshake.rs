//! How two members become contacts, stay so, and part.
//!
//! Each ping and ack says how much its sender wants the receiver, so the same exchange makes a contact and ends a spare
//! one. A stranger gets a token with its ack, and becomes a contact when it repeats it: until then it takes no memory.

use core::time::Duration;

use super::contact::{Contact, Role};
use super::table::{HUBS, WANTED};
use crate::Address;
use crate::swarm::Swarm;
use crate::swarm::event::{ContactEvent, Event, Parting};
use crate::swarm::output::{Answer, Draft, Errand};
use crate::swarm::subtree::Name;
use crate::swarm::token::Token;
use crate::swarm::wire::{ACK, Ack, Interest, NatInfo, PING, Peer, Ping};
use crate::wire::Writer;

/// Bytes of the ping of a walk, which earn an answer with many referrals.
const WALK_BYTES: usize = 160;

impl<A: Address> Swarm<A> {
    /// Answers a ping: that of a stranger with at most `allowance` bytes.
    pub(crate) fn on_ping(
        &mut self,
        peer: Peer<A>,
        (ping, nat): (Ping, Option<NatInfo>),
        allowance: Option<usize>,
    ) {
        // A list of seeds may include this member.
        if peer.name == self.name {
            return;
        }
        let is_contact = allowance.is_none();
        let interest = self.agree(&peer, ping.interest, nat);
        if is_contact {
            self.review(peer.name, role(interest, ping.interest, nat));
        } else if let Some(namesake) = self.table.get_mut(peer.name) {
            // It may have moved, so the next round pings its old address.
            namesake.pings = namesake.pings.max(1);
        } else if let Some(nat) = nat {
            self.nat.on_stranger(self.state.now, &peer.address, nat);
        }
        let name = peer.name;
        let answer = Answer {
            echo: ping.token,
            interest,
            is_walk: ping.is_walk,
            has_token: !is_contact && interest != Interest::Refuses,
            filled: ping.filled,
            is_for_leaf: nat.is_some_and(|nat| nat.is_leaf),
            allowance: allowance.map(|bytes| bytes.try_into().unwrap_or(u16::MAX)),
        };
        self.send_to(peer, Draft::Ack(answer));
        if is_contact {
            self.on_nat_info(name, nat, false);
        }
    }

    /// Handles an ack that has proved its source. Returns whether its sender is a contact now.
    pub(crate) fn on_ack(
        &mut self,
        peer: Peer<A>,
        (ack, nat): (Ack, Option<NatInfo>),
        round_trip: Duration,
    ) -> bool {
        let name = peer.name;
        if !self.is_contact(&peer) {
            if let Some(former) = self.table.at(&peer.address) {
                self.part(former, Parting::Left);
            }
            self.migrate(&peer, nat);
        }
        let was_contact = self.is_contact(&peer);
        let interest = self.agree(&peer, ack.interest, nat);
        let is_contact = interest != Interest::Refuses;
        let is_step = ack.is_walk && !self.table.is_leaf;
        self.end_attempt(&peer, ack.is_walk, is_contact || is_step);
        let is_alone = !is_contact && self.table.all().is_empty();
        let is_full = is_alone && self.table.is_leaf && nat.is_some();
        if is_full {
            self.search.is_refused = true;
            self.state.emit(Event::Contact(ContactEvent::Full { address: peer.address.clone() }));
        }
        if is_full || !is_alone {
            self.upkeep.on_answer(&peer.address);
        }
        match ack.token {
            Some(echo) if is_contact => {
                self.send_to(peer.clone(), Draft::Ack(Answer::to_token(echo, interest)));
            }
            // The other one counts on this member.
            None if !is_contact && ack.interest != Interest::Refuses => {
                self.send_to(peer.clone(), Draft::Bye { has_left: false });
            }
            _ => {}
        }
        match role(interest, ack.interest, nat) {
            role if was_contact => self.review(name, role),
            Some(role) => self.welcome(Contact::new(peer, role)),
            None => {}
        }
        if is_contact {
            self.measure(name, round_trip);
            self.sender.on_ping_ack(name);
            self.on_nat_info(name, nat, true);
        }
        is_contact
    }

    fn is_contact(&self, peer: &Peer<A>) -> bool {
        self.table.get(peer.name).is_some_and(|known| *known.address() == peer.address)
    }

    /// Handles an ack that proves nothing. A seed with several addresses may answer from another one, so a member
    /// without contacts tries there.
    pub(crate) fn on_stray_ack(&mut self, peer: Peer<A>) {
        if self.table.all().is_empty() {
            self.send_to(peer, Draft::Ping(Errand::Search));
        }
    }

    /// Returns this member's interest in another one if the two are to be contacts, and else `Refuses`.
    fn agree(&self, peer: &Peer<A>, theirs: Interest, nat: Option<NatInfo>) -> Interest {
        // Anybody can claim a name. If a member has moved without its cookie, its old address falls silent first.
        let is_impostor = self
            .table
            .get(peer.name)
            .is_some_and(|known| *known.address() != peer.address && !known.is_proven_by(nat));
        let ours = self.table.interest(peer, nat.is_some_and(|nat| nat.is_leaf));
        let is_agreed = ours.meets(theirs) && peer.name != self.name && !is_impostor;
        if is_agreed { ours } else { Interest::Refuses }
    }

    /// Applies to a contact what the two have agreed.
    fn review(&mut self, name: Name, role: Option<Role>) {
        match role {
            None => self.part(name, Parting::Spare),
            Some(role) if !self.table.set_role(name, role) => {}
            Some(Role::Leaf | Role::Standby) => self.replace(self.name.subtree_of(name)),
            Some(Role::Regular | Role::Guest) => self.introduce(name),
        }
    }

    fn welcome(&mut self, contact: Contact<A>) {
        self.state.stats.contacts.gained += 1;
        self.state.emit(Event::Contact(ContactEvent::Up { address: contact.address().clone() }));
        if self.table.all().is_empty() && self.state.stats.contacts.gained > 1 {
            self.state.emit(Event::Reconnected);
        }
        let (name, is_leaf) = (contact.name, contact.is_leaf());
        self.search.is_refused = false;
        self.attempts.on_success(self.state.now);
        self.table.insert(contact);
        if !is_leaf {
            self.upkeep.on_new_peer();
            self.introduce(name);
        }
    }

    /// Drops a contact. Nobody else is told.
    pub(crate) fn part(&mut self, name: Name, why: Parting) {
        let Some(contact) = self.table.remove(name) else { return };
        if let Some(seal) = &mut self.seal {
            seal.datagrams.unpin(name.position());
        }
        self.sender.on_gone(name);
        self.peer_rates.remove(&name);
        let address = contact.address().clone();
        // Older releases refuse a member that has moved, until they find its old address silent.
        if why == Parting::Silent || why == Parting::Spare && self.table.all().is_empty() {
            self.upkeep.on_lost(self.state.now, address.clone());
        }
        self.state.emit(Event::Contact(ContactEvent::Down { address, why }));
        if self.table.all().is_empty() {
            self.state.emit(Event::Isolated);
        }
        if !contact.is_leaf() && (!self.table.is_leaf || self.table.tree().len() < HUBS) {
            self.replace(self.name.subtree_of(name));
        }
    }

    /// Writes a ping to an address, and to the member with a name if that is known.
    pub(crate) fn write_ping(
        &mut self,
        writer: &mut Writer<'_>,
        (address, name): (&A, Option<Name>),
        token: Token,
        errand: Errand,
    ) -> bool {
        let to = name.map(|name| Peer { name, address: address.clone() });
        // Where a seed belongs shows only in its answer.
        let interest = to.as_ref().map_or(Interest::Needs, |to| {
            self.table.interest(to, self.table.get(to.name).is_some_and(Contact::is_leaf))
        });
        let filled = match (errand, self.table.is_leaf) {
            (Errand::Probe, false) => self.table.filled(1),
            (_, false) => self.table.filled(WANTED),
            // A single hub cannot show that a leaf has to be one.
            (Errand::Search, true) if self.table.tree().len() < 2 => 0,
            (_, true) => u64::MAX,
        };
        let (is_walk, contact) = (errand == Errand::Walk, to.filter(|to| self.is_contact(to)));
        let nat = self.nat_info(address, contact.is_some());
        self.nat.on_pinged(nat.seen);
        let ping = Ping { from: self.name, token, interest, is_walk, filled };
        let fits = writer.put(PING, &(ping, nat));
        if let Some(to) = contact {
            self.write_summary(to.name, true, writer);
        } else if is_walk {
            writer.pad(WALK_BYTES);
        }
        fits
    }

    pub(crate) fn write_ack(
        &mut self,
        writer: &mut Writer<'_>,
        to: &Peer<A>,
        token: Option<Token>,
        answer: Answer,
    ) -> bool {
        let Answer { echo, interest, is_walk, allowance, .. } = answer;
        if let Some(bytes) = allowance {
            writer.limit(bytes.into());
        }
        let nat = self.nat_info(&to.address, self.is_contact(to));
        let fits = writer.put(ACK, &(Ack { from: self.name, echo, interest, is_walk, token }, nat));
        // A member with few contacts is heard too often to be pinged, and may have a message that nobody else has.
        if allowance.is_none() && interest != Interest::Refuses {
            self.write_summary(to.name, false, writer);
        }
        self.write_referrals(writer, to.name, answer);
        fits
    }
}

/// Returns the role of a contact by what the two have agreed, or `None` if they are to be no contacts.
fn role(ours: Interest, theirs: Interest, nat: Option<NatInfo>) -> Option<Role> {
    Some(match (ours, nat.is_some_and(|nat| nat.is_leaf)) {
        (Interest::Refuses, _) => return None,
        (_, true) if theirs == Interest::Needs => Role::Leaf,
        (_, true) => Role::Standby,
        (Interest::Tolerates, false) => Role::Guest,
        (_, false) => Role::Regular,
    })
}
