//! When a publisher's small messages are bulk.
//!
//! An interactive message is uploaded several times, which saves a hop. Once such copies form a standing queue, the
//! publisher *batches*: it uploads each message once, to a rotating relay.
//!
//! That is slower if the relays' uplinks are much slower than the publisher's, as with a server and a few clients. So a
//! publisher that could reach all members directly keeps a virtual clock: when its messages would have left as direct
//! copies. The time by which the relays are later is the relays' *deficit*.
//!
//! | State | Condition | Small messages are |
//! | --- | --- | --- |
//! | Idle | No queue has stood recently. | interactive |
//! | [Active](Batching::is_active) | A queue stands. | batched |
//! | [Bypassing](Batching::is_bypassing) | A queue stands, and the relays have proven too slow. | interactive |

use core::time::Duration;

use super::{MILLISECOND, Micros, SECOND, after};
use crate::Instant;

/// Time, beyond four RTTs, for which batching outlasts its queue. With less, it ends whenever the queue drains briefly.
/// With more, sparse messages after a burst still pay for the extra hop.
const HOLD: Micros = 100 * MILLISECOND;

/// The deficit at which the relays count as too slow. With less, a brief stall starts a bypass. With more, slow relays
/// throttle the publisher for longer.
const MAX_RELAY_DEFICIT: Duration = Duration::from_secs(1);

/// Time for which slow relays are avoided. Each new try costs a deficit, but a wrong bypass cuts goodput for this long.
const RELAY_HOLD_DOWN: Micros = 60 * SECOND;

/// Time after a backlog at the relays for which a deficit is their fault. With less, slow relays go unnoticed, because
/// their late acks throttle the publisher and no backlog lasts. With more, they are blamed for a slow application or
/// uplink.
const BACKLOG_LIFETIME: Micros = 2 * SECOND;

#[derive(Clone, Debug, Default)]
pub(super) struct Batching {
    /// Until when the queue counts as standing.
    until: Instant,
    /// The estimated rate of direct copies, if they need no relay, and when the messages would have left at that rate.
    direct: Option<(u64, Instant)>,
    /// Until when a deficit is blamed on the relays.
    backlogged_until: Instant,
    /// Until when the relays are avoided.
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

    /// Records a standing queue. `direct_rate` is `None` if the messages need relays in any case.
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
        // Bound the relays' lead. After a long stream, a slowdown would otherwise go unnoticed for as long.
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

    /// Records that a full queue or overloaded relays block the publisher until a time, and decides whether to bypass
    /// the relays.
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
            // The deficit is cleared too, or each further ack would halve the rate again.
            *rate /= 2;
            *sent_at = until;
        }
    }
}
