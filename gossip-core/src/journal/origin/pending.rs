//! The messages of an origin that wait for the application to validate them.

use core::num::NonZeroU32;

use smallvec::SmallVec;

use super::{CompleteMessage, Origin};
use crate::Instant;
use crate::journal::kept::KeptMessage;

impl Origin {
    /// Returns the queue index of a message, if all of its fragments have arrived.
    fn complete_queue_index(&self, base: u64) -> Option<usize> {
        self.queue_index(base).ok().filter(|&position| self.queue[position].missing == 0)
    }

    /// Returns whether a message is queued with all of its fragments.
    pub(crate) fn is_complete(&self, base: u64) -> bool {
        self.complete_queue_index(base).is_some()
    }

    /// Records the sender of a fragment, given as a keyed hash of its name.
    pub(crate) fn record_sender(&mut self, base: u64, sender: u32) {
        let sender = NonZeroU32::MIN | sender;
        if let Ok(position) = self.queue_index(base) {
            let entry = &mut self.queue[position];
            entry.has_several_senders |=
                entry.sender.replace(sender).is_some_and(|last| last != sender);
        }
    }

    /// Returns whether several peers have sent the fragments of a message.
    pub(crate) fn has_several_senders(&self, base: u64) -> bool {
        self.queue_index(base).is_ok_and(|position| self.queue[position].has_several_senders)
    }

    /// Returns a complete message that waits for validation.
    pub(crate) fn pending(&self, now: Instant, base: u64) -> Option<CompleteMessage> {
        let entry = self.queue[self.complete_queue_index(base)?];
        entry.is_held.then(|| self.reassemble(now, entry))
    }

    /// Applies the validation result to a pending message, and returns its sequence numbers. A message that is not
    /// accepted keeps its place in the order, as if it was delivered.
    pub(crate) fn apply_validation(
        &mut self,
        base: u64,
        is_accepted: bool,
    ) -> Option<SmallVec<u64, 2>> {
        let position =
            self.complete_queue_index(base).filter(|&position| self.queue[position].is_held)?;
        let entry = &mut self.queue[position];
        entry.is_held = false;
        entry.is_delivered = !is_accepted;
        let entry = *entry;
        if is_accepted {
            let last = self.fragments_of(entry).next_back();
            self.raise_head(last.map(KeptMessage::dated).unwrap_or_default());
        } else {
            self.waiting_bytes -= entry.bytes;
        }
        Some(self.fragments_of(entry).map(|kept| kept.sequence).collect())
    }
}
