//! Barriers, hand-over, and the answers that advance a round.

use super::round::Step;
use super::{Barrier, Handover, trust_deadline};
use crate::keys::ReplicatedKeys;
use crate::keys::context::StoreContext;
use crate::keys::message::{HistoryPage, KeyRecord};
use crate::keys::store::WriterId;
use crate::member::Group;
use crate::membership::Membership;
use crate::membership::repair::message::RepairMessage;
use crate::replica::Set;
use crate::transport::source::Source;
use crate::{Address, Event, KeyEvent, NodeId, Status};

impl ReplicatedKeys {
    pub(crate) fn keys_barrier<A: Address>(&mut self, base: &mut Membership<A>) -> Barrier {
        let sync = &mut *self.sync;
        let is_queued = sync.round.is_some() && sync.covered_barrier > sync.passed_barrier;
        sync.last_barrier.0 += 1;
        if !base.state.is_stopped && !is_queued && sync.handover.is_none() {
            sync.begin_round(&StoreContext::new(base, &self.store));
            self.advance_round(base);
        }
        self.sync.last_barrier
    }

    pub(crate) fn has_passed<A: Address>(&self, base: &Membership<A>, barrier: Barrier) -> bool {
        if base.state.table.peer_count(Group::Keys) == 0 {
            return self.sync.state.search().is_none();
        }
        barrier <= self.sync.passed_barrier && self.sync.state.has_joined()
    }

    /// Returns whether peers have the writes of this node, and this node had their keys recently.
    pub(crate) fn are_keys_settled<A: Address>(&self, base: &Membership<A>) -> bool {
        self.sync.state.is_settled(base.state.now, self.are_keys_quiet(base))
    }

    /// Returns whether this node had the keys of its peers recently, and has their history.
    pub(crate) fn is_caught_up<A: Address>(&self, base: &Membership<A>) -> bool {
        self.sync.state.is_caught_up(base.state.now, self.do_digests_agree(base))
            && !self.sync.history.is_first()
    }

    fn are_keys_quiet<A: Address>(&self, base: &Membership<A>) -> bool {
        self.replication.is_settled(base.state.table.peer_count(Group::Keys))
    }

    fn do_digests_agree<A: Address>(&self, base: &Membership<A>) -> bool {
        self.replication.reconciler.is_settled(base.state.table.peer_count(Group::Keys))
    }

    /// Notes any change of the keys.
    pub(crate) fn on_keys_changed<A: Address>(&mut self, base: &mut Membership<A>) {
        self.update_annotations(base);
        self.replication.reconciler.on_change();
        self.sync.on_divergence(base.state.now, &base.state.config);
    }

    /// Notes a write of the application. A node that is leaving hands a shared key over, too.
    pub(crate) fn on_key_written<A: Address>(&mut self, base: &mut Membership<A>, is_shared: bool) {
        self.sync.on_write();
        if is_shared && base.is_leaving() {
            self.hand_over(base);
        }
    }

    /// Begins to hand the shared keys over to a peer that stays.
    pub(crate) fn hand_over<A: Address>(&mut self, base: &mut Membership<A>) {
        if self.store.shared_fingerprint != 0 {
            self.sync.handover = Some(Handover::Running);
            self.sync.begin_round(&StoreContext::new(base, &self.store));
            self.advance_round(base);
        }
    }

    /// Reports that this node stops with shared keys that a peer may lack. The last member of a cluster has no peer.
    pub(crate) fn report_handover<A: Address>(&mut self, base: &mut Membership<A>) {
        let is_missed = match self.sync.handover {
            Some(Handover::Running) => true,
            Some(Handover::Impossible) => base
                .state
                .table
                .members()
                .any(|it| it.record_status() == Status::Dead && it.has_keys()),
            Some(Handover::Confirmed) | None => false,
        };
        if is_missed {
            base.emit(Event::Key(KeyEvent::NotHandedOver));
        }
    }

