//! Encoding of anti-entropy messages.

use alloc::vec::Vec;

use super::message::{Digests, Sync};
use crate::id::ShortId;
use crate::replica::{Prefix, Prefixes, Set, View};
use crate::transport::draft::{Content, RepairDraft};
use crate::wire::kind::{DIGESTS, SYNC};
use crate::wire::{AMPLIFICATION, HEADER, Items, Writer};

/// Number of records below a prefix up to which anti-entropy lists them instead of their digests.
/// Sixteen versions of eight bytes take the place of two lists of digests and save half a round
/// trip.
pub(crate) const LIST_THRESHOLD: usize = 16;

/// Upper bound on the size of a version list without its items.
const LIST_OVERHEAD: usize = HEADER + 12;

/// Size of a page without its items: the header, two short ids and the items' length.
const PAGE_OVERHEAD: usize = HEADER + 8 + 3;

/// Size to which a request is padded, so that sixteen full lists fit the amplification limit.
const PADDED_LEN: usize =
    16 * (LIST_OVERHEAD + Sync::ITEM_LEN * LIST_THRESHOLD) / AMPLIFICATION + 64;

/// Maximum number of items in a page. The reply can be several times as large.
const PAGE_ITEMS: usize = 4_096;

impl RepairDraft {
    /// Writes as much as fits. Returns whether the draft has more for another datagram or frame.
    ///
    /// `Replication::encode` writes an [`Answer`](Content::Answer), because it holds records.
    pub(crate) fn write(
        &mut self,
        view: View<'_>,
        writer: &mut Writer<'_>,
        scratch: &mut Vec<u8>,
    ) -> bool {
        let set = self.set;
        match &mut self.content {
            Content::Sync { first } => {
                write_page(set, view, writer, first, ShortId(u32::MAX), scratch)
            }
            Content::Range { first, last } => write_page(set, view, writer, first, *last, scratch),
            Content::Descend(prefixes) => write_descent(set, view, writer, prefixes, scratch),
            &mut Content::Describe { parent, digits, is_padded } => {
                // A peer describes the children whose digests differ from its own.
                write_digests(set, view, writer, parent, digits);
                writer.pad(if is_padded { PADDED_LEN } else { 0 });
                false
            }
            Content::Answer { .. } => false,
        }
    }
}

/// Writes a page of versions from `first` up to `end` at most, and moves `first` to the next page.
/// Returns whether there is one.
fn write_page(
    set: Set,
    view: View<'_>,
    writer: &mut Writer<'_>,
    first: &mut ShortId,
    end: ShortId,
    scratch: &mut Vec<u8>,
) -> bool {
    let room = writer.room().saturating_sub(PAGE_OVERHEAD) / Sync::ITEM_LEN;
    let mut versions = view.versions(*first).take_while(|(short, _)| *short <= end).peekable();
    scratch.clear();
    let mut last = *first;
    for (short, version) in versions.by_ref().take(room.min(PAGE_ITEMS)) {
        push_version(scratch, short, version);
        last = short;
    }
    let more = versions.peek().is_some() && last < end;
    let last = if more { last } else { end };
    writer.put(set.kind(SYNC), &Sync { first: *first, last, items: Items(scratch) });
    *first = ShortId(last.0.saturating_add(1));
    more
}

/// Writes versions or digests below each prefix, last first, and removes the prefixes written.
fn write_descent(
    set: Set,
    view: View<'_>,
    writer: &mut Writer<'_>,
    prefixes: &mut Prefixes,
    scratch: &mut Vec<u8>,
) -> bool {
    let max_listed = LIST_THRESHOLD.min((writer.capacity() - LIST_OVERHEAD) / Sync::ITEM_LEN);
    while let Some(&prefix) = prefixes.last() {
        let written = if view.count(prefix) <= max_listed {
            write_list(set, view, writer, prefix, scratch)
        } else {
            write_digests(set, view, writer, prefix, 0)
        };
        if !written {
            // A message that does not fit into an empty datagram never will.
            return !writer.is_empty();
        }
        prefixes.pop();
    }
    false
}

/// Writes the digests of a prefix's children. Those in the `inverted` bitmap are flipped, to force a mismatch.
fn write_digests(
    set: Set,
    view: View<'_>,
    writer: &mut Writer<'_>,
    prefix: Prefix,
    inverted: u16,
) -> bool {
    let ours = view.digests(prefix);
    let digest = |digit: usize| if inverted >> digit & 1 == 1 { !ours[digit] } else { ours[digit] };
    let digests = core::array::from_fn(|digit| digest(digit).to_le_bytes());
    let (first, _) = prefix.range();
    writer.put(set.kind(DIGESTS), &Digests { first, digits: prefix.digits(), digests })
}

fn write_list(
    set: Set,
    view: View<'_>,
    writer: &mut Writer<'_>,
    prefix: Prefix,
    scratch: &mut Vec<u8>,
) -> bool {
    if writer.room() < LIST_OVERHEAD {
        return false;
    }
    let (first, last) = prefix.range();
    scratch.clear();
    for (short, version) in view.versions(first).take_while(|(short, _)| *short <= last) {
        push_version(scratch, short, version);
    }
    writer.put(set.kind(SYNC), &Sync { first, last, items: Items(scratch) })
}

fn push_version(items: &mut Vec<u8>, short: ShortId, version: u32) {
    items.extend_from_slice(&short.0.to_le_bytes());
    items.extend_from_slice(&version.to_le_bytes());
}
