//! The load that a relay reports in its acks. Duties go to the least loaded peer, and a publisher waits while most of
//! its peers are loaded. No relay waits for another one, so there is no deadlock.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{MILLISECOND, Micros, SECOND, after, between};
use crate::Instant;

/// The unit of a reported backlog.
const UNIT: Micros = 40 * MILLISECOND;

/// The flag of a relay that is behind, and the time for which it counts.
const BEHIND: u8 = 0x80;
const BEHIND_FOR: Micros = SECOND;

/// The [lag](crate::journal::lag) from which on a relay is behind.
const MAX_LAG: Duration = Duration::from_secs(3);

/// One byte: how long a new packet would wait at a relay, and whether copies reach it late. Zero is no load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Load(pub(crate) u8);

impl Load {
    pub(crate) const NONE: Self = Self(0);

    pub(super) fn new(backlog: Micros, lag: Duration) -> Self {
        let units = (backlog / UNIT).min((BEHIND - 1).into()) as u8;
        Self(units | if lag > MAX_LAG { BEHIND } else { 0 })
    }
}

/// The last load of a peer, which fades with time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reported {
    backlog_until: Instant,
    behind_until: Instant,
}

impl Reported {
    pub(super) fn new(now: Instant, Load(byte): Load) -> Self {
        let backlog_until = after(now, Micros::from(byte & !BEHIND) * UNIT);
        Self { backlog_until, behind_until: after(now, if byte < BEHIND { 0 } else { BEHIND_FOR }) }
    }

    pub(super) fn backlog(&self, now: Instant) -> Micros {
        between(now, self.backlog_until)
    }

    pub(super) fn is_behind(&self, now: Instant) -> bool {
        now < self.behind_until
    }

    /// Returns until when the peer is behind, or has more than a `tolerated` backlog.
    pub(super) fn overloaded_until(&self, tolerated: Micros) -> Instant {
        self.backlog_until.saturating_sub(Duration::from_micros(tolerated)).max(self.behind_until)
    }
}

/// How ill a peer is suited for a duty. Lower is better, and a peer without load has the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cost {
    pub(crate) is_silent: bool,
    pub(super) is_behind: bool,
    /// The time that a packet would spend in queues, here and at the peer, in steps that hide noise.
    pub(super) delay: u64,
    /// Whether a packet would have to wait for the peer's window.
    pub(super) is_full: bool,
}

impl Cost {
    /// Returns the cost for a small message, or for a fragment. Small ones stay with a peer, and share datagrams.
    pub(crate) fn of(self, is_bulk: bool) -> Self {
        Self { is_full: self.is_full && is_bulk, ..self }
    }
}
