//! The replicated keys of a running node.

pub(crate) mod watch;
pub(crate) mod watchers;

use std::sync::Arc;
use std::time::Duration;

use gossip_core::{CommandError, NodeId, Status, Value};

use crate::node::engine::State;
use crate::trace::Entry;
use crate::{Engine, KeysFileError, Pending};

pub use gossip_core::{KeyLimit, MAX_KEY, Scope};

pub use self::watch::KeyWatch;
pub use self::watchers::KeyChange;

/// The replicated keys: [`Gossip::keys`](crate::Gossip::keys) returns them.
///
/// Every member holds all keys. A member alone writes its *own* keys, which end with its life. All
/// members write the *shared* keys, and the last write wins. A write takes effect here at the call
/// and spreads in the background. Keys are bytes: `"service/web"`, `b"\x01"` and a `Vec<u8>` all do.
///
/// ```no_run
/// use gossip_driver::api::{CommandError, Gossip, KeyChange, Scope};
///
/// async fn run(gossip: Gossip) -> Result<(), CommandError> {
///     gossip.keys().set(Scope::Own, "service/web", "10.0.0.1:80")?;
///     let mut services = gossip.keys().watch("service/");
///     while let Some(change) = services.next().await { // on a plain thread: `services.wait()`
///         match change {
///             KeyChange::Set(set) => println!("{:?} offers {:?}", set.owner, set.value),
///             KeyChange::Removed { owner, key } => println!("{owner:?} no longer offers {key:?}"),
///             _ => {}
///         }
///     }
///     Ok(())
/// }
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Keys<'a>(&'a Arc<Engine>);

impl<'a> Keys<'a> {
    pub(crate) fn new(engine: &'a Arc<Engine>) -> Self {
        Self(engine)
    }

    /// Returns the value of a key of a member.
    #[must_use]
    pub fn get(self, owner: &NodeId, key: impl AsRef<[u8]>) -> Option<KeyValue> {
        self.0.read(|node| node.keys().get(owner, key.as_ref()).map(KeyValue::from))
    }

    /// Returns the value of a shared key.
    #[must_use]
    pub fn get_shared(self, key: impl AsRef<[u8]>) -> Option<KeyValue> {
        self.0.read(|node| node.keys().get_shared(key.as_ref()).map(KeyValue::from))
    }

    /// Returns the keys of a member, in an order that is equal on all nodes.
    #[must_use]
    pub fn of(self, owner: &NodeId) -> Vec<KeyValue> {
        self.0.read(|node| node.keys().of(owner).map(KeyValue::from).collect())
    }

    /// Returns all keys, owned and shared. [`with_prefix`](Self::with_prefix) copies only some of them, and
    /// [`fold_prefix`](Self::fold_prefix) none.
    #[must_use]
    pub fn all(self) -> Vec<KeyValue> {
        self.0.read(|node| node.keys().iter().map(KeyValue::from).collect())
    }

    /// Returns the keys that begin with `prefix`, of all owners and shared, sorted by key and then by owner.
    ///
    /// It copies only those, but compares every key in the store while the node is locked. So the time grows with the
    /// size of the store, however few keys match: roughly 20 µs for 1,000 keys and 3 ms for 100,000. With a large
    /// store, cache the result or [`watch`](Self::watch) the prefix rather than call this for each request.
    #[must_use]
    pub fn with_prefix(self, prefix: impl AsRef<[u8]>) -> Vec<KeyValue> {
        let prefix = prefix.as_ref();
        let mut keys: Vec<_> =
            self.0.read(|node| node.keys().with_prefix(prefix).map(KeyValue::from).collect());
        keys.sort_unstable_by(|a, b| (&a.key, a.owner).cmp(&(&b.key, b.owner)));
        keys
    }

