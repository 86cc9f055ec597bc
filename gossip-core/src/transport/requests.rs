//! Requests: bulk transfers and reliable messages, sent over the driver's streams.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;

use super::draft::{Content, DetectorDraft, Draft, KeysDraft, QueryDraft, RepairDraft, RumorDraft};
use super::slots::{SlotKind, Slots, Usage, size_class};
use crate::id::{ShortId, ShortIds};
use crate::member::{Slot, Table};
use crate::replica::Set;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::util::rng::Rng;
use crate::wire::keys::{HistoryPosition, PieceWant};
use crate::wire::{Channel, SealTag};
use crate::{
    Address, Config, ConnectionOutcome, Instant, NodeId, QuestionId, SendId, TrafficStats,
};

/// Number of further requests for one page, if its reply does not fit into a frame.
pub(crate) const MAX_RETRIES: u8 = u8::MAX;

/// Number of frames by which an encrypted request may fall behind a later one and still pass the replay window.
pub(crate) const REPLAY_WINDOW: u64 = 4_000;

/// Identifies a [`Request`] made by this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(u64);

/// A request for the driver to send over a stream.
///
/// Its frame is in the buffer passed to [`Node::poll_request`](crate::Node::poll_request).
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "a request that is not made fails at its deadline"]
pub struct Request<A> {
    /// The id to pass to [`Node::handle_reply`](crate::Node::handle_reply) or
    /// [`Node::handle_request_failed`](crate::Node::handle_request_failed).
    pub id: RequestId,
    /// The destination address.
    pub to: A,
    /// The time at which the node stops waiting for the reply.
    pub deadline: Instant,
}

/// What a connection pool needs to know about a [`Request`].
///
/// See [`Node::request_info`](crate::Node::request_info).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RequestInfo {
    /// The destination member.
    pub member: NodeId,
    /// Whether the failure detector made the request. A probe needs a new connection, because an open one does not show
    /// whether the member's host still accepts connections.
    pub is_probe: bool,
    /// When its caller stops waiting, if the node retries the request even after it was written. A driver may give up
    /// on a silent connection early, to leave time for that.
    pub retried_until: Option<Instant>,
}

impl RequestInfo {
    /// Returns the size class of a payload: 0 below 4 KiB, 1 below 32 KiB, 2 below 256 KiB, and otherwise 3.
    ///
    /// Each class has its own [limits](crate::Node::send_reliable). A driver that also gives it its own queues and
    /// connections keeps small payloads from waiting for large ones.
    #[must_use]
    pub fn size_class(len: usize) -> u8 {
        size_class(len)
    }
}

/// A call, a response or a reliable send of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum OperationId {
    Call(u32),
    Response(QuestionId),
    Send(SendId),
}

impl OperationId {
    pub(crate) fn is_send(self) -> bool {
        matches!(self, Self::Send(_))
    }
}

/// The purpose of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    /// A ping.
    Ping { nonce: u32 },
    /// A comparison of the versions from `first` to `last`. If they do not fit into a frame, the rest begins at `next`.
    Sync { set: Set, first: ShortId, last: ShortId, next: Option<ShortId>, retries_left: u8 },
    /// Delivery of these records.
    Records(Set, ShortIds),
    /// A download of keys whose values are too large for a datagram.
    Fetch(ShortIds),
    /// A download of a part of one such value.
    Part(PieceWant),
    /// A download of one page of a member's history.
    History(HistoryPosition),
    /// Delivery of a call that is too large for a datagram.
    Question(u32),
    /// Delivery of an answer that is too large for a datagram.
    Answer(QuestionId),
    /// Delivery of a payload to one generation of a member.
    Payload { id: SendId, target_tag: u32 },
}

impl RequestKind {
    /// Returns a comparison of all versions from `first` on.
    pub(crate) fn sync(set: Set, first: ShortId, retries_left: u8) -> Self {
        Self::Sync { set, first, last: ShortId(u32::MAX), next: None, retries_left }
    }

    pub(crate) fn is_probe(&self) -> bool {
        matches!(self, Self::Ping { .. })
    }

    /// Returns the application data that it carries.
    pub(crate) fn operation(&self) -> Option<OperationId> {
        match *self {
            Self::Question(id) => Some(OperationId::Call(id)),
            Self::Answer(id) => Some(OperationId::Response(id)),
            Self::Payload { id, .. } => Some(OperationId::Send(id)),
            _ => None,
        }
    }

