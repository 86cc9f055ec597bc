//! A bulk transfer from fixed publishers over limited links, which `flow` and `swarm` share.

mod arrivals;
mod limits;
mod plan;

use std::time::Duration;

use gossip_core::Instant;
use gossip_sim::AccessStats;
use serde::Serialize;

pub(super) use arrivals::{Arrivals, age_ms, stamp};
pub use limits::{Limited, Limits};
pub(super) use plan::Plan;

use super::Error;

/// Time between two attempts to publish.
pub(super) const STEP: Duration = Duration::from_millis(1);

/// Time without progress after which a run ends.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The help on [`Figures`].
pub(super) const HELP: &str = "\
Transfer figures:
  owed, heard       Expected and completed deliveries of the accepted messages.
  copies            Copies received per fragment that reached a member. 1 is ideal.
  transfer_s        Seconds from the first message to the last delivery.
  goodput_share     Goodput as a fraction of the physical limit: the minimum time in which the
                    limited links could carry the delivered payloads, divided by transfer_s.
                    The minimum is the longest of three times: for the publishers' uplinks to
                    send each payload once, for all uplinks to send one copy per delivery, and
                    for a downlink to receive its member's payloads. Headers and acks count
                    against the protocol, but random loss does not: it reduces an uplink's
                    effective rate, and occurs before downlinks. Omitted if the traffic can
                    avoid every limited link.
  latency_s_median  Median latency from acceptance to delivery, in seconds.
  limited_heard     Deliveries to members with limited links.
  others_p99_s      p99 latency from acceptance to delivery for the other members, in seconds.
  queue_drops       Packets dropped because a link's queue was full.
  bytes_to_crashed  Bytes sent to the member that --crash-last crashed, with headers.";

/// The figures that [`HELP`] explains, apart from those that each scenario counts itself.
#[derive(Serialize)]
pub(super) struct Figures {
    pub(super) transfer_s: f64,
    goodput_share: Option<f64>,
    latency_s_median: Option<f64>,
    limited_heard: u64,
    others_p99_s: Option<f64>,
    queue_drops: u64,
    bytes_to_crashed: Option<u64>,
}

/// The state of a running transfer.
pub(super) struct Transfer {
    pub(super) plan: Plan,
    pub(super) begin: Instant,
    /// How often a publisher was too busy to accept a message.
    pub(super) busy: u64,
    payload: Vec<u8>,
    /// The number of accepted messages, by publisher.
    accepted: Vec<u64>,
    /// The sum of accepted and delivered messages, and when it last grew.
    progress: (u64, Instant),
}

impl Transfer {
    pub(super) fn new(plan: Plan, begin: Instant) -> Self {
        let payload = vec![0; plan.bytes];
        let accepted = vec![0; plan.publishers];
        Self { plan, begin, busy: 0, payload, accepted, progress: (0, begin) }
    }

    /// Offers each publisher its due messages until it is busy. `publish` returns whether the member
    /// accepted the payload. Returns whether any did.
    pub(super) fn publish(
        &mut self,
        now: Instant,
        mut publish: impl FnMut(usize, &[u8]) -> Result<bool, Error>,
    ) -> Result<bool, Error> {
        let before = self.accepted();
        stamp(&mut self.payload, now);
        for member in 0..self.plan.publishers {
            while self.is_due(member, now) {
                if !publish(member, &self.payload)? {
                    self.busy += 1;
                    break;
                }
                self.accepted[member] += 1;
            }
        }
        Ok(self.accepted() > before)
    }

    /// Returns whether a publisher's next message is due. At a fixed rate the publishers take turns.
    fn is_due(&self, member: usize, now: Instant) -> bool {
        let turn = self.accepted[member] * self.plan.publishers as u64 + member as u64;
        let elapsed = now.saturating_duration_since(self.begin).as_secs_f64();
        self.accepted[member] < self.plan.messages_each()
            && self.plan.rate.is_none_or(|rate| turn as f64 <= elapsed * rate)
    }

    pub(super) fn accepted(&self) -> u64 {
        self.accepted.iter().sum()
    }

    pub(super) fn is_published(&self) -> bool {
        self.accepted.iter().all(|&accepted| accepted == self.plan.messages_each())
    }

    /// Records the number of deliveries so far. Returns whether there has been no progress for a minute. That is an
    /// error if a publisher is still busy, because no figure would show it.
    pub(super) fn has_stalled(&mut self, now: Instant, delivered: u64) -> Result<bool, Error> {
        let state = self.accepted() + delivered;
        let is_due = (0..self.plan.publishers).any(|member| self.is_due(member, now));
        // Waiting for the next message at a fixed rate is not a stall.
        let is_waiting = !is_due && !self.is_published();
        if state > self.progress.0 || is_waiting {
            self.progress = (state, now);
        }
        let has_stalled = now >= self.progress.1 + TIMEOUT;
        if has_stalled && !self.is_published() {
            return Err(format!("publishers stayed busy after {} messages", self.accepted()));
        }
        Ok(has_stalled)
    }

    /// Returns the figures, given the arrivals of the live members in their order.
    pub(super) fn figures<'a>(
        &self,
        arrivals: impl Iterator<Item = &'a Arrivals>,
        stats: impl Fn(usize) -> AccessStats,
    ) -> Figures {
        let mut limited_heard = 0;
        let mut others = Vec::new();
        let mut received = Vec::new();
        let mut last = self.begin + STEP;
        let all: Vec<_> = arrivals.collect();
        for (member, &arrivals) in all.iter().enumerate() {
            last = last.max(arrivals.last);
            received.push(arrivals.count);
            if self.plan.is_limited(member) {
                limited_heard += arrivals.count;
            } else {
                others.push(arrivals);
            }
        }
        let transfer_s = last.saturating_duration_since(self.begin).as_secs_f64();
        let links = self.plan.accesses().map(|(member, _)| stats(member));
        Figures {
            transfer_s,
            goodput_share: self.plan.least_seconds(&received).map(|least| least / transfer_s),
            latency_s_median: arrivals::percentile(&all, 50),
            limited_heard,
            others_p99_s: arrivals::percentile(&others, 99),
            queue_drops: links.map(|links| links.uplink.dropped + links.downlink.dropped).sum(),
            bytes_to_crashed: self.plan.crashed().map(|member| stats(member).downlink.bytes),
        }
    }
}