    /// Handles the digest of a peer's keys in a ping or ack.
    pub(crate) fn on_peer_digest<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        with: NodeId,
        digest: u32,
    ) {
        if digest != self.store.records.digest() {
            return self.sync.on_divergence(base.state.now, &base.state.config);
        }
        self.sync.on_confirmed(&mut StoreContext::new(base, &self.store), with, true);
        if self.do_digests_agree(base) {
            self.sync.on_agreement(base.state.now);
            if self.sync.state.seed().is_none() {
                self.replication.reconciler.end_catch_up();
            }
        }
        self.review_quarantine(base, with);
    }

    /// Handles an ack if it answers a ping of the round, and returns whether it does.
    pub(crate) fn on_round_ack<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        from: Option<NodeId>,
        nonce: u32,
        digest: u32,
    ) -> bool {
        let round = self.sync.round.as_ref();
        let is_asked =
            |from: &NodeId| round.is_some_and(|it| it.nonce(&base.state.table, from) == nonce);
        let Some(from) = from.filter(is_asked) else { return false };
        let is_equal = digest == self.store.records.digest();
        if let Some(round) = &mut self.sync.round {
            round.on_ack(&StoreContext::new(base, &self.store), from, is_equal);
        }
        if is_equal {
            self.on_round_confirmed(base, from, true);
        }
        self.advance_round(base);
        true
    }

    /// Handles an anti-entropy message if it answers the sweep, and returns whether it does.
    pub(crate) fn on_sweep_answer<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        from: Option<NodeId>,
        message: &RepairMessage<'_>,
    ) -> bool {
        let Some(sweep) = self.sync.sweep_with(from) else { return false };
        let is_progress = match message {
            RepairMessage::Digests(digests) => {
                sweep.on_digests(&self.store, digests).then_some(true)
            }
            RepairMessage::Sync(list) => {
                sweep.on_list(&mut StoreContext::new(base, &self.store), *list)
            }
            RepairMessage::Roots(_) | RepairMessage::SyncEnd(_) => None,
        };
        if is_progress == Some(true) {
            self.on_sweep_progress(base);
        }
        is_progress.is_some()
    }

    /// Shows the sweep a record that the store has handled.
    pub(crate) fn on_swept_record<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        source: &Source<'_, A>,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
    ) {
        let sweep = self.sync.round.as_mut().and_then(|round| round.sweep.as_mut());
        if sweep.is_some_and(|sweep| {
            sweep.on_record(&self.store, writer_id, record, source.member, source.via)
        }) {
            self.on_sweep_progress(base);
        }
    }

    fn on_sweep_progress<A: Address>(&mut self, base: &mut Membership<A>) {
        if let Some(round) = &mut self.sync.round {
            round.timeouts = 0;
        }
        self.advance_round(base);
    }

    /// Handles a page of a peer's history.
    pub(crate) fn on_history_page<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        from: NodeId,
        page: &HistoryPage<'_>,
    ) {
        let is_equal = page.keys == self.store.records.fingerprint();
        if is_equal {
            self.learn_history(base, page.extracts);
        }
        let sync = &mut *self.sync;
        sync.history.on_page(&mut StoreContext::new(base, &self.store), from, page, is_equal);
        if let Some((_, ready)) = sync.history.awaited_sweep() {
            sync.schedule(ready);
        }
    }

    /// Handles the timeout of the round, or the time for the next one.
    pub(crate) fn on_round_due<A: Address>(&mut self, base: &mut Membership<A>) {
        if self.sync.due.is_none_or(|due| due > base.state.now) {
            return;
        }
        let is_awaited = self.sync.has_pending_barrier() || self.sync.is_handing_over();
        if base.state.timing.is_congested() && !base.has_all_members() && !is_awaited {
            // Members come first, since keys need their owners.
            self.sync.due = Some(base.state.now + base.state.timing.repair_interval());
            return;
        }
        let sweep = self.sync.round.as_ref().and_then(|round| round.sweep.as_ref());
        if sweep.is_some_and(|sweep| self.downloads.keys().any(|key| sweep.awaits_value(key)))
            && !self.sync.is_handing_over()
            && let Some(round) = &mut self.sync.round
        {
            // The peer is not at fault, and the download has its own retries.
            round.on_downloading();
            return self.advance_round(base);
        }
        let is_quiet = self.are_keys_quiet(base);
        let is_syncing = base.state.transport.requests.is_syncing(Set::Keys);
        if self.sync.on_due(&mut StoreContext::new(base, &self.store), is_quiet, is_syncing) {
            self.advance_round(base);
        }
    }

    pub(super) fn advance_round<A: Address>(&mut self, base: &mut Membership<A>) {
        while let Some(step) = self.sync.advance(&mut StoreContext::new(base, &self.store)) {
            match step {
                Step::Swept(peer) => {
                    self.on_round_confirmed(base, peer, false);
                    self.review_quarantine(base, peer);
                }
                Step::Finished if !self.sync.state.is_stale() => {
                    self.replication.reconciler.end_catch_up();
                }
                Step::Finished | Step::Overdue(_) => {}
            }
        }
    }

    /// Notes that this node has all keys that a peer had when the round began, so it may learn its earlier history.
    fn on_round_confirmed<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        peer: NodeId,
        is_equal: bool,
    ) {
        let Some(began) = self.sync.round.as_ref().map(|round| round.began) else { return };
        self.sync.state.extend_trust(trust_deadline(base.state.now, &base.state.config));
        if self.sync.handover.is_none()
            && let Some(pages) =
                self.sync.history.take_pages(&StoreContext::new(base, &self.store), peer, began)
        {
            pages.iter().for_each(|page| self.learn_history(base, page));
            self.sync.history.request_next_page(&mut StoreContext::new(base, &self.store));
        }
        self.sync.on_confirmed(&mut StoreContext::new(base, &self.store), peer, is_equal);
    }
}
