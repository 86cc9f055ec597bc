//! Unit tests of broadcast, and their fixture.

mod age;
mod delegate;
mod heads;
mod order;
mod requests;
mod stability;
mod window;

use alloc::vec::Vec;

use super::*;
use crate::journal::draft::JournalDraft;
use crate::journal::message::heads::{AgedSequence, Head};
use crate::journal::message::{ContinuationCount, Fragment, Have, Span};
use crate::journal::topic::Order;
use crate::membership::effect::Effect;
use crate::membership::testing::{World, claim, id};
use crate::transport::draft::{BroadcastDraft, Draft};

/// A topic to which the node subscribes, and one to which it does not.
const TOPIC: Topic = Topic::from_short(7);
const OTHER: Topic = Topic::from_short(9);

/// How long a message waits for its predecessors.
const HOLD: Duration = Duration::from_secs(2);

/// The node under test, which is node 0 and knows nodes 1 to `peers`.
struct Bench {
    world: World,
    broadcast: Broadcast,
}

/// A report to the application.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Report {
    /// A payload, and its sequence number.
    Delivered(u64, Vec<u8>),
    Gap(u64, u64),
}

use self::Report::{Delivered, Gap};

impl Bench {
    fn new(peers: u32) -> Self {
        Self::with(Config::lan().with(|config| config.broadcast.hold = HOLD), peers)
    }

    fn with(config: Config, peers: u32) -> Self {
        let world = World::new(config, peers);
        let own = OriginName {
            short: world.table.local().short,
            generation_tag: world.table.local_tag(),
        };
        let mut broadcast = Broadcast::new(world.now, own, &world.config, HashKey::new(1, 2));
        broadcast.journal.subscribe(TOPIC);
        Self { world, broadcast }
    }

    /// Returns the name of a member in its current generation.
    fn name(&self, origin: u32) -> OriginName {
        let short = self.world.table.short(&id(origin));
        let incarnation = self.world.table.get(&id(origin)).unwrap().member.incarnation();
        OriginName { short, generation_tag: self.world.table.target_tag(&id(origin), incarnation) }
    }

