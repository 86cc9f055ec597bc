//! The key-value API of a node: reading, writing, exporting and restoring keys, and the wall clock that orders writes.

use alloc::vec::Vec;
use core::time::Duration;

use super::Node;
use crate::keys::ReplicatedKeys;
use crate::keys::command::{ensure_key, ensure_writable};
use crate::keys::store::limit::{DryRun, KeyLimit, RefusedWrite};
use crate::keys::store::{Scope, Store, StoredKey, WriterId};
use crate::keys::sync::Barrier;
use crate::membership::Membership;
use crate::{Address, CommandError, Instant, NodeId, Status};

/// An entry in this node's replica of the key-value store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Value<'a> {
    /// The owner, or `None` for a shared key.
    pub owner: Option<NodeId>,
    /// The key.
    pub key: &'a [u8],
    /// The value.
    pub value: &'a [u8],
    /// The version. Later values of a key have higher versions, within one generation of its owner.
    pub version: u64,
    /// The status of the owner, or `None` for a shared key. A dead member's keys remain until the member is forgotten.
    pub owner_status: Option<Status>,
}

/// A read-only view of this node's replica of the key-value store, returned by [`Node::keys`].
///
/// All reads are local, and may lag behind writes on other nodes. A node never goes back to an older value of a key
/// until the key is removed or expires, but it may skip intermediate values.
///
/// If the node was built without the store, the view is empty and reports that it has converged and caught up. Such a
/// node has nothing to wait for, but it also holds no replica for other members.
#[derive(Debug)]
pub struct Keys<'a, A>(&'a Node<A>);

impl<A> Clone for Keys<'_, A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<A> Copy for Keys<'_, A> {}

