//! The receive path: dispatches key messages, merges their records, and publishes the resulting changes.
//!
//! Records from rumours, anti-entropy, sweeps and downloads all enter through `on_signed_key`. Every new version, local
//! or remote, then passes through `on_key_change`.

use super::ReplicatedKeys;
use super::command::exceeded_size;
use super::message::{HistoryPage, KeyRecord, KeysMessage};
use super::store::history::Extract;
use super::store::reserved::is_reserved;
use super::store::sequence::KeyWriter;
use super::store::{KeyChange, KeyMerge, Limit, Refusal, WriterId};
use crate::id::ShortId;
use crate::membership::Membership;
use crate::membership::replication::on_want;
use crate::replica::Set;
use crate::signed::Signature;
use crate::transport::draft::{KeysDraft, RumorDraft};
use crate::transport::source::{Reply, Source};
use crate::wire::keys::{ClockReading, HistoryPosition, Sequence};
use crate::wire::{NOT_A_RUMOR, Reader, Rest};
use crate::{Address, Event, KeyEvent, Member, NodeId, Status};

impl ReplicatedKeys {
    pub(crate) fn on_keys_message<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        message: KeysMessage<'_>,
        body: &[u8],
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        match message {
            KeysMessage::Key(record) => {
                let signature = || {
                    let mut rest = Reader(body);
                    KeyRecord::take(&mut rest).and_then(|_| rest.array())
                };
                self.on_signed_key(base, &record, signature, source, reply);
            }
            KeysMessage::Want(want) => on_want(&mut base.cx(), Set::Keys, want, source, reply),
            KeysMessage::History(page) => self.on_history(base, &page, source, reply),
            KeysMessage::Clock(clock) => {
                self.on_clock_reading(base, clock.stamp);
                if source.is_verified
                    && let Some(from) = source.member
                {
                    self.clocks.on_clock(&mut self.store.cx(base), clock, from);
                }
            }
            KeysMessage::PieceWant(want) => self.on_piece_want(base, want, source, reply),
            KeysMessage::Piece(piece) => self.on_piece(base, &piece, source, reply),
            KeysMessage::Import(import) => self.on_import(base, import, source, reply),
            KeysMessage::ImportStatus(status) => self.on_import_status(base, status, source),
        }
    }

    /// Advances the hybrid clock to a peer's reading. A newcomer restamps the writes that it made without that clock.
    pub(crate) fn on_clock_reading<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        reading: ClockReading,
    ) {
        let Some(stamp) = reading.0 else { return };
        let now = base.state.now;
        let drift = base.state.config.keys.max_clock_drift;
        self.store.clock.observe(now, stamp);
        if self.sync.state.take_needs_restamp() {
            for slot in 0..self.store.records.slot_count() as u32 {
                if let Some(change) = self.store.restamp_write(now, slot, stamp, drift) {
                    self.on_local_change(base, change);
                }
            }
        }
    }

    /// Merges a received record. Drops it if its owner is unknown, or if a required signature is invalid.
    pub(crate) fn on_signed_key<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        record: &KeyRecord<'_>,
        signature: impl FnOnce() -> Option<Signature>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        if base.is_signed()
            && (source.has_forged || !self.verify_key_record(base, record, signature))
        {
            return;
        }
        let writer_id = match record.writer {
            KeyWriter::Shared { short, .. } => WriterId::Shared(short),
            KeyWriter::Owner { short, generation_tag } => {
                let Some(id) = resolve_owner(base, short, generation_tag) else {
                    base.state.stats.keys.ownerless += 1;
                    if short != base.state.table.local().short {
                        reply.want_owner(short);
                    }
                    return;
                };
                WriterId::Owner(id)
            }
        };
        self.merge_key(base, writer_id, record, source, reply);
        self.pass_record_to_sweep(base, source, writer_id, record);
    }

    fn merge_key<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let mut round = record.round;
        if !self.downloads.is_empty() && record.has_value() {
            let key = self.store.short(writer_id, record.key);
            if self.downloads.contains(key) {
                // The rumour that offered the value continues now that the value has arrived.
                round = round.min(self.downloads.on_record(key, record.stamp).unwrap_or(round));
            }
        }
        if writer_id == WriterId::Owner(base.local_id()) {
            return self.on_own_key(base, record);
        }
        if !record.has_value()
            && let Some(limit) = exceeded_size(base, record.key, record.value.len())
            && !self.store.knows(writer_id, record)
        {
            // Anybody can claim a length, so only a member's claim starts an overflow.
            let is_member = source.proven_member().is_some();
            let refusal = if is_member { Refusal::Exceeds(limit) } else { Refusal::Quota };
            return self.on_key_refused(base, refusal, writer_id.owner(), source.member);
        }
        // The signature of a known record is not verified, so the record must change neither age nor history.
        if is_signed_sequence(base, &record.writer.sequence())
            && self.store.knows(writer_id, record)
        {
            base.state.stats.keys.known += 1;
            return;
        }
        let mut round = (round != NOT_A_RUMOR).then(|| round.saturating_add(1));
        let mut merge = self.store.merge(base.state.now, writer_id, record);
        if let KeyMerge::Zombie = merge {
            merge = self.on_zombie(base, writer_id, record, source, reply);
            round = Some(0);
        }
        match merge {
            KeyMerge::Known | KeyMerge::Zombie => base.state.stats.keys.known += 1,
            KeyMerge::Changed(change) => {
                base.state.stats.keys.learned += 1;
                if round.is_none()
                    && source.member.is_some_and(|from| base.state.table.is_remote(&from))
                {
                    self.transfer.on_imported(base.state.now, &base.state.config);
                }
                self.on_key_change(base, change, round, source.member);
            }
            KeyMerge::NeedsValue { short } => self.on_offer(base, short, record, source),
            KeyMerge::Refused(refusal) => {
                self.on_key_refused(base, refusal, writer_id.owner(), source.member);
            }
        }
    }

    /// Handles a zombie: a deleted key that a peer has resurrected. Usually this node deletes it again.
    ///
    /// A live owner is authoritative, because this node may have dropped its keys during a long absence, or the owner
    /// may run from a memory image. In a signed cluster only the owner can delete its keys, so this node asks it to.
    fn on_zombie<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) -> KeyMerge {
        let now = base.state.now;
        if let WriterId::Owner(id) = writer_id {
            let is_signed = base.is_signed();
            let is_from_owner = source.member == Some(id);
            let is_proven = source.is_verified
                || (is_signed && base.state.table.is_live_at(&id, source.address));
            let is_live = base.state.table.get(&id).is_some_and(|slot| slot.status().is_live());
            // Applications never see reserved keys, so refusing a dead signer's would only prevent convergence.
            let is_harmless = is_signed && !is_live && is_reserved(record.key);
            // Even the owner's word is outdated if it was in transit while a later value expired.
            let expiry = self.store.later_expiry(now, writer_id, record);
            let is_current = !expiry.is_some_and(|it| it.is_recent(now, &base.state.config));
            if (is_live && is_from_owner && is_proven && is_current) || is_harmless {
                return self.store.put(now, writer_id, record);
            }
            if is_signed {
                if is_live && !is_from_owner && reply.take_question() {
                    self.ask_owner(base, id, record);
                }
                return KeyMerge::Refused(Refusal::Expired);
            }
        }
        base.state.stats.keys.buried += 1;
        self.store.delete_zombie(now, writer_id, record)
    }

    /// Sends a zombie to its owner, and requests the current record. If the owner has deleted the key, it signs a new
    /// tombstone.
    fn ask_owner<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        owner: NodeId,
        record: &KeyRecord<'_>,
    ) {
        let short = self.store.short(WriterId::Owner(owner), record.key);
        base.cx().send(owner, RumorDraft::want(Set::Keys, short));
        if !record.has_value() {
            return;
        }
        let Some(proofs) = &base.state.table.proofs else { return };
        let record = KeyRecord { round: NOT_A_RUMOR, ..*record };
        let signed = (record, Rest(proofs.last_signature()), record.extra_ttl);
        if let Ok(bytes) = postcard::to_vec(&signed) {
            base.cx().send(owner, KeysDraft::Expired(bytes));
        }
    }

    /// Handles a received record that names this node as its owner, and refutes it if it is forged. If the record
    /// cannot be superseded, the node starts a new generation, which voids all records of the current one.
    fn on_own_key<A: Address>(&mut self, base: &mut Membership<A>, record: &KeyRecord<'_>) {
        match self.store.refute(base.state.now, record) {
            KeyMerge::Changed(change) => {
                base.state.stats.keys.refuted += 1;
                self.on_local_change(base, change);
            }
            KeyMerge::Refused(refusal) => {
                self.on_key_refused(base, refusal, Some(base.local_id()), None);
                if refusal != Refusal::Expired && base.begin_generation() {
                    base.state.stats.keys.renewed += 1;
                }
            }
            KeyMerge::Known | KeyMerge::Zombie | KeyMerge::NeedsValue { .. } => {
                base.state.stats.keys.known += 1;
            }
        }
    }

    /// Publishes a write by this node as a new rumour.
    pub(crate) fn on_local_change<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        change: KeyChange,
    ) {
        self.on_key_change(base, change, Some(0), None);
    }

    /// Notifies the state machines and the application of a changed key. With a `round`, it also spreads the key as a
    /// rumour of that age.
    pub(crate) fn on_key_change<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        change: KeyChange,
        round: Option<u8>,
        from: Option<NodeId>,
    ) {
        let KeyChange { slot, was_visible, is_same_value, evicted } = change;
        self.store_signature(base, slot);
        self.store.log_key(base.state.now, slot);
        self.on_keys_changed(base);
        if let Some(round) = round {
            self.replication.rumors.spread(&mut base.cx(), &self.store, slot, round, from);
        }
        let is_visible = self.store.records.slot(slot).is_visible();
        let (owner, key) = self.store.key_name(slot);
        if is_visible && !is_same_value {
            base.emit(Event::Key(KeyEvent::Changed { owner, key }));
        } else if was_visible && !is_visible {
            base.emit(Event::Key(KeyEvent::Removed { owner, key }));
        }
        if let Some((owner, key)) = evicted {
            self.on_limit_exceeded(base, Limit::OwnerKeys, owner, from);
            base.emit(Event::Key(KeyEvent::Removed { owner, key }));
        }
    }

    /// Removes the keys of a member unless they belong to its current generation.
    pub(crate) fn remove_stale_keys<A: Address>(&mut self, base: &mut Membership<A>, id: NodeId) {
        if self.store.records.len() == 0 {
            return;
        }
        let table = &base.state.table;
        let member = table.get(&id).filter(|slot| !slot.is_hidden()).map(|slot| &slot.member);
        let owner = member.filter(|member| member.record_status() != Status::Left);
        let generation_tag = owner.map(|member| table.target_tag(&id, member.incarnation()));
        if self.store.remove_keys_of(id, generation_tag) {
            self.on_keys_changed(base);
            base.emit(Event::Key(KeyEvent::Voided { owner: id }));
        }
    }

    /// Forgets the versions of a member that returns after it was reaped. This node has dropped its keys, and would
    /// otherwise treat them as zombies. The member itself deletes the keys that it no longer has.
    pub(crate) fn forget_owner_history<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        id: &NodeId,
    ) {
        let Some(slot) = base.state.table.get(id) else { return };
        let generation_tag = base.state.table.target_tag(id, slot.member.incarnation());
        let owner = KeyWriter::Owner { short: slot.short, generation_tag };
        self.store.history.forget(owner.sequence());
    }

    /// Removes expired tombstones and keys.
    pub(crate) fn expire_keys<A: Address>(&mut self, base: &mut Membership<A>) {
        while let Some(((owner, key), was_visible)) = self.store.expire(base.state.now) {
            self.on_keys_changed(base);
            if was_visible {
                base.emit(Event::Key(KeyEvent::Removed { owner, key }));
            }
        }
        self.store_full_reported &= self.store.records.is_overflowing();
    }

    /// Answers a history request, or handles a page of a peer's history.
    fn on_history<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        page: &HistoryPage<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let Some(from) = source.member else { return };
        if !page.is_answer {
            let keeps_expiries = base.state.table.member(&from).is_some_and(Member::keeps_expiries);
            let expiry_digest = page.expiry_digest.map_or(0, u64::from_le_bytes);
            let page = KeysDraft::Page {
                from: page.place.unwrap_or(HistoryPosition::FIRST),
                has_same_history: page.digest == self.store.history.digest(),
                needs_expiries: keeps_expiries
                    && expiry_digest != self.store.history.expiry_digest(),
                has_same_keys: page.keys == self.store.records.fingerprint(),
            };
            base.cx().respond(source, reply, page.into());
        } else if source.proven_member().is_some() {
            self.on_history_page(base, from, page);
        }
    }

    /// Merges extracts of another history. Skips this node's own sequences, and sequences that need signatures.
    pub(crate) fn learn_history<A: Address>(&mut self, base: &mut Membership<A>, extracts: &[u8]) {
        for extract in Extract::all(extracts) {
            if !self.store.is_own(&extract.of) && !is_signed_sequence(base, &extract.of) {
                let before = self.store.history.digests();
                self.store.learn(base.state.now, &extract);
                self.store.log_extract(&extract, before);
            }
        }
    }
}

/// Returns the owner that a record names, unless that generation is unknown or has left.
pub(super) fn resolve_owner<A: Address>(
    base: &Membership<A>,
    short: ShortId,
    generation_tag: u32,
) -> Option<NodeId> {
    let owner = base.state.table.of_generation(short, generation_tag)?;
    (owner.record_status() != Status::Left).then_some(owner.id)
}

/// Returns whether the versions of a sequence are trusted only with their owner's signature.
fn is_signed_sequence<A: Address>(base: &Membership<A>, sequence: &Sequence) -> bool {
    !sequence.is_shared && base.is_signed()
}
