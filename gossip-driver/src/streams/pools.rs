//! Both pools of a node, behind their locks.

use std::sync::{Mutex, MutexGuard, PoisonError};

use super::inbound::Inbound;
use super::outbound::Outbound;
use super::stats::StreamStats;

/// The streams of a node. No other lock is taken while a pool is locked.
#[derive(Debug, Default)]
pub(crate) struct Pools {
    outbound: Mutex<Outbound>,
    inbound: Mutex<Inbound>,
}

impl Pools {
    pub(super) fn outbound(&self) -> MutexGuard<'_, Outbound> {
        self.outbound.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn inbound(&self) -> MutexGuard<'_, Inbound> {
        self.inbound.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn stats(&self) -> StreamStats {
        let mut stats = self.outbound().stats();
        self.inbound().add_to(&mut stats);
        stats
    }
}
