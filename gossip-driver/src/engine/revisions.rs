//! When watches recompute: at once after a change of the cluster's state, and at a bounded rate after other inputs.

use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use gossip_core::Instant;

use crate::wait::{Notifier, Notifiers};
use crate::{Event, Member};

/// Minimum time before a revision for inputs that may have changed only counters or RTTs.
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

/// Numbers the states of a node that its watches must see.
pub(crate) struct Revisions {
    current: u64,
    /// Notified after each revision. Each watch holds a reference.
    revised: Arc<Notifier>,
    /// The node's own record, which can change without an event.
    local: Member,
    has_changed: bool,
    next_refresh: Instant,
    /// Whether there has been an input since the current revision.
    is_stale: bool,
}

impl Revisions {
    pub(crate) fn new(local: &Member) -> Self {
        Self {
            current: 0,
            revised: Arc::default(),
            local: local.clone(),
            has_changed: false,
            next_refresh: Instant::ORIGIN,
            is_stale: false,
        }
    }

    pub(crate) fn current(&self) -> u64 {
        self.current
    }

    /// Returns the notifier for a watch. Revisions are counted only while one is held.
    pub(crate) fn subscribe(&self) -> Arc<Notifier> {
        Arc::clone(&self.revised)
    }

    /// Returns when a postponed revision is due.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.is_stale.then_some(self.next_refresh)
    }

    pub(crate) fn on_event(&mut self, event: &Event) {
        self.has_changed |= !matches!(event, Event::Message(_) | Event::Topic(_) | Event::Query(_));
    }

    pub(crate) fn on_stop(&mut self) {
        self.has_changed = true;
    }

    /// Counts a revision after an input, or postpones it. Returns whether there is a new deadline.
    pub(crate) fn on_input(&mut self, now: Instant, local: &Member, due: &mut Notifiers) -> bool {
        let has_changed = take(&mut self.has_changed);
        let was_stale = take(&mut self.is_stale);
        if Arc::strong_count(&self.revised) == 1 {
            return false;
        }
        if !has_changed && now < self.next_refresh && *local == self.local {
            self.is_stale = true;
            return !was_stale;
        }
        self.current += 1;
        self.local.clone_from(local);
        self.next_refresh = now + REFRESH_INTERVAL;
        due.push(Notifier::clone(&self.revised));
        false
    }
}
