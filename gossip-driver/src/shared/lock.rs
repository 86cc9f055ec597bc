//! The lock of a protocol's state.

use std::cell::RefCell;
use std::time::Duration;

use gossip_core::NodeId;
use parking_lot::{RwLock, RwLockWriteGuard};
use tracing::warn;

/// How long a writer waits for read closures before it assumes a deadlock.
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
pub(crate) struct Lock<S> {
    state: RwLock<S>,
    node: NodeId,
    deadlock_timeout: Duration,
}

impl<S> Lock<S> {
    pub(crate) fn new(node: NodeId, state: S) -> Self {
        Self { state: RwLock::new(state), node, deadlock_timeout: DEADLOCK_TIMEOUT }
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
        if let Some(state) = self.state.try_write_for(self.deadlock_timeout) {
            return state;
        }
        assert!(holds_none, "deadlock: closures on two nodes are modifying each other's node");
        // The closure may only be slow, and this thread may be the driver, so it must not panic.
        warn!(
            node = %self.node,
            "possible deadlock: the node has been locked for {:?}; a `read`, `until` or `watch` closure must not \
             block or take a lock",
            self.deadlock_timeout
        );
        self.state.write()
    }

    /// Calls a closure of the application with the state.
    pub(crate) fn view<R>(&self, f: impl FnOnce(&S) -> R) -> R {
        let holds_none = with_read_locks(|held| held.is_empty());
        let state = if holds_none { self.state.read() } else { self.state.read_recursive() };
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

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;

    use tracing::{Event, Level};

    use super::*;
    use crate::testing::listener::Listener;
    use crate::testing::logged::with_log;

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
