//! The handshake by which two members become peers, stay peers, and disconnect.
//!
//! Each ping and ack states the sender's interest in the receiver, so the same exchange adds a peer and drops a spare
//! one. A non-peer gets a token with its ack, and becomes a peer when it echoes the token. Until then it takes no
//! memory. Other members are not notified when a peer is dropped.
//!
//! A member without peers pings the source of an ack with an invalid echo, because a seed that cannot choose its source
//! address may reply from a different one.

use core::time::Duration;

use super::contact::{Contact, Role};
use super::table::{HUBS, WANTED};
use crate::Address;
use crate::swarm::Swarm;
use crate::swarm::event::{ContactEvent, Event, Parting};
use crate::swarm::output::{AckDraft, Draft, PingKind};
use crate::swarm::subtree::Name;
use crate::swarm::token::Token;
use crate::swarm::wire::{ACK, Ack, Interest, NatInfo, PING, PeerInfo, Ping};
use crate::wire::Writer;

/// Size to which the ping of a walk is padded, so that the anti-amplification limit allows many referrals. With less,
/// the ack carries fewer of them.
const PADDED_WALK_BYTES: usize = 160;

impl<A: Address> Swarm<A> {
    /// Answers a ping. A non-peer has a `reply_budget`, and gets at most that many bytes.
    pub(crate) fn on_ping(
        &mut self,
        peer: PeerInfo<A>,
        ping: Ping,
        nat: NatInfo,
        reply_budget: Option<usize>,
    ) {
        // A list of seeds may include this member.
        if peer.name == self.name {
            return;
        }
        let is_peer = reply_budget.is_none();
        let interest = self.negotiate(&peer, ping.interest, nat);
        if is_peer {
            self.update_role(peer.name, agreed_role(interest, ping.interest, nat));
        } else if let Some(known) = self.table.get_mut(peer.name) {
            // It may have moved, so the next round pings its old address.
            known.unanswered_pings = known.unanswered_pings.max(1);
        } else {
            self.nat.on_unsolicited_ping(self.state.now, &peer.address, nat);
        }
        let name = peer.name;
        let ack = AckDraft {
            echo: ping.token,
            interest,
            is_walk: ping.is_walk,
            has_token: !is_peer && interest != Interest::Refuses,
            filled: ping.filled,
            is_for_leaf: nat.is_leaf,
            reply_budget: reply_budget.map(|bytes| bytes.try_into().unwrap_or(u16::MAX)),
        };
        self.send_to(peer, Draft::Ack(ack));
        if is_peer {
            self.on_nat_info(name, nat, false);
        }
    }

    /// Handles an ack with a valid echo. Returns whether its sender is a peer now.
    pub(crate) fn on_ack(
        &mut self,
        peer: PeerInfo<A>,
        ack: Ack,
        nat: NatInfo,
        rtt: Duration,
    ) -> bool {
        let name = peer.name;
        // The ack proves who is at this address now, so any other peer there has gone. The sender may also have moved
        // here.
        if !self.is_peer(&peer) {
            if let Some(former) = self.table.name_at(&peer.address) {
                self.remove_peer(former, Parting::Left);
            }
            self.migrate(&peer, nat);
        }
        let was_peer = self.is_peer(&peer);
        let interest = self.negotiate(&peer, ack.interest, nat);
        let is_peer = interest != Interest::Refuses;
        // A step of a walk has served its purpose even if it refuses. A leaf walks to find hubs, so it needs an
        // acceptance.
        let is_step = ack.is_walk && !self.table.is_leaf;
        self.end_attempt(&peer, ack.is_walk, is_peer || is_step);
        let is_alone = !is_peer && self.table.is_empty();
        let is_full = is_alone && self.table.is_leaf;
        if is_full {
            self.discovery.is_refused = true;
            self.state.emit(Event::Contact(ContactEvent::Full { address: peer.address.clone() }));
        }
        // An isolated member keeps retrying a lost peer that refuses it, unless that is a full hub.
        if is_full || !is_alone {
            self.maintenance.on_answer(&peer.address);
        }
        match ack.token {
            // The sender accepts this member once it has proven its address.
            Some(echo) if is_peer => {
                self.send_to(peer.clone(), Draft::Ack(AckDraft::confirming(echo, interest)));
            }
            // The sender wrongly considers this member a peer.
            None if !is_peer && ack.interest != Interest::Refuses => {
                self.send_to(peer.clone(), Draft::Bye { has_left: false });
            }
            _ => {}
        }
        let role = agreed_role(interest, ack.interest, nat);
        if was_peer {
            self.update_role(name, role);
        } else if let Some(role) = role {
            self.add_peer(Contact::new(peer, role, nat));
        }
        if is_peer {
            self.record_rtt(name, rtt);
            self.sender.on_ping_ack(name);
            self.on_nat_info(name, nat, true);
        }
        is_peer
    }

    fn is_peer(&self, peer: &PeerInfo<A>) -> bool {
        self.table.get(peer.name).is_some_and(|known| *known.address() == peer.address)
    }

    /// Handles an ack with an invalid echo. A seed with several addresses may answer from another one, so a member
    /// without peers pings that address.
    pub(crate) fn on_invalid_ack(&mut self, peer: PeerInfo<A>) {
        if self.table.is_empty() {
            self.send_to(peer, Draft::Ping(PingKind::Discover));
        }
    }

