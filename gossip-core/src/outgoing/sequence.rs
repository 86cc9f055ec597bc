//! The sequence numbers by which a receiver recognises the retry of a reliable send.
//!
//! A send occupies a *slot* at its receiver, as in NFSv4.1 sessions, and has a higher number than all earlier sends in
//! that slot. The receiver therefore remembers only one number per slot. A send keeps its slot while an attempt is in
//! flight or may have arrived.

use alloc::vec;
use alloc::vec::Vec;
use core::hash::BuildHasher;

use crate::membership::context::Context;
use crate::wire::SendSequence;
use crate::{Address, Instant, NodeId, SendId};

/// A send that its receiver may have seen.
#[derive(Clone, Copy, Debug)]
pub(super) struct Numbered {
    id: SendId,
    pub(super) sequence: SendSequence,
    /// The receiver's generation. A later one has forgotten what it delivered.
    pub(super) target_tag: u32,
    /// The end of all attempts, after which the receiver may forget the number.
    pub(super) deadline: Instant,
    /// Whether an attempt that has ended may have arrived.
    pub(super) is_unconfirmed: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Sequences {
    sends: Vec<Numbered>,
    count: u64,
}

impl Sequences {
    pub(super) fn get(&self, id: SendId) -> Option<Numbered> {
        self.sends.iter().find(|it| it.id == id).copied()
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = SendId> {
        self.sends.iter().map(|it| it.id)
    }

    /// Gives a send a slot and a number, unless it has them.
    pub(super) fn assign<A: Address>(
        &mut self,
        cx: &Context<'_, A>,
        id: SendId,
        to: NodeId,
        deadline: Instant,
    ) -> Numbered {
        if let Some(numbered) = self.get(id) {
            return numbered;
        }
        let table = cx.table;
        // A process that is restored from a VM snapshot has an old count. The time keeps it from repeating a number,
        // and its next incarnation has new slots.
        self.count += 1;
        let number = self.count + cx.now.as_micros();
        let own = &table.local().member;
        let sender = table.cluster.hash_id(&own.id) >> 32;
        // With 31 bits, the slots that follow do not overflow into the sender's half.
        let random = table.secret.hash_one((own.incarnation(), to)) >> 33;
        let first = sender << 32 | random;
        let mut is_taken = vec![false; self.sends.len()];
        for Numbered { sequence, .. } in &self.sends {
            if (first..first + is_taken.len() as u64).contains(&sequence.slot) {
                is_taken[(sequence.slot - first) as usize] = true;
            }
        }
        let lowest_free = is_taken.iter().take_while(|is_taken| **is_taken).count();
        let sequence = SendSequence { slot: first + lowest_free as u64, number };
        let target_tag = table.member(&to).map_or(0, |member| table.generation_tag(member));
        let numbered = Numbered { id, sequence, target_tag, deadline, is_unconfirmed: false };
        self.sends.push(numbered);
        numbered
    }

    /// Handles an attempt that may have arrived.
    pub(super) fn on_unconfirmed(&mut self, id: SendId) {
        if let Some(numbered) = self.sends.iter_mut().find(|it| it.id == id) {
            numbered.is_unconfirmed = true;
        }
    }

    /// Handles an attempt that has delivered nothing. An earlier one may still arrive.
    pub(super) fn on_undelivered(&mut self, id: SendId) {
        self.sends.retain(|it| it.id != id || it.is_unconfirmed);
    }

    pub(super) fn release(&mut self, id: SendId) {
        self.sends.retain(|it| it.id != id);
    }
}
