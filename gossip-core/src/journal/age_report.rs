//! Age reports, which close the holes that are too old to fill.
//!
//! A head or a copy is an age report if its number has expired or predates this member's start. Expired numbers become
//! a gap, and earlier history is skipped silently.
//!
//! No signature covers an age, so a report from an untrusted peer counts only once a second peer has confirmed it. One
//! lying relay could otherwise hide a message from this member.

use alloc::boxed::Box;
use core::time::Duration;

use super::delivery::LossCause;
use super::kept::{DatedSequence, published_at};
use super::message::{MessageCopy, OriginName as Name};
use super::{Host, Journal};

/// The member from which a copy or a head came.
#[derive(Clone, Copy)]
pub(crate) struct Sender<P> {
    /// `None` if the datagram does not identify its sender.
    pub(crate) peer: Option<P>,
    /// Whether the sender's ages and topic checks need no confirmation. This holds for the origin, for this member's
    /// only peer, and for everyone in unsigned mode, where an attacker could forge the whole message anyway.
    pub(crate) is_trusted: bool,
    pub(crate) is_origin: bool,
}

/// A peer's report that the messages up to a number are too old to be fetched.
#[derive(Clone, Copy, Debug)]
pub(super) struct AgeReport {
    pub(super) upto: DatedSequence,
    /// Whether the messages predate this member's start. Otherwise they have expired, and become a gap.
    pub(super) predates_start: bool,
}

impl<P: Copy + Eq> Journal<P> {
    /// Applies the part of a report that a trusted sender, or two different peers, have confirmed. Returns whether the
    /// whole report was applied.
    pub(super) fn on_age_report(
        &mut self,
        host: &mut impl Host,
        name: Name,
        report: AgeReport,
        from: Sender<P>,
    ) -> bool {
        let Some(confirmed) = self.confirm_age(host, name, report, from) else { return false };
        self.apply_age_report(host, name, confirmed);
        confirmed.upto.sequence == report.upto.sequence
    }

    /// Returns whether a copy claims, without confirmation, to predate this member's start. Such a copy counts only as
    /// a `Have`, and the first one immediately triggers a request to another peer.
    pub(super) fn needs_age_confirmation(
        &mut self,
        host: &impl Host,
        copy: &MessageCopy<'_>,
        from: Sender<P>,
    ) -> bool {
        let now = host.now();
        let MessageCopy { origin: name, sequence, .. } = *copy;
        let published = published_at(now, copy.age.into());
        let upto = DatedSequence {
            sequence,
            continuation_count: copy.continuation_count.total,
            published,
        };
        let is_deliverable = self.is_deliverable(name, upto);
        let Some(origin) = self.window.get_mut(&name) else { return false };
        if is_deliverable || origin.seen.contains(sequence) {
            return false;
        }
        origin.seen.record_announced(now, sequence);
        if self.wants.get(&name).is_none_or(|want| want.unconfirmed_report.is_none())
            && let Some(want) = self.schedule_request(host, name, None, Duration::ZERO)
        {
            // Odd turns go to the preferred peer, which is the origin if possible.
            want.turn |= 1;
        }
        let confirmed =
            self.confirm_age(host, name, AgeReport { upto, predates_start: true }, from);
        confirmed
            .is_none_or(|confirmed| !confirmed.predates_start || confirmed.upto.sequence < sequence)
    }

    /// Records a report, and returns the part of it that is confirmed.
    fn confirm_age(
        &mut self,
        host: &impl Host,
        name: Name,
        report: AgeReport,
        from: Sender<P>,
    ) -> Option<AgeReport> {
        if from.is_trusted {
            return Some(report);
        }
        let peer = from.peer?;
        let want = self.schedule_request(host, name, None, self.confirmation_delay(host))?;
        let earlier = match want.unconfirmed_report.as_deref() {
            Some(&(reporter, earlier)) if reporter != peer => Some(earlier),
            _ => None,
        };
        // Remember this report, unless another peer's earlier report covers it.
        if earlier.is_none_or(|earlier| earlier.upto.sequence < report.upto.sequence) {
            want.unconfirmed_report = Some(Box::new((peer, report)));
        }
        // Only what both reports agree on is confirmed: the lower number and the later time.
        let earlier = earlier?;
        let mut upto = core::cmp::min_by_key(report.upto, earlier.upto, |dated| dated.sequence);
        upto.published = earlier.upto.published.max(report.upto.published);
        Some(AgeReport { upto, predates_start: earlier.predates_start && report.predates_start })
    }

    /// Returns how long to wait for the next comparison of heads to bring a second report.
    pub(super) fn confirmation_delay(&self, host: &impl Host) -> Duration {
        3 * self.max_request_interval(host)
    }

    /// Closes the holes that a report covers. Nothing above a deliverable message is skipped silently, because it
    /// cannot predate this member's start.
    fn apply_age_report(&mut self, host: &mut impl Host, name: Name, report: AgeReport) {
        let AgeReport { upto, predates_start } = report;
        let Some(origin) = self.window.get_mut(&name) else { return };
        origin.last_evicted.raise(upto);
        let skipped = upto.sequence.min(origin.deliver_from - 1);
        if predates_start {
            self.skip_history(host, name, skipped, upto.continuation_count);
        }
        // Even a report of history leaves a gap if it has expired, and reaches above a deliverable message.
        if !predates_start || self.window.has_expired(host.now(), upto.published) {
            self.give_up_through(host, name, upto, LossCause::Expired);
        }
    }
}