    /// Returns this member's interest in `peer` if both sides agree to be peers, and `Refuses` otherwise.
    fn negotiate(&self, peer: &PeerInfo<A>, theirs: Interest, nat: NatInfo) -> Interest {
        // Anybody can claim a name, so a member that has moved without its cookie must wait until its old address times
        // out.
        let is_name_taken = self
            .table
            .get(peer.name)
            .is_some_and(|known| *known.address() != peer.address && !known.matches_cookie(nat));
        let ours = self.table.interest(peer, nat.is_leaf);
        let is_agreed = ours.agrees_with(theirs) && peer.name != self.name && !is_name_taken;
        if is_agreed { ours } else { Interest::Refuses }
    }

    /// Applies the negotiated role to a peer, or removes it if there is none.
    fn update_role(&mut self, name: Name, role: Option<Role>) {
        let Some(role) = role else { return self.remove_peer(name, Parting::Spare) };
        if self.table.set_role(name, role) {
            match role {
                Role::Leaf | Role::Standby => self.refill_subtree(self.name.subtree_of(name)),
                Role::Regular | Role::Overflow => self.introduce_peer(name),
            }
        }
    }

    fn add_peer(&mut self, peer: Contact<A>) {
        self.state.stats.contacts.gained += 1;
        self.state.emit(Event::Contact(ContactEvent::Up { address: peer.address().clone() }));
        let was_isolated = self.table.is_empty() && self.state.stats.contacts.gained > 1;
        if was_isolated {
            self.state.emit(Event::Reconnected);
        }
        let name = peer.name;
        let is_leaf = peer.is_leaf();
        self.discovery.is_refused = false;
        self.attempts.on_success(self.state.now);
        self.table.insert(peer);
        if !is_leaf {
            self.maintenance.on_new_peer();
            self.introduce_peer(name);
        }
    }

    /// Removes a peer. No other member is notified.
    pub(crate) fn remove_peer(&mut self, name: Name, why: Parting) {
        let Some(peer) = self.table.remove(name) else { return };
        if let Some(seal) = &mut self.seal {
            seal.datagrams.unpin(name.position());
        }
        self.sender.on_peer_removed(name);
        self.maintenance.activity.on_difference();
        self.peer_rates.remove(&name);
        let address = peer.address().clone();
        // A peer refuses a member that has moved without its cookie, until it finds the old address silent.
        if why == Parting::Silent || (why == Parting::Spare && self.table.is_empty()) {
            self.maintenance.on_lost(self.state.now, address.clone());
        }
        self.state.emit(Event::Contact(ContactEvent::Down { address, why }));
        if self.table.is_empty() {
            self.state.emit(Event::Isolated);
        }
        // A departed leaf was in no subtree, and a spare hub needs no replacement.
        if !peer.is_leaf() && (!self.table.is_leaf || self.table.tree().len() < HUBS) {
            self.refill_subtree(self.name.subtree_of(name));
        }
    }

    /// Writes a ping. `name` is `None` if only the receiver's address is known.
    pub(crate) fn write_ping(
        &mut self,
        writer: &mut Writer<'_>,
        address: &A,
        name: Option<Name>,
        token: Token,
        kind: PingKind,
    ) -> bool {
        let to = name.map(|name| PeerInfo { name, address: address.clone() });
        // The subtree of a seed is unknown until it answers.
        let interest = to.as_ref().map_or(Interest::Needs, |to| {
            self.table.interest(to, self.table.get(to.name).is_some_and(Contact::is_leaf))
        });
        let filled = match (kind, self.table.is_leaf) {
            (PingKind::Probe, false) => self.table.filled_subtrees(1),
            (_, false) => self.table.filled_subtrees(WANTED),
            // NAT detection needs more than one hub, so ask for referrals.
            (PingKind::Discover, true) if self.table.tree().len() < 2 => 0,
            // A leaf has no subtrees to fill.
            (_, true) => u64::MAX,
        };
        let is_walk = kind == PingKind::Walk;
        let peer = to.filter(|to| self.is_peer(to));
        let nat = self.nat_info(address, peer.is_some());
        self.nat.on_pinged(nat.observed);
        let ping = Ping { from: self.name, token, interest, is_walk, filled };
        let fits = writer.put(PING, &(ping, nat));
        if peer.is_some() {
            self.write_sum(true, writer);
        } else if is_walk {
            writer.pad(PADDED_WALK_BYTES);
        }
        fits
    }

    pub(crate) fn write_ack(
        &mut self,
        writer: &mut Writer<'_>,
        to: &PeerInfo<A>,
        token: Option<Token>,
        ack: AckDraft,
    ) -> bool {
        let AckDraft { echo, interest, is_walk, reply_budget, .. } = ack;
        if let Some(bytes) = reply_budget {
            writer.limit(bytes.into());
        }
        let nat = self.nat_info(&to.address, self.is_peer(to));
        let fits = writer.put(ACK, &(Ack { from: self.name, echo, interest, is_walk, token }, nat));
        // A member with few peers pings them so often that they never ping it, yet it may hold the only copy of a
        // message.
        if reply_budget.is_none() && interest != Interest::Refuses {
            self.write_sum(false, writer);
        }
        self.write_referrals(writer, to.name, ack);
        fits
    }
}

/// Returns the role that follows from both interests, or `None` if the two are not to be peers.
fn agreed_role(ours: Interest, theirs: Interest, nat: NatInfo) -> Option<Role> {
    Some(match (ours, nat.is_leaf) {
        (Interest::Refuses, _) => return None,
        (_, true) if theirs == Interest::Needs => Role::Leaf,
        (_, true) => Role::Standby,
        (Interest::Tolerates, false) => Role::Overflow,
        (_, false) => Role::Regular,
    })
}
