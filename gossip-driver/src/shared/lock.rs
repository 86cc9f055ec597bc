//! The lock of a protocol's state.

use std::cell::{LazyCell, RefCell};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard, RecursiveRwLock, RecursiveRwLockWriteGuard};
use tracing::warn;

use super::id::SharedId;

/// How long a writer waits for read closures before it assumes a deadlock.
const DEADLOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// One in this many threads hands the turnstile to the longest waiter, so that none starves. Doing so every time would
/// cost a context switch per lock under contention.
const FAIR_INTERVAL: u32 = 128;

thread_local! {
    /// The read locks that this thread holds, outermost first.
    static READ_LOCKS: RefCell<Vec<*const ()>> = const { RefCell::new(Vec::new()) };
}

/// Calls `call` with this thread's read locks. During thread teardown the list is empty.
fn with_read_locks<R>(call: impl Fn(&mut Vec<*const ()>) -> R) -> R {
    let held = READ_LOCKS.try_with(|held| call(&mut held.borrow_mut()));
    held.unwrap_or_else(|_| call(&mut Vec::new()))
}

/// The state of a node or a swarm member. Either one thread changes it, or many read it.
///
/// The only foreign code under the lock is the application's read closures, which may read this node again, or other
/// nodes. A nested read therefore overtakes queued writers, which may be waiting for the outer closure.
pub(crate) struct Lock<S> {
    state: RecursiveRwLock<S>,
    /// Held while waiting for `state`, except by nested reads. `state` favours readers, which could otherwise starve a
    /// writer. It counts the threads that have passed.
    turnstile: Mutex<u32>,
    node: SharedId,
    deadlock_timeout: Duration,
}

impl<S> Lock<S> {
    pub(crate) fn new(node: impl Into<SharedId>, state: S) -> Self {
        Self {
            state: RecursiveRwLock::new(state),
            turnstile: Mutex::new(0),
            node: node.into(),
            deadlock_timeout: DEADLOCK_TIMEOUT,
        }
    }

    /// Locks the state to change it, and warns if that takes [`DEADLOCK_TIMEOUT`].
    ///
    /// # Panics
    ///
    /// Panics inside a read closure of this node, or after [`DEADLOCK_TIMEOUT`] inside a read closure of another node.
    #[track_caller]
    pub(crate) fn lock(&self) -> Locked<'_, S> {
        let own = self.address();
        let (holds_none, is_reentrant) =
            with_read_locks(|held| (held.is_empty(), held.contains(&own)));
        assert!(!is_reentrant, "a `read`, `until` or `watch` closure must not modify its own node");
        // Only a thread that must wait reads the clock.
        let deadline = LazyCell::new(|| Instant::now() + self.deadlock_timeout);
        let turnstile =
            self.turnstile.try_lock().or_else(|| self.turnstile.try_lock_until(*deadline));
        let write = || self.state.try_write().or_else(|| self.state.try_write_until(*deadline));
        if let Some(turnstile) = turnstile
            && let Some(state) = pass(turnstile, write)
        {
            return state;
        }
        assert!(holds_none, "deadlock: closures on two nodes are modifying each other's node");
        // The closure may only be slow, and this thread may be the driver, so it must not panic.
        warn!(
            node = %self.node.get(),
            "possible deadlock: the node has been locked for {:?}; a `read`, `until` or `watch` closure must not \
             block or take a lock",
            self.deadlock_timeout
        );
        pass(self.turnstile.lock(), || self.state.write())
    }

    /// Calls a closure of the application with the state.
    pub(crate) fn view<R>(&self, f: impl FnOnce(&S) -> R) -> R {
        let holds_none = with_read_locks(|held| held.is_empty());
        let read = || self.state.read();
        let state = if holds_none { pass(self.turnstile.lock(), read) } else { read() };
        let _scope = ReadScope::begin(self.address());
        f(&state)
    }

    fn address(&self) -> *const () {
        std::ptr::from_ref(self).cast()
    }
}

/// Calls `acquire`, and then unlocks the turnstile.
fn pass<G>(mut turnstile: MutexGuard<'_, u32>, acquire: impl FnOnce() -> G) -> G {
    let guard = acquire();
    *turnstile = turnstile.wrapping_add(1);
    if turnstile.is_multiple_of(FAIR_INTERVAL) {
        MutexGuard::unlock_fair(turnstile);
    }
    guard
}

/// The state, locked to change it.
pub(crate) type Locked<'l, S> = RecursiveRwLockWriteGuard<'l, S>;

/// Registers a read lock in [`READ_LOCKS`] until it is dropped.
struct ReadScope;

impl ReadScope {
    fn begin(lock: *const ()) -> Self {
        with_read_locks(|held| held.push(lock));
        Self
    }
}

impl Drop for ReadScope {
    fn drop(&mut self) {
        with_read_locks(Vec::pop);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Barrier, mpsc};
    use std::thread;

    use tracing::{Event, Level};

    use gossip_core::NodeId;

    use super::*;
    use crate::testing::listener::Listener;
    use crate::testing::logged::with_log;

    #[test]
    fn only_nested_reads_overtake_a_queued_writer() {
        let lock = &Lock::new(NodeId::from_u128(1), 0);
        let start = &Barrier::new(2);
        thread::scope(|scope| {
            let reader = scope.spawn(|| {
                start.wait();
                lock.view(|state| *state)
            });
            lock.view(|_| {
                scope.spawn(|| *lock.lock() += 1);
                while !lock.turnstile.is_locked() {
                    thread::yield_now();
                }
                start.wait();
                // Gives the reader a chance to overtake.
                (0..100).for_each(|_| thread::yield_now());
                assert_eq!(lock.view(|state| *state), 0);
            });
            assert_eq!(reader.join().unwrap(), 1);
        });
    }

    #[test]
    fn writer_warns_of_a_blocked_closure_and_then_proceeds() {
        let lock = &Lock {
            deadlock_timeout: Duration::from_millis(1),
            ..Lock::new(NodeId::from_u128(1), 0)
        };
        let (warn, warnings) = mpsc::channel();
        let log = Listener(Level::WARN, move |event: &Event<'_>| {
            warn.send(format!("{event:?}")).unwrap();
        });
        thread::scope(|scope| {
            lock.view(|_| {
                scope.spawn(|| with_log(log, || *lock.lock() += 1));
                let warning =
                    warnings.recv_timeout(Duration::from_secs(30)).expect("the writer warns");
                assert!(warning.contains("possible deadlock"), "{warning}");
            });
        });
        assert_eq!(lock.view(|state| *state), 1);
    }
}
