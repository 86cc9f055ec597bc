//! Who has received which payload, and the goodput that follows from it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::member::Report;
use super::{MEMBERS, PAYLOAD, PUBLISHER};

const SUBSCRIBERS: usize = MEMBERS as usize - 1;

#[derive(Debug, Default)]
pub(super) struct Deliveries {
    published: usize,
    is_finished: bool,
    /// The subscribers that have received a payload, by its number.
    receivers: BTreeMap<u32, BTreeSet<u8>>,
    /// Number of payloads that all subscribers have received, and the time at which the last was complete.
    complete: usize,
    last_complete: Duration,
}

impl Deliveries {
    /// Records a report that came `elapsed` after publishing began.
    pub(super) fn record(&mut self, elapsed: Duration, member: u8, report: Report) {
        match report {
            Report::Published => self.published += 1,
            Report::Finished => self.is_finished = true,
            Report::Received(number) if member != PUBLISHER => {
                let receivers = self.receivers.entry(number).or_default();
                if receivers.insert(member) && receivers.len() == SUBSCRIBERS {
                    self.complete += 1;
                    self.last_complete = elapsed;
                }
            }
            Report::Received(_) | Report::Listening | Report::Connected => {}
        }
    }

    pub(super) fn expected(&self) -> usize {
        self.published * SUBSCRIBERS
    }

    /// Returns the completed deliveries among the expected ones.
    ///
    /// A payload can reach a subscriber before `publish` returns, and is not yet expected then.
    pub(super) fn completed(&self) -> usize {
        let expected =
            self.receivers.iter().filter(|&(&number, _)| (number as usize) < self.published);
        expected.map(|(_, receivers)| receivers.len()).sum()
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_finished && self.completed() == self.expected()
    }

    /// Returns the payload bytes per second that every subscriber received.
    ///
    /// The interval ends with the last complete payload, because one that is under way at a fixed end would cost a slow
    /// link a large share. It is at least the time of `publishing`, so an early stall counts.
    pub(super) fn goodput(&self, publishing: Duration) -> f64 {
        (self.complete * PAYLOAD) as f64 / self.last_complete.max(publishing).as_secs_f64()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUBLISHING: Duration = Duration::from_secs(4);

    /// Publishes payloads, each of which reaches these members at this second.
    fn deliver(payloads: &[(u64, &[u8])]) -> Deliveries {
        let mut deliveries = Deliveries::default();
        for (number, &(second, members)) in (0..).zip(payloads) {
            deliveries.record(Duration::ZERO, PUBLISHER, Report::Published);
            for &member in members {
                deliveries.record(Duration::from_secs(second), member, Report::Received(number));
            }
        }
        deliveries
    }

    #[test]
    fn goodput_ends_at_the_last_complete_payload() {
        let deliveries = deliver(&[(1, &[1, 2, 3, 4]), (8, &[1, 2, 3, 4]), (9, &[1, 2, 3])]);
        assert_eq!((deliveries.expected(), deliveries.completed()), (12, 11));
        assert_eq!(deliveries.goodput(PUBLISHING), 32_768.0);
    }

    #[test]
    fn early_stall_lowers_goodput() {
        assert_eq!(deliver(&[(1, &[1, 2, 3, 4]), (2, &[])]).goodput(PUBLISHING), 32_768.0);
    }

    #[test]
    fn duplicates_and_own_payloads_do_not_count() {
        let deliveries = deliver(&[(1, &[PUBLISHER, 1, 1, 2, 3])]);
        assert_eq!((deliveries.completed(), deliveries.goodput(PUBLISHING)), (3, 0.0));
    }

    #[test]
    fn run_is_done_only_after_publisher_has_finished() {
        let mut deliveries = deliver(&[(1, &[1, 2, 3, 4])]);
        assert!(!deliveries.is_done());
        deliveries.record(PUBLISHING, PUBLISHER, Report::Finished);
        assert!(deliveries.is_done());
    }
}
