//! The change to a new id, after another process has kept this node's.

use crate::membership::Membership;
use crate::membership::effect::Effect;
use crate::membership::protocol::{Notice, Protocols};
use crate::{Address, Event, LocalEvent, NodeId};

/// Gives the node a new id, since the process at this address keeps the old one. It is a pointer, so that only an
/// application that allows a new id links the code.
pub(crate) type ChangeId<A> = fn(&mut Membership<A>, &mut Protocols<'_, A>, &A);

impl<A: Address> Membership<A> {
    pub(crate) fn trust_senders(&mut self) {
        self.claim.conflicts.trusts_senders = true;
    }

    pub(crate) fn allow_new_id(&mut self) {
        // A signed id follows from the signing key.
        if !self.is_signed() {
            self.claim.conflicts.change_id = Some(Self::change_id);
        }
    }

    fn change_id(&mut self, protocols: &mut Protocols<'_, A>, winner: &A) {
        let old = self.local_id();
        let new = self.draw_id();
        let state = &mut self.state;
        state.table.change_id(state.now, new);
        state.transport.outbox.own = state.table.local().short;
        self.claim.conflicts.reset();
        self.detector.on_new_id(&state.cx());
        self.seeds.on_new_id(&mut state.cx(), winner);
        state.cx().push(Effect::SpreadOwn);
        self.emit(Event::Local(LocalEvent::IdChanged { old, new }));
        protocols.notify(self, Notice::NewId { old });
    }

    /// Returns a random UUID (version 4).
    fn draw_id(&mut self) -> NodeId {
        let table = &self.state.table;
        // Copies of one process's memory have the same generator, but different addresses.
        let address = table.address_hash(&table.local_claim().address);
        let mut half = || u128::from(self.claim.rng.next_u64() ^ address);
        let mut id = NodeId::from_u128(half() << 64 | half());
        id.0[6] = (id.0[6] & 0x0f) | 0x40; // version
        id.0[8] = (id.0[8] & 0x3f) | 0x80; // variant
        id
    }
}
