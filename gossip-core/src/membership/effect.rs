//! Effects: all that a machine does to other machines and to the network. The node runs them at the end of each
//! input, in their order.

use core::mem::take;

use crate::member::Accusation;
use crate::node::Node;
use crate::replica::Set;
use crate::transport::draft::{DetectorDraft, Draft, InFlight, RequestKind};
use crate::util::queue;
use crate::wire::keys::Reading;
use crate::{Address, DetectorEvent, Event, LocalEvent, NodeId};

/// Something that a machine wants done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Effect<A> {
    /// Send a message to a member.
    Send { to: NodeId, draft: Draft },
    /// Send a message to an address.
    SendTo { address: A, draft: Draft },
    /// Ping a member, as its watcher in `ring` if there is one, with the record of `attach`.
    Ping { to: NodeId, nonce: u32, attach: Option<NodeId>, ring: Option<u8> },
    /// Make a request of a member.
    Request { to: NodeId, kind: RequestKind },
    /// Handle the failure of a request, which had no reply in time.
    RequestFailed(InFlight),
    /// Exchange all records that differ with a member, by request if datagrams are `in_doubt`.
    Exchange { set: Set, with: NodeId, in_doubt: bool },
    /// Compare all records with the cluster, whose member `seed` has admitted this node.
    CatchUp { seed: NodeId, stamp: Reading },
    /// Merge an accusation of this node.
    Accuse { id: NodeId, accusation: Accusation },
    /// Spread the record of a member once more, since others may have missed it.
    Spread { id: NodeId },
    /// Spread this node's own record, which has changed.
    SpreadOwn,
    /// Lower the local health: this node was accused.
    Accused,
    /// Report a finding of the detector, behind the accusations that it made before.
    Report(DetectorEvent),
    /// Announce the keys of the seal, since another member has to know them.
    Announce,
    /// Stop, since another process holds this node's id.
    Stop,
    /// Stop once the queued datagrams have left.
    Leave,
}

impl<A: Address> Node<A> {
    /// Runs the queued effects and computes the next deadline. Every input and command ends with
    /// it.
    #[inline(never)]
    pub(crate) fn run_effects(&mut self) {
        if self.claim.has_next_meta() && !self.stopped {
            let situation = self.situation();
            self.claim.claim_meta(&mut self.state, situation);
        }
        if self.state.store.renew(self.state.table.local_tag()) {
            self.on_keys_changed();
            self.sign_keys();
        }
        if !self.stopped {
            self.exchange_questions();
        }
        self.drain_effects();
        if let Some(was_waiting) = self.claim.is_waiting()
            && was_waiting != self.has_undelivered_data()
        {
            self.claim.set_waiting(&mut self.state, !was_waiting);
            self.drain_effects();
        }
        for machine in crate::node::machines!(self, mut) {
            machine.cache_timeout(&self.state);
        }
        self.next_deadline = self.compute_deadline();
    }

    /// Returns whether peers may lack messages or shared keys of this node, for which leaving waits.
    pub(crate) fn has_undelivered_data(&self) -> bool {
        !self.broadcast.is_heard() || self.convergence.is_handing_over()
    }

    fn drain_effects(&mut self) {
        while let Some(effect) = queue::pop(&mut self.state.effects) {
            self.run(effect);
        }
    }

    fn run(&mut self, effect: Effect<A>) {
        match effect {
            Effect::Send { to, draft } => {
                self.enqueue_to(to, draft);
            }
            Effect::SendTo { address, draft } => {
                self.enqueue(address, None, draft);
            }
            Effect::Ping { to, nonce, attach, ring } => self.ping(to, nonce, attach, ring),
            Effect::Request { to, kind } => {
                self.request(to, kind);
            }
            Effect::RequestFailed(request) => self.on_request_failed(request),
            Effect::Exchange { set, with, in_doubt } => self.begin_sync(set, with, in_doubt),
            Effect::CatchUp { seed, stamp } => {
                self.reconcilers.members.catch_up(&self.state.cx());
                self.reconcilers.keys.catch_up_if_different();
                self.on_reading(stamp);
                self.convergence.fall_behind(&self.state.cx(), stamp.0.map(|_| seed));
            }
            Effect::Accuse { id, accusation } => self.accuse(id, &accusation),
            Effect::Spread { id } => self.spread(id, 0, None),
            Effect::SpreadOwn => {
                self.reconcilers.members.on_change();
                self.spread(self.local().id, 0, None);
            }
            Effect::Accused => self.detector.on_accused(&self.state.cx()),
            Effect::Report(event) => {
                self.emit(Event::Detector(event));
            }
            Effect::Announce => self.write_announcement(),
            Effect::Stop => self.stop(),
            Effect::Leave => {
                self.drain_effects();
                let last = (take(&mut self.outbox), take(&mut self.broadcasts));
                self.report_handover();
                self.emit(Event::Local(LocalEvent::Left));
                self.stop();
                (self.outbox, self.broadcasts) = last;
            }
        }
    }

    fn ping(&mut self, to: NodeId, nonce: u32, attach: Option<NodeId>, ring: Option<u8>) {
        self.state.table.focus_on(&to);
        if let Some(slot) = self.state.table.get(&to) {
            let target_tag = self.state.table.target_tag(&to, slot.member.incarnation());
            let address = slot.member.claim.address.clone();
            let ping = DetectorDraft::Ping { nonce, target_tag, attach, ring };
            self.enqueue(address, Some(to), Draft::Detector(ping));
        }
    }
}