/// **Reading**: entries, limits and the state of replication.
impl<'a, A: Address> Keys<'a, A> {
    /// Returns the entry for a key owned by `owner`.
    #[must_use]
    pub fn get(self, owner: &NodeId, key: &[u8]) -> Option<Value<'a>> {
        self.find(WriterId::Owner(*owner), key)
    }

    /// Returns the entry for a shared key.
    #[must_use]
    pub fn get_shared(self, key: &[u8]) -> Option<Value<'a>> {
        self.find(self.store()?.writer_id(Scope::Shared), key)
    }

    /// Returns an iterator over the keys owned by `owner`. The order is the same on all nodes.
    pub fn of(self, owner: &NodeId) -> impl Iterator<Item = Value<'a>> + use<'a, A> {
        let owner = *owner;
        self.store().into_iter().flat_map(move |store| {
            store.visible_keys_of(owner).map(move |held| self.value(store, held))
        })
    }

    /// Returns an iterator over all node-owned and shared keys, sorted by key and then by owner. A shared key comes
    /// before the node-owned keys of the same name.
    pub fn iter(self) -> impl Iterator<Item = Value<'a>> {
        self.with_prefix(b"")
    }

    /// Returns an iterator over the node-owned and shared keys that start with `prefix`, in the order of
    /// [`iter`](Self::iter).
    ///
    /// This does not copy or allocate. It finds the first key in O(log n), and each further one in constant time.
    pub fn with_prefix<'p>(
        self,
        prefix: &'p [u8],
    ) -> impl Iterator<Item = Value<'a>> + use<'a, 'p, A> {
        self.store().into_iter().flat_map(move |store| {
            store.with_prefix(prefix).map(move |held| self.value(store, held))
        })
    }

    /// Returns when a key expires, or `None` if it has no TTL or does not exist.
    ///
    /// Pass `None` as the `owner` of a shared key.
    #[must_use]
    pub fn expires_at(self, owner: Option<NodeId>, key: &[u8]) -> Option<Instant> {
        ensure_key(key).ok()?;
        let store = self.store()?;
        store.expires_at(owner.map_or(store.writer_id(Scope::Shared), WriterId::Owner), key)
    }

    /// Returns the number of stored records, including tombstones and recently expired keys.
    #[must_use]
    pub fn records(self) -> usize {
        self.store().map_or(0, |store| store.records.len())
    }

    /// Returns the total size of all keys and values in bytes, including tombstones.
    #[must_use]
    pub fn bytes(self) -> usize {
        self.store().map_or(0, Store::bytes)
    }

    /// Returns how full the store is, in percent of `keys.max` or of `keys.max_bytes`, whichever is greater.
    ///
    /// Tombstones do not count. Replicated and imported keys can take it to 112.
    #[must_use]
    pub fn usage_percent(self) -> usize {
        self.store().map_or(0, Store::usage_percent)
    }

    /// Returns the limit that would make [`Node::set_key`] fail with [`CommandError::StoreFull`] for this write, or
    /// `None` if the write fits.
    ///
    /// If both the cluster-wide limit and this member's quota would be exceeded, this returns the cluster-wide limit.
    #[must_use]
    pub fn exceeded_limit(self, scope: Scope, key: &[u8], value: &[u8]) -> Option<KeyLimit> {
        ensure_key(key).ok()?;
        self.store()?.exceeded_limit(scope, key, value.len())
    }

    /// Checks the sizes and limits for a series of writes to distinct shared keys, without making them.
    ///
    /// The order matters, because a smaller value makes room only for later writes.
    ///
    /// # Errors
    ///
    /// Returns the first write that [`Node::set_key`] would refuse for its size or a limit, if the store does not
    /// change meanwhile. A write can still fail with [`CommandError::Stopped`] or [`CommandError::KeyFrozen`].
    pub fn check_shared<'w>(
        self,
        writes: impl IntoIterator<Item = (&'w [u8], &'w [u8])>,
    ) -> Result<(), RefusedWrite<'w>> {
        self.check_writes(Store::dry_run, writes)
    }

    /// Like [`check_shared`](Self::check_shared), but for writes with [`Node::import_key`].
    ///
    /// # Errors
    ///
    /// Returns the first write that [`Node::import_key`] would refuse for its size or a limit.
    pub fn check_import<'w>(
        self,
        writes: impl IntoIterator<Item = (&'w [u8], &'w [u8])>,
    ) -> Result<(), RefusedWrite<'w>> {
        self.check_writes(Store::import_dry_run, writes)
    }

    fn check_writes<'w>(
        self,
        begin: fn(&Store) -> DryRun,
        writes: impl IntoIterator<Item = (&'w [u8], &'w [u8])>,
    ) -> Result<(), RefusedWrite<'w>> {
        let mut dry_run = self.store().map(|store| (store, begin(store)));
        for (key, value) in writes {
            let refused = |error, limit| RefusedWrite { key, error, limit };
            let (store, run) = dry_run.as_mut().ok_or(refused(CommandError::NotAttached, None))?;
            ensure_writable(&self.0.membership, key, value)
                .map_err(|error| refused(error, None))?;
            if let Some(limit) = store.try_write(run, Scope::Shared, key, value.len()) {
                return Err(refused(CommandError::StoreFull, Some(limit)));
            }
        }
        Ok(())
    }

    /// Returns whether this node [refuses keys](crate::KeyEvent::Refused) from its peers.
    #[must_use]
    pub fn is_refusing(self) -> bool {
        self.0.attached.keys.get().is_some_and(ReplicatedKeys::is_refusing)
    }

    /// Returns a keyed hash of all keys and values.
    ///
    /// Within a cluster, equal stores have equal fingerprints. Different stores collide with a probability of 2^-64.
    #[must_use]
    pub fn fingerprint(self) -> u64 {
        self.store().map_or(0, |store| store.records.fingerprint())
    }

    /// Returns whether the store has converged, meaning that peers have this node's writes and this node has theirs.
    ///
    /// This needs [readiness](Node::readiness). It is the case if the last few peers had an identical store and no
    /// rumour is active. It is also the case if
    /// this node has completed a full comparison with a peer since its own last write. While other members keep
    /// writing, that comparison runs every 25 [anti-entropy intervals](crate::RepairConfig::interval) (5 s by default).
    /// If this node itself writes continuously, use [`Node::keys_barrier`] instead.
    #[must_use]
    #[doc(alias = "converged")]
    pub fn is_settled(self) -> bool {
        self.is_complete_and(|keys| keys.are_keys_settled(&self.0.membership))
    }

    /// Returns whether this node has received the cluster's keys and is keeping up with changes, regardless of its own
    /// writes.
    ///
    /// This becomes `true` once the node [is ready](Node::readiness) and has the keys of three peers. Unreachable peers
    /// are skipped once one has confirmed. During a rolling restart, it is then safe to stop the next member. It
    /// becomes `false` if keys change or differ for 15 s (with the default settings) without a completed comparison,
    /// and while the node [refuses keys](crate::KeyEvent::Refused).
    #[must_use]
    pub fn is_caught_up(self) -> bool {
        self.is_complete_and(|keys| keys.is_caught_up(&self.0.membership))
    }

    /// Returns whether a barrier from [`Node::keys_barrier`] or [`Node::push_barrier`] has completed.
    ///
    /// It waits for [readiness](Node::readiness). It needs no peer if every other member with a key-value store has
    /// left or been forgotten. A dead member may be alive behind a partition, so the barrier then waits until a peer
    /// responds.
    #[must_use]
    pub fn has_passed(self, barrier: Barrier) -> bool {
        let own = self.0.local().id();
        let mut peers = self.0.members().filter(|member| member.id() != own && member.has_keys());
        let is_last = peers.all(|member| member.status() == Status::Left);
        self.is_ready_and(|keys| keys.has_passed(barrier, is_last))
    }

    /// Like [`has_passed`](Self::has_passed), but always needs a peer. Use it if the node has seeds that it may
    /// have lost touch with.
    #[must_use]
    pub fn is_confirmed(self, barrier: Barrier) -> bool {
        self.is_ready_and(|keys| keys.has_passed(barrier, false))
    }

    /// Returns whether this node is leaving or has left, and a peer that stays has confirmed its shared keys.
    #[must_use]
    pub fn is_handed_over(self) -> bool {
        self.0.attached.keys.get().is_some_and(ReplicatedKeys::is_handed_over)
    }

    /// Returns whether the node is ready, refuses no keys and meets a condition. A node without a store always does.
    fn is_complete_and(self, condition: impl FnOnce(&ReplicatedKeys) -> bool) -> bool {
        self.is_ready_and(|keys| !keys.is_refusing() && condition(keys))
    }

    /// Returns whether the node is ready and meets a condition. A node without a store always does.
    fn is_ready_and(self, condition: impl FnOnce(&ReplicatedKeys) -> bool) -> bool {
        self.0
            .attached
            .keys
            .get()
            .is_none_or(|keys| self.0.membership.is_ready() && condition(keys))
    }

    fn store(self) -> Option<&'a Store> {
        self.0.attached.keys.get().map(ReplicatedKeys::store)
    }

    fn find(self, writer_id: WriterId, key: &[u8]) -> Option<Value<'a>> {
        ensure_key(key).ok()?;
        let store = self.store()?;
        store.get(writer_id, key).map(|held| self.value(store, held))
    }

    fn value(self, store: &Store, held: &'a StoredKey) -> Value<'a> {
        let owner = store.owner(held);
        let member = owner.and_then(|owner| self.0.membership.state.table.member(&owner));
        Value {
            owner,
            key: held.key(),
            value: held.value(),
            version: held.stamp,
            owner_status: member.map(crate::Member::status),
        }
    }
}

