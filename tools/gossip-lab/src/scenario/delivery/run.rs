//! Tracks the outcome of each message at each member.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_core::NodeId;
use serde::Serialize;

use super::members::{Members, Report};

/// The resolution of all times.
const STEP: Duration = Duration::from_millis(1);

/// The outcomes of all messages, summed over all members except their publishers.
#[derive(Clone, Copy, Default, Serialize)]
pub(super) struct Outcomes {
    pub(super) messages: usize,
    pub(super) delivered: usize,
    pub(super) in_gaps: usize,
    /// Neither delivered nor reported as a gap.
    pub(super) silent: usize,
}

pub(super) struct Run {
    pub(super) members: Members,
    nodes: usize,
    payload: Vec<u8>,
    pub(super) now: Duration,
    /// When each message was published, and which members have yet to report it.
    messages: BTreeMap<(NodeId, u64), (Duration, Vec<bool>)>,
    pub(super) outcomes: Outcomes,
    /// The seconds that each delivery took.
    pub(super) delays: Vec<f64>,
    /// When member 0 received its first and its last message from another member.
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

    /// Publishes from a member. A rejected message does not count.
    pub(super) fn publish(&mut self, member: usize) {
        let Some(id) = self.members.publish(member, &self.payload) else { return };
        self.messages.insert(id, (self.now, (0..self.nodes).map(|it| it != member).collect()));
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
            for report in self.members.run_for(STEP) {
                self.record_report(report);
            }
        }
        Some(self.now - begin)
    }

    fn record_report(&mut self, Report { member, origin, numbers, is_gap }: Report) {
        let ids = (origin, *numbers.start())..=(origin, *numbers.end());
        for (_, (at, is_pending)) in self.messages.range_mut(ids) {
            if !is_pending[member] {
                continue;
            }
            is_pending[member] = false;
            self.outcomes.silent -= 1;
            if is_gap {
                self.outcomes.in_gaps += 1;
                continue;
            }
            self.outcomes.delivered += 1;
            self.delays.push((self.now - *at).as_secs_f64());
            if member == 0 {
                let first = self.arrivals.map_or(self.now, |(first, _)| first);
                self.arrivals = Some((first, self.now));
            }
        }
    }

    /// Runs `action`. Returns the datagrams and the bytes per member and second that were sent meanwhile.
    pub(super) fn traffic(&mut self, action: impl FnOnce(&mut Self)) -> [f64; 2] {
        let begin = self.now;
        let before = self.members.sent();
        action(self);
        let span = (self.now - begin).as_secs_f64();
        let after = self.members.sent();
        [0, 1].map(|kind| (after[kind] - before[kind]) as f64 / span / self.nodes as f64)
    }
}
