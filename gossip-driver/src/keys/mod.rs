//! The replicated key-value store.
//!
//! See [`Keys`].

pub(crate) mod watch;

use std::sync::Arc;
use std::time::Duration;

use gossip_core::{CommandError, NodeId, Value};

use crate::error::KeysFileError;
use crate::trace::Entry;
use crate::{Engine, Node, Pending};

pub use gossip_core::{KeyLimit, MAX_KEY, Scope};

pub use self::watch::KeyWatch;
pub use crate::queues::keys::{KeyChange, KeyValue};

/// An eventually consistent key-value store, returned by [`Gossip::keys`](crate::Gossip::keys).
///
/// Every member holds a full copy, so reads are local. A write takes effect on this node immediately and replicates in
/// the background. A crash can lose it until it has reached a peer or the keys file, so await
/// [`settled`](Self::settled) after an important write. Keys and values are bytes.
///
/// # Scopes
///
/// **Node-owned keys** ([`Scope::Own`]) are written only by their owner. They are dropped when the owner leaves,
/// restarts or is forgotten, so set them again after each start. While the owner is dead they remain, and
/// [`KeyValue::owner_status`] shows that.
///
/// **Shared keys** ([`Scope::Shared`]) can be written by any member, and the last write wins. A write always wins over
/// the writes that its node has already seen. Concurrent writes are ordered by wall clock, and the loser is silently
/// discarded, so keep clocks synchronised.
///
/// # Consistency
///
/// - A node never goes back to an older value of a key while the key exists.
/// - The latest value always arrives, but intermediate values may be skipped.
/// - Writes to different keys may arrive in any order, so store values that change together in one key.
///
/// The store is not suitable for locks (use a [lease](crate::lease)), read-modify-write counters (see
/// [`fold_prefix`](Self::fold_prefix)), secrets, or large or frequently changing data.
///
/// # Limits
///
/// | Resource | Default | Setting |
/// | --- | --- | --- |
/// | Key length | 1 to 255 bytes | |
/// | Value length | About 1 MiB, or one datagram if `requests.enabled` is off | `requests.max_frame` |
/// | Node-owned keys per member | 1,024 | `keys.max_per_member` |
/// | Bytes of those keys | 4 MiB | `keys.max_bytes_per_member` |
/// | Keys in the cluster | 131,072 | `keys.max` |
/// | Bytes in the cluster | 256 MiB | `keys.max_bytes` |
///
/// To store many small values, such as a counter per client, pack them into a few keys. Removed keys do not count. A
/// write that succeeds locally normally fits on every node, because each keeps 12.5% headroom for replicated keys. If
/// concurrent writes or a partition exceed that headroom, the affected nodes report
/// [`KeyEvent::StoreFull`](gossip_core::KeyEvent::StoreFull) and fetch the keys once they have capacity.
///
/// Raise a limit on all nodes before you use the extra room. Otherwise the nodes with the lower limit report
/// [`KeyEvent::Refused`](gossip_core::KeyEvent::Refused), and are not [caught up](Self::is_caught_up).
///
/// # Examples
///
/// ```no_run
/// use gossip_driver::keys::KeyChange;
/// use gossip_driver::{CommandError, Gossip, Scope};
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
pub struct Keys<'a>(pub(crate) &'a Arc<Engine>);

