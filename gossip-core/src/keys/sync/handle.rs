//! The inputs of the [`Synchronizer`](super::Synchronizer): application calls, digests, replies and timeouts.

use super::round::{Round, RoundEvent};
use super::sweep::{Progress, StallCause};
use super::{Barrier, Direction, trust_deadline};
use crate::keys::ReplicatedKeys;
use crate::keys::message::{HistoryPage, KeyRecord};
use crate::keys::store::WriterId;
use crate::member::Group;
use crate::membership::Membership;
use crate::membership::repair::message::RepairMessage;
use crate::replica::Set;
use crate::transport::source::{Source, Via};
use crate::{Address, Event, KeyEvent, Member, NodeId, Status};

impl ReplicatedKeys {
    /// Sets a barrier and starts its round. If an earlier barrier's round is running, the new round follows it, so that
    /// frequent barriers cannot starve each other.
    pub(crate) fn keys_barrier<A: Address>(&mut self, base: &mut Membership<A>) -> Barrier {
        let sync = &mut *self.sync;
        let is_queued = sync.round.is_some() && sync.covered_barrier > sync.passed_barrier;
        sync.last_barrier += 1;
        if !base.state.is_stopped && !is_queued {
            sync.begin_round(base.state.now);
            self.advance_round(base);
        }
        Barrier { direction: Direction::TwoWay, number: self.sync.last_barrier }
    }

    /// Sets a one-way barrier. Its push starts at once, or after the one that is running.
    pub(crate) fn push_barrier<A: Address>(&mut self, base: &mut Membership<A>) -> Barrier {
        let number = self.sync.pusher.request();
        // Advancing a running push would restart its timeout.
        if !base.state.is_stopped && self.sync.pusher.awaits_peer() {
            self.advance_push(base);
        }
        Barrier { direction: Direction::OneWay, number }
    }

    /// Returns whether peers have confirmed a barrier, or none needs to because this node `is_last`.
    pub(crate) fn has_passed(&self, barrier: Barrier, is_last: bool) -> bool {
        let has_passed = match barrier.direction {
            Direction::TwoWay => {
                (is_last || barrier.number <= self.sync.passed_barrier) && !self.is_refusing()
            }
            Direction::OneWay => is_last || self.sync.pusher.is_confirmed(barrier.number),
        };
        has_passed && !self.sync.state.is_fetching()
    }

    /// Returns whether the keys have converged: this node recently had its peers' keys, and they have its writes.
    pub(crate) fn are_keys_settled<A: Address>(&self, base: &Membership<A>) -> bool {
        self.sync.state.is_settled(base.state.now, self.are_keys_quiet(base))
    }

    /// Returns whether this node recently had its peers' keys.
    pub(crate) fn is_caught_up<A: Address>(&self, base: &Membership<A>) -> bool {
        self.sync.state.is_caught_up(base.state.now, self.do_digests_agree(base))
    }

    /// Returns whether digests agree and no rumour is active.
    fn are_keys_quiet<A: Address>(&self, base: &Membership<A>) -> bool {
        self.replication.is_settled(base.state.table.peer_count(Group::Keys))
    }

    /// Returns whether the last three peers, or all in a smaller cluster, had this node's digest.
    fn do_digests_agree<A: Address>(&self, base: &Membership<A>) -> bool {
        self.replication.reconciler.is_settled(base.state.table.peer_count(Group::Keys))
    }

    /// Handles any change to the store, including expiry.
    pub(crate) fn on_keys_changed<A: Address>(&mut self, base: &mut Membership<A>) {
        self.update_annotations(base);
        self.replication.reconciler.on_change();
        self.sync.on_divergence(base.state.now, &base.state.config);
    }

    /// Handles a write by the application. A shared write during a leave restarts the hand-over.
    pub(crate) fn on_key_written<A: Address>(&mut self, base: &mut Membership<A>, is_shared: bool) {
        self.sync.has_written = true;
        self.sync.has_shared_write |= is_shared;
        self.sync.state.on_write();
        if is_shared && base.is_leaving() {
            self.hand_over(base);
        }
    }