    /// Takes the request's message for the member with this target tag.
    fn take_draft(&mut self, target_tag: u32) -> Draft {
        match self {
            &mut Self::Ping { nonce } => {
                Draft::Detector(DetectorDraft::Ping { nonce, target_tag, attach: None, ring: None })
            }
            &mut Self::Sync { set, first, last, .. } => {
                Draft::Repair(RepairDraft { set, content: Content::Range { first, last } })
            }
            Self::Records(set, items) => {
                Draft::Rumor(RumorDraft::Records(*set, core::mem::take(items)))
            }
            Self::Part(want) => Draft::Keys(KeysDraft::WantPieces(*want)),
            &mut Self::History(from) => Draft::Keys(KeysDraft::HistoryRequest { from }),
            Self::Fetch(keys) => {
                let items = core::mem::take(keys);
                Draft::Rumor(RumorDraft::Want { set: Set::Keys, items, padded: false })
            }
            &mut Self::Question(id) => Draft::Query(QueryDraft::Question { id }),
            Self::Answer(question) => Draft::Query(QueryDraft::Answer(*question)),
            &mut Self::Payload { id, .. } => Draft::Reliable(id),
        }
    }
}

/// A request that waits for its reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InFlight {
    pub(crate) to: NodeId,
    pub(crate) kind: RequestKind,
    pub(crate) deadline: Instant,
    /// What the driver has reported about its connection.
    pub(crate) connection: Option<ConnectionOutcome>,
    /// Whether the driver has reported that a retry would fail too.
    pub(crate) is_aborted: bool,
    /// Its authentication tag, to which that of the reply is bound.
    tag: SealTag,
    pub(crate) usage: Usage,
    slot: SlotKind,
    /// For application data, the time from its start until its caller stops waiting.
    pub(crate) awaited: Option<Range<Instant>>,
    /// The number of its frame among all frames of this node, once the driver has taken it.
    frame_number: Option<u64>,
}

impl InFlight {
    /// Returns whether the frame `number` would push this request out of the replay window.
    fn lags(&self, number: u64) -> bool {
        !self.kind.is_probe() && self.frame_number.is_some_and(|own| number >= own + REPLAY_WINDOW)
    }

    pub(crate) fn is_push(&self) -> bool {
        matches!(self.kind, RequestKind::Records(..))
    }

    /// Returns whether this compares the versions of a set.
    pub(crate) fn compares(&self, of: Set) -> bool {
        matches!(self.kind, RequestKind::Sync { set, .. } if set == of)
    }

    /// Returns whether an ack with this nonce acknowledges this request's payload or call.
    pub(crate) fn is_acked_by(&self, nonce: u32) -> bool {
        matches!(self.kind, RequestKind::Payload { target_tag: tag, .. } | RequestKind::Question(tag) if tag == nonce)
    }
}

/// A summary of the reply to a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Delivered {
    /// The length of the frame.
    pub(crate) bytes: usize,
    /// Whether it had records that were new to this node.
    pub(crate) is_progress: bool,
}

/// The requests of one node.
#[derive(Clone, Debug)]
pub(crate) struct Requests {
    in_flight: Deadlines<RequestId, InFlight>,
    pub(crate) slots: Slots,
    /// Requests that the driver has not taken yet.
    waiting: VecDeque<RequestId>,
    count: u64,
    send_count: u64,
    pub(crate) rng: Rng,
}

impl Requests {
    pub(crate) fn new(config: &Config, secret: HashKey, entropy: &[u8; 32]) -> Self {
        Self {
            in_flight: Deadlines::new(secret),
            slots: Slots::new(config.requests.max_in_flight),
            waiting: VecDeque::new(),
            count: 0,
            send_count: 0,
            rng: Rng::new(entropy, "requests"),
        }
    }

    pub(crate) fn next_send(&mut self) -> SendId {
        self.send_count += 1;
        SendId(self.send_count)
    }

    /// Starts a request. Returns `false` if requests are disabled or too many are in flight.
    pub(crate) fn start(
        &mut self,
        deadline: Instant,
        awaited: Option<Range<Instant>>,
        config: &Config,
        stats: &mut TrafficStats,
        usage: Usage,
        kind: RequestKind,
    ) -> bool {
        if !config.requests.enabled {
            return false;
        }
        let slot =
            if awaited.is_some() { self.slots.find(usage).ok() } else { self.slots.find_shared() };
        let Some(slot) = slot else {
            stats.requests_dropped += 1;
            return false;
        };
        self.slots.acquire(usage, slot);
        self.count += 1;
        let id = RequestId(self.count);
        let request = InFlight {
            to: usage.to,
            usage,
            kind,
            deadline,
            connection: None,
            is_aborted: false,
            tag: SealTag::default(),
            slot,
            awaited,
            frame_number: None,
        };
        self.in_flight.set(id, deadline, request);
        self.waiting.push_back(id);
        true
    }

