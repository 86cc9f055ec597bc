//! Barriers, hand-over, and the answers that move a round on.

use super::round::Step;
use super::{Barrier, Freshness, Handover, busy};
use crate::keys::message::{HistoryPage, KeyRecord};
use crate::keys::store::Holder;
use crate::membership::repair::message::Message as RepairMessage;
use crate::node::Node;
use crate::replica::Set;
use crate::{Address, Event, Instant, KeyEvent, NodeId, Status};

impl<A: Address> Node<A> {
    /// Begins to exchange keys with three peers, or with all in a smaller cluster. Once
    /// [`Keys::has_passed`](crate::Keys::has_passed) the barrier, they have what this node wrote before the call, and
    /// this node has what they had then, or later values. That takes a few RTTs, however busy the writers are.
    ///
    /// If one peer has confirmed, the others are skipped after some seconds without an answer or without room for keys.
    pub fn keys_barrier(&mut self, now: Instant) -> Barrier {
        self.advance(now);
        let convergence = &mut *self.convergence;
        let is_queued = convergence.round.is_some() && convergence.covered > convergence.passed;
        convergence.set.0 += 1;
        if !self.stopped && !is_queued && convergence.handover.is_none() {
            convergence.begin_round(&self.state.cx());
            self.advance_round();
        }
        self.run_effects();
        self.convergence.set
    }

    pub(crate) fn has_passed(&self, barrier: Barrier) -> bool {
        let is_passed = barrier <= self.convergence.passed && self.convergence.seed.is_none();
        is_passed || self.live_peer_count() == 0
    }

    /// Returns whether peers have the writes of this node, and this node had their keys lately.
    pub(crate) fn are_keys_settled(&self) -> bool {
        let is_confirmed = matches!(
            self.convergence.freshness,
            Freshness::Busy { trusted_until, is_confirmed: true } if self.state.now < trusted_until
        );
        (is_confirmed || self.are_keys_quiet()) && self.convergence.seed.is_none()
    }

    /// Returns whether this node had the keys of its peers lately, and has their history.
    pub(crate) fn is_caught_up(&self) -> bool {
        let convergence = &*self.convergence;
        let is_trusted = match convergence.freshness {
            Freshness::Behind => false,
            Freshness::Quiet => true,
            Freshness::Busy { trusted_until, .. } => self.state.now < trusted_until,
        };
        let is_waiting = convergence.seed.is_some() || convergence.history.is_first();
        (is_trusted || self.do_digests_agree()) && !is_waiting
    }

    fn are_keys_quiet(&self) -> bool {
        self.rumors.keys.is_idle() && self.do_digests_agree()
    }

    fn do_digests_agree(&self) -> bool {
        self.reconcilers.keys.is_settled(self.live_peer_count())
    }

    /// Notes any change of the keys.
    pub(crate) fn on_keys_changed(&mut self) {
        self.reconcilers.keys.on_change();
        self.convergence.doubt(self.state.now, &self.state.config);
    }

    /// Notes a write of the application. A node that is leaving hands a shared key over, too.
    pub(crate) fn on_key_written(&mut self, is_shared: bool) {
        self.convergence.on_write();
        if is_shared && self.claim.is_waiting().is_some() {
            self.hand_over();
        }
    }

    /// Begins to hand the shared keys over to a peer that stays.
    pub(crate) fn hand_over(&mut self) {
        if self.state.store.shared != 0 {
            self.convergence.handover = Some(Handover::Running);
            self.convergence.begin_round(&self.state.cx());
            self.advance_round();
        }
    }

    /// Reports that this node stops with shared keys that a peer may lack. The last member of a cluster has no peer.
    pub(crate) fn report_handover(&mut self) {
        let is_missed = match self.convergence.handover {
            Some(Handover::Running) => true,
            Some(Handover::Impossible) => self.members().any(|it| it.status() == Status::Dead),
            Some(Handover::Confirmed) | None => false,
        };
        if is_missed {
            self.emit(Event::Key(KeyEvent::NotHandedOver));
        }
    }

    /// Handles the digest of a peer's keys in a ping or ack.
    pub(crate) fn on_keys_contact(&mut self, with: NodeId, digest: u32) {
        if digest != self.state.store.records.digest() {
            return self.convergence.doubt(self.state.now, &self.state.config);
        }
        self.convergence.on_confirmed(&mut self.state.cx(), with, true);
        if self.do_digests_agree() {
            self.convergence.on_agreement(self.state.now);
            if self.convergence.seed.is_none() {
                self.reconcilers.keys.end_catch_up();
            }
        }
        self.review_quarantine(with);
    }

