//! Random runs that check the delivery invariant, which is the same for nodes and for swarms.

mod checker;
mod history;
mod nodes;
mod plan;

use std::time::Duration;

pub use checker::DeliveryCounts;
pub(crate) use history::{Gap, Report};
use history::{History, Sample};
pub use nodes::random_deliveries;
use plan::{Action, TICK};
pub(crate) use plan::{Change, Plan, TOPICS};

/// The time for which members keep a message.
const WINDOW: Duration = Duration::from_secs(30);

/// The time after its publication for which a message is certain to be retained.
const MIN_RETENTION: Duration = Duration::from_secs(25);

/// The longest time that members may take to find each other after the last fault. A node that was unreachable may
/// stay marked as dead for minutes.
const RECONNECT_TIMEOUT: Duration = Duration::from_mins(15);

/// The time from then until all messages and gaps must have been reported.
const QUIET_PERIOD: Duration = Duration::from_secs(90);

/// The members of a run, nodes or a swarm, and their network.
pub(crate) trait Members {
    /// Whether messages have topics, and events do not identify the generation, as on a node.
    const ARE_NODES: bool;

    /// Publishes in order. Returns the sequence number, unless the member refuses.
    fn publish(&mut self, member: usize, topic: usize, payload: &[u8]) -> Option<u64>;

    /// Begins or ends a fault.
    fn apply(&mut self, change: &Change);

    fn run_for(&mut self, time: Duration);

    /// Returns the reports since the last call, each with its member.
    fn take_reports(&mut self) -> Vec<(usize, Report)>;

    /// Returns whether a member's current process has topics.
    fn subscribes(&self, _member: usize) -> bool {
        true
    }

    /// Returns whether a member is a leaf of a swarm, which has no peers but its hubs.
    fn is_leaf(&self, _member: usize) -> bool {
        false
    }

    /// Returns whether a member runs, counts another one as a live peer, and is not cut off from it.
    fn is_connected(&self, member: usize, peer: usize) -> bool;
}

/// Carries out a plan, waits for the members to recover, and checks the invariant.
pub(crate) fn run<M: Members>(plan: &Plan, members: M) -> DeliveryCounts {
    let mut run =
        Run { members, history: History::new(plan.members, M::ARE_NODES), unreachable: None };
    for member in 0..plan.members {
        run.note_start(member);
    }
    for (at, action) in &plan.actions {
        run.run_to(*at);
        run.perform(action);
    }
    let limit = run.history.now + RECONNECT_TIMEOUT;
    while !run.are_subscribers_connected() {
        assert!(
            run.history.now < limit,
            "{plan}: the members did not reconnect: {:?}",
            run.groups()
        );
        run.run_to(run.history.now + Duration::from_secs(1));
    }
    run.run_to(run.history.now + QUIET_PERIOD);
    let result = checker::check(&run.history, plan.max_origins.is_some());
    result.unwrap_or_else(|violations| panic!("{plan}: {violations}"))
}

struct Run<M> {
    members: M,
    history: History,
    /// The node that advertises an unreachable address. In a swarm, its peers still reach a member behind a NAT.
    unreachable: Option<usize>,
}

impl<M: Members> Run<M> {
    fn run_to(&mut self, time: Duration) {
        while self.history.now < time {
            if self.history.wants_sample() {
                self.history.samples.push(self.sample());
            }
            self.members.run_for(TICK);
            self.history.now += TICK;
            self.collect_reports();
        }
    }

    fn perform(&mut self, action: &Action) {
        match *action {
            Action::Publish { member, topic, len } => {
                let topic = if M::ARE_NODES { topic } else { 0 };
                let payload = self.history.next_payload(len);
                if let Some(sequence) = self.members.publish(member, topic, &payload) {
                    self.history.on_published(member, topic, sequence, len);
                }
            }
            Action::Change(ref change) => {
                match *change {
                    Change::Restart(member) => self.history.on_restart(member),
                    Change::Reachable(member, is_reachable) if M::ARE_NODES => {
                        self.unreachable = (!is_reachable).then_some(member);
                    }
                    _ => {}
                }
                self.members.apply(change);
                if let Change::Restart(member) = *change {
                    self.note_start(member);
                }
            }
        }
        self.collect_reports();
    }

    fn note_start(&mut self, member: usize) {
        if !self.members.subscribes(member) {
            self.history.on_end(member);
        }
    }

    fn are_subscribers_connected(&self) -> bool {
        let groups = self.groups();
        let mut subscribers = (0..groups.len()).filter(|&member| self.members.subscribes(member));
        let Some(first) = subscribers.next() else { return true };
        subscribers.all(|member| groups[member] == first)
    }

    fn collect_reports(&mut self) {
        for (member, report) in self.members.take_reports() {
            self.history.on_report(member, report);
        }
    }

    fn sample(&self) -> Sample {
        let members = 0..self.history.current.len();
        let first_fetchable = members.map(|member| self.first_fetchable(member)).collect();
        Sample { groups: self.groups(), unreachable: self.unreachable, first_fetchable }
    }

    /// Returns the index of the first message that a member can fetch. A leaf catches up only from its hubs, and a hub
    /// has no message from before its own start.
    fn first_fetchable(&self, member: usize) -> usize {
        if !self.members.is_leaf(member) {
            return 0;
        }
        let History { current, processes, .. } = &self.history;
        let hubs = (0..current.len()).filter(|&hub| self.are_connected(member, hub));
        hubs.map(|hub| processes[current[hub]].first_expected).min().unwrap_or(0)
    }

    /// Returns whether two subscribers count each other as live peers, and are not cut off from each other.
    fn are_connected(&self, one: usize, other: usize) -> bool {
        let is_connected =
            |one, other| self.members.subscribes(one) && self.members.is_connected(one, other);
        is_connected(one, other) && is_connected(other, one)
    }

    /// Returns the connected component of each member, identified by the lowest index in it.
    fn groups(&self) -> Vec<usize> {
        let mut groups: Vec<usize> = (0..self.history.current.len()).collect();
        for one in 0..groups.len() {
            for other in 0..one {
                let low = groups[one].min(groups[other]);
                let high = groups[one].max(groups[other]);
                if low != high && self.are_connected(one, other) {
                    for group in &mut groups {
                        if *group == high {
                            *group = low;
                        }
                    }
                }
            }
        }
        groups
    }
}
