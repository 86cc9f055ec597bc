//! Keeps a client's place in the queue of a lease between two long-polling requests.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// Longest time in which a client must repeat its request.
const MAX_TIMEOUT: Duration = Duration::from_secs(1);

/// The places whose requests have timed out, oldest first.
pub(super) struct Parked<T>(Arc<Mutex<Vec<Entry<T>>>>);

struct Entry<T> {
    name: String,
    expiry: Instant,
    place: T,
}

impl<T: Send + 'static> Parked<T> {
    pub(super) fn new() -> Self {
        Self(Arc::default())
    }

    /// Keeps a place for no longer than its client has `waited`, because it blocks the lease when its turn comes.
    pub(super) fn insert(&self, name: &str, place: T, waited: Duration) {
        let expiry = Instant::now() + waited.min(MAX_TIMEOUT);
        self.entries().push(Entry { name: name.into(), expiry, place });
        let this = Self(Arc::clone(&self.0));
        tokio::spawn(async move {
            sleep_until(expiry).await;
            this.entries().retain(|entry| entry.expiry > expiry);
        });
    }

    pub(super) fn take(&self, name: &str) -> Option<T> {
        let mut entries = self.entries();
        let index = entries.iter().position(|entry| entry.name == name)?;
        Some(entries.remove(index).place)
    }

    fn entries(&self) -> MutexGuard<'_, Vec<Entry<T>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
