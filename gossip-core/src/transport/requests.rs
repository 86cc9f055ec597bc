//! Requests: bulk, and messages that must not get lost, over the driver's reliable carrier.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use smallvec::SmallVec;

use super::draft::{
    Content, DetectorDraft, DirectDraft, Draft, InFlight, QueryDraft, RepairDraft, RequestKind,
    RumorDraft,
};
use crate::id::ShortId;
use crate::keys::transfer::Delivered;
use crate::membership::context::{Machine, State};
use crate::membership::effect::Effect;
use crate::membership::repair::message::SyncEnd;
use crate::node::Node;
use crate::replica::Set;
use crate::util::deadline::Deadlines;
use crate::util::hash::Key;
use crate::wire::{Carrier, SealTag, Writer};
use crate::{Address, Event, Instant, MessageEvent, NodeId, SendId};

/// Number of further requests for one page, if its reply does not fit into a frame.
pub(crate) const MAX_RETRIES: u8 = u8::MAX;

/// Number of large values that a node fetches at the same time.
const MAX_FETCHES: usize = 2;

/// Identifier of one request of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(u64);

/// A request to make. Its frame is in the buffer given to [`Node::poll_request`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "a request that is not made fails at its deadline"]
pub struct Request<A> {
    /// The identifier for [`Node::handle_reply`] and [`Node::handle_request_failed`].
    pub id: RequestId,
    /// The destination.
    pub to: A,
    /// When the node gives up waiting for the reply.
    pub deadline: Instant,
}

/// The requests of one node.
#[derive(Clone, Debug)]
pub(crate) struct Requests {
    in_flight: Deadlines<RequestId, InFlight>,
    /// Requests that the driver has not taken yet.
    waiting: VecDeque<RequestId>,
    count: u64,
    send_count: u64,
}

impl Requests {
    pub(crate) fn new(secret: Key) -> Self {
        Self {
            in_flight: Deadlines::new(secret),
            waiting: VecDeque::new(),
            count: 0,
            send_count: 0,
        }
    }

    pub(crate) fn next_send(&mut self) -> SendId {
        self.send_count += 1;
        SendId(self.send_count)
    }

    /// Returns the way of the reply to a request, if that is in flight.
    pub(crate) fn carrier_of_reply(&self, id: RequestId) -> Option<Carrier> {
        self.in_flight.get(&id).map(|request| Carrier::Reply(request.tag))
    }

    /// Takes a request out of flight.
    pub(crate) fn close(&mut self, id: RequestId) -> Option<InFlight> {
        self.cancel(id);
        self.in_flight.remove(&id)
    }

    fn cancel(&mut self, id: RequestId) {
        self.waiting.retain(|waiting| *waiting != id);
    }

    /// Drops all requests. Returns the ids of their payloads.
    pub(crate) fn clear(&mut self) -> SmallVec<[SendId; 4]> {
        self.waiting.clear();
        let end = Instant::from_micros(u64::MAX);
        let dropped = core::iter::from_fn(|| self.in_flight.pop(end));
        let payload = |(_, request): (RequestId, InFlight)| match request.kind {
            RequestKind::Payload { id, .. } => Some(id),
            _ => None,
        };
        dropped.filter_map(payload).collect()
    }

    /// Returns whether a comparison of versions of a set is in flight, or a push of the records that it found.
    pub(crate) fn is_syncing(&self, of: Set) -> bool {
        self.in_flight.values().any(|request| match request.kind {
            RequestKind::Sync { set, .. } => set == of,
            RequestKind::Records(set, _) => set == of && set == Set::Keys,
            _ => false,
        })
    }

    /// Returns whether this node may fetch a key: few fetches are in flight, and none of this key.
    fn may_fetch(&self, key: ShortId) -> bool {
        let is_fetch = |request: &&InFlight| matches!(request.kind, RequestKind::Fetch(_));
        self.in_flight.values().filter(is_fetch).count() < MAX_FETCHES && !self.is_fetching(key)
    }

    fn is_fetching(&self, key: ShortId) -> bool {
        self.in_flight.values().any(|request| request.kind == RequestKind::Fetch(key))
    }
}

impl<A: Address> Machine<A> for Requests {
    fn next_timeout(&self, _: &State<A>) -> Option<Instant> {
        self.in_flight.next()
    }

    fn on_timeout(&mut self, state: &mut State<A>) {
        while let Some((id, request)) = self.in_flight.pop(state.now) {
            self.cancel(id);
            state.cx().push(Effect::RequestFailed(request));
        }
    }

