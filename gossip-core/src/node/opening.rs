//! The opening of datagrams and frames: whether this node takes them, and their source.

use super::Node;
use super::message::check;
use crate::member::Slot;
use crate::member::message::Record;
use crate::transport::source::{Source, Via};
use crate::wire::{Carrier, Unsealed};
use crate::{Address, Reject};

/// An accepted datagram or frame.
pub(crate) struct Opened<'b> {
    pub(crate) content: Unsealed<'b>,
    /// One bit for each of the first 128 messages: set if it is a record that the table knows.
    pub(crate) known: u128,
}

impl<A: Address> Node<A> {
    /// Opens an envelope and reads all of its content once, so that a refused datagram or frame
    /// changes nothing. Counts the records that are known.
    pub(crate) fn open<'b>(
        &mut self,
        bytes: &'b mut [u8],
        max_len: usize,
        carrier: Carrier,
    ) -> Result<Opened<'b>, Reject> {
        let opened = self.open_uncounted(bytes, max_len, carrier)?;
        self.state.table.focus_on_sender(opened.content.sender);
        self.count_known(opened.known);
        Ok(opened)
    }

    pub(crate) fn open_uncounted<'b>(
        &mut self,
        bytes: &'b mut [u8],
        max_len: usize,
        carrier: Carrier,
    ) -> Result<Opened<'b>, Reject> {
        let content = if self.stopped {
            Err(Reject::Stopped)
        } else if bytes.len() > max_len {
            Err(Reject::TooLong)
        } else {
            self.unseal(bytes, carrier)
        };
        let table = &self.state.table;
        let opened = content.and_then(|content| {
            // A member that shows up with less is told.
            let known = |record: &Record<A, &[u8]>| {
                record.accusation.is_none()
                    && table.knows(&record.id, &record.claim)
                    && (table.short(&record.id) != content.sender
                        || table.is_at(&record.id, record.claim.incarnation))
            };
            Ok(Opened { known: check(content.messages, known)?, content })
        });
        if let Err(reject) = &opened {
            self.state.stats.rejected.count(*reject);
        }
        opened
    }

    /// Counts the records that are skipped because they are known.
    pub(crate) fn count_known(&mut self, known: u128) {
        let known = u64::from(known.count_ones());
        self.state.stats.members.records_known += known;
        self.state.stats.received.member.record += known;
    }

    /// Returns the source of bytes from `address`.
    pub(crate) fn source<'a>(
        &self,
        address: &'a A,
        content: &Unsealed<'_>,
        via: Via,
    ) -> Source<'a, A> {
        let &Unsealed { sender, form, is_ours, .. } = content;
        let slot = self.state.table.sender(sender, address).filter(|_| sender != self.own_id);
        let is_here = |slot: &Slot<A>| slot.is_verified() && slot.member.claim.address == *address;
        // A recorded datagram for another node proves nothing here.
        let is_verified = is_ours && slot.is_some_and(is_here);
        let member = slot.map(|slot| slot.member.id);
        Source {
            address,
            via,
            member,
            is_verified,
            has_answered: false,
            has_lied: false,
            was_refused: false,
            was_live_refused: false,
            form,
            is_ours,
        }
    }
}
