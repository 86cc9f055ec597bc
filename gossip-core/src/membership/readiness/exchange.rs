//! An exchange: one transfer of a peer's members, keys and history, which ends however fast they change.
//!
//! Anti-entropy moves the member records. The exchange only finds out when they have all arrived: from an equal digest,
//! or else from a [sweep](crate::membership::repair::branches) in which the peer lists no unknown member. The key-value
//! protocol fetches the keys and their history, and reports the result.

use crate::member::Table;
use crate::membership::context::Context;
use crate::membership::effect::Effect;
use crate::membership::repair::branches::Branches;
use crate::membership::repair::message::{RepairMessage, Sync};
use crate::replica::{Prefix, Replica, Set};
use crate::util::backoff::Backoff;
use crate::wire::keys::ClockReading;
use crate::{Address, Instant, NodeId};

/// Number of timeouts in a row after which a sweep fails.
const MAX_TIMEOUTS: u8 = 8;

/// Number of times that an exchange stands back while members keep arriving.
const MAX_DEFERRALS: u8 = 5;

/// Maximum backoff exponent of the retries.
const MAX_DOUBLINGS: u8 = 3;

/// An exchange in progress.
#[derive(Clone, Debug)]
pub(super) struct Exchange {
    pub(super) with: NodeId,
    /// The subtrees in which the peer may know more members, or `None` once there are none.
    members: Option<Branches>,
    lacks_keys: bool,
    has_failed: bool,
    pub(super) retry_at: Instant,
    /// Number of timeouts since the last progress.
    timeouts: u8,
    /// The number of member records at the last timeout.
    records: usize,
    deferrals: u8,
    /// Whether this node has asked for the peer's digests since the last timeout.
    awaits_digest: bool,
}

impl Exchange {
    /// Begins an exchange with a peer whose welcome had this clock reading. Without one, it has never seen a key.
    pub(super) fn begin<A: Address>(
        cx: &mut Context<'_, A>,
        with: NodeId,
        stamp: ClockReading,
    ) -> Self {
        cx.push(Effect::CatchUp { seed: with, stamp });
        Self {
            with,
            members: Some(Branches::new()),
            lacks_keys: stamp.0.is_some() && cx.table.local().member.has_keys(),
            has_failed: false,
            retry_at: cx.now + cx.timing.repair_interval(),
            timeouts: 0,
            records: cx.table.records.len(),
            deferrals: 0,
            awaits_digest: false,
        }
    }

    pub(super) fn has_members(&self) -> bool {
        self.members.is_none()
    }

    /// Retransmits if that is due. Once the exchange has ended, returns whether it is complete.
    pub(super) fn advance<A: Address>(&mut self, cx: &mut Context<'_, A>) -> Option<bool> {
        if self.has_members() && !self.lacks_keys {
            return Some(true);
        }
        let is_stalled = !self.has_members() && self.timeouts >= MAX_TIMEOUTS;
        if self.has_failed || is_stalled || !is_present(cx.table, &self.with) {
            return Some(false);
        }
        if self.retry_at <= cx.now {
            self.retry(cx);
        }
        None
    }

    fn retry<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        // Rumours and anti-entropy spread the load of many joins over all members, and the peer should not bear it
        // alone.
        let is_growing =
            core::mem::replace(&mut self.records, cx.table.records.len()) < self.records;
        let missing = if self.has_members() { Set::Keys } else { Set::Members };
        if is_growing && !self.has_members() && self.deferrals < MAX_DEFERRALS {
            self.deferrals += 1;
        } else if !cx.transport.requests.is_syncing(missing) && !cx.is_blocked {
            self.compare_digests(cx);
            self.timeouts = self.timeouts.saturating_add(1);
        }
        let backoff = Backoff::new(self.timeouts.saturating_sub(2).min(MAX_DOUBLINGS));
        let rtt_timeout = cx.paths.rtt().timeout().unwrap_or_default();
        self.retry_at = cx.now + backoff.delay(cx.timing.repair_interval()).max(rtt_timeout);
    }

    /// Asks for the peer's digests. A seed sends them unasked, when it verifies a joiner's address.
    pub(super) fn compare_digests<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        self.awaits_digest = true;
        cx.compare_digests(self.with);
    }

    /// Handles the digest of the peer's members. If it differs, the sweep begins or repeats its requests.
    pub(super) fn on_digest<A: Address>(&mut self, cx: &mut Context<'_, A>, digest: u32) {
        self.members.take_if(|_| digest == cx.table.records.digest());
        if core::mem::take(&mut self.awaits_digest)
            && let Some(branches) = &mut self.members
        {
            branches.on_timeout();
            branches.request(cx, Set::Members, self.with, self.timeouts > 1);
        }
    }

    pub(super) fn on_fetched(&mut self, is_complete: bool) {
        self.has_failed |= self.lacks_keys && !is_complete;
        self.lacks_keys &= !is_complete;
    }

    /// Handles the peer's description of a subtree. Returns whether it needs no further handling.
    ///
    /// A list always does, because anti-entropy must request the records that this node lacks.
    pub(super) fn on_reply<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        message: &RepairMessage<'_>,
    ) -> bool {
        let Some(branches) = &mut self.members else { return false };
        let has_advanced = match message {
            RepairMessage::Digests(digests) => {
                let prefix = Prefix::new(digests.first.0, digests.digits);
                let is_pending = branches.check_off(prefix);
                if is_pending {
                    branches.descend(prefix, digests.differing(cx.table));
                }
                is_pending
            }
            RepairMessage::Sync(list) => Prefix::of_range(list.first, list.last)
                .is_some_and(|prefix| knows_all(cx, *list) && branches.check_off(prefix)),
            RepairMessage::Roots(_) | RepairMessage::SyncEnd(_) => false,
        };
        if has_advanced {
            self.timeouts = 0;
            branches.request(cx, Set::Members, self.with, false);
            self.members.take_if(|branches| branches.is_empty());
        }
        has_advanced && matches!(message, RepairMessage::Digests(_))
    }
}

/// Returns whether a member is live, and not presumed dead.
pub(super) fn is_present<A: Address>(table: &Table<A>, id: &NodeId) -> bool {
    table.get(id).is_some_and(|slot| slot.member.status().is_live())
}

/// Returns whether this node knows each listed member in some version, or has no room for more.
fn knows_all<A: Address>(cx: &Context<'_, A>, list: Sync<'_>) -> bool {
    let records = &cx.table.records;
    cx.table.is_full() || list.iter().all(|(short, _)| records.count_by_short(short) > 0)
}
