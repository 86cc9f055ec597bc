//! Signatures of messages and heads, in a signed cluster.

use super::{find_origin, name_of};
use crate::Address;
use crate::journal::message::heads::{Head, HeadsMessage};
use crate::journal::message::{BroadcastMessage, MessageCopy};
use crate::membership::Membership;
use crate::signed::{Statement, digest};
use crate::topics::Topics;
use crate::transport::source::Source;
use crate::wire::Reader;

impl Topics {
    /// Returns whether a message is authentic. After one forgery, it rejects further copies and heads from the same
    /// input without verifying them.
    pub(super) fn is_authentic<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        message: &BroadcastMessage<'_>,
        body: &[u8],
        source: &Source<'_, A>,
    ) -> bool {
        match message {
            BroadcastMessage::Copy(copy) => {
                !source.has_forged && self.is_authentic_copy(base, copy, body)
            }
            BroadcastMessage::Heads(HeadsMessage::Head(head)) => {
                !source.has_forged && self.is_authentic_head(base, head)
            }
            _ => true,
        }
    }

    /// Verifies a copy's signature. Duplicates and copies of unknown origins pass, because they are not stored.
    fn is_authentic_copy<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        copy: &MessageCopy<'_>,
        body: &[u8],
    ) -> bool {
        let key = match self.broadcast.journal.window.get(&copy.origin) {
            Some(origin) if origin.seen.contains(copy.sequence) => return true,
            Some(origin) => origin.author.to_ref().key(),
            None => match find_origin(&base.state.table, copy.origin) {
                Some(member) => base.key_of(&member.id),
                None => return true,
            },
        };
        let mut rest = Reader(body);
        let signature = MessageCopy::take(&mut rest).and_then(|_| rest.array());
        base.verify(key, Statement::Copy, &copy.signed(), signature.zip(Some(digest(copy.payload))))
    }

    /// Returns whether a head is known, or its origin is admitted and has signed a message with that number.
    fn is_authentic_head<A: Address>(&mut self, base: &mut Membership<A>, head: &Head<'_>) -> bool {
        let table = &base.state.table;
        let Some(name) = name_of(table, head.author) else { return false };
        if !self.broadcast.journal.is_new_head(name, head) {
            return true;
        }
        let key = if let Some(origin) = self.broadcast.journal.window.get(&name) {
            origin.author.to_ref().key()
        } else if let Some(member) = find_origin(table, name) {
            base.key_of(&member.id)
        } else if let Err(refusal) = head.author.admit(table.proofs.as_deref()) {
            base.count_refusal(refusal);
            return false;
        } else {
            head.author.key()
        };
        let Some((copy, digest, signature)) = head.signed(name) else {
            base.state.stats.proofs.missing += 1;
            return false;
        };
        base.verify(key, Statement::Copy, &copy.signed(), Some((signature, *digest)))
    }
}
