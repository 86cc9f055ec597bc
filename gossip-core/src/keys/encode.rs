//! The messages about histories, clocks and large values that a node wants to send.

use alloc::vec::Vec;
use core::time::Duration;

use super::context::StoreContext;
use super::message::{HistoryPage, WallClock};
use super::store::history::Extent;
use super::values::upload::{write_offers, write_piece};
use crate::member::Table;
use crate::transport::draft::KeysDraft;
use crate::wire::keys::{ClockReading, HistoryPosition, Sequence};
use crate::wire::kind::{CLOCK, HISTORY, IMPORT, IMPORT_STATUS, KEY, PIECE_WANT};
use crate::wire::{HEADER, Rest, Writer};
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
            Self::Pieces { next, end, left } => {
                *left -= 1;
                return write_piece(cx, next, *end, writer) && *left > 0;
            }
            Self::Offers(keys) => write_offers(cx, keys, writer),
            Self::Import(import) => _ = writer.put(IMPORT, import),
            Self::ImportStatus(status) => _ = writer.put(IMPORT_STATUS, status),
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
