//! Messages about replicated keys, and what they change.

use alloc::vec::Vec;
use core::time::Duration;

use super::context::StoreContext;
use super::message::{HistoryPage, KeyRecord, KeysMessage};
use super::store::history::Extract;
use super::store::reserved::is_reserved;
use super::store::sequence::KeyWriter;
use super::store::{KeyChange, KeyMerge, Limit, Refusal, WriterId};
use super::{ReplicatedKeys, message};
use crate::membership::Membership;
use crate::membership::replication::on_want;
use crate::replica::Set;
use crate::signed::Signature;
use crate::transport::draft::{KeysDraft, RumorDraft};
use crate::transport::source::{Reply, Source, Via};
use crate::wire::keys::{ClockReading, HistoryPosition, Sequence};
use crate::wire::{NOT_A_RUMOR, Reader, Rest};
use crate::{Address, Event, KeyEvent, NodeId, Status};

impl ReplicatedKeys {
    pub(crate) fn on_store_message<A: Address>(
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
                if let Some(from) = source.member.filter(|_| source.is_verified) {
                    self.clocks.on_clock(&mut StoreContext::new(base, &self.store), clock, from);
                }
            }
            KeysMessage::PieceWant(want) => self.on_piece_want(base, want, source, reply),
            KeysMessage::Piece(piece) => self.on_piece(base, &piece, source, reply),
            KeysMessage::Import(import) => self.on_import(base, import, source, reply),
            KeysMessage::ImportStatus(status) => self.on_import_status(base, status, source),
        }
    }

    /// Moves the hybrid clock to the reading of a peer. A newcomer repeats the writes that it made without knowing it.
    pub(crate) fn on_clock_reading<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        reading: ClockReading,
    ) {
        let Some(stamp) = reading.0.filter(|&stamp| !self.is_refused_by_old_peers(base, stamp))
        else {
            return;
        };
        let (now, drift) = (base.state.now, base.state.config.keys.max_clock_drift);
        self.store.clock.observe(now, stamp);
        if self.sync.state.on_clock_reading() {
            for slot in 0..self.store.records.slots() as u32 {
                if let Some(change) = self.store.restamp_write(now, slot, stamp, drift) {
                    self.on_key_change(base, change, Some(0), None);
                }
            }
        }
    }

    /// Merges the record of a key from the wire, unless it lacks a valid signature that it needs.
    pub(crate) fn on_signed_key<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        record: &KeyRecord<'_>,
        signature: impl FnOnce() -> Option<Signature>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        if !base.is_signed()
            || (!source.has_forged && self.verify_key_record(base, record, signature))
        {
            self.on_key(base, record, source, reply);
        }
    }

    fn on_key<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        record: &KeyRecord<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let writer_id = match record.writer {
            KeyWriter::Last { short, .. } => WriterId::Last(short),
            KeyWriter::Owner { short, generation_tag } => {
                match self.owner(base, short, generation_tag) {
                    Some(id) => WriterId::Owner(id),
                    None => {
                        base.state.stats.keys.ownerless += 1;
                        if short != base.state.table.local().short {
                            reply.want_owner(short);
                        }
                        return;
                    }
                }
            }
        };
        self.merge_key(base, writer_id, record, source, reply);
        self.on_swept_record(base, source, writer_id, record);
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
        if !self.downloads.is_empty() && matches!(record.value, message::Value::Whole(_)) {
            let key = self.store.short(writer_id, record.key);
            if self.downloads.contains(key) {
                round = round.min(self.downloads.on_record(key, record.stamp).unwrap_or(round));
            }
        }
        if writer_id == WriterId::Owner(base.local_id()) {
            return self.on_own_key(base, record);
        }
        if record.writer.is_shared() && self.is_refused_by_old_peers(base, record.stamp) {
            return self.on_key_refused(base, Refusal::Implausible, None, source.member);
        }
        if let message::Value::Absent(len) = record.value
            && self.max_value(base, record.key.len()).is_none_or(|limit| len as usize > limit)
            && !self.store.knows(writer_id, record)
        {
            // Anybody can claim a length, so only a member's claim starts an overflow.
            let refusal =
                source.proven_member().map_or(Refusal::Quota, |_| Refusal::Exceeds(Limit::Record));
            return self.on_key_refused(base, refusal, writer_id.owner(), source.member);
        }
        // Nobody checks the signature of a known record, so it must change neither age nor history.
        if self.is_signed_sequence(base, &record.writer.sequence())
            && self.store.knows(writer_id, record)
        {
            return self.on_key_merge(base, writer_id, record, KeyMerge::Known, None, source);
        }
        let round = (round != NOT_A_RUMOR).then(|| round.saturating_add(1));
        match self.store.merge(base.state.now, writer_id, record) {
            KeyMerge::Zombie => {
                let merge = self.on_zombie(base, writer_id, record, source, reply);
                self.on_key_merge(base, writer_id, record, merge, Some(0), source);
            }
            merge => self.on_key_merge(base, writer_id, record, merge, round, source),
        }
    }

    /// Returns whether only a signature of their owner proves the versions of a sequence.
    fn is_signed_sequence<A: Address>(&self, base: &Membership<A>, of: &Sequence) -> bool {
        !of.is_shared && base.state.table.proofs.is_some()
    }

    /// Returns whether nodes of minor version 0 refuse a stamp, since it is far ahead of their clocks, and there are
    /// some. Accepting it would advance this node's clock, so they would refuse all its writes.
    fn is_refused_by_old_peers<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        stamp: u64,
    ) -> bool {
        let (now, drift) = (base.state.now, base.state.config.keys.max_clock_drift);
        let is_ahead = self.store.clock.is_ahead(now, stamp, drift);
        if is_ahead && self.old_peers_recheck_at <= now {
            self.has_old_peers =
                base.state.table.live().any(|slot| !slot.member.claim.supports_histories());
            self.old_peers_recheck_at = now + Duration::from_secs(1);
        }
        is_ahead && self.has_old_peers
    }

    /// Handles the outcome of merging a record from the wire.
    fn on_key_merge<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
        merge: KeyMerge,
        round: Option<u8>,
        source: &Source<'_, A>,
    ) {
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

    /// Removes a zombie, a key that somebody brought back. But an owner knows better which keys it has: it may have
    /// been away for so long that this node forgot them. In a signed cluster only the owner can remove its keys, and is
    /// asked.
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
            let is_signed = base.state.table.proofs.is_some();
            let is_from_owner = source.member == Some(id);
            let is_proven =
                source.is_verified || is_signed && base.state.table.is_live_at(&id, source.address);
            let is_live = base.state.table.get(&id).is_some_and(|slot| slot.status().is_live());
            // No application sees a reserved key, and refusing that of a dead signer would only prevent convergence.
            let is_harmless = is_signed && !is_live && is_reserved(record.key);
            if is_live && is_from_owner && is_proven || is_harmless {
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
        self.store.remove_again(now, writer_id, record)
    }

    /// Asks the owner for a key that has expired here. If the owner has removed it, it learns from the record that
    /// somebody still shows the key, and removes it again.
    fn ask_owner<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        owner: NodeId,
        record: &KeyRecord<'_>,
    ) {
        let short = self.store.short(WriterId::Owner(owner), record.key);
        base.cx().send(owner, RumorDraft::want(Set::Keys, short));
        let is_whole = matches!(record.value, message::Value::Whole(_));
        let Some(proofs) = base.state.table.proofs.as_ref().filter(|_| is_whole) else { return };
        let record = KeyRecord { round: NOT_A_RUMOR, ..*record };
        let signed = (record, Rest(proofs.last_signature()), record.extra_ttl);
        if let Ok(bytes) = postcard::to_extend(&signed, Vec::new()) {
            base.cx().send(owner, KeysDraft::Expired(bytes));
        }
    }

    /// Refutes a record of a key of this node that it did not write. If it cannot supersede the record, it begins a new
    /// generation, which voids all records of the current one.
    fn on_own_key<A: Address>(&mut self, base: &mut Membership<A>, record: &KeyRecord<'_>) {
        match self.store.refute(base.state.now, record) {
            KeyMerge::Changed(change) => {
                base.state.stats.keys.refuted += 1;
                self.on_key_change(base, change, Some(0), None);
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

    /// Returns the member that owns keys in this generation.
    pub(crate) fn owner<A: Address>(
        &self,
        base: &Membership<A>,
        short: crate::id::ShortId,
        generation_tag: u32,
    ) -> Option<NodeId> {
        let owner = base.state.table.of_generation(short, generation_tag);
        let owner = owner.filter(|member| member.record_status() != Status::Left);
        owner.map(|member| member.id)
    }

    /// Notifies the state machines and the application of a changed key. Spreads it if it is a rumour of age `round`.
    pub(crate) fn on_key_change<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        change: KeyChange,
        round: Option<u8>,
        from: Option<NodeId>,
    ) {
        let KeyChange { slot, was_shown, is_same, evicted } = change;
        self.store_signature(base, slot);
        self.on_keys_changed(base);
        if let Some(round) = round {
            self.replication.rumors.spread(&mut base.cx(), &self.store, slot, round, from);
        }
        let is_shown = self.store.records.slot(slot).is_shown();
        let (owner, key) = self.store.key_name(slot);
        if is_shown && !is_same {
            base.emit(Event::Key(KeyEvent::Changed { owner, key }));
        } else if was_shown && !is_shown {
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
        let shown = table.get(&id).filter(|slot| !slot.is_hidden()).map(|slot| &slot.member);
        let owner = shown.filter(|member| member.record_status() != Status::Left);
        let generation_tag = owner.map(|member| table.target_tag(&id, member.incarnation()));
        if self.store.remove_keys_of(id, generation_tag) {
            self.on_keys_changed(base);
            base.emit(Event::Key(KeyEvent::Voided { owner: id }));
        }
    }

    /// Accepts the keys of a member that returns after it was removed: this node dropped them, but their versions are
    /// in its history. The member removes those that it no longer has.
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
        while let Some(((owner, key), was_shown)) = self.store.expire(base.state.now) {
            self.on_keys_changed(base);
            if was_shown {
                base.emit(Event::Key(KeyEvent::Removed { owner, key }));
            }
        }
        self.store_full_reported &= self.store.records.is_overflowing();
    }

    /// Answers a request for the history of this node, or handles a page of another one.
    fn on_history<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        page: &HistoryPage<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let Some(from) = source.member else { return };
        if page.is_answer && source.is_verified && source.via == Via::Datagram {
            self.on_history_page(base, from, page);
        } else if !page.is_answer && !self.sync.lacks_history() {
            let store = &self.store;
            let page = KeysDraft::Page {
                from: page.place.unwrap_or(HistoryPosition::FIRST),
                has_same_history: page.digest == store.history.digest(),
                has_same_keys: page.keys == store.records.fingerprint(),
            };
            base.cx().respond(source, reply, page.into());
        }
    }

    /// Learns from extracts of another history, but not about this node, nor about owners that sign.
    pub(crate) fn learn_history<A: Address>(&mut self, base: &mut Membership<A>, extracts: &[u8]) {
        for extract in Extract::all(extracts) {
            if !self.store.is_own(&extract.of) && !self.is_signed_sequence(base, &extract.of) {
                self.store.learn(base.state.now, &extract);
            }
        }
    }
}
