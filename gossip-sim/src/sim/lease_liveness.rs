//! The invariants that a member that reaches a quorum keeps its leases, and gets its turn.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_core::Instant;
use gossip_core::lease::LeaseEvent;

use super::Sim;
use crate::host::Host;

/// How often the views of the nodes are sampled. A fault triggers a sample immediately.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);

/// Number of turns that one member may take while another waits.
const MAX_OVERTAKES: usize = 2;

pub(super) struct LeaseLiveness {
    pub(super) sample_at: Instant,
    max_rtt: Duration,
    /// Since when a node has been undisturbed, and its disturbances until then.
    undisturbed: BTreeMap<usize, (Instant, Disturbances)>,
    /// When each node has recently acquired each lease.
    turns: BTreeMap<(String, usize), Vec<Instant>>,
}

/// What changes when a host restarts, pauses or has its clock set.
#[derive(Clone, Copy, PartialEq)]
struct Disturbances {
    generation: u32,
    pauses: u64,
    clock_offset: i64,
}

impl Disturbances {
    fn of(host: &Host) -> Self {
        Self {
            generation: host.generation,
            pauses: host.pauses,
            clock_offset: host.wall_clock.ahead,
        }
    }
}

/// Leases: check survival and fairness.
impl Sim {
    /// Checks from now on that an undisturbed member keeps its leases, and that no other member acquires a lease more
    /// than twice while it waits. Neither the application's load nor the faults of other members are an excuse.
    ///
    /// A member is undisturbed if for two lease durations it has had no pause and no clock step, and
    /// [clear paths](Self::forbid_false_deaths) to a quorum of active voters that it lists as live. A wait counts
    /// from `max_rtt` after its start. That must be the network's greatest RTT, and at most an eighth of the duration.
    ///
    /// # Panics
    ///
    /// The simulation panics at the first violation, with the seed.
    pub fn check_lease_liveness(&mut self, max_rtt: Duration) {
        self.lease_liveness = Some(LeaseLiveness {
            sample_at: self.now,
            max_rtt,
            undisturbed: BTreeMap::new(),
            turns: BTreeMap::new(),
        });
    }

    #[inline]
    pub(super) fn update_lease_liveness(&mut self) {
        let Some(mut liveness) = self.lease_liveness.take_if(|it| it.sample_at <= self.now) else {
            return;
        };
        liveness.sample_at = self.now + SAMPLE_INTERVAL;
        let voters: Vec<usize> = (0..self.len()).filter(|&index| self.is_voting(index)).collect();
        for (index, host) in self.hosts.iter().enumerate() {
            let disturbances = Disturbances::of(host);
            let known = liveness.undisturbed.get(&index).map(|&(_, known)| known);
            if !self.reaches_quorum(index, &voters) {
                liveness.undisturbed.remove(&index);
            } else if known != Some(disturbances) {
                liveness.undisturbed.insert(index, (self.now, disturbances));
            }
        }
        self.lease_liveness = Some(liveness);
    }

    pub(super) fn check_lease_event(&mut self, index: usize, event: &LeaseEvent) {
        self.update_lease_liveness();
        match event {
            LeaseEvent::Lost { name, .. } if self.was_undisturbed(index, self.now) => {
                self.fail(index, &format!("lost the lease {name:?}, although it reaches a quorum"));
            }
            LeaseEvent::Acquired { name, .. } => self.check_turn(index, name),
            _ => {}
        }
    }

    fn check_turn(&mut self, index: usize, name: &str) {
        let Some(liveness) = &mut self.lease_liveness else { return };
        let turns = liveness.turns.entry((name.into(), index)).or_default();
        turns.push(self.now);
        if turns.len() <= MAX_OVERTAKES {
            return;
        }
        let first_turn = turns.remove(0);
        let min_wait = self.now.saturating_duration_since(first_turn) + liveness.max_rtt;
        let is_overtaken = |&other: &usize| {
            let since = self.hosts[other].leases.as_ref().and_then(|it| it.wanted.get(name));
            other != index
                && since.is_some_and(|&since| since + min_wait < self.clock(other))
                && self.was_undisturbed(other, first_turn)
        };
        if let Some(waiter) = (0..self.len()).find(is_overtaken) {
            self.fail(
                index,
                &format!("acquired the lease {name:?} three times while node {waiter} waited"),
            );
        }
    }

    /// Returns whether a node has counted as undisturbed from this time on.
    fn was_undisturbed(&self, index: usize, from: Instant) -> bool {
        let record = self.lease_liveness.as_ref().and_then(|it| it.undisturbed.get(&index));
        record.is_some_and(|&(since, _)| since + 2 * self.hosts[index].lease_duration <= from)
    }

    pub(crate) fn is_voting(&self, index: usize) -> bool {
        let Host { node: Some(node), leases: Some(leases), .. } = &self.hosts[index] else {
            return false;
        };
        !node.is_stopped()
            && leases.machine.votes_from(node).is_some_and(|from| from <= self.clock(index))
    }

    fn reaches_quorum(&self, index: usize, voters: &[usize]) -> bool {
        let Host { node: Some(node), leases: Some(leases), .. } = &self.hosts[index] else {
            return false;
        };
        let is_reached = |&&voter: &&usize| {
            self.can_send_now(index, voter)
                && self.can_send_now(voter, index)
                && leases.machine.voters(node).any(|(id, _)| id == self.id(voter))
        };
        let seats = voters.iter().filter_map(|&voter| Some(self.seat(voter)?.count())).max();
        !node.is_stopped() && voters.iter().filter(is_reached).count() > seats.unwrap_or(0) / 2
    }
}
