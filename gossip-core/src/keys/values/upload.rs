//! Serving parts of large values.

use alloc::vec::Vec;

use super::FIRST_PART;
use crate::id::{ShortId, ShortIds};
use crate::keys::context::StoreContext;
use crate::keys::message::{KeyRecord, Piece, Value};
use crate::keys::store::Store;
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
            if now < self.0[0].1 {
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

/// Removes the keys from a page that its receiver downloads separately, and returns them.
///
/// A download cannot tell keys with the same short id apart, and an owner needs a whole record to refute it.
pub(crate) fn take_large(store: &Store, page: &mut ShortIds, receiver: NodeId) -> ShortIds {
    let mut large = ShortIds::new();
    page.retain(|&mut key| {
        let Some(slot) = longest(store, key) else { return true };
        let held = store.records.slot(slot);
        let is_large = held.value().len() > FIRST_PART
            && store.records.count_by_short(key) == 1
            && store.owner(held) != Some(receiver);
        if is_large {
            large.push(key);
        }
        !is_large
    });
    large
}

/// Returns the slot of the longest value with a short id.
pub(super) fn longest(store: &Store, key: ShortId) -> Option<u32> {
    store.records.slots_by_short(key).max_by_key(|&slot| store.records.slot(slot).value().len())
}

/// Writes an empty piece of each value, and leaves half of the room for other messages.
pub(crate) fn write_offers<A>(cx: &StoreContext<'_, A>, keys: &[ShortId], writer: &mut Writer<'_>) {
    let reserved = writer.room() / 2;
    for &of in keys {
        if writer.room() > reserved {
            write_piece(cx, &mut ValuePosition { of, first: 0 }, 0, writer);
        }
    }
}

/// Writes the piece at `next`, and advances that position. Returns whether bytes before `end` remain.
pub(crate) fn write_piece<A>(
    cx: &StoreContext<'_, A>,
    next: &mut ValuePosition,
    end: u32,
    writer: &mut Writer<'_>,
) -> bool {
    let Some(slot) = longest(cx.store, next.of) else { return false };
    let Some(record) = cx.store.record(slot, NOT_A_RUMOR, cx.now) else { return false };
    if record.deleted {
        cx.store.view().write(writer, slot, NOT_A_RUMOR, cx.now);
        return false;
    }
    let held = cx.store.records.slot(slot);
    let value = held.value();
    let wanted = end.saturating_sub(next.first) as usize;
    if next.first as usize >= value.len() {
        // The value has changed since the first piece, so the receiver restarts.
        next.first = 0;
    }
    let rest = &value[next.first as usize..];
    let rest = &rest[..wanted.min(rest.len())];
    let overhead = HEADER + Piece::OVERHEAD + record.key.len() + held.signature().len();
    let len = writer.room().saturating_sub(overhead).min(rest.len());
    let piece = Piece {
        at: *next,
        bytes: &rest[..len],
        record: KeyRecord { value: Value::Absent(value.len() as u32), ..record },
        signature: held.signature(),
        version: Some(held.version().to_le_bytes()),
    };
    next.first += len as u32;
    writer.put(PIECE, &piece) && 0 < len && len < rest.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::testing::id;

    #[test]
    fn slots_are_few_and_a_slow_member_loses_its_own() {
        let config = Config::lan();
        let mut uploads = Uploads::default();
        let mut admit = |seconds: u64, member| {
            uploads.admit(Instant::from_micros(seconds * 1_000_000), &config, id(member))
        };
        assert!(admit(0, 1));
        assert!((1..=4).all(|member| admit(4, member)));
        assert!(!admit(4, 5));
        assert!(admit(6, 1), "nobody else has asked");
        assert!(admit(6, 5));
        assert!(!admit(6, 1));
    }
}
