//! The messages about histories, clocks and large values that a node wants to send.

use alloc::vec::Vec;
use core::time::Duration;

use super::context::StoreContext;
use super::message::{HistoryPage, KeyRecord, Piece, Value, WallClock};
use super::store::history::Extent;
use crate::member::Table;
use crate::transport::draft::KeysDraft;
use crate::wire::keys::{ClockReading, HistoryPosition, PieceWant, Sequence};
use crate::wire::kind::{CLOCK, HISTORY, KEY, PIECE, PIECE_WANT};
use crate::wire::{HEADER, NOT_A_RUMOR, Rest, Writer};
use crate::{Address, Instant};

/// Time after its last version for which a writer counts as busy, and the number of gaps up to which a page lists all
/// of them even so. The history of the writer itself has no gaps, and closes those of others as it spreads.
const BUSY_WRITER_TIME: Duration = Duration::from_secs(10);
const FEW_GAPS: usize = 64;

impl KeysDraft {
    /// Writes as much as fits. Returns whether the draft has more for another datagram or frame.
    pub(crate) fn write<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        writer: &mut Writer<'_>,
    ) -> bool {
        match self {
            Self::HistoryRequest { from } => write_history_request(cx, *from, writer),
            &mut Self::Page { from, has_same_history, has_same_keys } => {
                let mut scratch = core::mem::take(&mut cx.transport.scratch);
                write_page(cx, from, has_same_history, has_same_keys, writer, &mut scratch);
                cx.transport.scratch = scratch;
            }
            Self::Clock { asks } => _ = write_clock(cx, *asks, writer),
            Self::Expired(record) => _ = writer.put(KEY, &Rest(record)),
            Self::WantPieces(want) => _ = writer.put(PIECE_WANT, want),
            Self::Pieces { next, left } => return write_piece(cx, next, left, writer),
        }
        false
    }
}

/// Writes the request for the page that begins at a place.
fn write_history_request<A>(
    cx: &StoreContext<'_, A>,
    from: HistoryPosition,
    writer: &mut Writer<'_>,
) {
    writer.put(HISTORY, &page(cx, false, Some(from), &[]));
}

/// Writes a page of this node's history, without the shared keys if the receiver has seen the same.
fn write_page<A: Address>(
    cx: &StoreContext<'_, A>,
    from: HistoryPosition,
    has_same_history: bool,
    has_same_keys: bool,
    writer: &mut Writer<'_>,
    scratch: &mut Vec<u8>,
) {
    let extent_of = |of: &Sequence, changed: Instant, gaps: usize| {
        let (is_recent, is_live) =
            (cx.now < changed + BUSY_WRITER_TIME, has_live_owner(cx.table, of));
        if of.is_shared && has_same_history || is_live && !is_recent {
            Extent::Nothing
        } else if is_live || is_recent && gaps > FEW_GAPS && !has_same_keys {
            Extent::UpToFirstGap
        } else {
            Extent::All
        }
    };
    let room = writer.room().saturating_sub(HEADER + HistoryPage::OVERHEAD);
    scratch.clear();
    let next = cx.store.history.write(from, extent_of, room, scratch);
    writer.put(HISTORY, &page(cx, true, next, scratch));
}

fn page<'a, A>(
    cx: &StoreContext<'_, A>,
    is_answer: bool,
    place: Option<HistoryPosition>,
    extracts: &'a [u8],
) -> HistoryPage<'a> {
    let (keys, digest) = (cx.store.records.fingerprint(), cx.store.history.digest());
    HistoryPage { keys, digest, is_answer, place, extracts }
}

/// Returns whether the versions are those of a live owner, which corrects others itself.
fn has_live_owner<A: Address>(table: &Table<A>, of: &Sequence) -> bool {
    let owner = if of.is_shared { None } else { table.of_generation(of.writer, of.generation_tag) };
    owner.is_some_and(|owner| owner.record_status().is_live())
}

/// Writes this node's clock. Returns whether it is known, and fits.
pub(super) fn write_clock<A>(
    cx: &StoreContext<'_, A>,
    asks: bool,
    writer: &mut Writer<'_>,
) -> bool {
    let clock = &cx.store.clock;
    let stamp = Some(clock.reading(cx.now));
    let stamp = ClockReading(stamp.filter(|&stamp| clock.is_ahead(cx.now, stamp, Duration::ZERO)));
    clock.wall(cx.now).is_some_and(|millis| writer.put(CLOCK, &WallClock { millis, asks, stamp }))
}

/// Writes the next piece of a value. Returns whether there are more to send.
fn write_piece<A: Address>(
    cx: &StoreContext<'_, A>,
    next: &mut PieceWant,
    left: &mut u8,
    writer: &mut Writer<'_>,
) -> bool {
    let records = cx.store.view().slots_of(next.of).into_iter().filter_map(|slot| {
        let record = cx.store.record(slot, NOT_A_RUMOR, cx.now)?;
        Some((record, cx.store.records.slot(slot).signature()))
    });
    // Two keys with one short id are rare, and two large ones hardly ever come in pieces.
    let longest = records.max_by_key(|(record, _)| record.value.len());
    let Some((record, signature)) = longest else { return false };
    let Value::Whole(value) = record.value else { return false };
    // The value may have changed since the first piece. The receiver then begins anew.
    let rest = value.get(next.first as usize..).unwrap_or(value);
    let first = value.len() - rest.len();
    let frame = HEADER + Piece::OVERHEAD + record.key.len() + signature.len();
    let len = writer.room().saturating_sub(frame).min(rest.len());
    let record = KeyRecord { value: Value::Absent(value.len() as u32), ..record };
    next.first = first as u32;
    let piece = Piece { at: *next, bytes: &rest[..len], record, signature };
    if len == 0 || !writer.put(PIECE, &piece) {
        return false;
    }
    next.first += len as u32;
    *left -= 1;
    *left > 0 && len < rest.len()
}
