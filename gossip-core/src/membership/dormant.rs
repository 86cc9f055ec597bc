//! Machines that most inputs do not touch.

use alloc::boxed::Box;
use core::ops::{Deref, DerefMut};
use core::time::Duration;

use super::context::{Machine, State};
use crate::Instant;

/// A machine on the heap, with its deadline at hand. The node asks for all deadlines after each input, and would else
/// read some cold cache lines for each.
///
/// The deadline must depend on the machine alone, which is not called before it.
#[derive(Clone, Debug)]
pub(crate) struct Dormant<M> {
    machine: Box<M>,
    /// `None` if the machine may have changed.
    deadline: Option<Option<Instant>>,
}

impl<M> Dormant<M> {
    pub(crate) fn new(machine: M) -> Self {
        Self { machine: Box::new(machine), deadline: None }
    }
}

impl<M> Deref for Dormant<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.machine
    }
}

impl<M> DerefMut for Dormant<M> {
    fn deref_mut(&mut self) -> &mut M {
        self.deadline = None;
        &mut self.machine
    }
}

impl<A, M: Machine<A>> Machine<A> for Dormant<M> {
    fn next_timeout(&self, state: &State<A>) -> Option<Instant> {
        let compute = || self.machine.next_timeout(state);
        debug_assert!(self.deadline.is_none_or(|deadline| deadline == compute()));
        self.deadline.unwrap_or_else(compute)
    }

    fn on_timeout(&mut self, state: &mut State<A>) {
        if self.next_timeout(state).is_some_and(|at| at <= state.now) {
            self.deref_mut().on_timeout(state);
        }
    }

    fn postpone(&mut self, state: &State<A>, pause: Duration) {
        self.deref_mut().postpone(state, pause);
    }

    fn cache_timeout(&mut self, state: &State<A>) {
        self.deadline = Some(self.next_timeout(state));
    }
}
