//! Draws what decides whether a node may found a cluster: further seed layouts, and losses in a full restart.

use super::Dice;
use crate::scenario::guarantees::plan::{Fault, FaultKind, Plan, Restart, Seeds};

impl Dice {
    pub(super) fn vary_restarts(&mut self, plan: &mut Plan) {
        if self.chance(0.3) {
            let all = Seeds::Shared(plan.founders.count);
            plan.founders.seeds =
                self.pick(&[all, Seeds::FirstHasNone(1), Seeds::FirstHasNone(3), Seeds::Ring]);
        }
        let losses =
            Vec::from_iter((0..plan.faults.len()).filter_map(|index| self.lose_one(plan, index)));
        plan.faults.extend(losses);
        plan.faults.sort_by_key(|fault| fault.span.start);
    }

    /// May take one member out of a full restart. Returns the fault in which it loses its disk, or its machine.
    fn lose_one(&mut self, plan: &mut Plan, index: usize) -> Option<Fault> {
        let count = plan.members();
        let Fault { span, kind: FaultKind::Stop { members, how, .. } } = &mut plan.faults[index]
        else {
            return None;
        };
        if members.len() < count || !self.chance(0.5) {
            return None;
        }
        // The first members are the seeds.
        let bound = self.pick(&[1, count.min(3), count]);
        let member = members.remove(self.below(bound));
        let restart = self.chance(0.6).then_some(Restart::NewId);
        let span = span.start..if restart.is_some() { span.end } else { span.start };
        Some(Fault { span, kind: FaultKind::Stop { members: vec![member], how: *how, restart } })
    }
}
