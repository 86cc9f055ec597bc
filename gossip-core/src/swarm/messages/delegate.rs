//! The way of a copy down the subtrees (El-Ansary et al., IPTPS 2003), with an ack for each duty.
//!
//! This file decides who gets a copy. [Congestion control](crate::congestion) decides when.

use alloc::collections::VecDeque;

use crate::congestion::{Estimate, Loss, Packet, PacketId};
use crate::journal::kept::Kept;
use crate::journal::message::Part;
use crate::swarm::contacts::contact::{Contact, MIN_PATIENCE, Role};
use crate::swarm::contacts::table::WANTED;
use crate::swarm::event::{ContactEvent, Event};
use crate::swarm::output::Draft;
use crate::swarm::subtree::{LEVELS, Name, Subtree};
use crate::swarm::token::Token;
use crate::swarm::wire::{COPY, Help};
use crate::swarm::{Swarm, author};
use crate::wire::Writer;
use crate::{Address, Instant};

/// Number of copies for a subtree beyond one for each contact there.
const SPARE_TRIES: u8 = 6;

/// Time for which the same contacts have their turn with the small messages of an origin.
const TURN_MICROS: u64 = 47_000;

/// Number of relatives that are asked for help.
const HELPERS: usize = 3;

/// Number of payloads and subtrees of which a member remembers the contact.
const MAX_PINS: usize = 64;

/// A message for a subtree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Delegation {
    pub(super) origin: Name,
    pub(super) sequence: u64,
    pub(super) subtree: Subtree,
}

/// What a copy is for. Without a duty its subtree says nothing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route {
    pub(super) delegation: Delegation,
    /// Whether this member helps another one, or has asked for help itself. It asks for no more.
    has_help: bool,
}

/// The contacts that get the latest payloads, each named by its first fragment: validation needs all fragments in one
/// place.
pub(crate) type Pins = VecDeque<(Delegation, Name)>;

/// Returns a copy for one contact alone.
pub(super) fn single(now: Instant, origin: Name, kept: &Kept) -> Packet<Route> {
    let delegation = Delegation { origin, sequence: kept.sequence, subtree: Subtree::ALL };
    let mut packet = kept.packet(origin, now, Route { delegation, has_help: true });
    packet.id.level = LEVELS;
    packet
}

pub(super) fn packet_id(origin: Name, sequence: u64, level: u8) -> PacketId {
    PacketId { origin: origin.short, sequence: sequence as u32, level }
}

pub(super) fn estimate<A: Clone>(contact: &Contact<A>) -> Estimate {
    Estimate { timeout: contact.patience(), rtt: Some(contact.round_trip()), is_verified: true }
}

impl<A: Address> Swarm<A> {
    /// Returns a message that others may have.
    pub(crate) fn kept(&self, origin: Name, sequence: u64) -> Option<&Kept> {
        self.journal.window.get(&origin)?.get(sequence).filter(|kept| !kept.is_held())
    }

    /// Hands a message to each of some subtrees.
    pub(super) fn delegate(
        &mut self,
        origin: Name,
        sequence: u64,
        subtrees: impl IntoIterator<Item = Subtree>,
    ) {
        for subtree in subtrees {
            self.begin(Route {
                delegation: Delegation { origin, sequence, subtree },
                has_help: false,
            });
        }
    }

    fn begin(&mut self, route: Route) {
        let Delegation { origin, sequence, subtree } = route.delegation;
        let Some(kept) = self.kept(origin, sequence) else { return };
        let mut packet = kept.packet(origin, self.state.now, route);
        (packet.id.level, packet.has_duty, packet.is_own) =
            (subtree.depth(), true, origin == self.name);
        if self.state.config.judge && subtree != Subtree::ALL {
            // One subtree gets a whole payload before the next, and can pass it on meanwhile.
            packet.since = Instant::from_micros(packet.since.as_micros() + u64::from(subtree.0));
        }
        if self.assign(&packet, None).is_some_and(|to| !self.push(to, packet)) {
            self.state.stats.broadcast.not_passed_on += 1;
        }
    }

    /// Queues a packet for a contact. Returns whether there was room.
    pub(super) fn push(&mut self, to: Name, packet: Packet<Route>) -> bool {
        let contact = self.table.get(to);
        contact.is_some_and(|it| self.sender.push(self.state.now, to, packet, || estimate(it)))
    }

    /// Returns the contact that gets the duty of a packet, if possible not the `last` one.
    fn assign(&mut self, packet: &Packet<Route>, last: Option<Name>) -> Option<Name> {
        let delegation @ Delegation { origin, sequence, .. } = packet.route.delegation;
        let choose = |turn| Some(self.choose(delegation, (turn, packet.is_bulk), last)?.name);
        if !packet.is_bulk {
            // A burst takes one way, and shares its datagrams.
            return choose(self.state.now.as_micros() / TURN_MICROS);
        } else if !self.state.config.judge {
            // All members send about as much as they receive.
            return choose(sequence);
        }
        let payload = Delegation { sequence: self.kept(origin, sequence)?.base(), ..delegation };
        let pinned = self.pins.iter().find(|(other, _)| *other == payload).map(|(_, to)| *to);
        let is_fit = |to: &Name| self.table.get(*to).is_some() && !self.sender.is_silent(*to);
        if let Some(to) = pinned.filter(is_fit) {
            return Some(to);
        }
        let to = choose(payload.sequence)?;
        self.pins.truncate(MAX_PINS - 1);
        self.pins.push_front((payload, to));
        Some(to)
    }

