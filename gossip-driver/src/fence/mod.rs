//! Protection against stale fills in a cache that other nodes invalidate.
//!
//! See [`Fence`].

use std::cell::Cell;
use std::fmt;
use std::hash::{BuildHasher, Hash, RandomState};
use std::marker::PhantomData;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Number of stripes of a fence.
const STRIPES: usize = 1024;

/// Prevents a value that was loaded before an invalidation from entering a cache after it.
///
/// Without a fence, this race leaves a stale value in the cache indefinitely:
///
/// 1. A reader misses the cache and loads the value from the database.
/// 2. A writer updates the database. Its invalidation arrives and finds no entry to remove.
/// 3. The reader inserts the old value.
///
/// With a fence, the reader takes a [`Ticket`] before loading. An invalidation in between revokes the ticket, and
/// [`fill`](Self::fill) skips the insert.
///
/// The fence works with any cache and any database. `K` is the key type, and may be unsized, such as `str` or `[u8]`. A
/// fence uses 16 KiB regardless of the number of keys.
///
/// # Requirements
///
/// - Publish an invalidation after committing the change, not before.
/// - A load that starts after the commit must return the new value. A fence does not help with a lagging replica, so
///   load from the primary, or include the row's version in the invalidation and compare it.
/// - Insert all values through `fill`. A cache that loads missing values itself, like moka's `get_with`, bypasses the
///   fence.
/// - Take the cache's locks only inside the closures. Calling `fill`, `invalidate` or `flush` while holding one can
///   deadlock.
/// - Call [`flush`](Self::flush) whenever invalidations may have been lost.
///
/// Invalidations may have been lost after a [`TopicUpdate::Gap`](crate::TopicUpdate::Gap),
/// [`TopicUpdate::Lagged`](crate::TopicUpdate::Lagged) or [`Update::Lagged`](crate::Update::Lagged), when an
/// [isolation](crate::DetectorEvent::Isolated) ends, and when the node meets its first peer. The same is true when a
/// member dies, returns or restarts, because it may have crashed between a commit and its invalidation. The `cache`
/// example in `gossip-tokio` handles all these cases.
///
/// # Locking
///
/// Keys are assigned to 1,024 lock stripes by a randomly keyed hash. `fill` holds the stripe's lock only while its
/// closure runs. No lock is held between `begin` and `fill`, so the load may be async. An invalidation also revokes the
/// tickets of other keys in the same stripe, which costs each of them a cache miss.
///
/// # Examples
///
/// ```
/// use std::collections::HashMap;
/// use std::sync::Mutex;
///
/// use gossip_driver::Fence; // or gossip_tokio::Fence
///
/// struct Names {
///     cache: Mutex<HashMap<u32, String>>,
///     fence: Fence<u32>,
/// }
///
/// impl Names {
///     fn get(&self, id: u32, load: impl FnOnce() -> String) -> String {
///         if let Some(name) = self.cache.lock().unwrap().get(&id) {
///             return name.clone();
///         }
///         let ticket = self.fence.begin(&id);
///         let name = load(); // or load().await
///         self.fence.fill(ticket, || {
///             self.cache.lock().unwrap().insert(id, name.clone());
///         });
///         name
///     }
///
///     /// Call this for each invalidation that arrives.
///     fn invalidate(&self, id: u32) {
///         self.fence.invalidate(&id, || self.cache.lock().unwrap().remove(&id));
///     }
///
///     /// Call this whenever invalidations may have been lost.
///     fn flush(&self) {
///         self.fence.flush(|| self.cache.lock().unwrap().clear());
///     }
/// }
///
/// let names = Names { cache: Mutex::default(), fence: Fence::new() };
/// // An invalidation arrives while the old name is being loaded.
/// let old = names.get(7, || {
///     names.invalidate(7);
///     "Ada Byron".to_owned()
/// });
/// assert_eq!(old, "Ada Byron");
/// // The cache did not keep it, so the next reader loads the new one.
/// assert_eq!(names.get(7, || "Ada Lovelace".to_owned()), "Ada Lovelace");
/// assert_eq!(names.get(7, || unreachable!("it is in the cache")), "Ada Lovelace");
/// names.flush();
/// assert!(names.cache.lock().unwrap().is_empty());
/// ```
pub struct Fence<K: ?Sized> {
    stripes: Box<[Stripe]>,
    /// Secret, so that no writer can aim at the stripe of another key.
    hasher: RandomState,
    /// One type for all calls: equal keys of different types, such as `str` and `[u8]`, hash
    /// differently.
    keys: PhantomData<fn(&K)>,
}

