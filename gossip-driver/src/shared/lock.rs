//! The lock of a protocol's state.

use std::cell::RefCell;
use std::time::Duration;

use parking_lot::{RwLock, RwLockWriteGuard};

/// How long a read closure waits to modify another node before it assumes a deadlock.
const DEADLOCK_TIMEOUT: Duration = Duration::from_secs(5);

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
pub(crate) struct Lock<S>(RwLock<S>);

impl<S> Lock<S> {
    pub(crate) fn new(state: S) -> Self {
        Self(RwLock::new(state))
    }

    /// Locks the state to change it.
    ///
    /// # Panics
    ///
    /// Panics inside a read closure of this node, or after [`DEADLOCK_TIMEOUT`] inside a read closure of another node.
    #[track_caller]
    pub(crate) fn lock(&self) -> Locked<'_, S> {
        let own = self.address();
        let (holds_none, is_reentrant) =
            with_read_locks(|held| (held.is_empty(), held.contains(&own)));
        if holds_none {
            return self.0.write();
        }
        assert!(!is_reentrant, "a `read`, `until` or `watch` closure must not modify its own node");
        self.0
            .try_write_for(DEADLOCK_TIMEOUT)
            .expect("deadlock: closures on two nodes are modifying each other's node")
    }

    /// Calls a closure of the application with the state.
    pub(crate) fn view<R>(&self, f: impl FnOnce(&S) -> R) -> R {
        let holds_none = with_read_locks(|held| held.is_empty());
        let state = if holds_none { self.0.read() } else { self.0.read_recursive() };
        let _scope = ReadScope::begin(self.address());
        f(&state)
    }

    fn address(&self) -> *const () {
        std::ptr::from_ref(self).cast()
    }
}

/// The state, locked to change it.
pub(crate) type Locked<'l, S> = RwLockWriteGuard<'l, S>;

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
