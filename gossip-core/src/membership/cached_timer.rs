//! Deadline caching for components that most inputs do not touch.

use alloc::boxed::Box;
use core::ops::{Deref, DerefMut};

use crate::Instant;

/// A component whose deadline depends only on its own state.
pub(crate) trait Timer {
    fn next_timeout(&self) -> Option<Instant>;
}

/// A boxed component with a cached deadline, which any mutable access invalidates.
///
/// The node polls all deadlines after each input, and would otherwise read cold cache lines for each component.
#[derive(Clone, Debug)]
pub(crate) struct CachedTimer<M> {
    inner: Box<M>,
    /// `None` if the component may have changed.
    deadline: Option<Option<Instant>>,
}

impl<M: Timer> CachedTimer<M> {
    pub(crate) fn new(inner: M) -> Self {
        Self { inner: Box::new(inner), deadline: None }
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        let compute = || self.inner.next_timeout();
        debug_assert!(
            self.deadline.is_none_or(|deadline| deadline == compute()),
            "the cached deadline is current"
        );
        self.deadline.unwrap_or_else(compute)
    }

    /// Remembers the deadline until the component changes.
    pub(crate) fn cache_timeout(&mut self) {
        self.deadline = Some(self.next_timeout());
    }

    /// Returns whether the component may have changed since its deadline was cached.
    pub(crate) fn is_dirty(&self) -> bool {
        self.deadline.is_none()
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.next_timeout().is_some_and(|at| at <= now)
    }
}

impl<M> Deref for CachedTimer<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.inner
    }
}

impl<M> DerefMut for CachedTimer<M> {
    fn deref_mut(&mut self) -> &mut M {
        self.deadline = None;
        &mut self.inner
    }
}
