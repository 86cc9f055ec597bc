//! The id under which a node logs.

use std::sync::Arc;

use gossip_core::NodeId;
use parking_lot::Mutex;

/// A node's current id, which can be read while its state is locked. It changes if the node loses an id conflict.
#[derive(Clone, Debug)]
pub(crate) struct SharedId(Arc<Mutex<NodeId>>);

impl SharedId {
    pub(crate) fn get(&self) -> NodeId {
        *self.0.lock()
    }

    pub(crate) fn set(&self, id: NodeId) {
        *self.0.lock() = id;
    }
}

impl From<NodeId> for SharedId {
    fn from(id: NodeId) -> Self {
        Self(Arc::new(Mutex::new(id)))
    }
}
