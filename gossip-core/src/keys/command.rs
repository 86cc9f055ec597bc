//! The application's key commands. [`Node`](crate::Node) documents them.

use core::time::Duration;

use super::ReplicatedKeys;
use super::message::KeyRecord;
use super::store::reserved::is_reserved;
use super::store::{KeyChange, Limit, Refusal};
use crate::id::ShortId;
use crate::membership::Membership;
use crate::signed::Signature;
use crate::time::WallTime;
use crate::util::rng::Rng;
use crate::wire::max_body;
use crate::{Address, CommandError, Config, MAX_KEY, NodeId, Scope};

/// Bytes that a piece needs beside its record: its header, and a few bytes of the value.
const MIN_PIECE_ROOM: usize = 24;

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
        ensure_writable(base, key, value)?;
        let now = base.state.now;
        let written = self.store.set(now, scope, key, value, ttl.map(ttl_millis));
        // A record has whole milliseconds. Rewrites with the remaining TTL must not add up that rounding.
        if let Ok(Some(change)) = &written
            && let Some(ttl) = ttl.filter(|ttl| !ttl.subsec_micros().is_multiple_of(1_000))
        {
            self.store.move_expiry(change.slot, now + ttl);
        }
        self.finish_write(base, written)?;
        Ok(())
    }

    pub(crate) fn set_default<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        key: &[u8],
        value: &[u8],
    ) -> Result<bool, CommandError> {
        base.ensure_running()?;
        ensure_writable(base, key, value)?;
        let written = self.store.set_default(base.state.now, key, value);
        self.finish_write(base, written)
    }

    pub(crate) fn import_key<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        key: &[u8],
        value: &[u8],
        ttl: Option<Duration>,
    ) -> Result<(), CommandError> {
        base.ensure_running()?;
        ensure_writable(base, key, value)?;
        let written = self.store.import(base.state.now, key, value, ttl.map(ttl_millis));
        self.finish_write(base, written)?;
        Ok(())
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
        self.finish_write(base, written)
    }

    /// Spreads a write by the application. Returns whether it changed the store.
    fn finish_write<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        written: Result<Option<KeyChange>, Refusal>,
    ) -> Result<bool, CommandError> {
        match written {
            Ok(Some(change)) => {
                let is_shared = self.store.records.slot(change.slot).is_shared();
                self.on_local_change(base, change);
                self.on_key_written(base, is_shared);
                Ok(true)
            }
            Ok(None) => Ok(false),
            Err(Refusal::Implausible) => Err(CommandError::KeyFrozen),
            Err(_) => Err(CommandError::StoreFull),
        }
    }

    pub(crate) fn clock_differences<A: Address>(
        &self,
        base: &Membership<A>,
    ) -> impl Iterator<Item = (NodeId, i64)> {
        let is_live =
            |id: &NodeId| base.state.table.get(id).is_some_and(|slot| slot.status().is_live());
        self.clocks.differing().filter(move |(id, _)| is_live(id))
    }

    /// Sets the wall clock, which has just jumped by `step` milliseconds.
    pub(crate) fn on_clock_step<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        wall_clock: WallTime,
        step: i64,
    ) {
        self.store.clock.set(wall_clock);
        self.clocks.on_wall_clock_step(&mut base.cx(), step);
    }

    /// Picks a new random writer name for shared keys.
    pub(crate) fn reseed(&mut self, entropy: &[u8; 32]) {
        self.store.set_writer_name(ShortId(Rng::new(entropy, "writer").next_u32()));
    }
}

fn ttl_millis(ttl: Duration) -> u64 {
    u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX).max(1)
}

pub(crate) fn ensure_key(key: &[u8]) -> Result<(), CommandError> {
    match key.len() {
        _ if is_reserved(key) => Err(CommandError::KeyReserved),
        1..=MAX_KEY => Ok(()),
        _ => Err(CommandError::KeyLength),
    }
}

/// Checks the name of a key and the size of its value.
pub(crate) fn ensure_writable<A: Address>(
    base: &Membership<A>,
    key: &[u8],
    value: &[u8],
) -> Result<(), CommandError> {
    ensure_key(key)?;
    let limit = max_own_len(base, key.len()).ok_or(CommandError::KeyLength)?;
    let limit = limit.min(base.state.config.keys.max_value);
    if value.len() > limit {
        return Err(CommandError::TooLarge { limit });
    }
    Ok(())
}

/// Returns the length of the largest value that this node may write, or `None` if the key is too long.
pub(super) fn max_own_len<A: Address>(base: &Membership<A>, key_len: usize) -> Option<usize> {
    let Config { datagram_budget, ref requests, .. } = base.state.config;
    let max_packet = if requests.enabled { requests.max_frame } else { datagram_budget };
    max_value_len(base, max_packet, key_len)
}

/// Returns the length of the largest value that fits into a packet with its key, or `None` if the key is too long.
fn max_value_len<A: Address>(
    base: &Membership<A>,
    max_packet: usize,
    key_len: usize,
) -> Option<usize> {
    let signature = if base.is_signed() { size_of::<Signature>() } else { 0 };
    max_body(max_packet).checked_sub(1 + KeyRecord::OVERHEAD + signature + key_len)
}

/// Returns the limit that keeps this node from passing on a record with this key and value length.
///
/// Without streams, a large value travels in pieces, and each of them must have room beside the key.
pub(super) fn exceeded_size<A: Address>(
    base: &Membership<A>,
    key: &[u8],
    len: usize,
) -> Option<Limit> {
    let Config { datagram_budget, ref requests, .. } = base.state.config;
    let fits = |packet, len| max_value_len(base, packet, key.len()).is_some_and(|max| len <= max);
    if !requests.enabled && fits(datagram_budget, len) {
        None
    } else if !requests.enabled && !fits(datagram_budget, MIN_PIECE_ROOM) {
        Some(Limit::Datagram)
    } else {
        (!fits(requests.max_frame, len)).then_some(Limit::Frame)
    }
}
