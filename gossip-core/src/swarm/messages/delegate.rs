//! The way of a copy down the subtrees (El-Ansary et al., IPTPS 2003), with a receipt for each duty.

use alloc::collections::VecDeque;
use core::time::Duration;

use crate::broadcast::message::Part;
use crate::deadline::Deadlines;
use crate::hash::Key;
use crate::journal::kept::Kept;
use crate::swarm::contacts::contact::{Contact, MIN_PATIENCE};
use crate::swarm::contacts::table::WANTED;
use crate::swarm::output::Draft;
use crate::swarm::subtree::{Name, Subtree};
use crate::swarm::token::Token;
use crate::swarm::wire::{COPY, Help, Receipt};
use crate::swarm::{Swarm, author};
use crate::wire::Writer;
use crate::{Address, Instant, queue};

/// Numbers of copies without a receipt at which small messages and fragments wait. Fragments fill the buffers of
/// sockets, and small messages overtake them.
const MAX_IN_FLIGHT: [usize; 2] = [512, 128];

/// Number of copies of each sort that wait. What finds no room comes by repair.
const MAX_WAITING: usize = 1 << 15;

/// Number of copies for a subtree beyond one for each contact there.
const SPARE_TRIES: u8 = 6;

/// Time for which the same contacts have their turn with the small messages of an origin.
const TURN_MICROS: u64 = 47_000;

/// Number of relatives that are asked for help.
const HELPERS: usize = 3;

/// A message for a subtree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Delegation {
    pub(super) origin: Name,
    pub(super) sequence: u64,
    pub(super) subtree: Subtree,
}

/// How far a delegation has come.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    /// The contact that got the last copy.
    delegate: Option<Name>,
    tries: u8,
    /// Whether this member helps another one, or has asked for help itself. It asks for no more.
    has_help: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Delegations {
    sent: Deadlines<Delegation, Progress>,
    /// Small messages and fragments.
    waiting: [VecDeque<Delegation>; 2],
    /// The number of delegations of own messages, sent or waiting.
    pub(super) own: usize,
}

impl Delegations {
    pub(crate) fn new(secret: Key) -> Self {
        Self { sent: Deadlines::new(secret), waiting: Default::default(), own: 0 }
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.sent.next()
    }