    // The driver knows the deadline.
    fn postpone(&mut self, _: &State<A>, _: Duration) {}
}

impl<A: Address> Node<A> {
    /// Starts a request. Returns `false` if requests are disabled or too many are in flight.
    pub(crate) fn request(&mut self, to: NodeId, kind: RequestKind) -> bool {
        let config = &self.state.config;
        if !config.requests.enabled {
            return false;
        }
        if self.requests.in_flight.len() >= config.requests.max_in_flight {
            self.state.stats.traffic.requests_dropped += 1;
            return false;
        }
        let timeout = match kind {
            RequestKind::Ping { .. } => config.detector.probe_interval,
            _ => config.requests.timeout,
        };
        let (deadline, tag) = (self.state.now + timeout, SealTag::default());
        self.requests.count += 1;
        let id = RequestId(self.requests.count);
        self.requests.in_flight.set(id, deadline, InFlight { to, kind, deadline, tag });
        self.requests.waiting.push_back(id);
        true
    }

    /// Begins to exchange all records that differ with a member: by request if datagrams are
    /// `in_doubt` or the versions do not fit into one page, unless another exchange is in flight.
    pub(crate) fn begin_sync(&mut self, set: Set, with: NodeId, in_doubt: bool) {
        let first = ShortId(0);
        let small = 8 * self.state.view(set).len() < self.state.config.datagram_budget / 2;
        let by_request = (in_doubt || !small) && !self.requests.is_syncing(set);
        let sync = RequestKind::Sync { set, first, next: None, retries_left: MAX_RETRIES };
        let requested = by_request
            && match set {
                Set::Members => self.request(with, sync),
                Set::Keys => self.begin_transfer(with, !in_doubt),
            };
        // A slow request means a slow carrier: datagrams may be sooner.
        let begun = requested || self.sync_by_datagram(set, with, first);
        self.state.stats.repair.syncs += u64::from(begun);
    }

    /// Begins an exchange by datagrams. Returns whether it begins.
    fn sync_by_datagram(&mut self, set: Set, with: NodeId, first: ShortId) -> bool {
        // The reply to a page can have a hundred times its bytes, so the receiver must have
        // verified this node.
        let slot = self.state.table.get(&with).filter(|slot| slot.is_verified());
        // One at a time: a page that waits for its pace should include what came in between.
        if slot.is_none() || self.background.iter().any(|out| out.draft.is_sync()) {
            return false;
        }
        let content = Content::Sync { first };
        self.enqueue_to(with, Draft::Repair(RepairDraft { set, content }))
    }

    /// Fetches a key from a member. Unless it `is_rumor`, it may be one of many that a transfer should bring.
    pub(crate) fn fetch(&mut self, from: NodeId, key: ShortId, is_rumor: bool) {
        if !is_rumor && self.defers_keys_of(Some(from)) {
            return;
        }
        if self.pieces.doubts_requests(self.state.now) {
            self.pieces.fetch(&mut self.state.cx(), from, key);
        } else if self.requests.may_fetch(key) && self.request(from, RequestKind::Fetch(key)) {
            self.state.stats.keys.fetched += 1;
        } else if !is_rumor && !self.requests.is_fetching(key) {
            self.pull_keys(from);
        }
    }