    /// Takes the next request for the driver, with its receiver and its draft.
    ///
    /// An encrypted request waits while it could push an earlier one out of the receiver's replay window. The receiver
    /// would reject the earlier one, which not every release allows to be retried.
    pub(crate) fn take_next<A: Address>(
        &mut self,
        table: &Table<A>,
        frame_number: u64,
        is_encrypted: bool,
    ) -> Option<(Request<A>, NodeId, Draft)> {
        let mut blocked = Vec::new();
        if is_encrypted && !self.waiting.is_empty() {
            let lagging = self.in_flight.values().filter(|request| request.lags(frame_number));
            blocked.extend(lagging.map(|request| request.to));
        }
        let is_ready =
            |request: &InFlight| request.kind.is_probe() || !blocked.contains(&request.to);
        loop {
            let index =
                self.waiting.iter().position(|id| self.in_flight.get(id).is_some_and(is_ready))?;
            let id = self.waiting.remove(index)?;
            let request = self.in_flight.get_mut(&id)?;
            request.frame_number = Some(frame_number);
            let Some(Slot { member, .. }) = table.get(&request.to) else { continue };
            let draft = request.kind.take_draft(table.generation_tag(member));
            let to = member.claim.address.clone();
            let deadline = request.deadline;
            return Some((Request { id, to, deadline }, member.id, draft));
        }
    }

    /// Records the tag of a request's frame, and takes back the rest of a draft that did not fit. The rest follows
    /// the reply: frames that share a slow link would all time out together.
    pub(crate) fn on_sent(&mut self, id: RequestId, tag: SealTag, draft: Draft, has_rest: bool) {
        let Some(request) = self.in_flight.get_mut(&id) else { return };
        request.tag = tag;
        match (draft, &mut request.kind) {
            (
                Draft::Repair(RepairDraft { content: Content::Range { first, .. }, .. }),
                RequestKind::Sync { next, .. },
            ) if has_rest => *next = Some(first),
            (Draft::Rumor(RumorDraft::Records(_, items)), RequestKind::Records(_, rest))
                if has_rest =>
            {
                *rest = items;
            }
            _ => {}
        }
    }

    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.in_flight.next()
    }

    /// Takes a request that has had no reply in time.
    pub(crate) fn pop_expired(&mut self, now: Instant) -> Option<InFlight> {
        let (id, request) = self.in_flight.pop(now)?;
        self.release(id, &request);
        Some(request)
    }

    /// Takes the oldest request that matches.
    pub(crate) fn pop_matching(&mut self, matches: &dyn Fn(&InFlight) -> bool) -> Option<InFlight> {
        let all = self.in_flight.iter_with_deadlines();
        self.close(all.filter(|(.., request)| matches(request)).map(|(id, ..)| *id).min()?)
    }

    pub(crate) fn info(&self, id: RequestId) -> Option<RequestInfo> {
        let InFlight { to, kind, awaited, .. } = self.in_flight.get(&id)?;
        let retried_until = awaited.as_ref().map(|it| it.end);
        Some(RequestInfo { member: *to, is_probe: kind.is_probe(), retried_until })
    }

    /// Iterates over the purposes of the requests in flight.
    pub(crate) fn kinds(&self) -> impl Iterator<Item = &RequestKind> {
        self.in_flight.values().map(|request| &request.kind)
    }

    /// Returns the channel of the reply to a request, if that is in flight.
    pub(crate) fn channel_of_reply(&self, id: RequestId) -> Option<Channel> {
        self.in_flight.get(&id).map(|request| Channel::Reply(request.tag))
    }

    pub(crate) fn get_mut(&mut self, id: RequestId) -> Option<&mut InFlight> {
        self.in_flight.get_mut(&id)
    }

    /// Removes a request that is in flight.
    pub(crate) fn close(&mut self, id: RequestId) -> Option<InFlight> {
        let request = self.in_flight.remove(&id)?;
        self.release(id, &request);
        Some(request)
    }

    fn release(&mut self, id: RequestId, request: &InFlight) {
        self.slots.release(request.usage, request.slot);
        self.waiting.retain(|waiting| *waiting != id);
    }

    /// Drops all requests.
    pub(crate) fn clear(&mut self) {
        self.waiting.clear();
        while self.pop_expired(Instant::from_micros(u64::MAX)).is_some() {}
    }

    /// Returns whether a comparison of versions of a set is in flight, or a push of the records that it found.
    pub(crate) fn is_syncing(&self, of: Set) -> bool {
        self.kinds().any(|kind| match *kind {
            RequestKind::Sync { set, .. } => set == of,
            RequestKind::Records(set, _) => set == of && set == Set::Keys,
            _ => false,
        })
    }
}
