//! When a publisher's small messages are bulk.
//!
//! An interactive message is uploaded several times, which saves a hop. Once such copies form a standing queue, the
//! publisher *batches*: it uploads each message once, to a rotating relay.

use core::time::Duration;

use super::{MILLISECOND, Micros, SECOND, after};
use crate::Instant;

/// Time, beyond four RTTs, for which batching outlasts its queue.
const HOLD: Micros = 100 * MILLISECOND;

/// Time by which relays may fall behind direct copies, and for which they are then avoided.
const MAX_RELAY_DEFICIT: Duration = Duration::from_secs(1);
const RELAY_HOLD_DOWN: Micros = 60 * SECOND;

/// Time after a backlog at the relays for which a deficit is their fault, not the application's or the own uplink's.
/// Slow relays report no lasting backlog if their late acks throttle the publisher.
const BACKLOG_LIFETIME: Micros = 2 * SECOND;

#[derive(Clone, Debug, Default)]
pub(super) struct Batching {
    until: Instant,
    /// The estimated rate of direct copies, if they need no relay, and when the messages would have left at that rate.
    direct: Option<(u64, Instant)>,
    backlogged_until: Instant,
    disabled_until: Instant,
}

impl Batching {
    pub(super) fn is_active(&self, now: Instant) -> bool {
        !self.avoids_relays(now) && now < self.until
    }

    pub(super) fn avoids_relays(&self, now: Instant) -> bool {
        now < self.disabled_until
    }

    /// Returns whether there is a standing queue of direct copies.
    pub(super) fn is_bypassing(&self, now: Instant) -> bool {
        self.avoids_relays(now) && now < self.until
    }

    pub(super) fn start(&mut self, now: Instant, rtt: Micros, direct_rate: Option<u64>) {
        // The cluster may have outgrown direct copies.
        if direct_rate.is_none() {
            self.disabled_until = now;
        }
        self.direct = direct_rate.map(|rate| (rate, now));
        self.extend(now, rtt);
    }

    /// Records that the queue stands until a time.
    fn extend(&mut self, until: Instant, rtt: Micros) {
        self.until = self.until.max(after(until, HOLD + 4 * rtt));
        // Relays that have been fast for long may still become slow.
        if let Some((_, sent_at)) = &mut self.direct {
            *sent_at = after(until, RELAY_HOLD_DOWN).min(*sent_at);
        }
    }

    /// Counts bytes that the relays carry.
    pub(super) fn on_relayed(&mut self, bytes: u64) {
        if let Some((rate, sent_at)) = &mut self.direct {
            *sent_at = after(*sent_at, (bytes * SECOND).div_ceil((*rate).max(1)));
        }
    }

    /// Records that at least half of the relays report a backlog.
    pub(super) fn on_relay_backlog(&mut self, now: Instant) {
        self.backlogged_until = after(now, BACKLOG_LIFETIME);
    }

    /// Records that a full queue or overloaded relays block the publisher until a time. If the relays' uplinks are much
    /// slower than its own, as with a server and a few clients, direct copies are faster.
    pub(super) fn on_blocked(&mut self, now: Instant, until: Instant, rtt: Micros) {
        if !self.is_active(now) {
            return;
        }
        self.extend(until, rtt);
        let Some((rate, sent_at)) = &mut self.direct else { return };
        if until <= *sent_at + MAX_RELAY_DEFICIT {
            return;
        }
        if now < self.backlogged_until {
            self.disabled_until = after(now, RELAY_HOLD_DOWN);
        } else {
            // The publisher's uplink has become slower, which would slow down direct copies too.
            *rate /= 2;
            *sent_at = until;
        }
    }
}
