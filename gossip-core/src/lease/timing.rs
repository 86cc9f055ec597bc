//! Timing: the timeouts and delays of leases, all derived from the lease duration `T`.
//!
//! Mutual exclusion rests on three times that are not tunable: a grant lasts `T`, a voter abstains for `T`, and a
//! [tenure](super::Tenure) lasts 0.9 `T`. No time here can make two holders overlap. Most affect only how reliably a
//! holder keeps its lease, and how soon the next one follows, but [`Timing::clock_tolerance`] and
//! [`Timing::future_term_delay`] also keep the terms increasing across voter restarts.
//!
//! # From a renewal to the next holder
//!
//! This timeline is for the default `T` of 4 s, and a holder that is cut off just after a renewal.
//!
//! | Time | Event | Computed by |
//! | --- | --- | --- |
//! | 0 | The holder sends the last renewal that a quorum grants. | |
//! | 0.5 to 1 s | It sends the next renewal, and another every 0.5 s. | [`Timing::renewal_interval`] |
//! | 1.1 s | Further renewals are overdue, and wait 3 s for grants instead of 1 s. | [`Timing::overdue_below`] |
//! | 3.6 s | The tenure ends. The holder reports the loss, and competes again. | [`Tenure`](super::Tenure) |
//! | 4 s | The grants expire. The waiters, which were told this time, ask again. | [`Timing::max_jitter`] |

use core::time::Duration;

/// The times that follow from a lease duration.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timing {
    pub(super) duration: Duration,
}

/// The candidate's times.
impl Timing {
    /// Returns the time between two renewals. After a success, a random delay extends it up to twofold.
    ///
    /// A longer interval leaves fewer retries within a tenure, and a shorter one costs more queries.
    pub(super) fn renewal_interval(self) -> Duration {
        self.duration / 8
    }

    /// Returns the timeout of a request, which is twice the greatest supported RTT.
    ///
    /// With less, grants arrive too late to count. With more, an attempt that no quorum answers is retried later.
    pub(super) fn request_timeout(self) -> Duration {
        self.duration / 4
    }

    /// Returns the rest of a tenure below which its renewal is *overdue*.
    ///
    /// A regular renewal is sent with at least 0.65 `T` left, so a greater value would count some of those as overdue.
    pub(super) fn overdue_below(self) -> Duration {
        self.duration * 5 / 8
    }

    /// Returns the timeout of an overdue renewal. It outlasts the tenure, because on a congested link grants arrive
    /// late or only after several retransmissions, and can still save the lease.
    pub(super) fn overdue_timeout(self) -> Duration {
        self.duration * 3 / 4
    }

    /// Returns how long an attempt waits for the remaining voters, once a quorum has decided without granting.
    ///
    /// With more, a voter that has just crashed delays a failover. With less, a slow voter's grant no longer counts.
    pub(super) fn straggler_timeout(self) -> Duration {
        self.duration / 16
    }

    /// Returns the timeout of an attempt that is still open when an offer arrives.
    ///
    /// The next attempt must follow within the [reservation](Self::reservation), or the waiter loses its turn.
    pub(super) fn timeout_after_offer(self, rtt: Duration) -> Duration {
        (2 * rtt).max(self.duration / 8)
    }

    /// Returns the pause after an attempt that no quorum could grant. Without it, retries would be a busy loop.
    pub(super) fn retry_backoff(self) -> Duration {
        self.duration / 8
    }

    /// Returns the bound on the random delay of a retry.
    ///
    /// Requests that are less than an RTT apart can split the vote, so less jitter repeats splits. More delays a
    /// failover, and the bound must stay well below the [grace period](Self::waiter_grace).
    pub(super) fn max_jitter(self, rtt: Duration) -> Duration {
        (2 * rtt).clamp(self.duration / 16, self.duration / 4)
    }

    /// Returns how much earlier than planned an attempt may be sent, to share a request with one that is due.
    ///
    /// Without this, each lease would keep its own rhythm of requests. An early attempt may be refused again.
    pub(super) fn batching_window(self) -> Duration {
        self.duration / 8
    }

    /// Returns the time without a quorum after which a candidate warns. It must exceed the abstention, or voters that
    /// have merely restarted would cause a warning.
    pub(super) fn warning_delay(self) -> Duration {
        self.duration * 3
    }

    /// Returns how long a candidate defers a term from the future that only a minority demands.
    ///
    /// It must exceed the abstention, or one wrong clock sets the term while another voter restarts. The lease stays
    /// vacant for this long if that other voter does not return.
    pub(super) fn future_term_delay(self) -> Duration {
        self.duration * 3
    }
}

/// The voter's times.
impl Timing {
    /// Returns how long a free lease is reserved for the waiter that was offered it.
    ///
    /// A waiter that has crashed delays the next one by this much, and one that takes longer to ask loses its turn.
    pub(super) fn reservation(self) -> Duration {
        self.duration / 4
    }

    /// Returns how long a waiter keeps its place after its retry was due.
    ///
    /// This allows for the jitter, an RTT and a retransmission. With less, live waiters drop out of the queue.
    pub(super) fn waiter_grace(self) -> Duration {
        self.duration / 2
    }

    /// Returns the longest wait behind a grant that was never renewed. Its process may have missed the quorum, and then
    /// gives the grant back by its [timeout](Self::request_timeout).
    pub(super) fn split_vote_wait(self) -> Duration {
        self.duration / 4
    }

    /// Returns by how many milliseconds a term may be ahead of a wall clock.
    ///
    /// It must stay below the abstention, or a restarted voter could start below a term that it has granted. With less,
    /// a smaller skew makes an attempt stale, which costs another round.
    pub(super) fn clock_tolerance(self) -> u64 {
        millis(self.duration / 2).into()
    }
}

/// Rounds up to the milliseconds that the wire carries.
pub(super) fn millis(time: Duration) -> u32 {
    time.as_micros().div_ceil(1_000) as u32
}