    /// Folds the keys that begin with `prefix` into one result, in unspecified order and without copying any. It scales
    /// like [`with_prefix`](Self::with_prefix). `f` runs like a closure of [`Gossip::read`](crate::Gossip::read).
    ///
    /// This sums a counter over all live owners:
    ///
    /// ```no_run
    /// # fn run(gossip: gossip_driver::Gossip) {
    /// let requests = gossip.keys().fold_prefix("requests/alice/", 0, |sum, entry| {
    ///     let is_live = entry.owner_status.is_some_and(|status| status.is_live());
    ///     let count = entry.value.try_into().map_or(0, u64::from_le_bytes);
    ///     if is_live { sum + count } else { sum }
    /// });
    /// # }
    /// ```
    pub fn fold_prefix<T>(
        self,
        prefix: impl AsRef<[u8]>,
        init: T,
        f: impl FnMut(T, Value<'_>) -> T,
    ) -> T {
        let prefix = prefix.as_ref();
        self.0.read(|node| node.keys().with_prefix(prefix).fold(init, f))
    }

    /// Sets a key until it is removed or set again; see
    /// [`Node::set_key`](gossip_core::Node::set_key).
    ///
    /// # Errors
    ///
    /// [`CommandError::KeyLength`]; [`KeyReserved`](CommandError::KeyReserved); [`TooLarge`](CommandError::TooLarge) with the limit;
    /// [`StoreFull`](CommandError::StoreFull), for which [`exceeded_limit`](Self::exceeded_limit) and the log name the
    /// limit; [`Stopped`](CommandError::Stopped).
    pub fn set(
        self,
        scope: Scope,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<(), CommandError> {
        self.write(scope, key.as_ref(), value.as_ref(), None)
    }

    /// Sets a key that ends by itself after `ttl`, on all members, unless it is set again. To keep it, set it again
    /// after a third of its TTL. It is no lock: use a [`lease`](crate::Gossip::lease) for that.
    ///
    /// # Errors
    ///
    /// The same as of [`set`](Self::set).
    pub fn set_for(
        self,
        scope: Scope,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<(), CommandError> {
        self.write(scope, key.as_ref(), value.as_ref(), Some(ttl))
    }

    fn write(
        self,
        scope: Scope,
        key: &[u8],
        value: &[u8],
        ttl: Option<Duration>,
    ) -> Result<(), CommandError> {
        let written = self.0.command_node(|node, now| node.set_key(now, scope, key, value, ttl));
        if written == Err(CommandError::StoreFull) {
            self.0.shared.update(|state, now| {
                let limit = state.node.keys().exceeded_limit(scope, key, value);
                let new = limit.filter(|limit| state.warning_filter.on_key_limit(now, *limit));
                state.log.extend(new.map(Entry::KeyLimit));
            });
        }
        written
    }

    /// Returns the limit for which [`set`](Self::set) would now refuse this write with
    /// [`StoreFull`](CommandError::StoreFull), with the name and the value of its setting. It is `None` if there is
    /// room, which may also be the case right after a refusal.
    ///
    /// ```no_run
    /// # use gossip_driver::api::{Gossip, Scope};
    /// # fn run(gossip: Gossip) {
    /// if let Err(error) = gossip.keys().set(Scope::Own, "load", "7") {
    ///     match gossip.keys().exceeded_limit(Scope::Own, "load", "7") {
    ///         Some(limit) => eprintln!("{limit}"),
    ///         None => eprintln!("{error}"),
    ///     }
    /// }
    /// # }
    /// ```
    #[must_use]
    pub fn exceeded_limit(
        self,
        scope: Scope,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Option<KeyLimit> {
        let (key, value) = (key.as_ref(), value.as_ref());
        self.0.read(|node| node.keys().exceeded_limit(scope, key, value))
    }

    /// Removes a key, on all members. Returns whether there was such a key.
    ///
    /// # Errors
    ///
    /// [`CommandError::KeyLength`]; [`KeyReserved`](CommandError::KeyReserved);
    /// [`StoreFull`](CommandError::StoreFull); [`Stopped`](CommandError::Stopped).
    pub fn remove(self, scope: Scope, key: impl AsRef<[u8]>) -> Result<bool, CommandError> {
        self.0.command_node(|node, now| node.remove_key(now, scope, key.as_ref()))
    }

    /// Returns whether the keys have converged: peers have the writes of this node, and this node has their keys. See
    /// [`Keys::is_settled`](gossip_core::Keys::is_settled) of the core.
    #[must_use]
    pub fn is_settled(self) -> bool {
        self.0.shared.view(State::keys_are_settled)
    }

    /// Returns whether this node has received the keys of the cluster and keeps up with them, whatever it has written
    /// itself. Another member may then be stopped.
    #[must_use]
    pub fn is_caught_up(self) -> bool {
        self.0
            .shared
            .view(|state| state.node.keys().is_caught_up() && !state.is_joining_or_stopped())
    }

    /// Waits until three peers, or all of a smaller cluster, have what this node wrote before the call, and this node
    /// has what they had then. That takes a few RTTs, however busy other writers are. A joiner then knows all keys.
    ///
    /// It waits for a join in progress, but a node without peers has converged. Completes with `false` if the node
    /// stopped before.
    pub fn settled(self) -> Pending<bool> {
        let barrier = self.0.shared.command(|state, now| state.node.keys_barrier(now));
        self.0.shared.until(move |state| {
            state.node.keys().has_passed(barrier) && !state.is_joining_or_stopped()
        })
    }

    /// Follows the keys that begin with `prefix`, of all owners and shared: first those that are there,
    /// then [`KeyChange::Ready`], then changes.
    #[must_use = "a watch yields only if it is waited for"]
    pub fn watch(self, prefix: impl AsRef<[u8]>) -> KeyWatch {
        KeyWatch::new(self.0, prefix.as_ref())
    }

    /// Returns the last error of the file of [`Builder::keys_file`](crate::Builder::keys_file), if
    /// there was one: it was not used at the start, or cannot be written. The node runs all the same.
    #[must_use]
    pub fn file_error(self) -> Option<Arc<KeysFileError>> {
        self.0.shared.view(|state| state.keys_writer.as_ref()?.error.clone())
    }
}

/// A replicated key with its value, at the time of the call that returned it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyValue {
    /// The owner, or `None` for a shared key.
    pub owner: Option<NodeId>,
    /// The key.
    pub key: Vec<u8>,
    /// The value.
    pub value: Vec<u8>,
    /// The version: later values of a key have greater ones, within a life of the owner.
    pub version: u64,
    /// The status of the owner. The keys of a dead owner stay until it is forgotten.
    pub owner_status: Option<Status>,
}

impl From<Value<'_>> for KeyValue {
    fn from(value: Value<'_>) -> Self {
        let Value { owner, key, value, version, owner_status, .. } = value;
        Self { owner, key: key.to_vec(), value: value.to_vec(), version, owner_status }
    }
}
