//! Serving parts of large values.

use alloc::vec::Vec;

use super::FIRST_PART;
use crate::id::{ShortId, ShortIds};
use crate::keys::context::StoreContext;
use crate::keys::message::{KeyRecord, Piece, Value};
use crate::keys::store::{Store, StoredKey};
use crate::replica::Entry;
use crate::wire::keys::ValuePosition;
use crate::wire::kind::PIECE;
use crate::wire::{HEADER, NOT_A_RUMOR, Writer};
use crate::{Config, Instant, NodeId};

/// Number of members that a node serves at the same time.
const MAX_UPLOADS: usize = 4;

/// The members that are downloading from this node, oldest first, and when the time slice of each ends.
#[derive(Clone, Debug, Default)]
pub(crate) struct Uploads(Vec<(NodeId, Instant)>);

impl Uploads {
    /// Returns whether to serve a member. After half a request timeout, its slot goes to the next member that needs it.
    pub(super) fn admit(&mut self, now: Instant, config: &Config, member: NodeId) -> bool {
        if self.0.iter().any(|(id, _)| *id == member) {
            return true;
        }
        if self.0.len() == MAX_UPLOADS {
            let (_, oldest_slice_end) = self.0[0];
            if now < oldest_slice_end {
                return false;
            }
            self.0.remove(0);
        }
        self.0.push((member, now + config.requests.timeout / 2));
        true
    }

    pub(super) fn release(&mut self, member: NodeId) {
        self.0.retain(|(id, _)| *id != member);
    }
}

/// Removes the keys with large values from a transfer page, and returns them to be offered instead.
///
/// Two kinds stay in the page: keys that share a short id, which a download cannot tell apart, and the receiver's own
/// keys, which it needs whole to refute them.
pub(crate) fn take_large(store: &Store, page: &mut ShortIds, receiver: NodeId) -> ShortIds {
    let mut large = ShortIds::new();
    page.retain(|&key| {
        let Some(slot) = slot_of_longest(store, key) else { return true };
        let stored = store.records.slot(slot);
        let is_large = stored.value().len() > FIRST_PART
            && store.records.count_by_short(key) == 1
            && store.owner(stored) != Some(receiver);
        if is_large {
            large.push(key);
        }
        !is_large
    });
    large
}

/// Returns the slot of the longest value with a short id.
pub(super) fn slot_of_longest(store: &Store, key: ShortId) -> Option<u32> {
    store.records.slots_by_short(key).max_by_key(|&slot| store.records.slot(slot).value().len())
}

/// Writes an empty piece of each value, and leaves half of the room for other messages.
pub(crate) fn write_offers<A>(cx: &StoreContext<'_, A>, keys: &[ShortId], writer: &mut Writer<'_>) {
    let reserved = writer.room() / 2;
    for &of in keys {
        if writer.room() > reserved {
            write_piece(cx, None, &mut ValuePosition { of, first: 0 }, 0, writer);
        }
    }
}

/// Writes the piece at `next` of the `begun` or else the current version, and advances that position. Returns whether
/// bytes before `end` remain.
pub(crate) fn write_piece<A>(
    cx: &StoreContext<'_, A>,
    begun: Option<(&StoredKey, KeyRecord<'_>)>,
    next: &mut ValuePosition,
    end: u32,
    writer: &mut Writer<'_>,
) -> bool {
    let Some(slot) = slot_of_longest(cx.store, next.of) else { return false };
    let Some(record) = cx.store.record(slot, NOT_A_RUMOR, cx.now) else { return false };
    if record.deleted {
        cx.store.view().write(writer, slot, NOT_A_RUMOR, cx.now);
        return false;
    }
    let (stored, record) = begun.unwrap_or((cx.store.records.slot(slot), record));
    let value = stored.value();
    let wanted = end.saturating_sub(next.first) as usize;
    if next.first as usize >= value.len() {
        // The value has changed since the first piece, so the receiver restarts.
        next.first = 0;
    }
    let rest = &value[next.first as usize..];
    let rest = &rest[..wanted.min(rest.len())];
    let overhead = HEADER + Piece::OVERHEAD + record.key.len() + stored.signature().len();
    let len = writer.room().saturating_sub(overhead).min(rest.len());
    let piece = Piece {
        at: *next,
        bytes: &rest[..len],
        record: KeyRecord { value: Value::Absent(value.len() as u32), ..record },
        signature: stored.signature(),
        version: stored.version().to_le_bytes(),
    };
    next.first += len as u32;
    writer.put(PIECE, &piece) && 0 < len && len < rest.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::testing::id;

    #[test]
    fn upload_slot_is_reassigned_after_its_time_slice() {
        let config = Config::lan();
        let mut uploads = Uploads::default();
        let mut admit = |seconds: u64, member| {
            uploads.admit(Instant::from_micros(seconds * 1_000_000), &config, id(member))
        };
        assert!(admit(0, 1));
        assert!((1..=4).all(|member| admit(4, member)));
        assert!(!admit(4, 5));
        assert!(admit(6, 1), "an expired slot is kept until another member needs it");
        assert!(admit(6, 5));
        assert!(!admit(6, 1));
    }
}
