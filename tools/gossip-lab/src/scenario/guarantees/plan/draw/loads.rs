//! Draws the loads of a plan.

use std::ops::Range;
use std::time::Duration;

use gossip_tokio::Scope;

use super::dice::round;
use super::{Dice, LIGHT_BUDGET, Outline, UPDATE_BUDGET};
use crate::scenario::guarantees::Subject;
use crate::scenario::guarantees::plan::capacity::DATAGRAM_OVERHEAD;
use crate::scenario::guarantees::plan::{
    FORMED, FaultKind, Load, LoadKind, Plan, Target, Transport, Writes,
};

/// The smallest payload, which holds the number of its operation.
const MIN_SIZE: usize = 8;

/// The largest payload that every kind of operation accepts.
const MAX_SIZE: usize = (1 << 20) - 512;

/// What a datagram needs besides the payload of a response, a direct message, a key, a fragment and a call.
const OVERHEADS: [usize; 5] = [65, 82, 106, 147, DATAGRAM_OVERHEAD];

/// Sizes at which the core or the driver changes its path: for small calls, parts of values, steps of frames, small
/// requests, the queue of a stream and the send buffer.
const THRESHOLDS: [usize; 8] =
    [1_500, 8 << 10, 16 << 10, 32 << 10, 64 << 10, 256 << 10, 768 * 1_053, MAX_SIZE];

/// Returns the span of a light load, which outlasts the faults.
fn light_span(plan: &Plan) -> Range<Duration> {
    FORMED..plan.last_change() + Duration::from_secs(25)
}

impl Dice {
    pub(super) fn add_loads(&mut self, plan: &mut Plan, outline: Outline) {
        let focus = outline.subject;
        // Heavy loads share one span, so that their goodput adds up.
        let busy = FORMED..FORMED + self.millis(10_000, 60_000);
        // Membership and leases fill no link themselves, and must hold beside a load that does.
        let main = match focus {
            Subject::Members | Subject::Leases => {
                self.pick(&[Subject::Keys, Subject::Topics, Subject::Calls])
            }
            _ => focus,
        };
        let has_partition = plan.faults.iter().any(|it| matches!(it.kind, FaultKind::Partition(_)));
        for subject in Subject::EACH {
            let can_fill_links = !matches!(subject, Subject::Members | Subject::Leases);
            let is_heavy = subject == main || (can_fill_links && self.chance(0.05));
            let mut utilization = if is_heavy { outline.utilization } else { None };
            let count = match subject {
                Subject::Topics | Subject::Calls if subject == focus => 1 + self.below(2),
                _ if subject == focus || utilization.is_some() => 1,
                // A newcomer must become ready whether or not the member list keeps changing.
                Subject::Members if outline.has_newcomers => usize::from(self.chance(0.4)),
                // Writes conflict across a partition.
                Subject::Keys if has_partition => 1,
                _ => usize::from(self.chance(0.2)),
            };
            for _ in 0..count {
                let load = match utilization {
                    Some(utilization) => self.heavy_load(plan, subject, busy.clone(), utilization),
                    None => self.light_load(plan, subject),
                };
                plan.loads.push(load);
                if utilization.is_some() {
                    utilization = Some(self.scale(0.1, 4.0));
                }
            }
        }
        // A heavy load may end before the faults, and one load has only one kind of key.
        if focus == Subject::Keys {
            let load = self.light_load(plan, focus);
            plan.loads.push(load);
        }
        let has_reset = plan.faults.iter().any(|it| it.kind == FaultKind::ResetConnections);
        let has_connections = plan.transport != Transport::UdpAlone;
        if outline.utilization.is_none() && has_connections && (has_reset || self.chance(0.5)) {
            self.add_long_timeout_requests(plan);
        }
        if plan.loads.iter().any(|load| matches!(load.kind, LoadKind::Lease { .. })) {
            // The largest odd number of founders.
            let max_voters = plan.founders.count - (plan.founders.count + 1) % 2;
            plan.voters = self.pick(&[1, 3, 3, 5]).min(max_voters);
        }
    }

    /// Adds calls and sends that use connections, and whose timeout can outlast a fault.
    fn add_long_timeout_requests(&mut self, plan: &mut Plan) {
        let to = Target::Server;
        let timeout = Duration::from_secs(30);
        let call =
            LoadKind::Call { to, timeout, work: Duration::ZERO, is_download: self.chance(0.5) };
        for kind in [call, LoadKind::Send { to, timeout }] {
            let span = light_span(plan);
            let size = plan.mtu + self.below(plan.mtu);
            let mut load = Load { span, kind, members: 0..1, size, rate: 0.0, has_ramp: false };
            load.rate = round(self.scale(1.0, 5.0).min(0.01 * plan.capacity(&load)));
            plan.loads.push(load);
        }
    }

