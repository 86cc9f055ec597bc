//! Encoding of outgoing messages about histories, clocks, large values and imports.

use core::time::Duration;

use super::context::StoreContext;
use super::message::{HistoryPage, WallClock};
use super::store::history::Extent;
use super::values::retained::Retained;
use super::values::upload::{write_offers, write_piece};
use crate::member::Table;
use crate::transport::draft::KeysDraft;
use crate::wire::keys::{ClockReading, HistoryPosition, Sequence, SequenceKind};
use crate::wire::kind::{CLOCK, HISTORY, IMPORT, IMPORT_STATUS, KEY, PIECE_WANT};
use crate::wire::{HEADER, Rest, Writer};
use crate::{Address, Instant};

/// Time after its last write during which a writer counts as busy.
const BUSY_WRITER_TIME: Duration = Duration::from_secs(10);

/// Maximum number of gaps that a page lists for a busy writer. More are not worth sending: the writer's own history has
/// no gaps, and closes them as it spreads.
const FEW_GAPS: usize = 64;

impl KeysDraft {
    /// Writes as much as fits. Returns whether the draft has more for another datagram or frame.
    pub(crate) fn write<A: Address>(
        &mut self,
        cx: &mut StoreContext<'_, A>,
        retained: &Retained,
        writer: &mut Writer<'_>,
    ) -> bool {
        match self {
            Self::HistoryRequest { from } => {
                writer.put(HISTORY, &history_message(cx, false, Some(*from), &[]));
            }
            &mut Self::Page { from, has_same_history, needs_expiries, has_same_keys } => {
                write_history_page(
                    cx,
                    from,
                    has_same_history,
                    needs_expiries,
                    has_same_keys,
                    writer,
                );
            }
            Self::Clock { asks } => _ = write_clock(cx, *asks, writer),
            Self::Expired(record) => _ = writer.put(KEY, &Rest(record)),
            Self::WantPieces(want) => _ = writer.put(PIECE_WANT, want),
            Self::Pieces { next, end, version, left } => {
                *left -= 1;
                let begun = version.and_then(|version| retained.get(cx.now, next.of, version));
                return write_piece(cx, begun, next, *end, writer) && *left > 0;
            }
            Self::Offers(keys) => write_offers(cx, keys, writer),
            Self::Import(import) => _ = writer.put(IMPORT, import),
            Self::ImportStatus(status) => _ = writer.put(IMPORT_STATUS, status),
        }
        false
    }
}

/// Writes a page of this node's history. [`sync::history`](super::sync::history) lists what it omits.
fn write_history_page<A: Address>(
    cx: &mut StoreContext<'_, A>,
    from: HistoryPosition,
    has_same_history: bool,
    needs_expiries: bool,
    has_same_keys: bool,
    writer: &mut Writer<'_>,
) {
    let mut extracts = core::mem::take(&mut cx.transport.scratch);
    extracts.clear();
    let extent_of = |of: &Sequence, changed: Instant, gaps: usize| {
        let is_recent = cx.now < changed + BUSY_WRITER_TIME;
        let is_live = has_live_owner(cx.table, of);
        if of.is_shared && has_same_history && !needs_expiries {
            // Shared sequences come last, and scanning them would take several empty pages.
            Extent::End
        } else if of.kind() == SequenceKind::Expiry {
            // A node of 0.1.4 would take expiries for removals, and evict real ones for them.
            if needs_expiries { Extent::All } else { Extent::Nothing }
        } else if (of.is_shared && has_same_history) || (is_live && !is_recent) {
            Extent::Nothing
        } else if is_live || (is_recent && gaps > FEW_GAPS && !has_same_keys) {
            Extent::UpToFirstGap
        } else {
            Extent::All
        }
    };
    let room = writer.room().saturating_sub(HEADER + HistoryPage::OVERHEAD);
    let next = cx.store.history.write(from, extent_of, room, &mut extracts);
    writer.put(HISTORY, &history_message(cx, true, next, &extracts));
    cx.transport.scratch = extracts;
}

fn history_message<'a, A>(
    cx: &StoreContext<'_, A>,
    is_answer: bool,
    place: Option<HistoryPosition>,
    extracts: &'a [u8],
) -> HistoryPage<'a> {
    let expiry_digest = cx.store.history.expiry_digest();
    HistoryPage {
        keys: cx.store.records.fingerprint(),
        digest: cx.store.history.digest(),
        is_answer,
        place,
        extracts,
        expiry_digest: (!is_answer && expiry_digest != 0).then(|| expiry_digest.to_le_bytes()),
    }
}

/// Returns whether a sequence belongs to a live owner, which deletes its resurrected keys itself.
fn has_live_owner<A: Address>(table: &Table<A>, of: &Sequence) -> bool {
    let owner = if of.is_shared { None } else { table.of_generation(of.writer, of.generation_tag) };
    owner.is_some_and(|owner| owner.record_status().is_live())
}

/// Writes this node's clocks. Returns `false` if the wall clock is unknown or the message does not fit.
pub(super) fn write_clock<A>(
    cx: &StoreContext<'_, A>,
    asks: bool,
    writer: &mut Writer<'_>,
) -> bool {
    let clock = &cx.store.clock;
    let reading = clock.reading(cx.now);
    let stamp = ClockReading(clock.is_ahead(cx.now, reading, Duration::ZERO).then_some(reading));
    clock.wall(cx.now).is_some_and(|millis| writer.put(CLOCK, &WallClock { millis, asks, stamp }))
}
