//! Why a lease ran out although the agent refused no renewal.

use std::time::Duration;

use crate::supervisor::{Moment, TICK};

/// What the CLI has observed since its last successful renewal.
pub(super) struct Diagnosis {
    /// The shortest delay that counts as a cause. A healthy lease survives more.
    threshold: Duration,
    /// When the last successful renewal was sent.
    sent_at: Moment,
    /// When this process last ran.
    woke: Moment,
    was_suspended: bool,
}

impl Diagnosis {
    pub(super) fn new(duration: Duration, now: Moment) -> Self {
        Self { threshold: duration / 4, sent_at: now, woke: now, was_suspended: false }
    }

    /// Records that this process is running, which it should be once per [`TICK`].
    pub(super) fn on_wake(&mut self, now: Moment) {
        self.was_suspended |= now.since(self.woke) > TICK + self.threshold;
        self.woke = now;
    }

    /// Records the response to a renewal that was sent at `sent_at`.
    pub(super) fn on_response(&mut self, sent_at: Moment) {
        self.sent_at = sent_at;
        // The request may predate the suspension.
        self.was_suspended &= self.woke.since(sent_at) > self.threshold;
    }

    pub(super) fn cause(&mut self, now: Moment) -> &'static str {
        self.on_wake(now);
        if now.wall_step_since(self.sent_at) > self.threshold {
            "the wall clock stepped forward, or the machine was suspended"
        } else if self.was_suspended {
            "this process was suspended or starved of CPU"
        } else if now.since(self.sent_at) > self.threshold {
            "the agent is not responding"
        } else {
            "the agent is running, but no quorum of voters renews the lease"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn diagnosis_distinguishes_causes() {
        let start = Moment::now();
        let delay = TICK * 40;
        let end = start.after(delay);
        let fresh = || Diagnosis::new(Duration::from_secs(4), start);
        assert!(fresh().cause(start.with_wall_step(delay)).contains("wall clock"));

        let mut suspended = fresh();
        suspended.on_wake(end);
        suspended.on_response(start);
        assert!(suspended.cause(end).contains("this process"));
        suspended.on_response(end);
        assert!(suspended.cause(end).contains("no quorum"));

        let mut awake = fresh();
        (0..40).for_each(|ticks| awake.on_wake(start.after(TICK * ticks)));
        assert!(awake.cause(end).contains("not responding"));
    }
}
