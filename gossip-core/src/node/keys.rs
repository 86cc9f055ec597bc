//! The methods of a node for replicated keys: to read, write, save and restore them, and to set the clock that orders
//! them.

use alloc::vec::Vec;
use core::time::Duration;

use super::Node;
use crate::keys::ReplicatedKeys;
use crate::keys::command::ensure_key;
use crate::keys::convergence::Barrier;
use crate::keys::store::limit::KeyLimit;
use crate::keys::store::{Scope, Store, StoredKey, WriterId};
use crate::membership::Membership;
use crate::{Address, CommandError, Instant, NodeId, Status};

/// The value of a key, as this node knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Value<'a> {
    /// The owner, or `None` for a shared key.
    pub owner: Option<NodeId>,
    /// The key.
    pub key: &'a [u8],
    /// The value.
    pub value: &'a [u8],
    /// The version. Within a life of the owner, later values of a key have greater ones.
    pub version: u64,
    /// The status of the owner. The keys of a dead owner stay until it is forgotten.
    pub owner_status: Option<Status>,
}

/// The replicated keys, as this node knows them. [`Node::keys`] returns it. On a node without the protocol it
/// is empty, and counts as settled and caught up: there is nothing to wait for, but it holds no copy for others.
#[derive(Debug)]
pub struct Keys<'a, A>(&'a Node<A>);

impl<A> Clone for Keys<'_, A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<A> Copy for Keys<'_, A> {}

impl<'a, A: Address> Keys<'a, A> {
    /// Returns the value of a key of a member.
    #[must_use]
    pub fn get(self, owner: &NodeId, key: &[u8]) -> Option<Value<'a>> {
        self.find(WriterId::Owner(*owner), key)
    }

    /// Returns the value of a shared key.
    #[must_use]
    pub fn get_shared(self, key: &[u8]) -> Option<Value<'a>> {
        self.find(self.store()?.writer_id(Scope::Shared), key)
    }

    /// Iterates over the keys of a member, in an order that is equal on all nodes.
    pub fn of(self, owner: &NodeId) -> impl Iterator<Item = Value<'a>> + use<'a, A> {
        let owner = *owner;
        self.store()
            .into_iter()
            .flat_map(move |store| store.shown_of(owner).map(move |held| self.value(store, held)))
    }

    /// Iterates over all keys, owned and shared. The order is reproducible and otherwise unspecified.
    pub fn iter(self) -> impl Iterator<Item = Value<'a>> {
        self.store()
            .into_iter()
            .flat_map(move |store| store.shown().map(move |held| self.value(store, held)))
    }

    /// Iterates over the keys that begin with `prefix`, of all owners and shared, in the order of [`iter`](Self::iter).
    ///
    /// It copies and allocates nothing, but the store has no index by name: it compares every key, so the time grows
    /// with the size of the store, however few keys match. [`get`](Self::get) finds a known key directly.
    pub fn with_prefix<'p>(
        self,
        prefix: &'p [u8],
    ) -> impl Iterator<Item = Value<'a>> + use<'a, 'p, A> {
        self.store().into_iter().flat_map(move |store| {
            let matching = store.shown().filter(move |held| held.key().starts_with(prefix));
            matching.map(move |held| self.value(store, held))
        })
    }

    /// Returns when a key of this owner, or else a shared key, expires. It is `None` if the key has no TTL or does not
    /// exist.
    #[must_use]
    pub fn expires_at(self, owner: Option<NodeId>, key: &[u8]) -> Option<Instant> {
        ensure_key(key).ok()?;
        let store = self.store()?;
        store.expires_at(owner.map_or(store.writer_id(Scope::Shared), WriterId::Owner), key)
    }

    /// Returns the number of records: keys, tombstones, and records that ended a short time ago.
    #[must_use]
    pub fn records(self) -> usize {
        self.store().map_or(0, |store| store.records.len())
    }

    /// Returns the bytes of all keys and values, tombstones included.
    #[must_use]
    pub fn bytes(self) -> usize {
        self.store().map_or(0, Store::bytes)
    }

    /// Returns the limit for which [`Node::set_key`] would now refuse this write with [`CommandError::StoreFull`], or
    /// `None` if there is room. If the cluster and this member's quota are both full, it names the cluster's limit.
    #[must_use]
    pub fn exceeded_limit(self, scope: Scope, key: &[u8], value: &[u8]) -> Option<KeyLimit> {
        ensure_key(key).ok()?;
        self.store()?.exceeded_limit(scope, key, value.len())
    }

    /// Returns a keyed hash of all keys and values. Equal stores of one cluster have equal
    /// fingerprints; different ones collide with probability 2^-64.
    #[must_use]
    pub fn fingerprint(self) -> u64 {
        self.store().map_or(0, |store| store.records.fingerprint())
    }

    /// Returns the fingerprint of the shared keys and their tombstones alone.
    #[must_use]
    pub fn shared_fingerprint(self) -> u64 {
        self.store().map_or(0, |store| store.shared_fingerprint)
    }

    /// Returns whether the keys have converged: peers have the writes of this node, and this node has their keys.
    ///
    /// Either the last few peers had the same keys and no rumour is in progress, or, beside busy writers, this node has
    /// compared all keys with a peer since its last write, which it does every 25 repair intervals. A node that writes
    /// without a pause uses [`Node::keys_barrier`] instead.
    #[must_use]
    pub fn is_settled(self) -> bool {
        self.0.attached.keys.get().is_none_or(|keys| keys.are_keys_settled(&self.0.membership))
    }

    /// Returns whether this node has received the keys of the cluster and keeps up with them, whatever it has written
    /// itself. It has also asked a peer which keys were removed, so another member may now be stopped. A node whose
    /// store is full does not catch up.
    #[must_use]
    pub fn is_caught_up(self) -> bool {
        self.0.attached.keys.get().is_none_or(|keys| keys.is_caught_up(&self.0.membership))
    }

    /// Returns whether this node has passed a barrier of [`Node::keys_barrier`], or knows that no live peer has keys.
    #[must_use]
    pub fn has_passed(self, barrier: Barrier) -> bool {
        self.0.attached.keys.get().is_none_or(|keys| keys.has_passed(&self.0.membership, barrier))
    }

    /// Returns whether this node has yet to decide on the keys of [`Node::quarantine_shared_keys`].
    #[must_use]
    pub fn has_quarantine(self) -> bool {
        self.store().is_some_and(|store| store.quarantine.is_some())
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
        let member = owner.and_then(|owner| self.0.member(&owner));
        Value {
            owner,
            key: held.key(),
            value: held.value(),
            version: held.stamp(),
            owner_status: member.map(crate::Member::status),
        }
    }
}

