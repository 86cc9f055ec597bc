//! Draws the faults of a plan.

use std::ops::Range;
use std::time::Duration;

use super::{Dice, Outline};
use crate::scenario::guarantees::Subject;
use crate::scenario::guarantees::plan::{FORMED, Fault, FaultKind, Plan, Restart, Stop};

type DrawFault = fn(&mut Dice, &Plan) -> FaultKind;

const FAULT_KINDS: [DrawFault; 11] = [
    |dice, _| FaultKind::Loss(dice.scale(0.01, 0.3)),
    |dice, plan| FaultKind::Partition(vec![dice.member(plan)]),
    Dice::split,
    Dice::cut,
    |dice, plan| FaultKind::Pause(dice.member(plan)),
    Dice::reset,
    |_, _| FaultKind::ForgetConnections,
    |dice, plan| dice.stop(plan, Stop::Leave),
    |dice, plan| dice.stop(plan, Stop::Kill),
    |dice, plan| dice.stop(plan, Stop::PowerOff),
    Dice::crash_all,
];

impl Dice {
    /// Adds the faults, and sets the time of the newcomers. Each begins during or after the one before.
    pub(super) fn add_faults(&mut self, plan: &mut Plan, outline: Outline) {
        let mut kinds: Vec<_> = (0..1 + self.below(3)).map(|_| self.pick(&FAULT_KINDS)).collect();
        // Requests depend on their connections.
        if outline.subject == Subject::Calls {
            kinds.push(Self::reset);
        }
        // Writes conflict across a partition, and only files carry them through a crash of all members.
        if outline.subject == Subject::Keys {
            kinds.push(self.pick(&[Self::split, Self::split, Self::crash_all]));
        }
        let count = outline.faults;
        let joins_in_calm = self.chance(0.4);
        let newcomers_turn = if joins_in_calm { 0 } else { self.below(count + 1) };
        let mut previous = FORMED + Duration::from_secs(5)..FORMED + Duration::from_secs(10);
        for turn in 0..=count {
            if turn == newcomers_turn
                && let Some(newcomers) = &mut plan.newcomers
            {
                newcomers.at = self.after(&previous);
                let calm = Duration::from_secs(if joins_in_calm { 20 } else { 0 });
                previous = newcomers.at + calm..newcomers.at + calm;
            }
            if turn < count {
                let at = self.after(&previous);
                let kind = self.pick(&kinds);
                let fault = self.fault(plan, kind, at);
                previous = fault.span.clone();
                plan.faults.push(fault);
            }
        }
        if outline.has_last_crash {
            let at = plan.last_change() + self.millis(3_100, 10_000);
            let how = self.pick(&[Stop::Kill, Stop::PowerOff]);
            let kind = FaultKind::Stop { members: vec![self.member(plan)], how, restart: None };
            plan.faults.push(Fault { span: at..at, kind });
        }
    }

    fn after(&mut self, previous: &Range<Duration>) -> Duration {
        self.pick(&[previous.start, previous.end]) + self.millis(50, 15_000)
    }

    fn fault(&mut self, plan: &Plan, draw_kind: DrawFault, at: Duration) -> Fault {
        let kind = draw_kind(self, plan);
        let duration = match kind {
            FaultKind::ResetConnections
            | FaultKind::ForgetConnections
            | FaultKind::Stop { restart: None, .. } => Duration::ZERO,
            // Suspicions, deaths and most timeouts fall into this range.
            _ if self.chance(0.5) => self.millis(2_000, 8_000),
            _ => self.millis(300, 30_000),
        };
        Fault { span: at..at + duration, kind }
    }

    fn split(&mut self, plan: &Plan) -> FaultKind {
        FaultKind::Partition(self.some_members(plan))
    }

    fn crash_all(&mut self, plan: &Plan) -> FaultKind {
        FaultKind::Stop {
            members: (0..plan.members()).collect(),
            how: self.pick(&[Stop::Kill, Stop::PowerOff]),
            restart: Some(Restart::FromFiles),
        }
    }

    fn cut(&mut self, plan: &Plan) -> FaultKind {
        let one = self.member(plan);
        let distance = 1 + self.below(plan.members() - 1);
        FaultKind::Cut(one, (one + distance) % plan.members())
    }

    fn reset(&mut self, _: &Plan) -> FaultKind {
        FaultKind::ResetConnections
    }

    fn stop(&mut self, plan: &Plan, how: Stop) -> FaultKind {
        let members =
            if self.chance(0.8) { vec![self.member(plan)] } else { self.some_members(plan) };
        let restart = self.pick(&[Restart::FromFiles, Restart::SameId, Restart::NewId]);
        FaultKind::Stop { members, how, restart: self.chance(0.6).then_some(restart) }
    }

    /// Prefers the first members, which are the seeds, the voters, the server and the most active.
    fn member(&mut self, plan: &Plan) -> usize {
        let bound = self.pick(&[1, plan.members().min(3), plan.members()]);
        self.below(bound)
    }

    /// Draws up to half of the members.
    fn some_members(&mut self, plan: &Plan) -> Vec<usize> {
        let count = 1 + self.below(plan.members() / 2);
        let mut members: Vec<_> = (0..count).map(|_| self.below(plan.members())).collect();
        members.sort_unstable();
        members.dedup();
        members
    }
}
