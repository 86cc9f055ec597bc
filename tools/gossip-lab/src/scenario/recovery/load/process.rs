//! The application on each member.

use std::collections::HashSet;
use std::ops::RangeInclusive;

use gossip_core::{Event, Instant, NodeId, QueryEvent, TopicEvent};
use gossip_sim::{App, Cx, Sim};

use crate::scenario::listener::{number, topic};

pub(super) struct Gap {
    pub(super) origin: NodeId,
    pub(super) sequences: RangeInclusive<u64>,
    pub(super) at: Instant,
}

/// Echoes calls, and records what one generation of a member receives.
pub(in super::super) struct Process {
    pub(super) started: Instant,
    /// The delivery time of each message, by its number.
    deliveries: Vec<Option<Instant>>,
    pub(super) gaps: Vec<Gap>,
    /// The numbers of the calls that have succeeded.
    pub(super) responses: HashSet<u32>,
    pub(super) is_candidate: bool,
}

impl Process {
    pub(in super::super) fn new(cx: &mut Cx<'_>) -> Self {
        cx.subscribe(topic());
        cx.accept_queries(topic());
        Self {
            started: cx.now(),
            deliveries: Vec::new(),
            gaps: Vec::new(),
            responses: HashSet::new(),
            is_candidate: false,
        }
    }

    /// Returns the process of a member, if it has been running since `time`.
    pub(super) fn running_since(sim: &Sim, member: usize, time: Instant) -> Option<&Self> {
        sim.app::<Self>(member).filter(|process| process.started <= time)
    }

    pub(super) fn delivered_at(&self, number: usize) -> Option<Instant> {
        *self.deliveries.get(number)?
    }
}

impl App for Process {
    fn on_event(&mut self, cx: &mut Cx<'_>, event: &Event<u32>) {
        match event {
            Event::Topic(TopicEvent::Published { payload, .. }) => {
                let Some(number) = number(payload).map(|it| it as usize) else { return };
                self.deliveries.resize(self.deliveries.len().max(number + 1), None);
                self.deliveries[number] = Some(cx.now());
            }
            &Event::Topic(TopicEvent::Gap { origin, first, last, .. }) => {
                self.gaps.push(Gap { origin, sequences: first..=last, at: cx.now() });
            }
            Event::Query(QueryEvent::Asked { question, payload, .. }) => {
                // The caller notices a missing response.
                let _ = cx.answer(*question, payload);
            }
            Event::Query(QueryEvent::Answered { payload, .. }) => {
                self.responses.extend(number(payload));
            }
            _ => {}
        }
    }
}

/// Returns a payload of `len` bytes that starts with the number of a message or call.
pub(super) fn payload(number: u32, len: usize) -> Vec<u8> {
    let mut payload = number.to_le_bytes().to_vec();
    payload.resize(len, 0);
    payload
}
