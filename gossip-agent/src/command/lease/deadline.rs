//! The time by which a command must be gone.

use std::time::Duration;

use crate::supervisor::Moment;

/// When to stop the command, unless the lease is renewed.
#[derive(Clone, Copy)]
pub(super) struct Deadline {
    /// When the renewal was sent.
    pub(super) sent_at: Moment,
    /// Late enough that some renewals may fail: a healthy lease has 65% of its duration left.
    pub(super) terminate: Moment,
    /// Early enough for the scheduler to wake this process, and for the command to die.
    pub(super) kill: Moment,
    /// When the lease expires.
    pub(super) end: Moment,
}

impl Deadline {
    /// Returns the deadline for a response. `sent_at` must be read before sending the request, which may be delayed.
    pub(super) fn new(sent_at: Moment, remaining: Duration, duration: Duration) -> Self {
        let before_end = |margin| sent_at.after(remaining.saturating_sub(margin));
        Self {
            sent_at,
            terminate: before_end(duration / 4),
            kill: before_end(duration / 16),
            end: sent_at.after(remaining),
        }
    }

    /// Applies a renewal, unless it ends earlier. That happens when the agent stalls before it responds, which counts
    /// against the deadline twice.
    pub(super) fn extend(&mut self, renewed: Self) {
        if self.end.since(renewed.end).is_zero() {
            *self = renewed;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_response_does_not_shorten_the_deadline() {
        let second = Duration::from_secs(1);
        let start = Moment::now();
        let mut deadline = Deadline::new(start, 3 * second, 4 * second);
        deadline.extend(Deadline::new(start.after(second), second, 4 * second));
        assert_eq!(deadline.end, start.after(3 * second));
        deadline.extend(Deadline::new(start.after(second), 3 * second, 4 * second));
        assert_eq!(deadline.end, start.after(4 * second));
    }
}
