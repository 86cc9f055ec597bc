//! Handlers for offers, piece requests and pieces.

use super::upload::slot_of_longest;
use super::{FIRST_PART, MAX_PIECES};
use crate::Address;
use crate::id::{ShortId, ShortIds};
use crate::keys::ReplicatedKeys;
use crate::keys::command::exceeded_size;
use crate::keys::message::{KeyRecord, Piece, Value};
use crate::membership::Membership;
use crate::replica::Entry;
use crate::transport::draft::KeysDraft;
use crate::transport::source::{Reply, Source, Via};
use crate::wire::keys::PieceWant;
use crate::wire::{NOT_A_RUMOR, Reader};

impl ReplicatedKeys {
    /// Queues the download of a record's value, if its sender has proven its address.
    pub(crate) fn on_offer<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        key: ShortId,
        record: &KeyRecord<'_>,
        source: &Source<'_, A>,
    ) {
        let Some(from) = source.proven_member() else { return };
        let is_in_pages = record.value.len() <= FIRST_PART;
        if record.round == NOT_A_RUMOR && is_in_pages && self.defer_to_transfer(base, from) {
            return;
        }
        self.downloads.on_offer(&base.cx(), from, key, record);
    }

    /// Sends a part of a value, or only offers it if all upload slots are taken.
    pub(crate) fn on_piece_want<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        want: PieceWant,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let Some(member) = source.member else { return };
        let Some(slot) = slot_of_longest(&self.store, want.at.of) else { return };
        if source.via != Via::Request && !source.is_verified {
            return;
        }
        let cx = &mut self.store.cx(base);
        let len = self.store.records.slot(slot).value().len();
        let end = want.at.first.saturating_add(want.len);
        let is_admitted = len <= FIRST_PART || self.uploads.admit(cx.now, cx.config, member);
        // A refused member keeps its version too, because it returns for the rest.
        let has_more_parts = want.at.first > 0 || (is_admitted && (end as usize) < len);
        let begun = want.version.map(u32::from_le_bytes);
        let version = has_more_parts.then(|| self.retained.retain(cx, slot, begun));
        let draft = if is_admitted {
            KeysDraft::Pieces { next: want.at, end, version, left: MAX_PIECES }
        } else {
            KeysDraft::Offers(ShortIds::inline([want.at.of]))
        };
        if end as usize >= len {
            self.uploads.release(member);
        }
        cx.respond(source, reply, draft.into());
    }

    /// Adds a piece to its download, and merges the record after the last one.
    pub(crate) fn on_piece<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        piece: &Piece<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let Piece { at, record, .. } = *piece;
        let Some(from) = source.member else { return };
        if piece.bytes.is_empty() {
            self.on_signed_key(base, &record, || None, source, reply);
        }
        if exceeded_size(base, record.key, record.value.len()).is_some() {
            return;
        }
        let stored =
            self.store.records.all_by_short(at.of).find(|stored| stored.key() == record.key);
        if let Some(stored) = stored {
            if stored.stamp > record.stamp || piece.version == stored.version().to_le_bytes() {
                return self.downloads.on_obsolete_piece(piece);
            }
            if stored.stamp == record.stamp && piece.bytes.is_empty() {
                // Only the values can order these two records.
                self.on_offer(base, at.of, &record, source);
            }
        }
        if let Some(value) = self.downloads.on_piece(&base.cx(), from, piece) {
            let record = KeyRecord { value: Value::Whole(&value), ..record };
            self.on_signed_key(base, &record, || Reader(piece.signature).array(), source, reply);
        }
    }
}
