//! The invariants of what applications receive.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use gossip_core::swarm::{Event, Message, Swarm, Ticket, Verdict};
use gossip_core::{NodeId, Order};

use crate::swarm::Net;

/// More origins than a run has.
pub(super) const ALL_ORIGINS: u32 = 4_096;

/// An event queue that a single call can overflow.
pub(super) const FEW_EVENTS: usize = 16;

/// An id and its generation.
type Origin = (NodeId, u32);

/// What one member has received from one origin.
#[derive(Default)]
struct Stream {
    reported: BTreeSet<u64>,
    last_ordered: Option<u64>,
    /// The gaps, and the messages that the application has refused.
    excused: Vec<RangeInclusive<u64>>,
    accepted: BTreeSet<Vec<u8>>,
}

pub(super) struct History {
    ids: Vec<NodeId>,
    validates: bool,
    /// Whether nobody can publish in the name of a member.
    is_authentic: bool,
    /// Whether members have room to remember all origins.
    remembers: bool,
    /// For each member, whether it may skip a message without a gap: it has restarted, lagged or forgotten publishers,
    /// or the run has an attacker.
    may_skip: Vec<bool>,
    published: BTreeMap<(Origin, u64), (Order, Vec<u8>)>,
    streams: BTreeMap<(usize, Origin), Stream>,
    pub(super) tickets: Vec<(usize, Ticket, Message)>,
}

impl History {
    pub(super) fn new(net: &Net, has_liar: bool) -> Self {
        let config = net.members[0].config();
        Self {
            ids: net.members.iter().map(Swarm::id).collect(),
            validates: config.judge,
            is_authentic: !has_liar || net.security.is_signed,
            remembers: config.broadcast.max_origins == ALL_ORIGINS,
            // A short queue may drop a gap, and reports the lag only after the next message.
            may_skip: vec![has_liar || config.queues.max_events == FEW_EVENTS; net.members.len()],
            published: BTreeMap::new(),
            streams: BTreeMap::new(),
            tickets: Vec::new(),
        }
    }

    pub(super) fn on_published(
        &mut self,
        by: &Swarm<u32>,
        sequence: u64,
        order: Order,
        payload: Vec<u8>,
    ) {
        let origin = (by.id(), by.life());
        assert!(sequence == 1 || self.published.contains_key(&(origin, sequence - 1)));
        assert_eq!(self.published.insert((origin, sequence), (order, payload)), None);
    }

    pub(super) fn on_restart(&mut self, member: usize) {
        self.may_skip[member] = true;
        self.streams.retain(|(other, _), _| *other != member);
    }

    /// Records the validation result for the ticket at an index.
    pub(super) fn on_validated(&mut self, index: usize, verdict: Verdict) {
        let (member, _, message) = &self.tickets[index];
        let stream = self.streams.entry((*member, (message.origin, message.life))).or_default();
        if verdict == Verdict::Accept {
            stream.accepted.insert(message.payload.clone());
        } else {
            stream.excused.push(message.sequence..=message.sequence);
        }
    }

    pub(super) fn on_event(&mut self, member: usize, event: Event<u32>) {
        match event {
            Event::Message(message) => self.on_message(member, &message),
            Event::Pending { ticket, message } => {
                assert!(self.validates);
                self.authenticate(&message);
                self.tickets.push((member, ticket, message));
            }
            Event::Gap { origin, first: 0, last: 0, .. } if origin == self.ids[member] => {
                self.may_skip[member] = true;
            }
            Event::Gap { origin, life, first, last } => {
                assert!((1..=last).contains(&first), "a gap from {first} to {last}");
                self.streams
                    .entry((member, (origin, life)))
                    .or_default()
                    .excused
                    .push(first..=last);
            }
            Event::Lagged { .. } => self.may_skip[member] = true,
            _ => {}
        }
    }

    /// Asserts that a message was published, and returns its order. Returns `None` if it may be forged.
    fn authenticate(&self, message: &Message) -> Option<Order> {
        if !self.is_authentic || !self.ids.contains(&message.origin) {
            return None;
        }
        match self.published.get(&((message.origin, message.life), message.sequence)) {
            Some((order, payload)) if *payload == message.payload => Some(*order),
            _ => panic!("nobody has published {message:?}"),
        }
    }

    fn on_message(&mut self, member: usize, message: &Message) {
        let order = self.authenticate(message);
        let sequence = message.sequence;
        let stream = self.streams.entry((member, (message.origin, message.life))).or_default();
        if self.validates && message.origin != self.ids[member] {
            assert!(stream.accepted.contains(&message.payload), "not accepted: {message:?}");
        }
        let Some(order) = order else { return };
        if !self.remembers {
            return;
        }
        assert!(stream.reported.insert(sequence), "twice at {member}: {message:?}");
        assert!(stream.last_ordered < Some(sequence), "out of order at {member}: {message:?}");
        if order == Order::Fifo
            && let Some(last) = stream.last_ordered.replace(sequence)
            && !self.may_skip[member]
        {
            let skipped = (last..sequence).find(|number| {
                !stream.reported.contains(number)
                    && !stream.excused.iter().any(|gap| gap.contains(number))
            });
            assert_eq!(skipped, None, "no gap at {member} before {message:?}");
        }
    }
}
