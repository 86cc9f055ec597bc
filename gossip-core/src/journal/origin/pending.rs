//! The messages of an origin that wait for a verdict of the application.

use core::num::NonZeroU32;

use smallvec::SmallVec;

use super::{Origin, Whole};
use crate::Instant;
use crate::journal::kept::Kept;

impl Origin {
    /// Returns the place of a message that waits with all of its fragments.
    fn complete_queue_index(&self, base: u64) -> Option<usize> {
        self.queue_index(base).ok().filter(|&position| self.waiting[position].missing == 0)
    }

    /// Returns whether a message waits with all of its fragments.
    pub(crate) fn is_whole(&self, base: u64) -> bool {
        self.complete_queue_index(base).is_some()
    }

    /// Notes who has brought a part of a message, by a secret hash of its name.
    pub(crate) fn note_sender(&mut self, base: u64, sender: u32) {
        let sender = NonZeroU32::MIN | sender;
        if let Ok(position) = self.queue_index(base) {
            let waiting = &mut self.waiting[position];
            waiting.is_fragmented |=
                waiting.sender.replace(sender).is_some_and(|last| last != sender);
        }
    }

    /// Returns whether several members have brought the parts of a message.
    pub(crate) fn is_fragmented(&self, base: u64) -> bool {
        self.queue_index(base).is_ok_and(|position| self.waiting[position].is_fragmented)
    }

    /// Returns a message that is whole, and waits for the verdict of the application.
    pub(crate) fn pending(&self, now: Instant, base: u64) -> Option<Whole> {
        let waiting = self.waiting[self.complete_queue_index(base)?];
        waiting.is_held.then(|| self.reassemble(now, waiting))
    }

    /// Notes the verdict on a pending message, and returns the numbers of its parts. One that is not accepted keeps
    /// its place in the order, as if the application had it.
    pub(crate) fn judge(&mut self, base: u64, is_accepted: bool) -> Option<SmallVec<[u64; 1]>> {
        let position =
            self.complete_queue_index(base).filter(|&position| self.waiting[position].is_held)?;
        let waiting = &mut self.waiting[position];
        (waiting.is_held, waiting.is_delivered) = (false, !is_accepted);
        self.waiting_bytes -= if is_accepted { 0 } else { waiting.bytes };
        let last = self.fragments_of(self.waiting[position]).next_back().filter(|_| is_accepted);
        self.raise_head(last.map(Kept::dated).unwrap_or_default());
        Some(self.fragments_of(self.waiting[position]).map(|kept| kept.sequence).collect())
    }
}