    /// Returns a copy of a message from member 1, whose payload is its sequence number.
    fn copy(&self, sequence: u64) -> MessageCopy<'static> {
        const PAYLOADS: [&[u8]; 8] = [b"0", b"1", b"2", b"3", b"4", b"5", b"6", b"7"];
        MessageCopy {
            origin: self.name(1),
            sequence,
            predecessor: u64::from(sequence > 1),
            recent: sequence - 1,
            age: 0,
            hops: 1,
            order: Order::Fifo,
            topic: TOPIC,
            is_check_signed: false,
            fragment: None,
            is_batched: false,
            part: Part::Leaf,
            payload: PAYLOADS.get(sequence as usize).copied().unwrap_or_default(),
            continuation_count: ContinuationCount::default(),
        }
    }

    fn receive(&mut self, copy: MessageCopy<'_>) -> Outcome {
        self.receive_from(1, copy)
    }

    fn receive_from(&mut self, member: u32, copy: MessageCopy<'_>) -> Outcome {
        self.receive_from_sender(Some(id(member)), copy)
    }

    fn receive_from_sender(&mut self, sender: Option<NodeId>, copy: MessageCopy<'_>) -> Outcome {
        self.broadcast.on_copy(&mut self.world.cx(), &copy, sender)
    }

    fn receive_have(&mut self, member: u32, have: Have) -> Outcome {
        let (outcome, request) = self.broadcast.on_have(&mut self.world.cx(), have, id(member));
        self.send(member, request);
        outcome
    }

    fn send(&mut self, member: u32, request: Option<JournalDraft>) {
        if let Some(request) = request {
            self.world.cx().send(id(member), BroadcastDraft::Journal(request));
        }
    }

    /// Receives member 1's head from `member`. `last` and `old` are sequence numbers with ages in milliseconds.
    fn receive_head(&mut self, member: u32, last: (u64, u64), old: (u64, u64)) {
        let author = author(&self.world.table, self.name(1)).unwrap();
        self.receive_head_of(member, author.to_ref(), last, old);
    }

    fn receive_head_of(
        &mut self,
        member: u32,
        author: AuthorRef<'_>,
        last: (u64, u64),
        old: (u64, u64),
    ) {
        let [last, old] = [last, old].map(|(sequence, age)| AgedSequence {
            sequence,
            continuation_count: 0,
            age,
        });
        let name = name_of(&self.world.table, author).unwrap();
        let head = Head { author, last, old, is_dropped: true, proof: &[] };
        let (_, request) =
            self.broadcast.on_head(&mut self.world.cx(), name, &head, Some(id(member)));
        self.send(member, request);
    }

    /// Drains the sent requests, and returns the target and the holes of each.
    fn requests(&mut self) -> Vec<(NodeId, Vec<(u64, u64)>)> {
        let request = |(to, draft)| match draft {
            BroadcastDraft::Journal(JournalDraft::Request { spans, .. }) => {
                Some((to, spans.iter().map(|span| (span.first, span.last)).collect()))
            }
            _ => None,
        };
        self.sent().into_iter().filter_map(request).collect()
    }

    /// Returns the last number that the node has published.
    fn own_last(&self) -> u64 {
        self.broadcast.publisher.numbering.last
    }

    /// Drains the sent messages.
    fn sent(&mut self) -> Vec<(NodeId, BroadcastDraft)> {
        let sent = |effect| match effect {
            Effect::Send { to, draft: Draft::Broadcast(draft) } => Some((to, draft)),
            _ => None,
        };
        self.world.effects().into_iter().filter_map(sent).collect()
    }

    /// Receives a copy, and returns the messages that the node sends in response.
    fn sent_after(&mut self, copy: MessageCopy<'_>) -> Vec<(NodeId, BroadcastDraft)> {
        assert_eq!(self.receive(copy), Outcome::Accepted);
        self.sent()
    }

    /// Begins a new generation of a member.
    fn restart_member(&mut self, member: u32, nonce: u32) {
        let now = self.world.now;
        let mut claim = claim(member, 0);
        claim.incarnation.nonce = nonce;
        self.world.table.merge(now, id(member), &claim, None, Duration::ZERO);
    }

    /// Receives copies, and returns the resulting deliveries and gaps on the subscribed topic.
    fn reports<'a>(&mut self, copies: impl IntoIterator<Item = MessageCopy<'a>>) -> Vec<Report> {
        copies.into_iter().for_each(|copy| assert_eq!(self.receive(copy), Outcome::Accepted));
        self.take_reports()
    }

    fn take_reports(&mut self) -> Vec<Report> {
        let report = |event| match event {
            Event::Topic(TopicEvent::Published { topic: TOPIC, sequence, payload, .. }) => {
                Some(Delivered(sequence, payload))
            }
            Event::Topic(TopicEvent::Gap { topic: TOPIC, first, last, .. }) => {
                Some(Gap(first, last))
            }
            _ => None,
        };
        self.world.reported().into_iter().filter_map(report).collect()
    }

    /// Advances the clock, and fires each timer at its deadline.
    fn advance(&mut self, time: Duration) {
        let end = self.world.now + time;
        while let Some(at) = self.broadcast.next_timeout().filter(|at| *at <= end) {
            self.world.now = at;
            self.broadcast.on_timeout(&mut self.world.cx());
            assert!(self.broadcast.next_timeout().is_none_or(|next| next > at), "spins at {at:?}");
        }
        self.world.now = end;
    }
}

/// Returns a report of a message whose payload is its number.
fn delivered(sequence: u64) -> Report {
    Delivered(sequence, alloc::vec![b'0' + sequence as u8])
}
