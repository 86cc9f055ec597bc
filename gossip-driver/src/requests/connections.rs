//! The connections on which this node serves requests.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use super::admission::{Admission, BACKLOG_WAIT, Closed, ConnectionId, MAX_CONNECTIONS};
use crate::wait::notifier::Notifier;

/// The admitted connections, and how to tell their owners.
#[derive(Debug)]
pub(crate) struct Connections {
    pub(crate) admission: Admission,
    pub(crate) close_signals: BTreeMap<ConnectionId, Arc<CloseSignal>>,
    /// Number of open sockets, including those that have lost their slots and that the adapter has yet to close.
    pub(crate) open: usize,
}

impl Connections {
    pub(crate) fn new(admission: Admission) -> Self {
        Self { admission, close_signals: BTreeMap::new(), open: 0 }
    }

    /// Returns until when newcomers should wait in the backlog, unless a connection ends before. An adapter that
    /// accepts faster than it closes would run out of files.
    pub(crate) fn waiting_until(&self, now: Instant) -> Option<Instant> {
        if self.open >= 2 * MAX_CONNECTIONS {
            return Some(now + BACKLOG_WAIT);
        }
        self.admission.waiting_until().filter(|&until| until > now)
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