    pub(crate) fn shrink(&mut self) {
        self.sent.shrink();
        self.waiting.iter_mut().for_each(VecDeque::shrink_to_fit);
    }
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
        let Some(kept) = self.kept(origin, sequence) else { return };
        let sort = usize::from(kept.fragment.is_some());
        let waiting = &mut self.delegations.waiting[sort];
        for subtree in subtrees {
            if waiting.len() < MAX_WAITING {
                waiting.push_back(Delegation { origin, sequence, subtree });
                self.delegations.own += usize::from(origin == self.name);
            } else {
                self.state.stats.broadcast.not_passed_on += 1;
            }
        }
        self.send_waiting();
    }

    /// Sends the copies that wait, as far as receipts have made room.
    pub(crate) fn send_waiting(&mut self) {
        for (sort, max) in MAX_IN_FLIGHT.into_iter().enumerate() {
            while self.delegations.sent.len() < max
                && let Some(delegation) = queue::pop(&mut self.delegations.waiting[sort])
            {
                if self.send_copy(delegation, Progress::default()).is_none() {
                    self.end(delegation);
                }
            }
        }
    }

    /// Sends a copy to the next contact of a subtree. Returns `None` if there is nothing left to try.
    fn send_copy(&mut self, delegation: Delegation, progress: Progress) -> Option<()> {
        let Delegation { origin, sequence, subtree } = delegation;
        let kept = self.kept(origin, sequence)?;
        let turn = match kept.fragment {
            // A burst takes one way, and shares its datagrams.
            None => self.state.now.as_micros() / TURN_MICROS,
            // A verdict needs all fragments in one place.
            Some(_) if self.state.config.judge => kept.base(),
            // All members send about as much as they receive.
            Some(_) => sequence,
        };
        let contact = self.choose(delegation, turn, progress.delegate)?;
        let count = self.table.within(subtree).len().min(2 * WANTED) as u8;
        if progress.tries >= if contact.is_silent() { 1 } else { count + SPARE_TRIES } {
            return None;
        }
        // Each contact has three prompt tries, of whatever messages.
        let backoff = 1 << contact.missed_copies.saturating_sub(2).min(4);
        let wait = contact.patience() * backoff + self.state.congestion.delay;
        let progress =
            Progress { delegate: Some(contact.name), tries: progress.tries + 1, ..progress };
        self.send_to(contact.peer(), Draft::Copy { origin, sequence, level: subtree.depth() });
        self.delegations.sent.set(delegation, self.state.now + wait, progress);
        Some(())
    }

    /// Returns the contact that gets a duty: one that answers, and soon, and if possible not the `last` one. Equal ones
    /// take turns, so that one that drops messages does not cut its subtree off for ever.
    pub(super) fn choose(
        &self,
        delegation: Delegation,
        turn: u64,
        last: Option<Name>,
    ) -> Option<&Contact<A>> {
        let contacts = self.table.within(delegation.subtree);
        let nearest = contacts.iter().map(Contact::round_trip).min()?.max(MIN_PATIENCE / 4);
        let rank = |contact: &&Contact<A>| {
            let is_slow = contact.round_trip() > 4 * nearest;
            let faults = u32::from(contact.debts())
                + 2 * u32::from(is_slow)
                + u32::from(Some(contact.name) == last);
            (faults, contact.is_guest, contact.round_trip() > 2 * nearest)
        };
        let first = (turn + u64::from(delegation.origin.life)) % contacts.len() as u64;
        let (before, behind) = contacts.split_at(first as usize);
        behind
            .iter()
            .chain(before)
            .filter(|contact| contact.name != delegation.origin)
            .min_by_key(rank)
    }

    /// Handles a receipt. That of an earlier delegate counts as well.
    pub(crate) fn on_receipt(&mut self, from: Name, receipt: Receipt, round_trip: Duration) {
        let usual = self.table.get(from).map_or(round_trip, Contact::patience);
        self.state.congestion.on_receipt(from, round_trip.saturating_sub(usual));
        self.measure(from, round_trip);
        let Receipt { level, origin, sequence, .. } = receipt;
        let subtree = if level == 0 { Subtree::ALL } else { self.name.subtree_of(from) };
        let delegation = Delegation { origin, sequence, subtree };
        if self.delegations.sent.remove(&delegation).is_some() {
            self.end(delegation);
            self.on_taken(origin, sequence);
            self.check_later(delegation, from);
        }
    }

    fn end(&mut self, delegation: Delegation) {
        self.delegations.own -= usize::from(delegation.origin == self.name);
    }

    /// Gives the duties of silent contacts to others.
    pub(crate) fn hand_over(&mut self) {
        while let Some((delegation, mut progress)) = self.delegations.sent.pop(self.state.now) {
            if let Some(silent) = progress.delegate.and_then(|name| self.table.get_mut(name)) {
                silent.missed_copies = silent.missed_copies.saturating_add(1);
            }
            progress.has_help = progress.has_help || self.ask_for_help(delegation);
            if self.send_copy(delegation, progress).is_some() {
                self.state.stats.broadcast.handed_over += 1;
            } else {
                self.state.stats.broadcast.abandoned += 1;
                self.end(delegation);
            }
        }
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
        let sent = &self.delegations.sent;
        if origin != self.name && sent.len() < MAX_IN_FLIGHT[0] && sent.get(&delegation).is_none() {
            self.send_copy(delegation, Progress { has_help: true, ..Progress::default() });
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
        let part = if level.is_some() { Part::Leaf } else { Part::Pulled };
        let copy = kept.signed_copy(origin, self.state.now, part);
        let fits = writer
            .put(COPY, &(token, level.unwrap_or(0), author::write(known.author.byline()), copy));
        if fits {
            self.journal.write_comeback(self.state.now, known, sequence, writer);
        }
        fits
    }
}