/// **Hooks for drivers**: the state that a driver needs to maintain a keys file.
impl<A: Address> Keys<'_, A> {
    /// Returns the name of a setting, such as `keys.max`, that made the last [`Node::restore_shared_keys`] skip keys,
    /// or `None` if all keys fitted.
    #[must_use]
    pub fn restore_limit(self) -> Option<&'static str> {
        Some(self.store()?.restore_limit?.setting())
    }

    /// Returns whether the last [`Node::restore_shared_keys`] got keys without a history, as in the oldest keys files.
    ///
    /// If the cluster has removed some of those keys without recording that in a history, they return.
    #[must_use]
    pub fn restore_lacks_history(self) -> bool {
        self.store().is_some_and(|store| store.restore_lacks_history)
    }

    /// Returns the size of the changes that [`Node::export_shared_changes`] has yet to return, in bytes.
    #[must_use]
    pub fn unexported_bytes(self) -> usize {
        self.store().map_or(0, Store::unexported_bytes)
    }

    /// Returns a fingerprint of only the shared keys and their tombstones.
    #[must_use]
    pub fn shared_fingerprint(self) -> u64 {
        self.store().map_or(0, |store| store.shared_fingerprint)
    }
}

/// **Key-value store**: writing, syncing and saving keys. If the store is not attached, commands return
/// [`CommandError::NotAttached`] and reads find nothing.
impl<A: Address> Node<A> {
    /// Returns a read-only view of the key-value store.
    #[must_use]
    pub fn keys(&self) -> Keys<'_, A> {
        Keys(self)
    }

    /// Sets a key locally and replicates it to all members in the background.
    ///
    /// The write is lost if this node stops before a peer has received it. Use [`keys_barrier`](Self::keys_barrier) to
    /// wait for replication. Writes to different keys may become visible in any order, so store values that must change
    /// together under one key. Setting a key to its current value produces no event.
    ///
    /// # Scopes
    ///
    /// A key with [`Scope::Own`] belongs to this generation of this node, which overrides any version that it did not
    /// write. Other members drop it when the node leaves, restarts or is forgotten, so set it again after every start.
    /// It remains while the node is marked as dead; see [`Value::owner_status`].
    ///
    /// Any member can write a key with [`Scope::Shared`], and the last write wins. A write always supersedes the writes
    /// that its node has already seen. Concurrent writes are ordered by the [wall clock](Self::set_wall_clock), and the
    /// earlier one is silently lost. Rewriting the current value counts as a write, so it also overrides earlier writes
    /// that this node has not yet received.
    ///
    /// # TTLs
    ///
    /// With a `ttl`, the key expires on all members at the same time unless it is set again. An expiry counts as a
    /// [removal](crate::KeysConfig::grace), so it does not uncover an earlier value. Do not use a TTL as a heartbeat:
    /// the owner's status reveals a failure sooner and at no extra cost.
    ///
    /// # Errors
    ///
    /// - [`CommandError::KeyLength`] if the key is empty, is longer than [`MAX_KEY`](crate::MAX_KEY) bytes, or does not
    ///   fit in a datagram.
    /// - [`CommandError::KeyReserved`] if the key is reserved for internal use.
    /// - [`CommandError::TooLarge`] if the value exceeds the [size limit](crate::KeysConfig::max_value).
    /// - [`CommandError::StoreFull`] if the store is full, or this member's quota of node-owned keys is used up.
    ///   [`Keys::exceeded_limit`] returns the specific limit.
    /// - [`CommandError::KeyFrozen`] if the shared key has a forged timestamp that no write can exceed.
    /// - [`CommandError::Stopped`] if this node has stopped.
    #[doc(alias = "ttl")]
    pub fn set_key(
        &mut self,
        now: Instant,
        scope: Scope,
        key: &[u8],
        value: &[u8],
        ttl: Option<Duration>,
    ) -> Result<(), CommandError> {
        self.command_keys(now, |keys, base| keys.set_key(base, scope, key, value, ttl))?
    }

    /// Sets a shared key to a default, unless it has a value. Returns whether it was absent.
    ///
    /// A default loses to every other write or removal, even to an earlier one that this node has not received yet. So
    /// it does no harm on a node that has wrongly founded a cluster, or is cut off. It does follow a removal or expiry
    /// that this node knows of. Among different defaults for one key, an arbitrary one wins.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`set_key`](Self::set_key).
    pub fn set_default(
        &mut self,
        now: Instant,
        key: &[u8],
        value: &[u8],
    ) -> Result<bool, CommandError> {
        self.command_keys(now, |keys, base| keys.set_default(base, key, value))?
    }

    /// Sets a shared key from a backup.
    ///
    /// Unlike [`set_key`](Self::set_key), this may use the [headroom](crate::KeysConfig) for replicated keys, so the
    /// keys of any cluster fit into an empty one with the same limits.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`set_key`](Self::set_key). [`Keys::check_import`] names an exceeded limit.
    pub fn import_key(
        &mut self,
        now: Instant,
        key: &[u8],
        value: &[u8],
        ttl: Option<Duration>,
    ) -> Result<(), CommandError> {
        self.command_keys(now, |keys, base| keys.import_key(base, key, value, ttl))?
    }

    /// Removes a key on all members, and returns whether it existed on this node.
    ///
    /// Removing a key that this node does not have is not a write, and has no effect on other members. A removed key
    /// stops counting towards the limits immediately.
    ///
    /// A member that missed the removal cannot reintroduce the key, however late it returns, because every node
    /// remembers which versions it has seen. That member still shows the key until it contacts a peer. A removed key
    /// can reappear if every member that saw it has gone or lost its [saved state](Self::export_shared_keys). In signed
    /// mode, a key removed by an owner that is now dead can also reappear until that owner is forgotten.
    ///
    /// # Errors
    ///
    /// Returns [`CommandError::KeyLength`], [`CommandError::KeyReserved`], [`CommandError::StoreFull`],
    /// [`CommandError::KeyFrozen`] or [`CommandError::Stopped`], as [`set_key`](Self::set_key) does.
    pub fn remove_key(
        &mut self,
        now: Instant,
        scope: Scope,
        key: &[u8],
    ) -> Result<bool, CommandError> {
        self.command_keys(now, |keys, base| keys.remove_key(base, scope, key))?
    }

    /// Starts a two-way sync of the store with three peers, or with all peers in a smaller cluster.
    ///
    /// Once [`Keys::has_passed`] returns `true` for the barrier, those peers have everything that this node wrote
    /// before the call, and this node has the values that they had at that time, or newer ones. This takes a few RTTs,
    /// even under a heavy write load.
    ///
    /// After one peer has confirmed, any peer that stays unreachable or has a full store is skipped after a few
    /// seconds, but not one that is still downloading. The barrier does not complete while this node has to reject a
    /// peer's keys because its own store is full or its limits are lower.
    pub fn keys_barrier(&mut self, now: Instant) -> Barrier {
        self.command_keys(now, |keys, base| keys.keys_barrier(base)).unwrap_or_default()
    }

    /// Starts to push the shared keys to the first peer that responds and is not leaving.
    ///
    /// Once [`Keys::has_passed`] returns `true` for the barrier, that peer has the shared keys that this node wrote
    /// before the call, or newer values. Unlike [`keys_barrier`](Self::keys_barrier), this fetches nothing, so neither
    /// an unreachable peer nor this node's limits delay it. It does wait for [readiness](Self::readiness).
    pub fn push_barrier(&mut self, now: Instant) -> Barrier {
        self.command_keys(now, |keys, base| keys.push_barrier(base)).unwrap_or_default()
    }

    /// Appends the shared keys to `bytes`, so that [`restore_shared_keys`](Self::restore_shared_keys) can load them
    /// after a restart.
    ///
    /// The export includes the version history that keeps removed keys from reappearing. It excludes node-owned keys,
    /// because they describe the running process, such as a port that it listens on, and may be wrong after a restart.
    ///
    /// A node without the key-value store appends nothing, so do not overwrite an earlier export with its result.
    ///
    /// The time taken is proportional to the number of keys. Use [`export_shared_page`](Self::export_shared_page) to
    /// export incrementally, and [`export_shared_changes`](Self::export_shared_changes) to keep an export current.
    pub fn export_shared_keys(&self, now: Instant, bytes: &mut Vec<u8>) {
        let mut place = Some(0);
        while let Some(next) = place {
            place = self.export_shared_page(now, next, bytes);
        }
    }

    /// Restores exported shared keys, and returns the number of records added, including tombstones.
    ///
    /// Call this after [`set_wall_clock`](Self::set_wall_clock) and before the node joins. `away` is the time since the
    /// export. It is subtracted from TTLs, so some keys may have expired, but it does not age tombstones. After the
    /// join, anti-entropy corrects any key that was changed or removed in the meantime, however long ago.
    ///
    /// Keys beyond this node's limits are skipped, and do not count as removed. If [`Keys::restore_limit`] reports
    /// that, keep the export. Once the limit is raised, restore it again after any newer export.
    ///
    /// # Errors
    ///
    /// - [`CommandError::Malformed`] if `bytes` is not an export from this or an earlier version. Nothing is restored
    ///   in that case.
    /// - [`CommandError::Stopped`] if this node has stopped.
    pub fn restore_shared_keys(
        &mut self,
        now: Instant,
        bytes: &[u8],
        away: Duration,
    ) -> Result<usize, CommandError> {
        self.command_keys(now, |keys, base| keys.restore_shared_keys(base, bytes, away))?
    }

    pub(super) fn command_keys<T>(
        &mut self,
        now: Instant,
        command: impl FnOnce(&mut ReplicatedKeys, &mut Membership<A>) -> T,
    ) -> Result<T, CommandError> {
        self.advance(now);
        let keys = self.attached.keys.get_mut().ok_or(CommandError::NotAttached)?;
        let outcome = command(keys, &mut self.membership);
        self.run_effects();
        Ok(outcome)
    }
}

