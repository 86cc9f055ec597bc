//! A test fixture for one state machine of the keys protocol.

use super::context::StoreContext;
use super::store::{OwnWriter, Store};
use crate::Config;
use crate::id::ShortId;
use crate::membership::testing;

/// A table of peers, and a store.
pub(crate) struct World {
    pub(crate) base: testing::World,
    pub(crate) store: Store,
}

impl World {
    /// Creates node 0 with an empty store, and with nodes 1 to `peers` as members.
    pub(crate) fn new(config: Config, peers: u32) -> Self {
        let base = testing::World::new(config, peers);
        let table = &base.table;
        let own = table.local();
        let writer =
            OwnWriter { id: own.member.id, short: own.short, generation_tag: 1, name: ShortId(1) };
        Self { store: Store::new(&base.config, writer, table.cluster, table.secret), base }
    }

    pub(crate) fn cx(&mut self) -> StoreContext<'_, u32> {
        StoreContext { base: self.base.cx(), store: &self.store }
    }
}
