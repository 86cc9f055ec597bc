//! Commands for replicated keys: to read, write, save and restore them, and to set the clock that orders them.

use alloc::vec::Vec;
use core::time::Duration;

use super::Node;
use crate::keys::convergence::Barrier;
use crate::keys::drift::difference;
use crate::keys::message::KeyRecord;
use crate::keys::store::reserved::is_reserved;
use crate::keys::store::saved::aged;
use crate::keys::store::{Held, Holder, KeyChange, KeyMerge, Refusal, Saved, Scope, Store, saved};
use crate::signed::Signature;
use crate::wire::{ENVELOPE, HEADER, SEAL};
use crate::{Address, CommandError, Instant, MAX_KEY, NodeId, Status};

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

/// The replicated keys, as this node knows them. [`Node::keys`] returns it.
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
        self.find(Holder::Owner(*owner), key)
    }

    /// Returns the value of a shared key.
    #[must_use]
    pub fn get_shared(self, key: &[u8]) -> Option<Value<'a>> {
        self.find(self.store().holder(Scope::Shared), key)
    }

    /// Iterates over the keys of a member, in an order that is equal on all nodes.
    pub fn of(self, owner: &NodeId) -> impl Iterator<Item = Value<'a>> + use<'a, A> {
        self.store().shown_of(*owner).map(move |held| self.value(held))
    }

    /// Iterates over all keys, owned and shared. The order is reproducible and otherwise unspecified.
    pub fn iter(self) -> impl Iterator<Item = Value<'a>> {
        self.store().shown().map(move |held| self.value(held))
    }

    /// Returns the number of records: keys, tombstones, and records that ended a short time ago.
    #[must_use]
    pub fn records(self) -> usize {
        self.store().records.len()
    }

    /// Returns the bytes of all keys and values, tombstones included.
    #[must_use]
    pub fn bytes(self) -> usize {
        self.store().bytes()
    }

    /// Returns a keyed hash of all keys and values. Equal stores of one cluster have equal
    /// fingerprints; different ones collide with probability 2^-64.
    #[must_use]
    pub fn fingerprint(self) -> u64 {
        self.store().records.fingerprint()
    }

    /// Returns the fingerprint of the shared keys and their tombstones alone.
    #[must_use]
    pub fn shared_fingerprint(self) -> u64 {
        self.store().shared
    }

    /// Returns whether the keys have converged: peers have the writes of this node, and this node has their keys.
    ///
    /// Either the last few peers had the same keys and no rumour is in progress, or, beside busy writers, this node has
    /// compared all keys with a peer since its last write, which it does every 25 repair intervals. A node that writes
    /// without a pause uses [`Node::keys_barrier`] instead.
    #[must_use]
    pub fn is_settled(self) -> bool {
        self.0.are_keys_settled()
    }

    /// Returns whether this node has received the keys of the cluster and keeps up with them, whatever it has written
    /// itself. It has also asked a peer which keys were removed, so another member may now be stopped. A node whose
    /// store is full does not catch up.
    #[must_use]
    pub fn is_caught_up(self) -> bool {
        self.0.is_caught_up()
    }

    /// Returns whether this node has passed a barrier of [`Node::keys_barrier`], or has no live peer.
    #[must_use]
    pub fn has_passed(self, barrier: Barrier) -> bool {
        self.0.has_passed(barrier)
    }

    /// Returns whether this node has yet to decide on the keys of [`Node::quarantine_shared_keys`].
    #[must_use]
    pub fn has_quarantine(self) -> bool {
        self.store().quarantine.is_some()
    }

    fn store(self) -> &'a Store {
        &self.0.state.store
    }

    fn find(self, holder: Holder, key: &[u8]) -> Option<Value<'a>> {
        ensure_key(key).ok()?;
        self.store().get(holder, key).map(|held| self.value(held))
    }

    fn value(self, held: &'a Held) -> Value<'a> {
        let owner = self.store().owner(held);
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
    /// - [`CommandError::KeyLength`] unless the key has 1 to [`MAX_KEY`] bytes and fits into a datagram, and
    ///   [`CommandError::KeyReserved`] for the keys that nodes use themselves.
    /// - [`CommandError::TooLarge`] if the value does not fit, with the limit.
    /// - [`CommandError::StoreFull`] if the store, or this member's share of it, is full.
    /// - [`CommandError::Stopped`].
    pub fn set_key(
        &mut self,
        now: Instant,
        scope: Scope,
        key: &[u8],
        value: &[u8],
        ttl: Option<Duration>,
    ) -> Result<(), CommandError> {
        self.advance(now);
        self.ensure_running()?;
        ensure_key(key)?;
        let limit = self.max_value(key.len()).ok_or(CommandError::KeyLength)?;
        if value.len() > limit {
            return Err(CommandError::TooLarge { limit });
        }
        let ttl = ttl.map(|ttl| u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX).max(1));
        let written = self.state.store.set(self.state.now, scope, key, value, ttl);
        self.on_written(written)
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
        self.advance(now);
        self.ensure_running()?;
        ensure_key(key)?;
        let written = self.state.store.unset(self.state.now, scope, key);
        let was_there = !matches!(written, Ok(None));
        self.on_written(written).map(|()| was_there)
    }

    /// Returns the largest value of a key of this length, or `None` if the key itself is too long.
    pub(crate) fn max_value(&self, key: usize) -> Option<usize> {
        let config = &self.state.config;
        let whole = if config.requests.enabled {
            config.requests.max_frame
        } else {
            config.datagram_budget
        };
        let is_signed = self.state.table.proofs.is_some();
        let signature = if is_signed { size_of::<Signature>() } else { 0 };
        let rest = SEAL + ENVELOPE + HEADER + 1 + KeyRecord::OVERHEAD + signature + key;
        whole.checked_sub(rest).map(|room| room.min(config.keys.max_value))
    }

    fn on_written(
        &mut self,
        written: Result<Option<KeyChange>, Refusal>,
    ) -> Result<(), CommandError> {
        let result = match written {
            Ok(Some(change)) => {
                let is_shared = self.state.store.records.slot(change.slot).is_shared();
                self.on_key_change(change, Some(0), None);
                self.on_key_written(is_shared);
                Ok(())
            }
            Ok(None) => Ok(()),
            Err(_) => Err(CommandError::StoreFull),
        };
        self.run_effects();
        result
    }

    /// Returns the live members with wall clocks that differ from that of this node by more than
    /// [`KeysConfig::max_clock_drift`](crate::KeysConfig::max_clock_drift), each with the milliseconds by which its
    /// clock is ahead. A node hears of the clocks of some members, not of all in a large cluster.
    pub fn clock_differences(&self) -> impl Iterator<Item = (NodeId, i64)> {
        let is_live = |id: &NodeId| {
            self.state.table.get(id).is_some_and(|slot| slot.member.status().is_live())
        };
        self.clocks.differing().filter(move |(id, _)| is_live(id))
    }

    /// Returns whether the wall clock of this node seems to be wrong: it differs from those of most members of
    /// which this node has heard.
    #[must_use]
    pub fn is_clock_wrong(&self) -> bool {
        self.clocks.are_most(self.clock_differences().count())
    }

    /// Tells this node the wall clock, in milliseconds since 1970. It orders the writes of shared keys
    /// of different members by time. A driver sets it at the start, and again when it was changed.
    pub fn set_wall_clock(&mut self, now: Instant, unix_millis: u64) {
        self.advance(now);
        let now = self.state.now;
        let before = self.state.store.clock.wall(now);
        self.state.store.clock.set(now, unix_millis);
        let step = before.map_or(0, |before| difference(before, unix_millis));
        // The node cannot tell a step from a sleep that its own clock has missed. Rounding must not add up.
        if step > 10 {
            self.broadcast.journal.on_sleep(step as u64);
        }
        self.clocks.on_step(&mut self.state.cx(), step);
        self.run_effects();
    }

    /// Appends the shared keys to `bytes`, for [`restore_shared_keys`](Self::restore_shared_keys) in a later
    /// life of this node, and which versions of keys this node has seen, so that removed keys stay away.
    ///
    /// Own keys are left out. They tell facts about a life, such as a port that is open, and a new life
    /// cannot know whether they still hold. A restored lie is worse than a short absence.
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
        self.state.store.save_shared(now.max(self.state.now), place, bytes)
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
        self.advance(now);
        self.ensure_running()?;
        let entries = saved(bytes);
        if entries.clone().any(|entry| entry.is_none()) {
            return Err(CommandError::Malformed);
        }
        let (mut restored, mut refused) = (0, Vec::new());
        for entry in entries.clone().flatten() {
            let Saved::Key(record) = entry else { continue };
            if self.max_value(record.key.len()).is_none_or(|limit| record.value.len() > limit) {
                self.on_key_refused(Refusal::Quota);
                refused.push(record);
                continue;
            }
            let holder = Holder::Last(record.writer.short());
            match self.state.store.merge(self.state.now, holder, &aged(record, away)) {
                KeyMerge::Changed(change) => {
                    restored += 1;
                    self.on_key_change(change, None, None);
                }
                KeyMerge::Refused(refusal) => {
                    self.on_key_refused(refusal);
                    refused.push(record);
                }
                KeyMerge::Known | KeyMerge::Ghost | KeyMerge::NeedsValue { .. } => {}
            }
        }
        // The history knows the keys, so it comes behind them.
        for entry in entries.flatten() {
            if let Saved::History(extracts) = entry {
                self.learn_history(extracts);
            }
        }
        // Nobody removed these. If one has expired only because the wall clock is wrong, the others still have it.
        refused.iter().for_each(|record| self.state.store.unsee(self.state.now, record));
        self.run_effects();
        Ok(restored)
    }
}

fn ensure_key(key: &[u8]) -> Result<(), CommandError> {
    match key.len() {
        _ if is_reserved(key) => Err(CommandError::KeyReserved),
        1..=MAX_KEY => Ok(()),
        _ => Err(CommandError::KeyLength),
    }
}
