//! Counts the application data that a node drops.

use std::time::Duration;

use gossip_core::Instant;

/// Minimum time between two log lines for one reason. An overloaded node drops data many times per second.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The reason for a [`Warning::Dropped`](crate::Warning::Dropped).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DropReason {
    /// The buffer of a [`Subscription`](crate::Subscription) was full.
    #[error("dropped messages because a topic subscriber reads too slowly")]
    SlowSubscriber,
    /// The node reported a [gap](crate::TopicUpdate::Gap) on a topic that it subscribes to.
    #[error("messages on a topic may be lost, because they could not be recovered in time")]
    Gap,
    /// A query expired in [`Questions`](crate::Questions), or was declined because too many were waiting there.
    #[error("dropped queries because their handler is too slow")]
    SlowResponder,
    /// The buffer of [`Events`](crate::Events) was full. It also holds direct messages.
    #[error("dropped events because their reader is too slow")]
    SlowEventReader,
}

impl DropReason {
    /// Each reason, at the index of its discriminant, with the name of its counter.
    const ALL: [(Self, &str); 4] = [
        (Self::SlowSubscriber, "messages"),
        (Self::Gap, "ranges"),
        (Self::SlowResponder, "queries"),
        (Self::SlowEventReader, "events"),
    ];
}

/// The drops of a node, by reason.
#[derive(Debug, Default)]
pub(crate) struct Drops([Tally; DropReason::ALL.len()]);

#[derive(Debug, Default)]
struct Tally {
    count: u64,
    last_at: Option<Instant>,
    next_log_at: Instant,
}

impl Drops {
    /// Counts dropped items, if there are any. Returns whether to log a warning.
    pub(crate) fn add(&mut self, now: Instant, reason: DropReason, count: u64) -> bool {
        if count == 0 {
            return false;
        }
        let tally = &mut self.0[reason as usize];
        tally.count += count;
        tally.last_at = Some(now);
        let is_due = now >= tally.next_log_at;
        if is_due {
            tally.next_log_at = now + LOG_INTERVAL;
        }
        is_due
    }

    /// Iterates over the reasons that have occurred, each with its last time.
    pub(crate) fn last_times(&self) -> impl Iterator<Item = (DropReason, Instant)> {
        let tallies = DropReason::ALL.into_iter().zip(&self.0);
        tallies.filter_map(|((reason, _), tally)| Some((reason, tally.last_at?)))
    }

    /// Visits the name and value of each counter.
    pub(crate) fn each(&self, mut visit: impl FnMut(&'static str, u64)) {
        for ((_, name), tally) in DropReason::ALL.into_iter().zip(&self.0) {
            visit(name, tally.count);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_drop_counts_and_each_reason_is_logged_once_a_minute() {
        let at = |seconds| Instant::ORIGIN + Duration::from_secs(seconds);
        let mut drops = Drops::default();
        let steps = [
            (0, DropReason::Gap, 0, false),
            (1, DropReason::SlowSubscriber, 2, true),
            (2, DropReason::SlowEventReader, 1, true),
            (60, DropReason::SlowSubscriber, 3, false),
            (61, DropReason::SlowSubscriber, 1, true),
            (62, DropReason::SlowResponder, 4, true),
        ];
        for (second, reason, count, is_logged) in steps {
            assert_eq!(drops.add(at(second), reason, count), is_logged, "at {second} s");
        }
        let mut counters = Vec::new();
        drops.each(|name, count| counters.push((name, count)));
        assert_eq!(counters, [("messages", 6), ("ranges", 0), ("queries", 4), ("events", 1)]);
        assert_eq!(drops.last_times().next(), Some((DropReason::SlowSubscriber, at(61))));
    }
}
