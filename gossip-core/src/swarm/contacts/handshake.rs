//! How two members become contacts, stay so, and part.
//!
//! Each ping and ack says how much its sender wants the receiver, so the same exchange makes a contact and ends a spare
//! one. A stranger gets a token with its ack, and becomes a contact when it repeats it: until then it takes no memory.

use core::time::Duration;

use super::table::WANTED;
use crate::Address;
use crate::swarm::Swarm;
use crate::swarm::event::{ContactEvent, Event, Parting};
use crate::swarm::output::{Answer, Draft, Errand};
use crate::swarm::subtree::Name;
use crate::swarm::token::Token;
use crate::swarm::wire::{ACK, Ack, Interest, PING, Peer, Ping};
use crate::wire::Writer;

/// Bytes of the ping of a walk, which earn an answer with many referrals.
const WALK_BYTES: usize = 160;

impl<A: Address> Swarm<A> {
    /// Answers a ping: that of a stranger with at most `allowance` bytes.
    pub(crate) fn on_ping(&mut self, peer: Peer<A>, ping: Ping, allowance: Option<usize>) {
        // A list of seeds may include this member.
        if peer.name == self.name {
            return;
        }
        let is_contact = allowance.is_none();
        let interest = self.agree(&peer, ping.interest);
        if is_contact {
            self.review(peer.name, interest);
        } else if let Some(namesake) = self.table.get_mut(peer.name) {
            // It may have moved, so the next round pings its old address.
            namesake.pings = namesake.pings.max(1);
        }
        let answer = Answer {
            echo: ping.token,
            interest,
            is_walk: ping.is_walk,
            has_token: !is_contact && interest != Interest::Refuses,
            filled: ping.filled,
            allowance: allowance.map(|bytes| bytes.try_into().unwrap_or(u16::MAX)),
        };
        self.send_to(peer, Draft::Ack(answer));
    }

    /// Handles an ack that has proved its source. Returns whether its sender is a contact now.
    pub(crate) fn on_ack(&mut self, peer: Peer<A>, ack: Ack, round_trip: Duration) -> bool {
        let name = peer.name;
        let was_contact =
            self.table.get(name).is_some_and(|known| *known.address() == peer.address);
        if !was_contact && let Some(former) = self.table.at(&peer.address) {
            self.part(former, Parting::Left);
        }
        let interest = self.agree(&peer, ack.interest);
        let is_contact = interest != Interest::Refuses;
        self.attempts.on_answer(&peer, ack.is_walk, is_contact);
        if is_contact || !self.table.all().is_empty() {
            self.upkeep.on_answer(&peer.address);
        }
        match ack.token {
            Some(echo) if is_contact => {
                let (is_walk, has_token, allowance) = (false, false, None);
                let answer =
                    Answer { echo, interest, is_walk, has_token, filled: u64::MAX, allowance };
                self.send_to(peer.clone(), Draft::Ack(answer));
            }
            // The other one counts on this member.
            None if !is_contact && ack.interest != Interest::Refuses => {
                self.send_to(peer.clone(), Draft::Bye { has_left: false });
            }
            _ => {}
        }
        if is_contact && !was_contact {
            self.welcome(peer);
        }
        if is_contact || was_contact {
            self.review(name, interest);
            self.measure(name, round_trip);
            self.sender.on_ping_ack(name);
        }
        is_contact
    }

    /// Handles an ack that proves nothing. A seed with several addresses may answer from another one, so a member
    /// without contacts tries there.
    pub(crate) fn on_stray_ack(&mut self, peer: Peer<A>) {
        if self.table.all().is_empty() {
            self.send_to(peer, Draft::Ping(Errand::Search));
        }
    }

    /// Returns this member's interest in another one if the two are to be contacts, and else `Refuses`.
    fn agree(&self, peer: &Peer<A>, theirs: Interest) -> Interest {
        let ours = self.table.interest(peer);
        if ours.meets(theirs) && peer.name != self.name { ours } else { Interest::Refuses }
    }

    /// Applies to a contact what the two have agreed.
    fn review(&mut self, name: Name, interest: Interest) {
        if interest == Interest::Refuses {
            self.part(name, Parting::Spare);
        } else if let Some(contact) = self.table.get_mut(name) {
            contact.is_guest = interest == Interest::Tolerates;
        }
    }

    fn welcome(&mut self, peer: Peer<A>) {
        self.state.stats.contacts.gained += 1;
        self.state.emit(Event::Contact(ContactEvent::Up { address: peer.address.clone() }));
        if self.table.all().is_empty() && self.state.stats.contacts.gained > 1 {
            self.state.emit(Event::Reconnected);
        }
        let name = peer.name;
        self.table.insert(peer);
        self.introduce(name);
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
        // A member that has moved is refused by all, until they find its old address silent.
        if why == Parting::Silent || why == Parting::Spare && self.table.all().is_empty() {
            self.upkeep.on_lost(self.state.now, address.clone());
        }
        self.state.emit(Event::Contact(ContactEvent::Down { address, why }));
        if self.table.all().is_empty() {
            self.state.emit(Event::Isolated);
        }
        self.replace(self.name.subtree_of(name));
    }

    pub(crate) fn write_ping(
        &mut self,
        writer: &mut Writer<'_>,
        to: Option<Peer<A>>,
        token: Token,
        errand: Errand,
    ) -> bool {
        // Where a seed belongs shows only in its answer.
        let interest = to.as_ref().map_or(Interest::Needs, |to| self.table.interest(to));
        let filled = self.table.filled(if errand == Errand::Probe { 1 } else { WANTED });
        let is_walk = errand == Errand::Walk;
        let fits = writer.put(PING, &Ping { from: self.name, token, interest, is_walk, filled });
        if let Some(to) =
            to.filter(|to| self.table.get(to.name).is_some_and(|known| known.peer() == *to))
        {
            self.write_summary(to.name, writer);
        } else if is_walk {
            writer.pad(WALK_BYTES);
        }
        fits
    }

    pub(crate) fn write_ack(
        &mut self,
        writer: &mut Writer<'_>,
        to: Name,
        token: Option<Token>,
        answer: Answer,
    ) -> bool {
        let Answer { echo, interest, is_walk, filled, allowance, .. } = answer;
        if let Some(bytes) = allowance {
            writer.limit(bytes.into());
        }
        let fits = writer.put(ACK, &Ack { from: self.name, echo, interest, is_walk, token });
        // A member with few contacts is heard too often to be pinged, and may have a message that nobody else has.
        if allowance.is_none() && interest != Interest::Refuses {
            self.write_summary(to, writer);
        }
        self.write_referrals(writer, to, filled, is_walk);
        fits
    }
}
