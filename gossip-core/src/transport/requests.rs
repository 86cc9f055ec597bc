//! Requests: bulk transfers and reliable messages, sent over the driver's streams.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use smallvec::SmallVec;

use super::draft::{
    Content, DetectorDraft, DirectDraft, Draft, QueryDraft, RepairDraft, RumorDraft,
};
use crate::id::{ShortId, ShortIds};
use crate::member::{Slot, Table};
use crate::replica::Set;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::wire::{Channel, SealTag};
use crate::{Address, Config, Instant, NodeId, QuestionId, SendId, TrafficStats};

/// Number of further requests for one page, if its reply does not fit into a frame.
pub(crate) const MAX_RETRIES: u8 = u8::MAX;

/// Number of requests to one member from which on those that can wait do so.
const MAX_PER_MEMBER: usize = 16;

/// Bytes of calls, or of answers, in flight to one member. One may be larger. More of them would share a slow link, and
/// time out together.
pub(crate) const MAX_BYTES_PER_MEMBER: usize = 1 << 20;

/// The limit that is blocking a call or a reliable send.
///
/// A driver can use it to skip the other operations in its backlog that the same limit blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Bottleneck {
    /// The limit for one topic on one member.
    Topic,
    /// The limit for one member, across all topics.
    Member,
    /// This node's limit across all members.
    Node,
}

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

/// The purpose of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    /// A ping.
    Ping { nonce: u32 },
    /// A comparison of the versions from `first` to `last`. If they do not fit into a frame, the rest begins at `next`.
    Sync { set: Set, first: ShortId, last: ShortId, next: Option<ShortId>, retries_left: u8 },
    /// Delivery of these records.
    Records(Set, ShortIds),
    /// The delivery of a key by its receiver, because its value is too large for a datagram.
    Fetch(ShortId),
    /// Delivery of a call that is too large for a datagram.
    Question(u32),
    /// Delivery of an answer that is too large for a datagram.
    Answer(QuestionId),
    /// Delivery of a payload.
    Payload { id: SendId, target_tag: u32, bytes: Vec<u8> },
}

impl RequestKind {
    /// Returns a comparison of all versions from `first` on.
    pub(crate) fn sync(set: Set, first: ShortId, retries_left: u8) -> Self {
        Self::Sync { set, first, last: ShortId(u32::MAX), next: None, retries_left }
    }

    pub(crate) fn is_application_data(&self) -> bool {
        matches!(self, Self::Payload { .. } | Self::Answer(_))
    }

    /// Returns whether both carry one question, or one answer.
    pub(crate) fn carries_the_same_as(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Question(one), Self::Question(other)) => one == other,
            (Self::Answer(one), Self::Answer(other)) => one == other,
            _ => false,
        }
    }

    /// Takes what the request has to say to the member with this target tag.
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
            Self::Fetch(key) => {
                let items = SmallVec::from_slice(&[*key]);
                Draft::Rumor(RumorDraft::Want { set: Set::Keys, items, padded: false })
            }
            &mut Self::Question(id) => Draft::Query(QueryDraft::Question { id }),
            Self::Answer(question) => Draft::Query(QueryDraft::Answer(*question)),
            Self::Payload { target_tag, bytes, .. } => {
                let (target_tag, bytes) = (*target_tag, core::mem::take(bytes));
                Draft::Direct(DirectDraft::Payload { target_tag, bytes, number: 0 })
            }
        }
    }
}

/// A request that waits for its reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InFlight {
    pub(crate) to: NodeId,
    pub(crate) kind: RequestKind,
    pub(crate) deadline: Instant,
    /// Whether the driver has reported that its connection was accepted.
    pub(crate) is_accepted: bool,
    /// Its authentication tag, to which that of the reply is bound.
    tag: SealTag,
}

impl InFlight {
    pub(crate) fn is_push(&self) -> bool {
        matches!(self.kind, RequestKind::Records(..))
    }

    /// Returns whether this compares the versions of a set.
    pub(crate) fn compares(&self, of: Set) -> bool {
        matches!(self.kind, RequestKind::Sync { set, .. } if set == of)
    }

    /// Returns whether an ack with this nonce acknowledges the payload or question of this request.
    pub(crate) fn is_acked_by(&self, nonce: u32) -> bool {
        matches!(self.kind, RequestKind::Payload { target_tag: tag, .. } | RequestKind::Question(tag) if tag == nonce)
    }
}

