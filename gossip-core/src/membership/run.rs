//! Runs the queued effects in order at the end of each input.

use super::Membership;
use super::effect::Effect;
use super::protocol::{Notice, Protocols};
use super::replication::begin_exchange;
use crate::id::ShortId;
use crate::replica::Set;
use crate::transport::draft::{DetectorDraft, Draft};
use crate::transport::requests::{MAX_RETRIES, RequestKind};
use crate::util::queue;
use crate::{Address, Event, LocalEvent, NodeId};

impl<A: Address> Membership<A> {
    /// Runs the queued effects. Every input and command ends with it.
    pub(crate) fn run_effects(&mut self, protocols: &mut Protocols<'_, A>) {
        if !self.state.is_stopped && self.claim.has_pending_meta() {
            let condition = self.condition();
            self.claim.claim_meta(&mut self.state, condition);
        }
        let generation = self.state.table.local_tag();
        if self.generation != generation {
            self.generation = generation;
            protocols.notify(self, Notice::NewGeneration);
        }
        if !self.state.is_stopped {
            for protocol in protocols.iter_mut() {
                protocol.flush(self);
            }
        }
        self.drain_effects(protocols);
        if !self.state.is_stopped {
            self.review_readiness();
            self.drain_effects(protocols);
        }
        if let Some(was_draining) = self.claim.is_draining()
            && was_draining != self.has_undelivered_data(protocols)
        {
            self.claim.set_draining(&mut self.state, !was_draining);
            self.drain_effects(protocols);
        }
    }

    fn drain_effects(&mut self, protocols: &mut Protocols<'_, A>) {
        while let Some(effect) = queue::pop(&mut self.state.effects) {
            self.run(protocols, effect);
        }
    }

    fn run(&mut self, protocols: &mut Protocols<'_, A>, effect: Effect<A>) {
        match effect {
            Effect::Send { to, draft } => {
                self.state.table.cache_slot(&to);
                self.cx().enqueue_to(to, draft);
            }
            Effect::SendTo { address, draft } => {
                self.cx().enqueue(address, None, draft);
            }
            Effect::Ping { to, nonce, attach, ring } => self.ping(to, nonce, attach, ring),
            Effect::Request { to, kind } => {
                self.cx().request(to, kind);
            }
            Effect::RequestFailed(request) => self.on_request_failed(protocols, &request),
            Effect::Exchange { set: Set::Members, with, prefer_request } => {
                let len = self.state.table.records.len();
                let sync = RequestKind::sync(Set::Members, ShortId(0), MAX_RETRIES);
                begin_exchange(&mut self.cx(), Set::Members, len, with, prefer_request, |cx| {
                    cx.request(with, sync)
                });
            }
            Effect::Exchange { with, prefer_request, .. } => {
                protocols.notify(self, Notice::Exchange { with, prefer_request });
            }
            Effect::Admitted { welcome, is_poll } => self.on_admitted(protocols, welcome, is_poll),
            Effect::Fetched { seed, is_complete } => self.startup.on_fetched(seed, is_complete),
            Effect::CatchUp { seed, stamp } => {
                self.replication.reconciler.catch_up(&self.state.cx());
                protocols.notify(self, Notice::Fetch { seed, stamp });
            }
            Effect::Accuse { id, accusation } => self.accuse(protocols, id, &accusation),
            Effect::ApplyVerdict { id, verdict } => self.apply_verdict(protocols, id, &verdict),
            Effect::PresumeDead { id, connection } => self.presume_dead(protocols, id, connection),
            Effect::Relist { id } => self.relist(protocols, id),
            Effect::Spread { id } => self.spread(id, 0, None),
            Effect::SpreadOwn => {
                self.replication.reconciler.on_change();
                self.spread(self.local_id(), 0, None);
            }
            Effect::Report(event) => {
                self.emit(Event::Detector(event));
            }
            Effect::Annotate { annotation, value } => {
                protocols.notify(self, Notice::Annotate { annotation, value: &value });
            }
            Effect::Annotated { id, annotation } => {
                protocols.notify(self, Notice::Annotated { id, annotation });
            }
            Effect::RestartLeaveTimeout => self.claim.restart_leave_timeout(&self.state),
            Effect::ChangeId { winner } => {
                if let Some(change_id) = self.claim.change_id() {
                    change_id(self, protocols, &winner);
                }
            }
            Effect::Stop => self.stop(protocols, false),
            Effect::Leave => {
                self.drain_effects(protocols);
                protocols.notify(self, Notice::Left);
                self.emit(Event::Local(LocalEvent::Left));
                self.stop(protocols, true);
            }
        }
    }

    fn ping(&mut self, to: NodeId, nonce: u32, attach: Option<NodeId>, ring: Option<u8>) {
        self.state.table.cache_slot(&to);
        if let Some(slot) = self.state.table.get(&to) {
            let target_tag = self.state.table.generation_tag(&slot.member);
            let address = slot.member.claim.address.clone();
            let ping = DetectorDraft::Ping { nonce, target_tag, attach, ring };
            self.cx().enqueue(address, Some(to), Draft::Detector(ping));
        }
    }
}
