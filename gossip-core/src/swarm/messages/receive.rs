//! Copies that arrive.

use alloc::boxed::Box;

use crate::Address;
use crate::broadcast::message::Part;
use crate::journal::Arrival;
use crate::journal::kept::{Duty, Kept};
use crate::journal::origin::Origin;
use crate::proof::Refusal;
use crate::swarm::Swarm;
use crate::swarm::author::Author;
use crate::swarm::output::Draft;
use crate::swarm::subtree::Name;
use crate::swarm::wire::{Parcel, Receipt};

impl<A: Address> Swarm<A> {
    /// Takes a copy from a contact, and acknowledges one that was pushed.
    pub(crate) fn on_copy(&mut self, from: Name, parcel: &Parcel<'_>) {
        let Parcel { token: echo, level, copy, .. } = *parcel;
        match self.authenticate(parcel) {
            Ok(()) => {
                if self.take(from, parcel) && copy.part != Part::Pulled {
                    let receipt =
                        Receipt { echo, level, origin: copy.origin, sequence: copy.sequence };
                    self.send(from, Draft::Receipt(receipt));
                }
            }
            Err(Refusal::NotAdmitted) => self.state.stats.screening.not_admitted += 1,
            // Honest members pass on only what they have checked.
            Err(Refusal::Forged) => {
                self.state.stats.broadcast.forged += 1;
                self.strike(from);
            }
        }
    }

    /// Checks a copy if it is news, and meets its origin.
    fn authenticate(&mut self, parcel: &Parcel<'_>) -> Result<(), Refusal> {
        let Parcel { byline, copy, signature, .. } = *parcel;
        let (name, proofs) = (copy.origin, self.proofs.as_deref());
        let origin = self.journal.window.get(&name);
        if origin.is_some_and(|origin| origin.seen.contains(copy.sequence)) {
            return Ok(());
        }
        let newcomer = match self.state.authors.get(&name) {
            _ if name == self.name => return Err(Refusal::Forged),
            Some(known) if known.byline() == byline => None,
            Some(_) => return Err(Refusal::Forged),
            None => Some(Author::admit(byline, name, proofs)?),
        };
        if proofs.is_some_and(|proofs| !byline.has_signed(proofs, &copy, signature)) {
            return Err(Refusal::Forged);
        }
        let now = self.state.now;
        let origin = self.meet(name, copy.floor());
        origin.active = now;
        origin.begin(copy.floor(), copy.surplus);
        self.state.authors.extend(newcomer.map(|author| (name, author)));
        Ok(())
    }

    /// Returns an origin. A new one begins above a floor, and may displace the least active one.
    fn meet(&mut self, name: Name, floor: u64) -> &mut Origin<Name> {
        if let Some(other) =
            self.journal.displaced_by(name, name, self.state.config.broadcast.max_origins)
        {
            let active = self.journal.window.get(&other).map(|other| other.active);
            self.repair.on_displaced(other, active);
            self.journal.end(&mut self.state, &other);
            self.state.authors.remove(&other);
        }
        self.journal.meet(self.state.now, name, name, floor)
    }

    /// Enters a copy into the journal, and does its duty. Returns whether this member answers for that.
    fn take(&mut self, from: Name, parcel: &Parcel<'_>) -> bool {
        let Parcel { level, copy, signature, .. } = *parcel;
        let pushed = (copy.part != Part::Pulled).then_some(level);
        if self.state.config.judge {
            // Most holes are messages that applications have dropped, and must not keep others out.
            self.journal.make_room_for(&mut self.state, copy.origin, copy.sequence);
        }
        match self.journal.note(&mut self.state, copy.origin, &copy) {
            Arrival::Refused => false,
            Arrival::Repeated => {
                pushed.is_some_and(|level| self.add_duty(copy.origin, copy.sequence, level))
            }
            // The origin has signed a count that cannot be. With the corrected one this member would seem to forge.
            Arrival::New(kept) if signature.is_some() && kept.surplus != copy.surplus => {
                self.discard(copy.origin);
                false
            }
            Arrival::New(mut kept) => {
                kept.signature = signature.copied().map(Box::new);
                self.keep(from, copy.origin, kept, pushed)
            }
        }
    }

    /// Keeps a new message, which was `pushed` with the duty from a level on, or asked for.
    fn keep(&mut self, from: Name, origin: Name, mut kept: Kept, pushed: Option<u8>) -> bool {
        let (sequence, base) = (kept.sequence, kept.base());
        // A liar adds to what the application may have judged.
        if self.journal.window.get(&origin).is_some_and(|origin| origin.is_whole(base)) {
            self.discard(origin);
            return false;
        }
        let level = pushed.unwrap_or_else(|| self.repair.on_answer(origin, sequence));
        kept.duty = if pushed.is_some() { Duty::HeldCopies(level) } else { Duty::HeldNames(level) };
        let duty = (!self.state.config.judge).then(|| kept.duty.lift());
        let entry = self.journal.keep(&mut self.state, origin, kept);
        match duty {
            Some(duty) => self.carry_out(origin, sequence, duty),
            None => self.submit(from, origin, base),
        }
        if entry.may_release {
            self.journal.release(&mut self.state, origin, base);
        }
        let due = self.state.now + self.settling();
        for lacking in entry.forgotten.into_iter().chain([origin]) {
            self.seek(lacking, from, level, due);
        }
        self.journal.window.has(&origin, sequence)
    }

    /// Drops a false copy whose number was noted. The bound of holes relies on giving up what it calls gone.
    fn discard(&mut self, origin: Name) {
        self.state.stats.broadcast.forged += 1;
        let gone = self.journal.window.get(&origin).map_or(0, |origin| origin.gone);
        self.journal.give_up(&mut self.state, origin, gone);
    }

    /// Takes the first duty for a message that this member had already. A second one comes of a lost receipt, and
    /// would send the message twice to a whole subtree.
    fn add_duty(&mut self, origin: Name, sequence: u64, level: u8) -> bool {
        let others = self.journal.window.get_mut(&origin).filter(|_| origin != self.name);
        let Some(kept) = others.and_then(|origin| origin.get_mut(sequence)) else { return false };
        match kept.duty {
            Duty::Open => {
                kept.duty = Duty::Done;
                self.carry_out(origin, sequence, Duty::HeldCopies(level));
            }
            Duty::HeldNames(_) => kept.duty = Duty::HeldCopies(level),
            Duty::Done | Duty::HeldCopies(_) => {}
        }
        true
    }

    /// Sends the copies or the names of a duty.
    pub(super) fn carry_out(&mut self, origin: Name, sequence: u64, duty: Duty) {
        match duty {
            Duty::HeldCopies(level) => self.delegate(origin, sequence, self.table.subtrees(level)),
            Duty::HeldNames(level) => self.name_below(origin, sequence, level),
            Duty::Open | Duty::Done => {}
        }
    }
}
