//! The move of this node's keys to its new id.

use super::ReplicatedKeys;
use crate::membership::Membership;
use crate::{Address, Event, KeyEvent, NodeId};

impl ReplicatedKeys {
    pub(super) fn on_new_id<A: Address>(&mut self, base: &mut Membership<A>, old: NodeId) {
        let table = &base.state.table;
        let own = table.local();
        let changes =
            self.store.change_id(base.state.now, own.member.id, own.short, table.local_tag());
        self.on_keys_changed(base);
        base.emit(Event::Key(KeyEvent::Voided { owner: old }));
        for change in changes {
            self.on_local_change(base, change);
        }
    }
}