impl<K: ?Sized> Fence<K> {
    /// Creates a fence for one cache.
    #[must_use]
    pub fn new() -> Self {
        // Random, so that another fence's tickets are invalid here.
        let first = RandomState::new().hash_one(());
        let stripes = (0..STRIPES).map(|_| Stripe::new(first)).collect();
        Self { stripes, hasher: RandomState::new(), keys: PhantomData }
    }

    /// Runs `insert` unless the ticket's key has been invalidated or the cache flushed since [`begin`](Self::begin).
    ///
    /// Returns `true` if `insert` ran. If it returns `false`, you may still use the loaded value, but must not cache
    /// it.
    ///
    /// `insert` blocks invalidations in the same stripe, so keep it short. If it panics, the panic propagates and the
    /// fence remains usable.
    ///
    /// # Panics
    ///
    /// Panics if called inside a `fill` closure of any fence.
    #[track_caller]
    pub fn fill(&self, ticket: Ticket, insert: impl FnOnce()) -> bool {
        let stripe = &self.stripes[ticket.stripe];
        let _locked = stripe.lock();
        // Relaxed is enough: generations change under the lock.
        let fits = stripe.generation.load(Ordering::Relaxed) == ticket.generation;
        if fits {
            let _filling = Filling::begin();
            insert();
        }
        fits
    }

    /// Revokes all tickets, then runs `clear` to empty the cache and returns its result.
    ///
    /// This is equivalent to calling [`invalidate`](Self::invalidate) for every key.
    ///
    /// # Panics
    ///
    /// Panics if called inside a `fill` closure of any fence.
    #[track_caller]
    pub fn flush<R>(&self, clear: impl FnOnce() -> R) -> R {
        // A single counter for the whole fence would be contended by all fills.
        for stripe in &self.stripes {
            stripe.bump_generation();
        }
        clear()
    }
}

impl<K: Hash + ?Sized> Fence<K> {
    /// Issues a ticket for caching the value of `key`.
    ///
    /// Call this before you start loading the value. It never blocks.
    pub fn begin(&self, key: &K) -> Ticket {
        let stripe = self.stripe(key);
        // Acquires all that came before the invalidation, so a load with a new ticket sees the change.
        let generation = self.stripes[stripe].generation.load(Ordering::Acquire);
        Ticket { stripe, generation }
    }

    /// Revokes the tickets for `key`, then runs `remove` to evict the entry and returns its result.
    ///
    /// No lock is held while `remove` runs, and it may return a future if the cache is async. Once the removal
    /// finishes, the cache holds no value for `key` whose load began before this call. If `remove` panics, the panic
    /// propagates, the tickets stay revoked and the fence remains usable.
    ///
    /// # Panics
    ///
    /// Panics if called inside a `fill` closure of any fence.
    #[track_caller]
    pub fn invalidate<R>(&self, key: &K, remove: impl FnOnce() -> R) -> R {
        self.stripes[self.stripe(key)].bump_generation();
        remove()
    }

    fn stripe(&self, key: &K) -> usize {
        self.hasher.hash_one(key) as usize % STRIPES
    }
}

impl<K: ?Sized> Default for Fence<K> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: ?Sized> fmt::Debug for Fence<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Fence").finish_non_exhaustive()
    }
}

/// Permission to cache one loaded value, issued by [`Fence::begin`] and consumed by [`Fence::fill`].
///
/// Invalidating its key or flushing the fence revokes the ticket. It is valid only for the fence that issued it.
#[derive(Debug)]
#[must_use = "the cache is filled by `Fence::fill`, which needs the ticket"]
pub struct Ticket {
    stripe: usize,
    generation: u64,
}

/// The part of a fence for about a thousandth of the keys.
struct Stripe {
    /// Grows with each invalidation of a key of the stripe, under the lock.
    generation: AtomicU64,
    /// Held while a closure fills the cache, and while the generation grows.
    lock: Mutex<()>,
}

impl Stripe {
    fn new(generation: u64) -> Self {
        Self { generation: AtomicU64::new(generation), lock: Mutex::new(()) }
    }

    /// Ends the current generation, after the fill that may be running.
    #[track_caller]
    fn bump_generation(&self) {
        let _locked = self.lock();
        self.generation.fetch_add(1, Ordering::Release);
    }

    /// Locks the stripe. A closure that panicked under the lock did not touch the generation.
    #[track_caller]
    fn lock(&self) -> MutexGuard<'_, ()> {
        assert!(!FILLING.get(), "a fence must not be used inside a `Fence::fill` closure");
        self.lock.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Marks this thread as running a `fill` closure, so that a re-entrant call panics instead of deadlocking.
struct Filling;

impl Filling {
    fn begin() -> Self {
        FILLING.set(true);
        Self
    }
}

impl Drop for Filling {
    fn drop(&mut self) {
        FILLING.set(false);
    }
}

thread_local!(static FILLING: Cell<bool> = const { Cell::new(false) });

#[cfg(test)]
mod tests;
