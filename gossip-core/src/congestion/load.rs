//! The load that a relay reports in its acks. Delegated packets go to the least loaded peer, and a publisher waits
//! while most of its peers are overloaded. No relay waits for another one, so there is no deadlock.
//!
//! A waiting publisher sends nothing, and so gets no further acks. A report must therefore fade by itself: a backlog
//! counts down in real time, and the lagging flag expires.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{MILLISECOND, Micros, SECOND, after, micros_between};
use crate::Instant;

/// The unit of a reported backlog, which is part of the wire format. A shorter backlog counts as none.
const BACKLOG_UNIT: Micros = 40 * MILLISECOND;

/// The flag of a relay at which copies [arrive late](crate::journal::lag).
const LAGGING: u8 = 0x80;

/// Time for which that flag counts. With more, publishers idle after the queues have drained. With less, they resume
/// before the late copies have arrived.
const LAGGING_FOR: Micros = SECOND;

/// One byte: how long a new packet would wait at a relay, and whether copies reach it late. Zero is no load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Load(pub(crate) u8);

impl Load {
    pub(crate) const NONE: Self = Self(0);

    pub(super) fn new(backlog: Micros, is_lagging: bool) -> Self {
        let units = (backlog / BACKLOG_UNIT).min((LAGGING - 1).into()) as u8;
        Self(units | if is_lagging { LAGGING } else { 0 })
    }
}

/// The last load of a peer, which fades with time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ReportedLoad {
    backlog_until: Instant,
    lagging_until: Instant,
}

impl ReportedLoad {
    pub(super) fn new(now: Instant, Load(byte): Load) -> Self {
        let backlog_until = after(now, Micros::from(byte & !LAGGING) * BACKLOG_UNIT);
        Self {
            backlog_until,
            lagging_until: after(now, if byte < LAGGING { 0 } else { LAGGING_FOR }),
        }
    }

    pub(super) fn backlog(&self, now: Instant) -> Micros {
        micros_between(now, self.backlog_until)
    }

    pub(super) fn is_lagging(&self, now: Instant) -> bool {
        now < self.lagging_until
    }

    /// Returns until when the peer is lagging, or has more than a `tolerated` backlog.
    pub(super) fn overloaded_until(&self, tolerated: Micros) -> Instant {
        self.backlog_until.saturating_sub(Duration::from_micros(tolerated)).max(self.lagging_until)
    }
}

/// The cost of delegating to a peer. Lower is better, the fields are compared in order, and an idle peer has the
/// default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cost {
    pub(crate) is_silent: bool,
    pub(super) is_lagging: bool,
    /// The time that a packet would spend in queues, here and at the peer, in steps that hide noise.
    pub(super) delay: u64,
    /// Whether a packet would have to wait for the peer's window.
    pub(super) is_full: bool,
}

impl Cost {
    /// Returns the cost for an interactive or a bulk packet. Interactive ones stay with a peer, and share datagrams.
    pub(crate) fn of(self, is_bulk: bool) -> Self {
        Self { is_full: self.is_full && is_bulk, ..self }
    }
}
