//! The connections on which this node serves requests.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use super::admission::{Admission, Closed, ConnectionId};
use crate::wait::notifier::Notifier;

/// The admitted connections, and how to tell their owners.
#[derive(Debug)]
pub(crate) struct Connections {
    pub(crate) admission: Admission,
    pub(crate) close_signals: BTreeMap<ConnectionId, Arc<CloseSignal>>,
}

impl Connections {
    pub(crate) fn new(admission: Admission) -> Self {
        Self { admission, close_signals: BTreeMap::new() }
    }

    /// Closes a connection. Returns the notifier for its owner, to call once this is unlocked.
    #[must_use]
    pub(crate) fn close(&mut self, id: ConnectionId, closed: Closed) -> Option<Notifier> {
        let close_signal = self.close_signals.remove(&id)?;
        // The first reason stays.
        let _ = close_signal.closed.set(closed);
        Some(close_signal.changed.clone())
    }
}

/// The node's signal to close a connection.
#[derive(Debug, Default)]
pub(crate) struct CloseSignal {
    pub(crate) closed: OnceLock<Closed>,
    pub(crate) changed: Notifier,
}