    /// Handles an ack if it answers a ping of the round, and returns whether it does.
    pub(crate) fn on_round_ack(&mut self, from: Option<NodeId>, nonce: u32, digest: u32) -> bool {
        let round = self.convergence.round.as_ref();
        let is_asked =
            |from: &NodeId| round.is_some_and(|it| it.nonce(&self.state.table, from) == nonce);
        let Some(from) = from.filter(is_asked) else { return false };
        let is_equal = digest == self.state.store.records.digest();
        if let Some(round) = &mut self.convergence.round {
            round.on_ack(&self.state.cx(), from, is_equal);
        }
        if is_equal {
            self.on_round_confirmed(from, true);
        }
        self.advance_round();
        true
    }

    /// Handles an anti-entropy message if it answers the sweep, and returns whether it does.
    pub(crate) fn on_sweep_answer(
        &mut self,
        from: Option<NodeId>,
        message: &RepairMessage<'_>,
    ) -> bool {
        let Some(sweep) = self.convergence.sweep_with(from) else { return false };
        let is_progress = match message {
            RepairMessage::Digests(digests) => {
                sweep.on_digests(&self.state.store, digests).then_some(true)
            }
            RepairMessage::Sync(list) => sweep.on_list(&mut self.state.cx(), *list),
            RepairMessage::Roots(_) | RepairMessage::SyncEnd(_) => None,
        };
        if is_progress == Some(true) {
            self.on_sweep_progress();
        }
        is_progress.is_some()
    }

    /// Shows the sweep a record that the store has handled.
    pub(crate) fn on_swept_record(
        &mut self,
        from: Option<NodeId>,
        holder: Holder,
        record: &KeyRecord<'_>,
    ) {
        let sweep = self.convergence.sweep_with(from);
        if sweep.is_some_and(|sweep| sweep.on_record(&self.state.store, holder, record)) {
            self.on_sweep_progress();
        }
    }

    fn on_sweep_progress(&mut self) {
        if let Some(round) = &mut self.convergence.round {
            round.timeouts = 0;
        }
        self.advance_round();
    }

    /// Handles a page of a peer's history.
    pub(crate) fn on_history_page(&mut self, from: NodeId, page: &HistoryPage<'_>) {
        let is_equal = page.keys == self.state.store.records.fingerprint();
        if is_equal {
            self.learn_history(page.extracts);
        }
        let convergence = &mut *self.convergence;
        convergence.history.on_page(&mut self.state.cx(), from, page, is_equal);
        if let Some((_, ready)) = convergence.history.awaited() {
            convergence.schedule(ready);
        }
    }

    /// Handles the timeout of the round, or the time for the next one.
    pub(crate) fn converge(&mut self) {
        if self.convergence.due.is_none_or(|due| due > self.state.now) {
            return;
        }
        let (is_quiet, is_syncing) = (self.are_keys_quiet(), self.requests.is_syncing(Set::Keys));
        if self.convergence.on_due(&mut self.state.cx(), is_quiet, is_syncing) {
            self.advance_round();
        }
    }

    fn advance_round(&mut self) {
        while let Some(step) = self.convergence.advance(&mut self.state.cx()) {
            match step {
                Step::Swept(peer) => {
                    self.on_round_confirmed(peer, false);
                    self.review_quarantine(peer);
                }
                Step::Finished if self.convergence.freshness != Freshness::Behind => {
                    self.reconcilers.keys.end_catch_up();
                }
                Step::Finished | Step::Overdue(_) => {}
            }
        }
    }

    /// Notes that this node has all keys that a peer had when the round began, so it may learn its earlier history.
    fn on_round_confirmed(&mut self, peer: NodeId, is_equal: bool) {
        let Some(began) = self.convergence.round.as_ref().map(|round| round.began) else { return };
        if let Freshness::Busy { is_confirmed, .. } = self.convergence.freshness {
            self.convergence.freshness = busy(self.state.now, &self.state.config, is_confirmed);
        }
        if self.convergence.handover.is_none()
            && let Some(pages) = self.convergence.history.take_pages(&self.state.cx(), peer, began)
        {
            pages.iter().for_each(|page| self.learn_history(page));
            self.convergence.history.proceed(&mut self.state.cx());
        }
        self.convergence.on_confirmed(&mut self.state.cx(), peer, is_equal);
    }
}