/// Replicated keys. Without the protocol, commands return [`CommandError::NotAttached`] and readers find nothing.
impl<A: Address> Node<A> {
    /// Returns the replicated keys.
    #[must_use]
    pub fn keys(&self) -> Keys<'_, A> {
        Keys(self)
    }

    /// Sets a key, which all members will see. With a time to live, the key ends by itself after it, on
    /// all members, unless it is set again. Setting a key to the value that it has causes no event. For a shared key it
    /// is a write like any other: it wins over earlier writes that this node has not heard of.
    ///
    /// Related values that must change together belong into one key: the order of changes of
    /// different keys is not kept.
    ///
    /// # Errors
    ///
    /// - [`CommandError::KeyLength`] unless the key has 1 to [`MAX_KEY`](crate::MAX_KEY) bytes and fits into a
    ///   datagram, and [`CommandError::KeyReserved`] for the keys that nodes use themselves.
    /// - [`CommandError::TooLarge`] if the value does not fit, with the limit.
    /// - [`CommandError::StoreFull`] if the store, or this member's share of it, is full. [`Keys::exceeded_limit`]
    ///   names the limit.
    /// - [`CommandError::Stopped`].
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

    /// Removes a key, on all members. Returns whether there was such a key.
    ///
    /// Its place is free at once, and the key stays away.
    ///
    /// # Errors
    ///
    /// [`CommandError::KeyLength`], [`CommandError::KeyReserved`], [`CommandError::StoreFull`] or
    /// [`CommandError::Stopped`].
    pub fn remove_key(
        &mut self,
        now: Instant,
        scope: Scope,
        key: &[u8],
    ) -> Result<bool, CommandError> {
        self.command_keys(now, |keys, base| keys.remove_key(base, scope, key))?
    }

    /// Begins to exchange keys with three peers, or with all in a smaller cluster. Once
    /// [`Keys::has_passed`](crate::Keys::has_passed) the barrier, they have what this node wrote before the call, and
    /// this node has what they had then, or later values. That takes a few RTTs, however busy the writers are.
    ///
    /// If one peer has confirmed, the others are skipped after some seconds without an answer or without room for keys.
    pub fn keys_barrier(&mut self, now: Instant) -> Barrier {
        self.command_keys(now, |keys, base| keys.keys_barrier(base)).unwrap_or_default()
    }

    /// Appends the shared keys to `bytes`, for [`restore_shared_keys`](Self::restore_shared_keys) in a later
    /// life of this node, and which versions of keys this node has seen, so that removed keys stay away.
    ///
    /// Own keys are left out. They tell facts about a life, such as a port that is open, and a new life
    /// cannot know whether they still hold. A restored lie is worse than a short absence.
    ///
    /// A node without the protocol appends nothing, so do not overwrite an earlier export with the result.
    ///
    /// This takes as long as there are keys. [`export_shared_page`](Self::export_shared_page) does it in steps.
    pub fn export_shared_keys(&self, now: Instant, bytes: &mut Vec<u8>) {
        let mut place = Some(0);
        while let Some(next) = place {
            place = self.export_shared_page(now, next, bytes);
        }
    }

    /// Appends a page of what [`export_shared_keys`](Self::export_shared_keys) writes. The first one begins at 0.
    /// Returns where the next one does, if there is one. The node may go on between two pages.
    pub fn export_shared_page(
        &self,
        now: Instant,
        place: usize,
        bytes: &mut Vec<u8>,
    ) -> Option<usize> {
        self.attached.keys.get()?.store().save_shared(
            now.max(self.membership.state.now),
            place,
            bytes,
        )
    }

    /// Adds the shared keys of an earlier life, and returns how many it added, removed ones included. Call it
    /// after [`set_wall_clock`](Self::set_wall_clock) and before this node joins.
    ///
    /// The keys age by `away`, so one with a TTL may have expired; tombstones do not age. A key that another member
    /// changed or removed meanwhile is repaired after the join, however long ago that was.
    ///
    /// # Errors
    ///
    /// [`CommandError::Malformed`] if these bytes were not exported by this version or an earlier one, and then
    /// nothing changed; [`CommandError::Stopped`].
    pub fn restore_shared_keys(
        &mut self,
        now: Instant,
        bytes: &[u8],
        away: Duration,
    ) -> Result<usize, CommandError> {
        self.command_keys(now, |keys, base| keys.restore_shared_keys(base, bytes, away))?
    }

    /// Keeps the keys of an old export from spreading until it is known that nobody has removed them. Returns whether
    /// there are such keys: only if `bytes` have no history, as those of the first release. `written_at` is in
    /// milliseconds since 1970.
    ///
    /// Call it unless the export is known to be younger than [`KeysConfig::grace`](crate::KeysConfig::grace): after
    /// [`restore_shared_keys`](Self::restore_shared_keys), before this node joins, and with the same bytes after each
    /// restart, until [`Keys::has_quarantine`](crate::Keys::has_quarantine) is false.
    ///
    /// This node shows the keys meanwhile. If the cluster has one of them in the same version and was running later,
    /// this node drops those that the cluster lacks, and reports them in
    /// [`KeyEvent::Dropped`](crate::KeyEvent::Dropped).
    pub fn quarantine_shared_keys(&mut self, now: Instant, bytes: &[u8], written_at: u64) -> bool {
        self.command_keys(now, |keys, base| keys.quarantine_shared_keys(base, bytes, written_at))
            .unwrap_or(false)
    }

    fn command_keys<T>(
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

/// The wall clock, which orders the writes of shared keys.
impl<A: Address> Node<A> {
    /// Tells this node the wall clock, in milliseconds since 1970. It orders the writes of shared keys
    /// of different members by time. A driver sets it at the start, and again when it was changed.
    pub fn set_wall_clock(&mut self, now: Instant, unix_millis: u64) {
        self.advance(now);
        let now = self.membership.state.now;
        let step = self.wall_clock.set(now, unix_millis);
        if let Some(topics) = self.attached.topics.get_mut() {
            topics.on_clock_step(step);
        }
        if let Some(keys) = self.attached.keys.get_mut() {
            keys.on_clock_step(&mut self.membership, self.wall_clock, step);
        }
        self.run_effects();
    }

    /// Returns the live members with wall clocks that differ from that of this node by more than
    /// [`KeysConfig::max_clock_drift`](crate::KeysConfig::max_clock_drift), each with the milliseconds by which its
    /// clock is ahead. A node hears of the clocks of some members, not of all in a large cluster.
    pub fn clock_differences(&self) -> impl Iterator<Item = (NodeId, i64)> {
        self.attached
            .keys
            .get()
            .into_iter()
            .flat_map(|keys| keys.clock_differences(&self.membership))
    }

    /// Returns whether the wall clock of this node seems to be wrong: it differs from those of most members of
    /// which this node has heard.
    #[must_use]
    pub fn is_clock_wrong(&self) -> bool {
        self.attached.keys.get().is_some_and(|keys| keys.is_clock_wrong(&self.membership))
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

    /// Writes values of this length until one is refused. Returns the text of the limit.
    fn refusal(scope: Scope, len: usize, set: impl FnOnce(&mut Config)) -> String {
        let (mut node, value) = (node(Config::lan().with(set)), vec![0; len]);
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
            refusal(Scope::Shared, 0, |config| config.keys.max_per_member = 1),
            "key limit reached: this member has created 1 shared key (`keys.max_per_member`)"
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
                (config.keys.max, config.keys.max_bytes) = (6, 2_000);
                (config.keys.max_per_member, config.keys.max_bytes_per_member) = (3, 1_024);
            }));
            node.restore_shared_keys(NOW, &exported, Duration::ZERO).unwrap();
            for (is_own, key, len) in writes {
                let (scope, key) = (if is_own { Scope::Own } else { Scope::Shared }, [b'k', key]);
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