    /// Returns the contact that gets a duty: one that answers, is little loaded and near, and if possible not the `last`
    /// one. Equal ones take turns, so that one that drops messages does not cut its subtree off for ever.
    pub(super) fn choose(
        &self,
        delegation: Delegation,
        (turn, is_bulk): (u64, bool),
        last: Option<Name>,
    ) -> Option<&Contact<A>> {
        let contacts = self.table.within(delegation.subtree);
        let nearest = contacts.iter().map(Contact::round_trip).min()?.max(MIN_PATIENCE / 4);
        let rank = |contact: &&Contact<A>| {
            let cost = self.sender.cost(self.state.now, contact.name).of(is_bulk);
            let is_slow = contact.round_trip() > 4 * nearest;
            let faults = u32::from(contact.debts())
                + 2 * u32::from(is_slow)
                + u32::from(Some(contact.name) == last);
            (faults, cost, contact.role == Role::Guest, contact.round_trip() > 2 * nearest)
        };
        let first = (turn + u64::from(delegation.origin.generation_tag)) % contacts.len() as u64;
        let (before, behind) = contacts.split_at(first as usize);
        behind
            .iter()
            .chain(before)
            .filter(|contact| contact.name != delegation.origin)
            .min_by_key(rank)
    }

    /// Sends the copies for which the congestion windows have room.
    pub(crate) fn transmit(&mut self) {
        loop {
            let (window, table) = (&self.journal.window, &self.table);
            let is_wanted = |to, packet: &Packet<Route>| {
                let Delegation { origin, sequence, .. } = packet.route.delegation;
                window.has(&origin, sequence) && table.get(to).is_some()
            };
            let Some((to, packet)) = self.sender.poll_transmit(self.state.now, is_wanted) else {
                return;
            };
            let Delegation { origin, sequence, .. } = packet.route.delegation;
            self.send(to, Draft::Copy { origin, sequence, level: packet.id.level });
        }
    }

    /// Retransmits what is lost, and gives the duties of silent contacts to others.
    pub(crate) fn retransmit(&mut self) {
        while let Some((from, mut packet, loss)) = self.sender.poll_lost(self.state.now) {
            if let Some(contact) = self.table.get_mut(from) {
                contact.missed_copies =
                    contact.missed_copies.saturating_add((loss == Loss::Timeout).into());
                if self.sender.take_black_hole(from) {
                    let address = contact.address().clone();
                    self.state.emit(Event::Contact(ContactEvent::LargeDatagramsLost { address }));
                }
            }
            let Route { delegation, has_help } = &mut packet.route;
            *has_help = *has_help || loss != Loss::Unsent && self.ask_for_help(*delegation);
            if self.next(from, &packet, loss).is_some_and(|to| self.push(to, packet)) {
                self.state.stats.broadcast.handed_over += 1;
            } else {
                self.state.stats.broadcast.abandoned += 1;
            }
        }
    }

    /// Returns the contact that gets a packet after another one has not acknowledged it.
    fn next(&mut self, last: Name, packet: &Packet<Route>, loss: Loss) -> Option<Name> {
        let Delegation { origin, sequence, subtree } = packet.route.delegation;
        self.kept(origin, sequence)?;
        let moves = self.table.get(last).is_none()
            || self.sender.should_hand_over(self.state.now, last, packet, loss);
        let to = if packet.has_duty && moves { self.assign(packet, Some(last))? } else { last };
        let count =
            if packet.has_duty { self.table.within(subtree).len().min(2 * WANTED) } else { 1 };
        let tries = if self.table.get(to)?.is_silent() { 1 } else { count as u8 + SPARE_TRIES };
        (packet.tries < tries).then_some(to)
    }

    /// Asks relatives for help if no contact in a subtree answers, and there are so many that it may have other
    /// members. Returns whether it did.
    fn ask_for_help(&mut self, Delegation { origin, sequence, subtree }: Delegation) -> bool {
        let contacts = self.table.within(subtree);
        if subtree == Subtree::ALL
            || contacts.len() < WANTED - 1
            || contacts.iter().any(|contact| contact.debts() == 0)
        {
            return false;
        }
        let lost = contacts[0].name;
        for _ in 0..HELPERS {
            let helper = self.table.draw(&mut self.rng, subtree.level());
            if let Some(helper) = helper.filter(|helper| self.name.subtree_of(*helper) != subtree) {
                self.send(
                    helper,
                    Draft::Help(Help { subtree: helper.subtree_of(lost).0, origin, sequence }),
                );
            }
        }
        true
    }

    pub(crate) fn on_help(&mut self, Help { subtree, origin, sequence }: Help) {
        let delegation = Delegation { origin, sequence, subtree: Subtree(subtree) };
        if origin == self.name || self.sender.has_backlog() {
            return;
        }
        let id = packet_id(origin, sequence, delegation.subtree.depth());
        let mut contacts = self.table.within(delegation.subtree).iter();
        if !contacts.any(|contact| self.sender.is_open(contact.name, id)) {
            self.begin(Route { delegation, has_help: true });
        }
    }

    /// Writes a copy, with the duty from a level on if it is pushed. Returns `false` if it does not fit.
    pub(crate) fn write_copy(
        &self,
        writer: &mut Writer<'_>,
        token: Token,
        (origin, sequence): (Name, u64),
        level: Option<u8>,
    ) -> bool {
        let Some((kept, known)) = self.kept(origin, sequence).zip(self.journal.window.get(&origin))
        else {
            return true;
        };
        let part = match level {
            Some(LEVELS) => Part::Answer,
            Some(_) => Part::Leaf,
            None => Part::Pulled,
        };
        let copy = kept.signed_copy(origin, self.state.now, part);
        let fits = writer
            .put(COPY, &(token, level.unwrap_or(0), author::write(known.author.to_ref()), copy));
        if fits {
            self.journal.write_comeback(self.state.now, known, sequence, writer);
        }
        fits
    }
}
