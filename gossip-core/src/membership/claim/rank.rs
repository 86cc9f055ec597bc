//! Ranks, which decide which of two processes keeps their id.
//!
//! A process yields only to a rank that is greater than its own. The rank in a message is never ahead of its sender's,
//! and a rank does not decrease during a *contest*, which is a series of rounds. So the process with the greatest
//! rank never yields, whatever the latency and the clocks are.

use core::ops::Range;
use core::time::Duration;

use super::OwnClaim;
use crate::membership::context::State;
use crate::wire::rank::Rank;
use crate::{Address, Instant};

/// Number of probe intervals without an ack that end a tenure. The cluster has then marked this node as dead.
const MAX_SILENT_INTERVALS: u32 = 12;

/// Number of probe intervals after which a tenure is established, and after its last round a contest is over.
const ESTABLISHED_INTERVALS: u32 = 60;

/// Number of significant bits of a time in a rank.
///
/// With exact times, each of two processes that started together would be ahead of the rank that it receives, and
/// neither would yield. Rounded times become equal, so that the nonces decide.
const SIGNIFICANT_BITS: u32 = 4;

/// The history of this process that determines its rank.
#[derive(Clone, Debug)]
pub(super) struct Seniority {
    started_at: Instant,
    /// When members began to answer this node at its address, and when that tenure ends without another ack.
    tenure: Range<Instant>,
    /// The end of the latest contest, and the rank that this node last had in it.
    contest: Option<(Instant, Rank)>,
}

impl Seniority {
    pub(super) fn new(now: Instant) -> Self {
        Self { started_at: now, tenure: now..now, contest: None }
    }

    /// Begins or extends the tenure.
    pub(super) fn on_ack<A>(&mut self, state: &State<A>) {
        if self.tenure.end <= state.now {
            self.tenure.start = state.now;
        }
        self.tenure.end = state.now + state.timing.retry_interval() * MAX_SILENT_INTERVALS;
    }

    /// Ends the tenure. Of two copies of one process's memory, the one that keeps the address then ranks higher.
    pub(super) fn on_move(&mut self, now: Instant) {
        self.tenure.end = now;
    }

    pub(super) fn tenure(&self, now: Instant) -> Duration {
        if self.tenure.end <= now {
            return Duration::ZERO;
        }
        now.saturating_duration_since(self.tenure.start)
    }

    /// Returns whether this process has run for too short a time to be established.
    pub(super) fn is_young<A>(&self, state: &State<A>) -> bool {
        state.now < self.started_at + time_to_establish(state)
    }
}

impl<A: Address> OwnClaim<A> {
    /// Returns this node's rank, and begins or extends a contest.
    pub(super) fn rank(&mut self, state: &State<A>) -> Rank {
        let now = state.now;
        let mut rank = match self.seniority.contest {
            Some((end, rank)) if now < end => rank,
            _ => Rank { tenure: 0, uptime: 0, nonce: self.draw_nonce(state) },
        };
        let seniority = &mut self.seniority;
        rank.tenure = rank.tenure.max(rounded_millis(seniority.tenure(now)));
        rank.uptime = rounded_millis(now.saturating_duration_since(seniority.started_at));
        seniority.contest = Some((now + time_to_establish(state), rank));
        rank
    }
}

impl Rank {
    /// Returns whether the process has been in a cluster for so long that it is no newcomer.
    pub(super) fn is_established<A>(&self, state: &State<A>) -> bool {
        self.tenure >= rounded_millis(time_to_establish(state))
    }
}

fn time_to_establish<A>(state: &State<A>) -> Duration {
    state.config.detector.probe_interval * ESTABLISHED_INTERVALS
}

fn rounded_millis(time: Duration) -> u64 {
    let millis = time.as_millis() as u64;
    let dropped = (u64::BITS - millis.leading_zeros()).saturating_sub(SIGNIFICANT_BITS);
    millis >> dropped << dropped
}