    /// Begins to hand the shared keys over to a peer that stays.
    pub(crate) fn hand_over<A: Address>(&mut self, base: &mut Membership<A>) {
        if self.store.shared_fingerprint != 0 {
            self.sync.handover = Some(self.sync.pusher.request());
            // A leave has no time to wait for an earlier push.
            self.sync.pusher.round = None;
            self.advance_push(base);
            self.review_handover(base);
        }
    }

    /// Keeps a leave waiting while the application's writes are on this node only, and its join may yet find a peer.
    pub(crate) fn review_handover<A: Address>(&mut self, base: &mut Membership<A>) {
        if self.sync.handover.is_none() || !self.sync.has_shared_write {
            return;
        }
        if self.sync.awaits_join && self.sync.pusher.awaits_peer() {
            self.advance_push(base);
        }
        self.sync.awaits_join = self.sync.pusher.awaits_peer() && base.may_find_cluster();
    }

    pub(crate) fn is_handed_over(&self) -> bool {
        self.sync.handover.is_some_and(|request| self.sync.pusher.is_confirmed(request))
    }

    /// Reports a leave whose hand-over was not confirmed. The last member of a cluster reports nothing, unless a dead
    /// member may still return.
    pub(crate) fn report_handover<A: Address>(&mut self, base: &mut Membership<A>) {
        if self.sync.handover.is_none() || self.is_handed_over() {
            return;
        }
        let is_dead =
            |member: &Member<A>| member.record_status() == Status::Dead && member.has_keys();
        if self.sync.is_handing_over() || base.state.table.members().any(is_dead) {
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
        if self.sync.pusher.awaits_peer() {
            self.advance_push(base);
        }
        if digest != self.store.records.digest() {
            return self.sync.on_divergence(base.state.now, &base.state.config);
        }
        base.startup.on_equal_keys(with);
        self.sync.on_confirmed(&mut self.store.cx(base), with, true);
        if self.do_digests_agree(base) {
            self.sync.on_agreement(&base.cx());
            if self.sync.state.seed().is_none() {
                self.replication.reconciler.end_catch_up();
            }
        }
    }

    /// Handles an ack. Returns `false` if it does not belong to a round.
    pub(crate) fn on_round_ack<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        from: NodeId,
        nonce: u32,
        digest: u32,
    ) -> bool {
        let is_equal = digest == self.store.records.digest();
        for direction in Direction::BOTH {
            let Some(round) = self.sync.round_mut(direction) else { continue };
            let expected = round.nonce(&base.state.table, &from);
            if nonce != expected && nonce != !expected {
                continue;
            }
            round.may_be_stale |= nonce != expected;
            round.on_ack(&self.store.cx(base), from, is_equal);
            if is_equal && direction == Direction::TwoWay {
                self.on_round_confirmed(base, from, true);
            }
            self.advance(base, direction);
            return true;
        }
        false
    }