    fn heavy_load(
        &mut self,
        plan: &Plan,
        subject: Subject,
        span: Range<Duration>,
        utilization: f64,
    ) -> Load {
        // Goodput and fairness can only be measured on many operations.
        let longest_round = self.pick(&[0.1, 10.0]);
        let mut load = self.load(plan, subject, span, longest_round);
        load.rate = round(utilization * plan.capacity(&load));
        load.has_ramp = self.chance(0.5);
        load
    }

    fn light_load(&mut self, plan: &Plan, subject: Subject) -> Load {
        let mut load = self.load(plan, subject, light_span(plan), 0.03);
        let mut utilization = 0.02_f64;
        // The transfer of the store to a starting member must stay light too.
        if subject == Subject::Keys && plan.has_late_starts() {
            utilization = utilization.min(0.4 / load.duration().as_secs_f64());
        }
        load.rate = self.scale(1.0, 50.0).min(utilization * plan.capacity(&load));
        let is_update = matches!(subject, Subject::Members | Subject::Keys);
        let budget = if is_update { UPDATE_BUDGET } else { LIGHT_BUDGET };
        load.rate = round(load.rate * (budget / plan.cost(&load)).min(1.0));
        load
    }

    /// Draws a load without its rate. One operation of each of its members fits into `longest_round` seconds.
    fn load(
        &mut self,
        plan: &Plan,
        subject: Subject,
        span: Range<Duration>,
        longest_round: f64,
    ) -> Load {
        let kind = self.load_kind(plan, subject);
        let needs_rivals = matches!(
            kind,
            LoadKind::Lease { .. } | LoadKind::Write(Writes { turnover: Some(_), .. })
        );
        let members = match self.below(4) {
            0 if !needs_rivals => 0..1,
            1 => 0..2 + self.below(plan.members() - 1),
            _ => 0..plan.members(),
        };
        let mut load = Load { span, kind, members, size: MIN_SIZE, rate: 0.0, has_ramp: false };
        if !matches!(kind, LoadKind::Tag | LoadKind::Lease { .. }) {
            load.size = self.size(plan, kind);
        }
        while load.size > MIN_SIZE && plan.round_seconds(&load) > longest_round {
            load.size = (load.size / 4).max(MIN_SIZE);
        }
        // A timeout that an idle cluster could miss would prove nothing.
        let service_seconds = plan.rtt().as_secs_f64() + plan.round_seconds(&load);
        if let LoadKind::Call { timeout, .. } | LoadKind::Send { timeout, .. } = &mut load.kind {
            *timeout = Duration::from_secs((5.0 * service_seconds).ceil() as u64).max(*timeout);
        }
        load
    }

    fn load_kind(&mut self, plan: &Plan, subject: Subject) -> LoadKind {
        match subject {
            Subject::Members | Subject::All => LoadKind::Tag,
            Subject::Keys => LoadKind::Write(Writes {
                scope: if self.chance(0.3) { Scope::Own } else { Scope::Shared },
                turnover: self.chance(0.75).then(|| self.millis(100, 3_000)),
                ttl: self.chance(0.7).then(|| self.millis(200, 3_000)),
            }),
            Subject::Topics => LoadKind::Publish,
            Subject::Leases => {
                // Only a long hold needs renewals. The run waits until every member has had its last turn.
                let hold = if self.chance(0.5) {
                    self.millis(1, 3_000)
                } else {
                    self.millis(4_000, 20_000)
                };
                LoadKind::Lease { hold: hold.min(Duration::from_secs(150 / plan.members() as u64)) }
            }
            Subject::Calls => {
                let to = self.pick(&[Target::Server, Target::Next]);
                // A short timeout shows an overload, and a long one can outlast a fault.
                let seconds = if plan.faults.is_empty() { [1, 1, 5, 30] } else { [1, 5, 30, 30] };
                let timeout = Duration::from_secs(self.pick(&seconds));
                if plan.transport != Transport::UdpAlone && self.chance(0.5) {
                    return LoadKind::Send { to, timeout };
                }
                // A handler may need most of a short timeout.
                let work = if self.chance(0.3) { Duration::ZERO } else { self.millis(1, 700) };
                LoadKind::Call { to, timeout, work, is_download: self.chance(0.3) }
            }
        }
    }

    fn size(&mut self, plan: &Plan, kind: LoadKind) -> usize {
        let is_limited = plan.transport == Transport::UdpAlone && kind != LoadKind::Publish;
        let max = if is_limited { plan.mtu - DATAGRAM_OVERHEAD } else { MAX_SIZE };
        // Most applications send payloads of at most about one datagram.
        let is_small = self.chance(0.5);
        if self.chance(0.5) {
            let max = if is_small { plan.mtu.min(max) } else { max };
            return (self.scale(MIN_SIZE as f64, max as f64) as usize).min(max);
        }
        let threshold =
            if is_small { plan.mtu - self.pick(&OVERHEADS) } else { self.pick(&THRESHOLDS) };
        let distance = self.scale(1.0, 64.0) as usize - 1;
        self.pick(&[threshold - distance, threshold + 1 + distance]).min(max)
    }
}