impl Keys<'_> {
    /// Returns the node-owned key `key` of the member `owner`, if it exists.
    #[must_use]
    pub fn get(self, owner: &NodeId, key: impl AsRef<[u8]>) -> Option<KeyValue> {
        self.0.read(|node| node.keys().get(owner, key.as_ref()).map(KeyValue::from))
    }

    /// Returns the shared key `key`, if it exists.
    #[must_use]
    pub fn get_shared(self, key: impl AsRef<[u8]>) -> Option<KeyValue> {
        self.0.read(|node| node.keys().get_shared(key.as_ref()).map(KeyValue::from))
    }

    /// Returns all keys owned by a member, in an order that is the same on every node.
    #[must_use]
    pub fn of(self, owner: &NodeId) -> Vec<KeyValue> {
        self.0.read(|node| node.keys().of(owner).map(KeyValue::from).collect())
    }

    /// Returns a copy of all keys, both node-owned and shared.
    ///
    /// To copy less, use [`with_prefix`](Self::with_prefix) or [`fold_prefix`](Self::fold_prefix).
    #[must_use]
    pub fn all(self) -> Vec<KeyValue> {
        self.0.read(|node| node.keys().iter().map(KeyValue::from).collect())
    }

    /// Returns all node-owned and shared keys that start with `prefix`, sorted by key and then by owner.
    ///
    /// Keys are indexed, so the cost depends on the number of matches, and only logarithmically on the store size.
    #[must_use]
    pub fn with_prefix(self, prefix: impl AsRef<[u8]>) -> Vec<KeyValue> {
        let prefix = prefix.as_ref();
        self.0.read(|node| node.keys().with_prefix(prefix).map(KeyValue::from).collect())
    }

    /// Folds the keys that start with `prefix` into a single value, without copying them.
    ///
    /// The order is that of [`with_prefix`](Self::with_prefix). `f` has the same restrictions as a
    /// [`Gossip::read`](crate::Gossip::read) closure.
    ///
    /// # Examples
    ///
    /// To build a cluster-wide counter, let each member count in a node-owned key and sum the keys. The sum lags behind
    /// the writes, and loses the share of a member that restarts or leaves. A rate limit based on it therefore admits
    /// too much during a burst, and a counter that must outlive its members needs a database. A set works the same way,
    /// with one node-owned key per element.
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

    /// Sets a key, without a TTL.
    ///
    /// Setting a shared key to its current value still counts as a write, so it wins over earlier writes that this node
    /// has not seen. See [`Node::set_key`](gossip_core::Node::set_key).
    ///
    /// # Errors
    ///
    /// - [`CommandError::KeyLength`] if the key is empty or too long.
    /// - [`CommandError::KeyReserved`] if the key is reserved for the protocol.
    /// - [`CommandError::TooLarge`] if the value is too large.
    /// - [`CommandError::StoreFull`] if a store limit is reached. The log and [`exceeded_limit`](Self::exceeded_limit)
    ///   name the limit.
    /// - [`CommandError::KeyFrozen`] if the shared key has a forged timestamp that no write can exceed.
    /// - [`CommandError::Stopped`] if the node has stopped.
    pub fn set(
        self,
        scope: Scope,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<(), CommandError> {
        self.write(scope, key.as_ref(), value.as_ref(), None)
    }

    /// Sets a key that expires on all members after `ttl`.
    ///
    /// To keep the key, set it again after a third of its TTL. An expiry counts as a removal, so it does not uncover an
    /// earlier value.
    ///
    /// The TTL keeps running while a machine sleeps on Linux, Android, macOS and Windows. A member whose clock was
    /// frozen, as in a paused VM, shows an expired key until it syncs with a peer.
    ///
    /// A key with a TTL is not a lock, so use a [`lease`](crate::Gossip::lease) for that. You do not need one as a
    /// heartbeat either: [`KeyValue::owner_status`] reports a failure sooner and costs nothing.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`set`](Self::set).
    #[doc(alias = "ttl")]
    pub fn set_for(
        self,
        scope: Scope,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<(), CommandError> {
        self.write(scope, key.as_ref(), value.as_ref(), Some(ttl))
    }

    /// Sets a shared key to a default, unless it has a value. Returns whether it was absent.
    ///
    /// Use this instead of a read followed by [`set`](Self::set). A default loses to every other write or removal, even
    /// to an earlier one that this node has not received yet, so it cannot overwrite the cluster's value. See
    /// [`Node::set_default`](gossip_core::Node::set_default).
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`set`](Self::set).
    pub fn set_default(
        self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<bool, CommandError> {
        let key = key.as_ref();
        let value = value.as_ref();
        let written = self.0.command_node(|node, now| node.set_default(now, key, value));
        written.inspect_err(|&error| self.log_limit(error, Scope::Shared, key, value))
    }

    /// Sets a shared key from a backup, with its remaining TTL.
    ///
    /// Unlike [`set`](Self::set), this may use the 12.5% headroom for replicated keys, so the keys of any cluster fit
    /// into an empty one with the same limits.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`set`](Self::set).
    pub fn import(
        self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        ttl: Option<Duration>,
    ) -> Result<(), CommandError> {
        self.0.command_node(|node, now| node.import_key(now, key.as_ref(), value.as_ref(), ttl))
    }

    /// Changes a key atomically on this node: no local or replicated write comes between the read and the write.
    ///
    /// `f` gets the current value, if any, and returns the new one, or `None` to leave the key as it is. It runs
    /// without a lock, and again if the key has changed meanwhile. The key keeps its expiry. Returns `true` if it was
    /// written.
    ///
    /// This is not a cluster-wide check-and-set. If two members update a shared key concurrently, the last write wins.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`set`](Self::set).
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # fn run(gossip: gossip_driver::Gossip) -> Result<(), gossip_driver::CommandError> {
    /// gossip.keys().update(gossip_driver::Scope::Own, "requests", |old| {
    ///     let count = old.and_then(|old| old.try_into().ok()).map_or(0, u64::from_le_bytes);
    ///     Some((count + 1).to_le_bytes())
    /// })?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn update<V: AsRef<[u8]>>(
        self,
        scope: Scope,
        key: impl AsRef<[u8]>,
        mut f: impl FnMut(Option<&[u8]>) -> Option<V>,
    ) -> Result<bool, CommandError> {
        let key = key.as_ref();
        loop {
            let old = self.0.read(|node| own_or_shared(node, scope, key).map(KeyValue::from));
            let old = old.as_ref().map(|old| &old.value[..]);
            let Some(new) = f(old) else { return Ok(false) };
            let value = new.as_ref();
            let written = self.0.command_node(|node, now| {
                let current = own_or_shared(node, scope, key);
                if current.map(|it| it.value) != old {
                    return Ok(false);
                }
                let expiry = current.and_then(|it| node.keys().expires_at(it.owner, key));
                // A TTL of zero would be raised to a millisecond, by which frequent updates could outrun the expiry.
                let ttl = expiry
                    .map(|at| at.saturating_duration_since(now).max(Duration::from_micros(1)));
                node.set_key(now, scope, key, value, ttl).map(|()| true)
            });
            if written.inspect_err(|&error| self.log_limit(error, scope, key, value))? {
                return Ok(true);
            }
        }
    }

    fn write(
        self,
        scope: Scope,
        key: &[u8],
        value: &[u8],
        ttl: Option<Duration>,
    ) -> Result<(), CommandError> {
        let written = self.0.command_node(|node, now| node.set_key(now, scope, key, value, ttl));
        written.inspect_err(|&error| self.log_limit(error, scope, key, value))
    }

    /// Logs the limit that has refused a write, if one has.
    fn log_limit(self, error: CommandError, scope: Scope, key: &[u8], value: &[u8]) {
        if error == CommandError::StoreFull {
            self.0.shared.update(|state, now| {
                if let Some(limit) = state.node.keys().exceeded_limit(scope, key, value)
                    && state.warning_filter.on_key_limit(now, limit)
                {
                    state.log.push(Entry::KeyLimit(limit));
                }
            });
        }
    }

    /// Returns the limit that would make this write fail with [`StoreFull`](CommandError::StoreFull).
    ///
    /// The result names the setting and its value. It is `None` if the write would fit now, which can happen even right
    /// after a rejection.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use gossip_driver::{Gossip, Scope};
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
        let key = key.as_ref();
        let value = value.as_ref();
        self.0.read(|node| node.keys().exceeded_limit(scope, key, value))
    }

    /// Removes a key on all members, and returns `true` if it existed.
    ///
    /// If this node does not have the key, nothing is written, so a write that has not arrived yet is unaffected.
    ///
    /// # Errors
    ///
    /// Returns [`CommandError::KeyLength`], [`KeyReserved`](CommandError::KeyReserved),
    /// [`StoreFull`](CommandError::StoreFull), [`KeyFrozen`](CommandError::KeyFrozen) or
    /// [`Stopped`](CommandError::Stopped), as [`set`](Self::set) does.
    pub fn remove(self, scope: Scope, key: impl AsRef<[u8]>) -> Result<bool, CommandError> {
        self.0.command_node(|node, now| node.remove_key(now, scope, key.as_ref()))
    }

    /// Returns `true` if the store has converged: this node is [caught up](Self::is_caught_up), and a peer has its last
    /// write.
    ///
    /// While other members write heavily, this can take up to 5 s after a write. See [`gossip_core::Keys::is_settled`],
    /// and the [comparison of the readiness methods](crate::Gossip#readiness-and-convergence).
    #[must_use]
    pub fn is_settled(self) -> bool {
        self.0
            .shared
            .view(|state| state.node.keys().is_settled() && !state.is_resolving_or_stopped())
    }

    /// Returns `true` if this node has received the cluster's keys and is keeping up with changes.
    ///
    /// This ignores whether the node's own writes have replicated. During a rolling restart, wait for it before
    /// stopping the next member.
    ///
    /// It becomes `false` if keys change or differ for 15 s without a completed sync, for example because the store is
    /// full.
    #[must_use]
    pub fn is_caught_up(self) -> bool {
        self.0
            .shared
            .view(|state| state.node.keys().is_caught_up() && !state.is_resolving_or_stopped())
    }

    /// Waits until this node's earlier writes are safe: in its [keys file](crate::Builder::keys_file), if it has one,
    /// and on a peer.
    ///
    /// This is a barrier. It resolves to `true` once three peers (or all live peers in a smaller cluster) have
    /// everything this node wrote before the call, and this node has everything they had then. That takes a few RTTs,
    /// regardless of ongoing writes. Once one peer has confirmed, peers that are unreachable or have a full store are
    /// skipped after a few seconds. It resolves to `false` if the node stops first.
    ///
    /// It waits until the node is [ready](crate::Gossip::ready). It then needs no peer if the node has never had one,
    /// or if every other member has left or been forgotten (by [`forget`](crate::Gossip::forget), or after
    /// `members.retention`) and no other seed is configured. Otherwise it waits for one. It also waits while the disk
    /// is full, and while this node has to reject a peer's key because of its own limits. So use a timeout.
    #[doc(alias = "converged")]
    pub fn settled(self) -> Pending<bool> {
        let barrier = self.0.shared.command(|state, now| state.node.keys_barrier(now));
        let flush = self.0.begin_flush();
        self.0.shared.until(move |state| {
            let is_saved = |flush| state.keys_writer.as_ref().is_some_and(|it| it.is_saved(flush));
            flush.is_none_or(is_saved)
                && state.has_passed(barrier)
                && !state.is_resolving_or_stopped()
        })
    }

    /// Waits until one peer has all changes of shared keys so far, or until the node stops, which gives `false`.
    ///
    /// Unlike [`settled`](Self::settled), this waits for no further peer, no disk and, once this node is ready, no
    /// peer's keys. It needs no peer in the same cases. Otherwise it waits for one, so use a timeout.
    pub fn replicated(self) -> Pending<bool> {
        let barrier = self.0.shared.command(|state, now| state.node.push_barrier(now));
        self.0
            .shared
            .until(move |state| state.has_passed(barrier) && !state.is_resolving_or_stopped())
    }

    /// Waits until the [keys file](crate::Builder::keys_file) has all changes of shared keys so far, and is synced.
    ///
    /// Concurrent calls share one sync. Without a keys file, this succeeds immediately. To wait for a peer as well, use
    /// [`settled`](Self::settled).
    ///
    /// # Errors
    ///
    /// Resolves to the error of the next write, if that fails. The changes stay in effect, and the node keeps retrying.
    #[doc(alias = "fsync")]
    pub fn flush(self) -> Pending<Result<(), Arc<KeysFileError>>> {
        self.0.flush()
    }

    /// Returns `true` if the node has a [keys file](crate::Builder::keys_file).
    #[must_use]
    pub fn has_file(self) -> bool {
        self.0.shared.view(|state| state.keys_writer.is_some())
    }

    /// Watches all node-owned and shared keys that start with `prefix`.
    ///
    /// The [`KeyWatch`] yields the existing keys, then [`KeyChange::Ready`] once the node is
    /// [ready](crate::Readiness), then changes.
    #[must_use = "a watch does nothing unless you wait on it"]
    pub fn watch(self, prefix: impl AsRef<[u8]>) -> KeyWatch {
        KeyWatch::new(self.0, prefix.as_ref(), false)
    }

    /// Like [`watch`](Self::watch), but yields [`KeyChange::Ready`] after the keys that this node has now, even if it
    /// is not ready.
    #[must_use = "a watch does nothing unless you wait on it"]
    pub fn watch_stale(self, prefix: impl AsRef<[u8]>) -> KeyWatch {
        KeyWatch::new(self.0, prefix.as_ref(), true)
    }

    /// Returns the most recent error from loading or writing the [keys file](crate::Builder::keys_file).
    ///
    /// These errors do not stop the node. The error is kept after a later write succeeds, so use
    /// [`Gossip::write_failures`](crate::Gossip::write_failures) for the current state.
    #[must_use]
    pub fn file_error(self) -> Option<Arc<KeysFileError>> {
        self.0.shared.view(|state| state.keys_writer.as_ref()?.error.clone())
    }
}

/// Returns the key that a write by this node would replace.
fn own_or_shared<'a>(node: &'a Node, scope: Scope, key: &[u8]) -> Option<Value<'a>> {
    match scope {
        Scope::Shared => node.keys().get_shared(key),
        _ => node.keys().get(&node.local().id(), key),
    }
}
