//! Reduces a failing plan to the steps and features that the failure needs.

use std::time::Duration;

use gossip_tokio::Scope;

use super::{DEFAULT_MTU, FaultKind, Group, LoadKind, Plan, Seeds, Transport, Writes};

/// The most runs that shrinking may take.
const MAX_RUNS: usize = 300;

/// Returns the simplest plan found for which `fails` still holds.
pub(crate) fn shrink(mut plan: Plan, mut fails: impl FnMut(&Plan) -> bool) -> Plan {
    let mut runs = 0;
    // After a success the search goes on at the same place, since earlier candidates would mostly fail again.
    let mut next = 0;
    let mut has_shrunk = false;
    while runs < MAX_RUNS {
        match plan.simpler().into_iter().nth(next) {
            Some(candidate) => {
                runs += 1;
                if fails(&candidate) {
                    plan = candidate;
                    has_shrunk = true;
                } else {
                    next += 1;
                }
            }
            None if has_shrunk => {
                next = 0;
                has_shrunk = false;
            }
            None => break,
        }
    }
    plan
}

/// The variations of a plan.
struct Candidates<'p> {
    original: &'p Plan,
    plans: Vec<Plan>,
}

impl Candidates<'_> {
    fn add(&mut self, change: impl FnOnce(&mut Plan)) {
        let mut plan = self.original.clone();
        change(&mut plan);
        plan.fit_to_members();
        if plan != *self.original {
            self.plans.push(plan);
        }
    }

    /// Adds a change of a load, if that writes keys.
    fn add_for_writes(&mut self, load: usize, change: fn(&mut Writes)) {
        self.add(|plan| {
            if let LoadKind::Write(writes) = &mut plan.loads[load].kind {
                change(writes);
            }
        });
    }

    /// Adds the same change for each of the two groups.
    fn add_for_groups(&mut self, change: fn(&mut Group)) {
        self.add(|plan| change(&mut plan.founders));
        self.add(|plan| {
            if let Some(newcomers) = &mut plan.newcomers {
                change(newcomers);
            }
        });
    }
}

impl Plan {
    /// Returns the plans that are one step simpler. Those that save the most time come first.
    fn simpler(&self) -> Vec<Self> {
        let mut candidates = Candidates { original: self, plans: Vec::new() };
        for index in 0..self.loads.len() {
            candidates.add(|plan| _ = plan.loads.remove(index));
        }
        for index in 0..self.faults.len() {
            candidates.add(|plan| _ = plan.faults.remove(index));
        }
        candidates.add(|plan| plan.newcomers = None);
        candidates.add_for_groups(|group| group.count = group.count.div_ceil(2));
        candidates.add_for_groups(|group| group.count = (group.count - 1).max(1));
        candidates.add(|plan| plan.transport = Transport::UdpWithStreams);
        candidates.add(|plan| plan.is_encrypted = false);
        candidates.add(|plan| plan.mtu = DEFAULT_MTU);
        candidates.add(|plan| plan.sites = None);
        candidates.add(|plan| {
            if let Some(sites) = &mut plan.sites {
                sites.link = None;
            }
        });
        candidates.add(|plan| plan.jitter = Duration::ZERO);
        candidates.add(|plan| plan.latency = Duration::from_millis(1));
        candidates.add_for_groups(|group| group.dead_seed = None);
        candidates.add_for_groups(|group| group.seeds = Seeds::Shared(1));
        candidates.add_for_groups(|group| group.spacing = Duration::ZERO);
        for index in 0..self.loads.len() {
            candidates.add(|plan| {
                plan.loads[index].members.end = plan.loads[index].members.end.div_ceil(2);
            });
            candidates.add(|plan| plan.loads[index].has_ramp = false);
            candidates.add_for_writes(index, |writes| writes.scope = Scope::Shared);
            candidates.add_for_writes(index, |writes| writes.turnover = None);
            candidates.add_for_writes(index, |writes| writes.ttl = None);
        }
        for index in 0..self.faults.len() {
            candidates.add(|plan| plan.faults[index].kind.drop_a_member());
            candidates.add(|plan| {
                let fault = &mut plan.faults[index];
                if let FaultKind::Stop { restart, .. } = &mut fault.kind {
                    *restart = None;
                    fault.span.end = fault.span.start;
                }
            });
        }
        candidates.plans
    }

    /// Lets the last members stand in for those that were removed.
    fn fit_to_members(&mut self) {
        self.founders.count = self.founders.count.max(2);
        let founders = self.founders.count;
        let last = self.members() - 1;
        let has_leases = self.loads.iter().any(|load| matches!(load.kind, LoadKind::Lease { .. }));
        self.voters = if has_leases { self.voters.min(founders) } else { 0 };
        for load in &mut self.loads {
            load.members.end = load.members.end.min(last + 1);
        }
        for fault in &mut self.faults {
            match &mut fault.kind {
                FaultKind::Partition(members) | FaultKind::Stop { members, .. } => {
                    for member in members.iter_mut() {
                        *member = last.min(*member);
                    }
                    members.dedup();
                }
                FaultKind::Cut(one, other) => {
                    *one = last.min(*one);
                    *other = last.min(*other);
                }
                FaultKind::Pause(member) => *member = last.min(*member),
                FaultKind::Loss(_) | FaultKind::ResetConnections | FaultKind::ForgetConnections => {
                }
            }
        }
        self.faults
            .retain(|fault| !matches!(fault.kind, FaultKind::Cut(one, other) if one == other));
    }
}

impl FaultKind {
    fn drop_a_member(&mut self) {
        if let Self::Partition(members) | Self::Stop { members, .. } = self
            && members.len() > 1
        {
            members.pop();
        }
    }
}
