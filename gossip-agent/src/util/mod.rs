//! Helpers that the agent and the CLI share.

pub(crate) mod env;
pub(crate) mod file;
pub(crate) mod key_file;
#[cfg(test)]
pub(crate) mod mutations;
pub(crate) mod net;
pub(crate) mod prose;
pub(crate) mod service;
pub(crate) mod socket_path;
pub(crate) mod text;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex even if it is poisoned, so that one task's panic does not spread to the others.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
