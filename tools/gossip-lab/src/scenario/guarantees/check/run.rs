//! The facts about a finished run that several checks need.

use std::time::Duration;

use crate::scenario::guarantees::history::{History, Listed, Process};
use crate::scenario::guarantees::plan::{Fault, FaultKind, Plan, Transport};

/// Loss from which nodes may back off, and the time for which they may do so afterwards.
const HEAVY_LOSS: f64 = 0.1;
const BACKOFF: Duration = Duration::from_secs(60);

pub(crate) struct Run<'r> {
    pub(super) plan: &'r Plan,
    pub(super) history: &'r History,
    /// For each process that survives, the process that stands for its final cluster.
    clusters: Vec<Option<usize>>,
}

impl<'r> Run<'r> {
    pub(crate) fn new(plan: &'r Plan, history: &'r History) -> Self {
        let processes = &history.processes;
        let mut clusters = Vec::new();
        for (number, process) in processes.iter().enumerate() {
            clusters.push(process.survives().then_some(number));
        }
        // Survivors find each other through their seeds, and through the members that they have heard of.
        for (one, process) in processes.iter().enumerate() {
            let seeds = plan.seeds_of(process.member);
            let seeds = (0..processes.len()).filter(|&it| seeds.contains(&processes[it].member));
            let known = process.seen.members.iter().map(|change| change.process);
            for other in seeds.chain(known) {
                let (Some(kept), Some(merged)) = (clusters[one], clusters[other]) else { continue };
                for cluster in clusters.iter_mut().filter(|it| **it == Some(merged)) {
                    *cluster = Some(kept);
                }
            }
        }
        Self { plan, history, clusters }
    }

    pub(super) fn process(&self, process: usize) -> &'r Process {
        &self.history.processes[process]
    }

    pub(super) fn processes(&self) -> impl Iterator<Item = usize> + Clone + use<> {
        0..self.history.processes.len()
    }

    pub(super) fn survivors(&self) -> impl Iterator<Item = usize> {
        self.processes().filter(|&it| self.process(it).survives())
    }

    /// Returns whether both survive and must end up in one cluster.
    pub(super) fn are_together(&self, one: usize, other: usize) -> bool {
        self.clusters[one].is_some() && self.clusters[one] == self.clusters[other]
    }

    /// Iterates over the other processes that must end up in one cluster with this one.
    pub(super) fn final_peers(&self, process: usize) -> impl Iterator<Item = usize> {
        self.processes().filter(move |&it| it != process && self.are_together(process, it))
    }

    pub(super) fn has_final_peer(&self, process: usize) -> bool {
        self.final_peers(process).next().is_some()
    }

    /// Names a process for a violation.
    pub(super) fn name(&self, process: usize) -> String {
        let Process { member, started, .. } = self.process(process);
        if *started == self.plan.start_of(*member) {
            format!("member {member}")
        } else {
            format!("member {member} (restarted at {started:?})")
        }
    }

    pub(super) fn lists_as_live(&self, observer: usize, process: usize, at: Duration) -> bool {
        let changes = &self.process(observer).seen.members;
        let earlier = &changes[..changes.partition_point(|change| change.at <= at)];
        let id = self.process(process).id;
        let latest = earlier.iter().rfind(|change| self.process(change.process).id == id);
        latest.is_some_and(|change| change.process == process && change.listed == Listed::Live)
    }

    /// Returns the process from whose files this one has started.
    pub(super) fn restored_from(&self, process: usize) -> Option<usize> {
        let Process { member, is_restored, .. } = *self.process(process);
        (0..process).rfind(|&it| is_restored && self.process(it).member == member)
    }

    pub(super) fn has_faults(&self) -> bool {
        !self.plan.faults.is_empty()
    }

    pub(super) fn first_fault(&self) -> Option<Duration> {
        self.plan.faults.iter().map(|fault| fault.span.start).min()
    }

    pub(super) fn faults_during(
        &self,
        from: Duration,
        to: Duration,
    ) -> impl Iterator<Item = &'r Fault> + Clone + use<'r> {
        self.plan.faults.iter().filter(move |fault| fault.overlaps(from, to))
    }

    pub(super) fn is_paused_during(&self, process: usize, from: Duration, to: Duration) -> bool {
        let pause = FaultKind::Pause(self.process(process).member);
        self.faults_during(from, to).any(|fault| fault.kind == pause)
    }

    /// Returns when both processes had started.
    pub(super) fn both_started(&self, one: usize, other: usize) -> Duration {
        self.process(one).started.max(self.process(other).started)
    }

    /// Iterates over the times at which an observer marked a process as dead.
    pub(super) fn deaths(
        &self,
        observer: usize,
        victim: usize,
    ) -> impl Iterator<Item = Duration> + use<'r> {
        let changes = self.process(observer).seen.members.iter();
        let deaths = changes.filter(move |it| it.process == victim && it.listed == Listed::Dead);
        deaths.map(|death| death.at)
    }

    /// Returns whether two processes run, and no fault affects them or the path between them, during this time.
    pub(super) fn is_clear(&self, one: usize, other: usize, from: Duration, to: Duration) -> bool {
        let run = [one, other].iter().all(|&process| self.process(process).runs(from, to));
        run && !self.faults_during(from, to).any(|fault| self.affects(fault, one, other))
    }

    /// Returns whether a fault can keep the datagrams of two running processes from each other.
    pub(super) fn affects(&self, fault: &Fault, one: usize, other: usize) -> bool {
        let [a, b] = [one, other].map(|process| self.process(process).member);
        match &fault.kind {
            FaultKind::Loss(_) => true,
            FaultKind::Partition(members) => members.contains(&a) != members.contains(&b),
            &FaultKind::Cut(x, y) => (x, y) == (a, b) || (y, x) == (a, b),
            &FaultKind::Pause(member) => member == a || member == b,
            FaultKind::ResetConnections | FaultKind::ForgetConnections => {
                self.plan.transport == Transport::StreamsAlone
            }
            FaultKind::Stop { .. } => false,
        }
    }

    /// Returns whether the guarantees allow a backoff at this time, because of congestion or heavy loss.
    ///
    /// They also allow one after a partition. That is not excused here, because recovery from it is the goal.
    pub(super) fn may_back_off(&self, at: Duration) -> bool {
        let is_heavy_loss =
            |fault: &Fault| matches!(fault.kind, FaultKind::Loss(loss) if loss > HEAVY_LOSS);
        !self.plan.is_light()
            || self.faults_during(at.saturating_sub(BACKOFF), at).any(is_heavy_loss)
    }
}