    /// Passes an anti-entropy message to the sweeps. Returns `false` if it belongs to neither.
    pub(crate) fn on_sweep_reply<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        from: Option<NodeId>,
        message: &RepairMessage<'_>,
    ) -> bool {
        let mut is_expected = false;
        for direction in Direction::BOTH {
            let Some(sweep) = self.sync.sweep_with(direction, from) else { continue };
            let progress = match message {
                RepairMessage::Digests(digests) => {
                    sweep.on_digests(&self.store, digests).then_some(Progress::Advanced)
                }
                RepairMessage::Sync(list) => sweep.on_list(&mut self.store.cx(base), *list),
                RepairMessage::Roots(_) | RepairMessage::SyncEnd(_) => None,
            };
            if progress == Some(Progress::Advanced) {
                self.on_sweep_progress(base, direction);
            }
            is_expected |= progress.is_some();
        }
        is_expected
    }

    /// Lets a merged record complete its key in the sweeps.
    pub(crate) fn pass_record_to_sweep<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        source: &Source<'_, A>,
        writer_id: WriterId,
        record: &KeyRecord<'_>,
    ) {
        // A value from pieces may be older than the peer's, like one in a frame.
        let is_assembled =
            record.has_value() && record.value.len() > base.state.config.datagram_budget;
        let via = if is_assembled { Via::Reply } else { source.via };
        let now = base.state.now;
        for direction in Direction::BOTH {
            if let Some(round) = self.sync.round_mut(direction)
                && let Some(sweep) = &mut round.sweep
                && sweep.on_record(now, &self.store, writer_id, record, source.member, via)
            {
                self.on_sweep_progress(base, direction);
            }
        }
    }

    fn on_sweep_progress<A: Address>(&mut self, base: &mut Membership<A>, direction: Direction) {
        if let Some(round) = self.sync.round_mut(direction) {
            round.timeouts = 0;
        }
        self.advance(base, direction);
    }

    /// Applies a page of a peer's history if the fingerprints match. Otherwise schedules the sweep that it needs.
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
        sync.history.on_page(&mut self.store.cx(base), from, page, is_equal);
        if let Some(ready) = sync.history.sweep_from() {
            sync.schedule(ready);
        }
    }

    /// Handles the timeouts of the history fetch, the push and the round, and starts a scheduled round.
    pub(crate) fn on_sync_timeout<A: Address>(&mut self, base: &mut Membership<A>) {
        self.sync.history.on_timeout(&mut base.cx());
        self.on_push_timeout(base);
        if self.sync.due.is_none_or(|due| due > base.state.now) {
            return;
        }
        let is_awaited = self.sync.has_pending_barrier();
        if base.state.timing.is_congested() && !base.has_all_members() && !is_awaited {
            // On a congested link the member list comes first, because keys of unknown owners are dropped.
            self.sync.due = Some(base.state.now + base.state.timing.repair_interval());
            return;
        }
        if let Some(round) = &mut self.sync.round
            && let Some(sweep) = &mut round.sweep
            && self.downloads.keys().any(|key| sweep.awaits_value(key))
        {
            // The peer is not at fault, and the download has its own retries.
            sweep.stall_cause = StallCause::Downloading;
            return self.advance_round(base);
        }
        let is_quiet = self.are_keys_quiet(base);
        let is_transferring = base.state.transport.requests.is_syncing(Set::Keys);
        if self.sync.on_due(&mut self.store.cx(base), is_quiet, is_transferring) {
            self.advance_round(base);
        }
    }

    fn on_push_timeout<A: Address>(&mut self, base: &mut Membership<A>) {
        let is_transferring = base.state.transport.requests.is_syncing(Set::Keys);
        let sync = &mut *self.sync;
        if sync.pusher.on_timeout(&mut self.store.cx(base), &mut sync.rng, is_transferring) {
            self.advance_push(base);
        }
    }

    fn advance<A: Address>(&mut self, base: &mut Membership<A>, direction: Direction) {
        match direction {
            Direction::TwoWay => self.advance_round(base),
            Direction::OneWay => self.advance_push(base),
        }
    }

    fn advance_push<A: Address>(&mut self, base: &mut Membership<A>) {
        let sync = &mut *self.sync;
        sync.pusher.advance(&mut self.store.cx(base), &mut sync.rng, &mut sync.gateway);
    }

    pub(super) fn advance_round<A: Address>(&mut self, base: &mut Membership<A>) {
        while let Some(event) = self.sync.advance(&mut self.store.cx(base)) {
            match event {
                RoundEvent::Swept(peer) => self.on_round_confirmed(base, peer, false),
                RoundEvent::Finished if !self.sync.state.is_stale() => {
                    self.replication.reconciler.end_catch_up();
                }
                RoundEvent::Finished | RoundEvent::Overdue(_) => {}
            }
        }
    }

    /// Handles a confirmation in the round, which makes the peer's earlier history pages safe to apply.
    fn on_round_confirmed<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        peer: NodeId,
        is_equal: bool,
    ) {
        let Some(Round { began, may_be_stale, .. }) = self.sync.round else { return };
        self.sync.state.extend_trust(trust_deadline(base.state.now, &base.state.config));
        if (is_equal || !may_be_stale)
            && let Some(pages) = self.sync.history.take_pages(&base.cx(), peer, began)
        {
            for page in &pages {
                self.learn_history(base, page);
            }
            self.sync.history.request_next_page(&mut self.store.cx(base));
        }
        self.sync.on_confirmed(&mut self.store.cx(base), peer, is_equal);
    }
}
