//! Sending from handlers. They bypass effects because they need the outcome or reply to a source.

use super::context::Context;
use super::detector::message::Ping;
use super::effect::Effect;
use crate::replica::Set;
use crate::transport::draft::{DetectorDraft, Draft, RumorDraft};
use crate::transport::outbox::Outgoing;
use crate::transport::requests::{InFlight, RequestKind};
use crate::transport::slots::{Traffic, Usage};
use crate::transport::source::{Reply, Source, Via};
use crate::{Address, Instant, NodeId};

impl<A: Address> Context<'_, A> {
    /// Queues a datagram to a member. Returns `false` if it is not sent.
    pub(crate) fn enqueue_to(&mut self, to: NodeId, draft: Draft) -> bool {
        let address = self.table.get(&to).map(|slot| slot.member.claim.address.clone());
        address.is_some_and(|address| self.enqueue(address, Some(to), draft))
    }

    /// Queues a datagram to an address. Returns `false` if it is not sent.
    pub(crate) fn enqueue(&mut self, to: A, member: Option<NodeId>, draft: Draft) -> bool {
        let out = Outgoing { to, member, max_len: usize::MAX, answered: None, draft };
        self.transport.outbox.push(self.now, self.table, &mut self.stats.traffic, out)
    }

    /// Resets the send backoff for a member's claimed address. Behind NAT, its datagrams come from another address, and
    /// so do not reset it.
    pub(crate) fn reset_backoff(&mut self, id: &NodeId) {
        if let Some(hash) = self.table.claimed_hash(id) {
            self.transport.outbox.unverified.on_heard(hash);
        }
    }

    /// Starts a request. Returns `false` if requests are disabled or too many are in flight.
    pub(crate) fn request(&mut self, to: NodeId, kind: RequestKind) -> bool {
        let timeout = match kind {
            RequestKind::Ping { .. } => self.timing.retry_interval(),
            _ => self.config.requests.timeout,
        };
        self.request_until(to, kind, self.now + timeout)
    }

    /// Starts a request with a deadline.
    pub(crate) fn request_until(
        &mut self,
        to: NodeId,
        kind: RequestKind,
        deadline: Instant,
    ) -> bool {
        let usage = Usage::new(to, Traffic::Protocol, 0);
        let stats = &mut self.stats.traffic;
        self.transport.requests.start(deadline, None, self.config, stats, usage, kind)
    }

    /// Fails the requests to a member that has died, except for probes. TCP backs off during an outage, so a send that
    /// outlasts the death needs a new connection.
    pub(super) fn fail_requests_to(&mut self, member: NodeId) {
        self.fail_requests(&|request| request.to == member && !request.kind.is_probe());
    }

    pub(crate) fn fail_requests(&mut self, matches: &dyn Fn(&InFlight) -> bool) {
        while let Some(request) = self.transport.requests.pop_matching(matches) {
            self.push(Effect::RequestFailed(request.into()));
        }
    }

    /// Sends a message back over the channel on which the source's message came.
    pub(crate) fn respond(&mut self, source: &Source<'_, A>, reply: &mut Reply, draft: Draft) {
        match source.via {
            Via::Datagram => {
                let max_len = reply.take_bytes(self.reserve(&draft));
                let to = source.address.clone();
                let member = source.member;
                let out =
                    Outgoing { to, member, max_len, answered: Some(source.protection), draft };
                self.transport.outbox.push(self.now, self.table, &mut self.stats.traffic, out);
            }
            Via::Request => reply.push(draft),
            // A reply can only be followed by another request.
            Via::Reply => {
                if let (Draft::Rumor(RumorDraft::Records(set, items)), Some(to)) =
                    (draft, source.member)
                    // Under congestion, the peer is already pulling the members that it lacks from elsewhere.
                    && (set == Set::Keys || !self.timing.is_congested())
                {
                    self.request(to, RequestKind::Records(set, items));
                }
            }
        }
    }

    /// Returns how much of the amplification limit a reply reserves, including encryption overhead. `None` means all of
    /// it.
    fn reserve(&self, draft: &Draft) -> Option<usize> {
        draft.reserve(self.table.proofs.is_some()).map(|bytes| bytes + self.transport.overhead)
    }

    /// Pings a source address to verify it, because replies to it are amplification-limited until then.
    pub(crate) fn ping_back(&mut self, id: &NodeId, source: &Source<'_, A>, reply: &mut Reply) {
        let table = self.table;
        let Some(slot) = table.get(id) else { return };
        let target_tag = table.generation_tag(&slot.member);
        let is_claimed = slot.member.claim.address == *source.address;
        let nonce =
            if is_claimed { table.cookie(id, 0) } else { table.source_cookie(source.address) };
        let ping = DetectorDraft::Ping { nonce, target_tag, attach: None, ring: Some(Ping::BACK) };
        let ping = Draft::Detector(ping);
        // An ack reserves most of the amplification limit, but usually has room for the ping.
        let is_spent = reply.bytes.is_some_and(|left| Some(left) < self.reserve(&ping));
        if is_spent && let Some(ping_back) = self.transport.outbox.ping_in_last_ack(source.address)
        {
            *ping_back = Some((nonce, target_tag));
        } else {
            self.respond(source, reply, ping);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;
    use crate::id::ShortIds;
    use crate::membership::testing::{World, source};

    #[test]
    fn congested_node_sends_no_request_with_members_that_a_reply_wants() {
        for (set, is_congested, requests) in
            [(Set::Members, false, 1), (Set::Members, true, 0), (Set::Keys, true, 1)]
        {
            let mut world = World::new(Config::lan(), 1);
            if is_congested {
                world.back_off(1);
            }
            let source = source(&world, Via::Reply);
            let draft = RumorDraft::Records(set, ShortIds::inline([source.sender]));
            world.cx().respond(&source, &mut Reply::default(), draft.into());
            assert_eq!(world.transport.requests.kinds().count(), requests);
        }
    }
}
