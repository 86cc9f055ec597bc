//! Requests for keys: the pages of a transfer, the anti-entropy that must wait for it, and single large values.

use super::{BULK_THRESHOLD, Page, Transfer};
use crate::id::ShortId;
use crate::keys::ReplicatedKeys;
use crate::member::Group;
use crate::membership::Membership;
use crate::membership::context::Context;
use crate::membership::repair::message::{RepairMessage, SyncEnd};
use crate::membership::replication::{begin_exchange, exchange_by_datagram};
use crate::replica::Set;
use crate::transport::draft::Content;
use crate::transport::requests::{Delivered, InFlight, MAX_RETRIES, RequestKind};
use crate::transport::source::{Reply, Source, Via};
use crate::{Address, NodeId, Status};

/// Number of large values that a node fetches at the same time.
const MAX_FETCHES: usize = 2;

impl ReplicatedKeys {
    /// Handles a message of anti-entropy, unless it is for the sweep or must wait for the transfer.
    pub(crate) fn on_repair_message<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        message: RepairMessage<'_>,
        source: &Source<'_, A>,
        reply: &mut Reply,
    ) {
        let is_datagram = source.via == Via::Datagram;
        if is_datagram && source.is_for_us && self.on_sweep_answer(base, source.member, &message) {
            return;
        }
        let is_roots = matches!(message, RepairMessage::Roots(_));
        if let Some(with) = source.member.filter(|_| is_roots && source.has_answered) {
            self.transfer.on_difference(with);
        }
        if (is_datagram || is_roots) && self.defers_keys_of(base, source.member) {
            return;
        }
        let answer =
            self.replication.on_message(&mut base.cx(), &self.store, message, source, reply);
        let Some(mut answer) = answer else { return };
        if let Content::Answer { records, wants, more } = &mut answer.content
            && self.declines_push(base, source.member, wants.len())
        {
            // `more` without a record ends the sender's sync, which would only list further keys.
            *more |= records.is_empty() && !wants.is_empty();
            wants.clear();
        }
        base.cx().respond(source, reply, answer.into());
    }

    /// Fetches a key from a member. Unless it `is_rumor`, it may be one of many that a transfer should bring.
    pub(crate) fn fetch<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        from: NodeId,
        key: ShortId,
        is_rumor: bool,
    ) {
        if !is_rumor && self.defers_keys_of(base, Some(from)) {
            return;
        }
        let requests = &base.state.transport.requests;
        let is_fetching = requests.kinds().any(|kind| *kind == RequestKind::Fetch(key));
        let fetches = requests.kinds().filter(|kind| matches!(kind, RequestKind::Fetch(_))).count();
        if self.pieces.requests_fail(base.state.now) {
            self.pieces.fetch(&mut base.cx(), from, key);
        } else if fetches < MAX_FETCHES
            && !is_fetching
            && base.cx().request(from, RequestKind::Fetch(key))
        {
            base.state.stats.keys.fetched += 1;
        } else if !is_rumor && !is_fetching {
            self.pull_keys(base, from);
        }
    }

    /// Begins to exchange all keys that differ with a member.
    pub(crate) fn begin_exchange<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        with: NodeId,
        prefer_request: bool,
    ) {
        let records = (Set::Keys, self.store.records.len());
        begin_exchange(&mut base.cx(), records, with, prefer_request, |cx| {
            self.transfer.pull(cx, with, !prefer_request)
        });
    }

    /// Handles the reply to a page.
    pub(crate) fn on_page_reply<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        request: &InFlight,
        end: Option<SyncEnd>,
        reply: Delivered,
    ) {
        let cx = &mut base.cx();
        let (first, retries_left) =
            self.replication.on_page_reply(cx, &self.store, request, end).unzip();
        self.transfer.on_reply(cx.now, cx.config, reply, first);
        if end.is_none() {
            self.transfer.on_declined(cx.now, cx.config);
        }
        self.transfer.request_page(cx, retries_left.unwrap_or(MAX_RETRIES));
    }

    /// Handles the failure of a page or a fetch. Datagrams take over if the transfer cannot continue.
    pub(crate) fn on_request_failed<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        request: &InFlight,
    ) {
        let cx = &mut base.cx();
        match request.kind {
            RequestKind::Sync { .. } => {
                self.transfer.on_failure(cx.now, cx.config);
                if !self.transfer.request_page(cx, MAX_RETRIES) {
                    exchange_by_datagram(cx, Set::Keys, request.to, ShortId(0));
                }
            }
            RequestKind::Fetch(key) => self.pieces.on_fetch_failed(cx, request.to, key),
            _ => {}
        }
    }

    /// Handles a member that has many keys which this node lacks. Returns whether this node will pull them.
    pub(crate) fn pull_keys<A: Address>(&mut self, base: &mut Membership<A>, from: NodeId) -> bool {
        if self.transfer.may_begin(base.state.now) {
            let is_begun = base.state.table.is_verified(&from)
                && self.transfer.pull(&mut base.cx(), from, true);
            base.state.stats.repair.syncs += u64::from(is_begun);
            return is_begun;
        }
        self.transfer.on_missing_keys();
        self.transfer.can_pull(base.state.now)
    }

    /// Returns whether the keys of a member must wait for an exclusive pass. Those of a leaving member cannot wait.
    pub(crate) fn defers_keys_of<A: Address>(
        &self,
        base: &Membership<A>,
        member: Option<NodeId>,
    ) -> bool {
        let source = self.transfer.exclusive_source(base.state.now);
        source.is_some_and(|source| base.state.table.is_live_in(&source, Group::Keys))
            && !self.is_leaving(base, member)
    }

    /// Handles a member that offers to push `count` keys by request. Returns whether this node pulls them instead.
    pub(crate) fn declines_push<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        member: Option<NodeId>,
        count: usize,
    ) -> bool {
        let staying = member.filter(|_| !self.is_leaving(base, member));
        self.defers_keys_of(base, member)
            || count >= BULK_THRESHOLD && staying.is_some_and(|member| self.pull_keys(base, member))
    }

    fn is_leaving<A: Address>(&self, base: &Membership<A>, member: Option<NodeId>) -> bool {
        member
            .and_then(|id| base.state.table.get(&id))
            .is_some_and(|slot| slot.status() == Status::Leaving)
    }
}

impl Transfer {
    /// Begins a pass, which is exclusive from the start if this node `lacks_keys`. Returns whether it begins.
    fn pull<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        source: NodeId,
        lacks_keys: bool,
    ) -> bool {
        self.begin(cx.now, cx.config, source, lacks_keys);
        self.request_page(cx, MAX_RETRIES)
    }

    /// Requests the current page, if there is one. Returns whether it is in flight.
    fn request_page<A: Address>(&mut self, cx: &mut Context<'_, A>, retries_left: u8) -> bool {
        while let Some(Page { source, first, last }) = self.page() {
            if cx.request(
                source,
                RequestKind::Sync { set: Set::Keys, first, last, next: None, retries_left },
            ) {
                return true;
            }
            self.on_failure(cx.now, cx.config);
        }
        false
    }
}