    /// Returns the next request to make, and writes its frame to `buf`, whose former content is
    /// lost.
    #[must_use = "a request that is not made fails at its deadline"]
    #[inline(never)]
    pub fn poll_request(&mut self, now: Instant, buf: &mut Vec<u8>) -> Option<Request<A>> {
        self.advance(now);
        while let Some(id) = self.requests.waiting.pop_front() {
            let Some(request) = self.requests.in_flight.get_mut(&id) else { continue };
            let (receiver, deadline) = (request.to, request.deadline);
            let Some(slot) = self.state.table.get(&receiver) else { continue };
            let to = slot.member.claim.address.clone();
            let incarnation = slot.member.incarnation();
            let mut draft = match &mut request.kind {
                RequestKind::Ping { nonce } => {
                    let target_tag = self.state.table.target_tag(&receiver, incarnation);
                    let nonce = *nonce;
                    let ping = DetectorDraft::Ping { nonce, target_tag, attach: None, ring: None };
                    Draft::Detector(ping)
                }
                RequestKind::Sync { set, first, .. } => {
                    let page = self.transfer.page().filter(|_| *set == Set::Keys);
                    let last = page.map_or(ShortId(u32::MAX), |page| page.last);
                    let content = Content::Range { first: *first, last };
                    Draft::Repair(RepairDraft { set: *set, content })
                }
                RequestKind::Records(set, items) => {
                    Draft::Rumor(RumorDraft::Records(*set, core::mem::take(items)))
                }
                RequestKind::Fetch(key) => {
                    let items = SmallVec::from_slice(&[*key]);
                    Draft::Rumor(RumorDraft::Want { set: Set::Keys, items, padded: false })
                }
                RequestKind::Answer(question) => Draft::Query(QueryDraft::Answer(*question)),
                RequestKind::Payload { target_tag, bytes, .. } => {
                    let (target_tag, bytes) = (*target_tag, core::mem::take(bytes));
                    Draft::Direct(DirectDraft::Payload { target_tag, bytes, number: 0 })
                }
            };
            let max_frame = self.state.config.requests.max_frame;
            let envelope = self.envelope(Some(receiver), None, Carrier::Request);
            let mut writer = Writer::frame(buf, max_frame, envelope, self.own_id);
            let more = self.encode(&mut writer, Some(receiver), &mut draft);
            let (len, sent) = writer.finish();
            let tag = self.close(buf, Carrier::Request);
            if let Some(request) = self.requests.in_flight.get_mut(&id) {
                request.tag = tag;
            }
            self.state.stats.traffic.requests_sent += 1;
            self.state.stats.traffic.frame_bytes_sent += len as u64;
            self.count_sent(&sent);
            if more {
                self.note_rest(&id, draft);
            }
            return Some(Request { id, to, deadline });
        }
        None
    }

    /// Keeps the rest of a draft that did not fit into a frame. It follows the reply: frames that
    /// share a slow link would all time out together.
    fn note_rest(&mut self, id: &RequestId, rest: Draft) {
        match (rest, self.requests.in_flight.get_mut(id).map(|request| &mut request.kind)) {
            (
                Draft::Repair(RepairDraft { content: Content::Range { first, .. }, .. }),
                Some(RequestKind::Sync { next, .. }),
            ) => *next = Some(first),
            (Draft::Rumor(RumorDraft::Records(_, items)), Some(RequestKind::Records(_, rest))) => {
                *rest = items;
            }
            _ => {}
        }
    }

    /// Handles the end of a reply: whether it acknowledged the payload, and the end of the page.
    pub(crate) fn on_replied(
        &mut self,
        request: InFlight,
        taken: bool,
        end: Option<(Set, SyncEnd)>,
        delivered: Delivered,
    ) {
        match (request.kind, end) {
            (RequestKind::Payload { id, .. }, _) if taken => {
                self.emit(Event::Message(MessageEvent::Delivered { id }));
            }
            (RequestKind::Payload { id, .. }, _) => {
                self.emit(Event::Message(MessageEvent::Failed { id }));
            }
            (RequestKind::Records(set, rest), _) if !rest.is_empty() => {
                self.request(request.to, RequestKind::Records(set, rest));
            }
            (RequestKind::Sync { set, first, next, retries_left }, end) => {
                let end = end.filter(|(of, _)| *of == set).map(|(_, end)| end);
                if let Some(end) = end {
                    self.on_digest(set, request.to, end.digest);
                }
                let following = if end.is_some_and(|end| end.more) && retries_left > 0 {
                    Some((first, retries_left - 1))
                } else {
                    next.map(|first| (first, MAX_RETRIES))
                };
                if set == Set::Keys {
                    self.on_page_delivered(delivered, following, end.is_none());
                } else if let Some((first, retries_left)) = end.and(following) {
                    let sync = RequestKind::Sync { set, first, next: None, retries_left };
                    self.request(request.to, sync);
                }
            }
            _ => {}
        }
    }

    /// Handles the failure of a request.
    pub(crate) fn on_request_failed(&mut self, request: InFlight) {
        self.state.stats.traffic.requests_failed += 1;
        match request.kind {
            RequestKind::Payload { id, .. } => {
                self.emit(Event::Message(MessageEvent::Failed { id }));
            }
            RequestKind::Sync { set: Set::Keys, .. } => {
                if !self.on_page_failed() {
                    self.sync_by_datagram(Set::Keys, request.to, ShortId(0));
                }
            }
            RequestKind::Sync { set, first, .. } => {
                self.sync_by_datagram(set, request.to, first);
            }
            RequestKind::Fetch(key) => {
                self.pieces.on_fetch_failed(&mut self.state.cx(), request.to, key);
            }
            RequestKind::Ping { .. } | RequestKind::Records(..) | RequestKind::Answer(_) => {}
        }
    }
}
