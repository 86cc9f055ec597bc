//! Members, their messages, and what became of each at each member.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_core::NodeId;
use serde::Serialize;

use super::members::{Members, Report};

/// The resolution of all times.
const STEP: Duration = Duration::from_millis(1);

/// What became of the messages, added up over all members but their publishers.
#[derive(Clone, Copy, Default, Serialize)]
pub(super) struct Outcomes {
    pub(super) messages: usize,
    pub(super) delivered: usize,
    pub(super) in_gaps: usize,
    /// Neither reported nor in a gap.
    pub(super) silent: usize,
}

pub(super) struct Run {
    pub(super) members: Members,
    nodes: usize,
    payload: Vec<u8>,
    pub(super) now: Duration,
    /// The time of each message, and by member whether that has yet to report it.
    messages: BTreeMap<(NodeId, u64), (Duration, Vec<bool>)>,
    pub(super) outcomes: Outcomes,
    /// The seconds that each delivery took.
    pub(super) delays: Vec<f64>,
    /// When member 0 first reported a message of another member, and when last.
    pub(super) arrivals: Option<(Duration, Duration)>,
}

impl Run {
    pub(super) fn new(members: Members, nodes: usize, bytes: usize) -> Self {
        Self {
            members,
            nodes,
            payload: vec![7; bytes],
            now: Duration::ZERO,
            messages: BTreeMap::new(),
            outcomes: Outcomes::default(),
            delays: Vec::new(),
            arrivals: None,
        }
    }

    /// Lets a member publish. A message that it refuses does not count.
    pub(super) fn publish(&mut self, member: usize) {
        let Some(name) = self.members.publish(member, &self.payload) else { return };
        self.messages.insert(name, (self.now, (0..self.nodes).map(|it| it != member).collect()));
        self.outcomes.messages += 1;
        self.outcomes.silent += self.nodes - 1;
    }

    pub(super) fn run_for(&mut self, time: Duration) {
        self.run_until(time, |_| false);
    }

    /// Runs until a condition holds. Returns how long that took, or `None` at the limit.
    pub(super) fn run_until(
        &mut self,
        limit: Duration,
        condition: impl Fn(&Self) -> bool,
    ) -> Option<Duration> {
        let begin = self.now;
        while !condition(self) {
            if self.now >= begin + limit {
                return None;
            }
            self.now += STEP;
            self.members.run_for(STEP).into_iter().for_each(|report| self.record_report(report));
        }
        Some(self.now - begin)
    }

    fn record_report(&mut self, Report { member, origin, numbers, is_gap }: Report) {
        let names = (origin, *numbers.start())..=(origin, *numbers.end());
        for (_, (at, owed)) in self.messages.range_mut(names) {
            if !std::mem::take(&mut owed[member]) {
                continue;
            }
            self.outcomes.silent -= 1;
            if is_gap {
                self.outcomes.in_gaps += 1;
                continue;
            }
            self.outcomes.delivered += 1;
            self.delays.push((self.now - *at).as_secs_f64());
            if member == 0 {
                self.arrivals.get_or_insert((self.now, self.now)).1 = self.now;
            }
        }
    }

    /// Does something that takes time. Returns the datagrams and the bytes that a member sent per second meanwhile.
    pub(super) fn traffic(&mut self, action: impl FnOnce(&mut Self)) -> [f64; 2] {
        let begin = self.now;
        let before = self.members.sent();
        action(self);
        let span = (self.now - begin).as_secs_f64();
        let after = self.members.sent();
        [0, 1].map(|kind| (after[kind] - before[kind]) as f64 / span / self.nodes as f64)
    }
}
