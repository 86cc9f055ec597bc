//! Commands of the application for keys. [`Node`](crate::Node) documents them.

use alloc::vec::Vec;
use core::time::Duration;

use super::ReplicatedKeys;
use super::message::KeyRecord;
use super::store::reserved::is_reserved;
use super::store::saved::with_added_age;
use super::store::{KeyChange, KeyMerge, Limit, Refusal, Saved, WriterId, read_saved};
use crate::id::ShortId;
use crate::membership::Membership;
use crate::signed::Signature;
use crate::time::WallTime;
use crate::util::rng::Rng;
use crate::wire::max_body;
use crate::{Address, CommandError, MAX_KEY, NodeId, Scope};

impl ReplicatedKeys {
    pub(crate) fn set_key<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        scope: Scope,
        key: &[u8],
        value: &[u8],
        ttl: Option<Duration>,
    ) -> Result<(), CommandError> {
        base.ensure_running()?;
        ensure_key(key)?;
        let limit = self.max_value(base, key.len()).ok_or(CommandError::KeyLength)?;
        let limit = limit.min(base.state.config.keys.max_value);
        if value.len() > limit {
            return Err(CommandError::TooLarge { limit });
        }
        let ttl = ttl.map(|ttl| u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX).max(1));
        let written = self.store.set(base.state.now, scope, key, value, ttl);
        self.on_written(base, written)
    }

    pub(crate) fn remove_key<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        scope: Scope,
        key: &[u8],
    ) -> Result<bool, CommandError> {
        base.ensure_running()?;
        ensure_key(key)?;
        let written = self.store.unset(base.state.now, scope, key);
        let was_there = !matches!(written, Ok(None));
        self.on_written(base, written).map(|()| was_there)
    }

    /// Returns the largest value that can be sent with a key of this length, or `None` if the key itself is too long.
    pub(crate) fn max_value<A: Address>(&self, base: &Membership<A>, key: usize) -> Option<usize> {
        let config = &base.state.config;
        let whole = if config.requests.enabled {
            config.requests.max_frame
        } else {
            config.datagram_budget
        };
        let is_signed = base.state.table.proofs.is_some();
        let signature = if is_signed { size_of::<Signature>() } else { 0 };
        let rest = 1 + KeyRecord::OVERHEAD + signature + key;
        max_body(whole).checked_sub(rest)
    }

    fn on_written<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        written: Result<Option<KeyChange>, Refusal>,
    ) -> Result<(), CommandError> {
        match written {
            Ok(Some(change)) => {
                let is_shared = self.store.records.slot(change.slot).is_shared();
                self.on_key_change(base, change, Some(0), None);
                self.on_key_written(base, is_shared);
                Ok(())
            }
            Ok(None) => Ok(()),
            Err(Refusal::Implausible) => Err(CommandError::KeyFrozen),
            Err(_) => Err(CommandError::StoreFull),
        }
    }

    pub(crate) fn restore_shared_keys<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        bytes: &[u8],
        away: Duration,
    ) -> Result<usize, CommandError> {
        base.ensure_running()?;
        let entries = read_saved(bytes);
        if entries.clone().any(|entry| entry.is_none()) {
            return Err(CommandError::Malformed);
        }
        self.store.restore_limit = None;
        let (mut restored, mut refused) = (0, Vec::new());
        for entry in entries.clone().flatten() {
            let Saved::Key(record) = entry else { continue };
            if self.max_value(base, record.key.len()).is_none_or(|limit| record.value.len() > limit)
            {
                self.on_saved_key_refused(base, Refusal::Exceeds(Limit::Record));
                refused.push(record);
                continue;
            }
            let writer_id = WriterId::Last(record.writer.short());
            match self.store.merge(base.state.now, writer_id, &with_added_age(record, away)) {
                KeyMerge::Changed(change) => {
                    restored += 1;
                    self.on_key_change(base, change, None, None);
                }
                KeyMerge::Refused(refusal) => {
                    self.on_saved_key_refused(base, refusal);
                    refused.push(record);
                }
                KeyMerge::Known | KeyMerge::Zombie | KeyMerge::NeedsValue { .. } => {}
            }
        }
        // The history knows the keys, so it is restored after them.
        for entry in entries.flatten() {
            if let Saved::History(extracts) = entry {
                self.learn_history(base, extracts);
            }
        }
        // Nobody removed these. If one has expired only because the wall clock is wrong, the others still have it.
        refused.iter().for_each(|record| self.store.forget_version(base.state.now, record));
        if !self.is_refusing() {
            // Anti-entropy must find out whether peers have the refused keys, which is then reported separately.
            self.end_overflow();
            self.store_full_reported = false;
        }
        Ok(restored)
    }

    fn on_saved_key_refused<A: Address>(&mut self, base: &mut Membership<A>, refusal: Refusal) {
        if let Refusal::Exceeds(limit) = refusal {
            self.store.restore_limit.get_or_insert(limit);
        }
        self.on_key_refused(base, refusal, None, None);
    }

    pub(crate) fn clock_differences<A: Address>(
        &self,
        base: &Membership<A>,
    ) -> impl Iterator<Item = (NodeId, i64)> {
        let is_live =
            |id: &NodeId| base.state.table.get(id).is_some_and(|slot| slot.status().is_live());
        self.clocks.differing().filter(move |(id, _)| is_live(id))
    }

    pub(crate) fn is_clock_wrong<A: Address>(&self, base: &Membership<A>) -> bool {
        self.clocks.is_majority(self.clock_differences(base).count())
    }

    /// Sets the wall clock, which has just stepped by this many milliseconds.
    pub(crate) fn on_clock_step<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        wall_clock: WallTime,
        step: i64,
    ) {
        self.store.clock.set(wall_clock);
        self.clocks.on_wall_clock_step(&mut base.cx(), step);
    }

    /// Draws a new name for the writes of shared keys.
    pub(crate) fn reseed(&mut self, entropy: &[u8; 32]) {
        self.store.set_writer_name(ShortId(Rng::new(entropy, "writer").next_u32()));
    }
}

pub(crate) fn ensure_key(key: &[u8]) -> Result<(), CommandError> {
    match key.len() {
        _ if is_reserved(key) => Err(CommandError::KeyReserved),
        1..=MAX_KEY => Ok(()),
        _ => Err(CommandError::KeyLength),
    }
}