/// What the reply to a request has brought, besides its records.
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
    /// Requests that the driver has not taken yet.
    waiting: VecDeque<RequestId>,
    count: u64,
    send_count: u64,
}

impl Requests {
    pub(crate) fn new(secret: HashKey) -> Self {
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

    /// Starts a request. Returns `false` if requests are disabled or too many are in flight.
    pub(crate) fn start(
        &mut self,
        deadline: Instant,
        config: &Config,
        stats: &mut TrafficStats,
        to: NodeId,
        kind: RequestKind,
    ) -> bool {
        if !config.requests.enabled {
            return false;
        }
        if self.in_flight.len() >= config.requests.max_in_flight {
            stats.requests_dropped += 1;
            return false;
        }
        let tag = SealTag::default();
        self.count += 1;
        let id = RequestId(self.count);
        self.in_flight.set(id, deadline, InFlight { to, kind, deadline, is_accepted: false, tag });
        self.waiting.push_back(id);
        true
    }

    /// Returns what a request that can wait should wait for. It leaves room for other members, and for the protocol.
    pub(crate) fn bottleneck(&self, config: &Config, to: NodeId) -> Option<Bottleneck> {
        if 4 * self.in_flight.len() >= 3 * config.requests.max_in_flight {
            return Some(Bottleneck::Node);
        }
        let of_member = self.in_flight.values().filter(|request| request.to == to).count();
        (of_member >= MAX_PER_MEMBER).then_some(Bottleneck::Member)
    }

    /// Takes the next request for the driver, with its receiver and its draft.
    pub(crate) fn take_next<A: Address>(
        &mut self,
        table: &Table<A>,
    ) -> Option<(Request<A>, NodeId, Draft)> {
        while let Some(id) = self.waiting.pop_front() {
            let Some(request) = self.in_flight.get_mut(&id) else { continue };
            let Some(Slot { member, .. }) = table.get(&request.to) else { continue };
            let draft = request.kind.take_draft(table.target_tag(&member.id, member.incarnation()));
            let (to, deadline) = (member.claim.address.clone(), request.deadline);
            return Some((Request { id, to, deadline }, member.id, draft));
        }
        None
    }

    /// Notes the tag of a request's frame, and the rest of a draft that did not fit. The rest follows the reply: frames
    /// that share a slow link would all time out together.
    pub(crate) fn on_sent(&mut self, id: RequestId, tag: SealTag, rest: Option<Draft>) {
        let Some(request) = self.in_flight.get_mut(&id) else { return };
        request.tag = tag;
        match (rest, &mut request.kind) {
            (
                Some(Draft::Repair(RepairDraft { content: Content::Range { first, .. }, .. })),
                RequestKind::Sync { next, .. },
            ) => *next = Some(first),
            (Some(Draft::Rumor(RumorDraft::Records(_, items))), RequestKind::Records(_, rest)) => {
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
        self.cancel(id);
        Some(request)
    }

    /// Iterates over the purposes of the requests in flight.
    pub(crate) fn kinds(&self) -> impl Iterator<Item = &RequestKind> {
        self.in_flight.values().map(|request| &request.kind)
    }

    /// Returns the channel of the reply to a request, if that is in flight.
    pub(crate) fn channel_of_reply(&self, id: RequestId) -> Option<Channel> {
        self.in_flight.get(&id).map(|request| Channel::Reply(request.tag))
    }

    /// Returns a request that is in flight, if it is a ping.
    pub(crate) fn ping_mut(&mut self, id: RequestId) -> Option<&mut InFlight> {
        self.in_flight.get_mut(&id).filter(|it| matches!(it.kind, RequestKind::Ping { .. }))
    }

    /// Removes a request that is in flight.
    pub(crate) fn close(&mut self, id: RequestId) -> Option<InFlight> {
        self.cancel(id);
        self.in_flight.remove(&id)
    }

    fn cancel(&mut self, id: RequestId) {
        self.waiting.retain(|waiting| *waiting != id);
    }

    /// Drops all requests. Returns the ids of their payloads.
    pub(crate) fn clear(&mut self) -> Vec<SendId> {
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
        self.kinds().any(|kind| match *kind {
            RequestKind::Sync { set, .. } => set == of,
            RequestKind::Records(set, _) => set == of && set == Set::Keys,
            _ => false,
        })
    }
}
