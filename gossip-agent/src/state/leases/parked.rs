//! Keeps a client's place in the queue of a lease between two long-polling requests.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossip_tokio::Pending;
use gossip_tokio::lease::{Lease, LeaseError};
use tokio::time::{Instant, sleep_until};

use crate::util::lock;

/// Longest time in which a client must repeat its request.
const MAX_TIMEOUT: Duration = Duration::from_secs(1);

/// A place in a lease's queue. Dropping it leaves the queue.
type Place = Pending<Result<Lease, LeaseError>>;

/// The places whose requests have timed out, oldest first.
#[derive(Default)]
pub(super) struct Parked(Arc<Mutex<Vec<Entry>>>);

struct Entry {
    name: String,
    expiry: Instant,
    place: Place,
}

impl Parked {
    /// Keeps a place for no longer than its client has `waited`, because it blocks the lease when its turn comes.
    pub(super) fn insert(&self, name: &str, place: Place, waited: Duration) {
        let expiry = Instant::now() + waited.min(MAX_TIMEOUT);
        lock(&self.0).push(Entry { name: name.into(), expiry, place });
        let entries = Arc::clone(&self.0);
        tokio::spawn(async move {
            sleep_until(expiry).await;
            lock(&entries).retain(|entry| entry.expiry > expiry);
        });
    }

    pub(super) fn take(&self, name: &str) -> Option<Place> {
        let mut entries = lock(&self.0);
        let index = entries.iter().position(|entry| entry.name == name)?;
        Some(entries.remove(index).place)
    }
}
