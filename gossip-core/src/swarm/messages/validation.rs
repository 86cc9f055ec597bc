//! Message validation by the application. There is no peer scoring, because only the application knows what is invalid.
//!
//! A member acknowledges a pending message immediately, but sends no copy or have until the application accepts it. A
//! dropped message does not become the member's head, and leaves a hole at other members.

use crate::swarm::event::{Event, Message, Ticket};
use crate::swarm::subtree::Name;
use crate::swarm::{Swarm, state};
use crate::{Address, Instant};

/// The result of validating a pending message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[doc(alias = "validate")]
pub enum Verdict {
    /// The message is valid. It is forwarded, and delivered in order.
    Accept,
    /// The message is dropped without penalising the peer that sent it, for example because it is outdated.
    Ignore,
    /// The message is dropped, and no honest member would have accepted it. A peer that sends three rejected messages
    /// is banned for ten minutes.
    Reject,
}

impl<A: Address> Swarm<A> {
    /// Reports the validation result for a [pending](Event::Pending) message.
    ///
    /// Returns `false` if the message is no longer pending, because it already has a result, or has left the
    /// [window](crate::BroadcastConfig::window) and become a gap.
    ///
    /// Members that never receive a dropped message treat it as lost. They delay later ordered messages from the same
    /// publisher for up to [`hold`](crate::BroadcastConfig::hold), and then report a gap.
    #[doc(alias = "validate")]
    pub fn judge(&mut self, now: Instant, ticket: Ticket, verdict: Verdict) -> bool {
        self.advance_clock(now);
        let Ticket { origin, base, from, source, digest } = ticket;
        // A peer can push a pending message out of the journal, and send another payload under its number.
        let is_pending = || self.pending_message(origin, base).is_some_and(|(it, _)| it == digest);
        if self.is_stopped() || !is_pending() {
            return false;
        }
        let has_several_senders =
            self.journal.window.get(&origin).is_some_and(|origin| origin.has_several_senders(base));
        let is_accepted = verdict == Verdict::Accept;
        let sequences = self
            .journal
            .window
            .update(&origin, |origin| origin.apply_validation(base, is_accepted));
        let Some(sequences) = sequences.flatten() else { return false };
        match verdict {
            Verdict::Accept => {
                for sequence in sequences {
                    self.forward_accepted(origin, sequence, from);
                }
            }
            Verdict::Ignore => self.state.stats.screening.ignored += 1,
            Verdict::Reject => {
                self.state.stats.screening.rejected += 1;
                // An honest peer may have completed a payload whose other fragments were forged.
                if !has_several_senders && let Some(source) = source {
                    self.add_strike(source);
                }
            }
        }
        self.journal.release(&mut self.state, origin, base);
        self.transmit();
        true
    }

    fn forward_accepted(&mut self, origin: Name, sequence: u64, from: Name) {
        if let Some(kept) = self.journal.window.message_mut(&origin, sequence) {
            let held = kept.forward_state.end_hold();
            self.forward(origin, sequence, held);
            self.push_to_leaves(origin, sequence, from);
        }
    }

    /// Asks the application to validate a message, if that is complete now.
    pub(super) fn request_validation(&mut self, from: Name, origin: Name, base: u64) {
        if let Some(origin) = self.journal.window.get_mut(&origin) {
            origin.record_sender(base, self.secret.hash(&from.position().to_le_bytes()) as u32);
        }
        if let Some((digest, message)) = self.pending_message(origin, base) {
            let ticket = Ticket { origin, base, from, source: self.source_of(from), digest };
            self.state.emit(Event::Pending { ticket, message });
        }
    }

    /// Returns a pending message, and the digest of its payload.
    fn pending_message(&self, origin: Name, base: u64) -> Option<(u64, Message)> {
        let known = self.journal.window.get(&origin)?;
        let message = known.pending(self.state.now, base)?;
        let digest = self.secret.hash(&message.payload);
        Some((digest, state::to_message(&known.author, message)))
    }
}