/// **Wall clock**: the time that orders writes to shared keys.
impl<A: Address> Node<A> {
    /// Sets the wall clock, in milliseconds since the Unix epoch.
    ///
    /// The wall clock orders concurrent writes to shared keys. Call this at startup, whenever the system clock is
    /// stepped, and after the system has slept. A virtual machine that was restored from an earlier image can lose the
    /// writes that it makes before its clock is corrected.
    pub fn set_wall_clock(&mut self, now: Instant, unix_millis: u64) {
        self.advance(now);
        let now = self.membership.state.now;
        let step = self.wall_clock.set(now, unix_millis);
        if let Some(topics) = self.attached.topics.get_mut() {
            topics.on_clock_step(step);
        }
        if let Some(outgoing) = self.attached.outgoing.get_mut() {
            outgoing.set_wall_clock(self.wall_clock);
        }
        if let Some(keys) = self.attached.keys.get_mut() {
            keys.on_clock_step(&mut self.membership, self.wall_clock, step);
        }
        self.run_effects();
    }

    /// Returns the live members whose wall clock differs from this node's by more than
    /// [`KeysConfig::max_clock_drift`](crate::KeysConfig::max_clock_drift).
    ///
    /// Each item includes how far that member's clock is ahead, in milliseconds. In a large cluster, a node samples the
    /// clocks of only some members.
    pub fn clock_differences(&self) -> impl Iterator<Item = (NodeId, i64)> {
        self.attached
            .keys
            .get()
            .into_iter()
            .flat_map(|keys| keys.clock_differences(&self.membership))
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::{String, ToString};
    use alloc::vec;

    use proptest::prelude::*;

    use super::*;
    use crate::{Config, Epoch, Local};

    const NOW: Instant = Instant::ORIGIN;

    fn node(config: Config) -> Node<u32> {
        let local = Local::new(NodeId::from_u128(1), Epoch::default(), 1);
        Node::new(NOW, local, config, [0; 32]).unwrap()
    }

    #[test]
    fn prefix_finds_own_and_shared_keys_but_no_removed_ones() {
        let mut node = node(Config::lan());
        for key in ["a", "a/", "a/1", "a/gone", "b/a/"] {
            for scope in [Scope::Own, Scope::Shared] {
                node.set_key(NOW, scope, key.as_bytes(), b"", None).unwrap();
            }
        }
        node.remove_key(NOW, Scope::Own, b"a/gone").unwrap();
        let counts = ["", "a/", "a/gone", "a/1/", "c"]
            .map(|prefix| node.keys().with_prefix(prefix.as_bytes()).count());
        assert_eq!(counts, [9, 5, 1, 0, 0]);
        assert!(node.keys().with_prefix(b"").eq(node.keys().iter()));
    }

    #[test]
    fn expiry_follows_the_last_write() {
        let mut node = node(Config::lan());
        for (scope, owner) in [(Scope::Own, Some(node.local().id())), (Scope::Shared, None)] {
            for days in [None, Some(1), Some(90)] {
                let ttl = days.map(|days| Duration::from_secs(days * 86_400));
                node.set_key(NOW, scope, b"a", b"", ttl).unwrap();
                assert_eq!(node.keys().expires_at(owner, b"a"), ttl.map(|ttl| NOW + ttl));
            }
            node.remove_key(NOW, scope, b"a").unwrap();
            assert_eq!(node.keys().expires_at(owner, b"a"), None, "a tombstone is no key");
        }
        assert_eq!(node.keys().expires_at(None, &[0; 999]), None);
    }

    #[test]
    fn usage_follows_the_nearest_limit() {
        let mut node = node(Config::lan().with(|config| {
            config.keys.max = 4;
            config.keys.max_bytes = 1_000;
        }));
        node.set_key(NOW, Scope::Own, b"a", b"", None).unwrap();
        assert_eq!(node.keys().usage_percent(), 25);
        node.set_key(NOW, Scope::Shared, b"b", &[0; 997], None).unwrap();
        assert_eq!(node.keys().usage_percent(), 99);
        node.remove_key(NOW, Scope::Shared, b"b").unwrap();
        assert_eq!(node.keys().usage_percent(), 25);
    }

    /// Writes values of this length until one is refused. Returns the text of the limit.
    fn refusal(scope: Scope, len: usize, set: impl FnOnce(&mut Config)) -> String {
        let mut node = node(Config::lan().with(set));
        let value = vec![0; len];
        let mut keys = (0_u32..).map(u32::to_le_bytes);
        let key = keys.find(|key| node.set_key(NOW, scope, key, &value, None).is_err()).unwrap();
        node.keys().exceeded_limit(scope, &key, &value).unwrap().to_string()
    }

    #[test]
    fn limit_names_its_setting_and_value() {
        assert_eq!(
            refusal(Scope::Own, 0, |_| ()),
            "key limit reached: this member owns 1,024 keys (`keys.max_per_member`)"
        );
        assert_eq!(
            refusal(Scope::Own, 0, |config| config.keys.max_per_member = 1),
            "key limit reached: this member owns 1 key (`keys.max_per_member`)"
        );
        assert_eq!(
            refusal(Scope::Own, 500_000, |_| ()),
            "key limit reached: the keys that this member owns would exceed 4,194,304 bytes \
             (`keys.max_bytes_per_member`)"
        );
        assert_eq!(
            refusal(Scope::Own, 0, |config| config.keys.max = 5),
            "key limit reached: the cluster has its maximum of 5 keys (`keys.max`)"
        );
        assert_eq!(
            refusal(Scope::Shared, 600, |config| config.keys.max_bytes = 2_000),
            "key limit reached: the keys of the cluster would exceed 2,000 bytes (`keys.max_bytes`)"
        );
    }

    proptest! {
        #[test]
        fn limit_is_named_exactly_when_a_write_is_refused(
            writes in prop::collection::vec((any::<bool>(), 0_u8..6, prop::option::weighted(0.8, 0_usize..700)), 0..60),
        ) {
            let mut other = node(Config::lan());
            other.set_key(NOW, Scope::Shared, &[b'k', 0], b"created elsewhere", None).unwrap();
            let mut exported = Vec::new();
            other.export_shared_keys(NOW, &mut exported);
            let mut node = node(Config::lan().with(|config| {
                config.keys.max = 6;
                config.keys.max_bytes = 2_000;
                config.keys.max_per_member = 3;
                config.keys.max_bytes_per_member = 1_024;
            }));
            node.restore_shared_keys(NOW, &exported, Duration::ZERO).unwrap();
            for (is_own, key, len) in writes {
                let scope = if is_own { Scope::Own } else { Scope::Shared };
                let key = [b'k', key];
                let Some(value) = len.map(|len| vec![0; len]) else {
                    node.remove_key(NOW, scope, &key).unwrap();
                    continue;
                };
                let limit = node.keys().exceeded_limit(scope, &key, &value);
                let written = node.set_key(NOW, scope, &key, &value, None);
                prop_assert_eq!(written.err(), limit.map(|_| CommandError::StoreFull));
            }
        }
    }
}
