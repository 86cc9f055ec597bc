//! The lock of a node's state.

use std::cell::RefCell;
use std::time::Duration;

use parking_lot::{RwLock, RwLockWriteGuard};

/// Time after which a closure that commands another node gives up: another closure there may wait for this
/// one.
const PATIENCE: Duration = Duration::from_secs(5);

thread_local! {
    /// The locks under which this thread runs closures of the application, the outermost first.
    static VIEWED: RefCell<Vec<*const ()>> = const { RefCell::new(Vec::new()) };
}

/// Calls a closure with the locks under which this thread runs closures. A thread that ends runs none.
fn viewed<R>(call: impl Fn(&mut Vec<*const ()>) -> R) -> R {
    let viewed = VIEWED.try_with(|viewed| call(&mut viewed.borrow_mut()));
    viewed.unwrap_or_else(|_| call(&mut Vec::new()))
}

/// The state of a node. Either one thread changes it, or many read it.
///
/// Only closures of the application run under the lock, and they only read. Log lines, metrics and wakers run
/// after it. A closure may ask this node again, and others. So a reader that is within a closure passes the
/// threads that wait for their turn to change the state: one of them may wait for this closure.
pub(crate) struct Lock<S>(RwLock<S>);

impl<S> Lock<S> {
    pub(crate) fn new(state: S) -> Self {
        Self(RwLock::new(state))
    }

    /// Locks the state to change it.
    ///
    /// # Panics
    ///
    /// The caller is a closure that reads this node, or it waits in vain for one that reads another node.
    #[track_caller]
    pub(crate) fn lock(&self) -> Locked<'_, S> {
        let own = self.address();
        let (is_free, is_viewed) = viewed(|viewed| (viewed.is_empty(), viewed.contains(&own)));
        if is_free {
            return self.0.write();
        }
        assert!(
            !is_viewed,
            "a closure of `read`, `until` or `watch` commands its own node: it may only ask it"
        );
        self.0.try_write_for(PATIENCE).expect("closures of two nodes command each other's node")
    }

    /// Calls a closure of the application with the state.
    pub(crate) fn view<R>(&self, f: impl FnOnce(&S) -> R) -> R {
        let is_free = viewed(|viewed| viewed.is_empty());
        let state = if is_free { self.0.read() } else { self.0.read_recursive() };
        let _viewing = Viewing::begin(self.address());
        f(&state)
    }

    fn address(&self) -> *const () {
        std::ptr::from_ref(self).cast()
    }
}

/// The state, locked to change it.
pub(crate) type Locked<'l, S> = RwLockWriteGuard<'l, S>;

/// A closure that runs on this thread.
struct Viewing;

impl Viewing {
    fn begin(lock: *const ()) -> Self {
        viewed(|viewed| viewed.push(lock));
        Self
    }
}

impl Drop for Viewing {
    fn drop(&mut self) {
        viewed(Vec::pop);
    }
}
