//! Overflow: peers have keys that exceed this node's limits, as during a rolling change of those limits.
//!
//! The node reports the cause, and is not caught up while the overflow lasts. Anti-entropy would transfer the refused
//! keys indefinitely, so a circuit breaker pauses it. A paused node still takes part in rumours, and serves peers that
//! pull its keys over a stream. It answers no sweep.
//!
//! The node follows one *source* of refused keys, preferably in its zone, or else their owner. It takes a step every
//! 25 × `repair.interval`:
//!
//! | Anti-entropy | Condition | Step |
//! | --- | --- | --- |
//! | Running | A key was refused | Pause for 1, 2, 4 and from then on 8 steps |
//! | Running | Three exchanges passed without a refusal | End the overflow |
//! | Running | Otherwise | Exchange keys with the source |
//! | Paused | The pause is over, and either digest has changed since the last attempt | Resume |
//! | Paused | The source is gone | Resume |
//! | Paused | Otherwise | Ping the source for its digest |
//!
//! The overflow also ends once the source has the same digest. Anti-entropy also resumes when a member begins to leave,
//! so that it can hand over its keys.

use super::ReplicatedKeys;
use super::store::{Limit, Refusal};
use crate::member::Group;
use crate::membership::Membership;
use crate::replica::Set;
use crate::util::backoff::Backoff;
use crate::{Address, Event, Instant, KeyEvent, NodeId};

/// Number of repair intervals between two steps.
const STEP_INTERVALS: u32 = 25;

/// The longest pause, eight steps.
const MAX_PAUSE: Backoff = Backoff::new(3);

/// Number of exchanges without a refusal that end an overflow. A single one may be lost or declined.
const CLEAN_EXCHANGES: u8 = 3;

/// Number of causes that a node reports during one overflow.
const MAX_CAUSES: usize = 16;

/// A reported reason for refusing keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cause {
    limit: Limit,
    /// The owner, if the limit is per member.
    owner: Option<NodeId>,
}

/// An overflow in progress.
#[derive(Clone, Debug)]
pub(super) struct Overflow {
    pub(super) next_step: Instant,
    source: NodeId,
    source_digest: u32,
    /// The digests of this node and of the source when anti-entropy last resumed.
    attempted: Option<[u32; 2]>,
    /// Whether a key was refused since then.
    has_refused: bool,
    /// While paused, the steps until the pause ends. While running, the exchanges until the overflow ends.
    steps_left: u8,
    next_pause: Backoff,
}

impl ReplicatedKeys {
    /// Returns whether this node lacks keys because of its limits.
    pub(crate) fn is_refusing(&self) -> bool {
        self.overflow.is_some()
    }

    /// Returns whether anti-entropy has resumed, to find out whether the keys fit now.
    pub(super) fn is_retrying_refused(&self) -> bool {
        !self.store.is_paused && self.overflow.as_ref().is_some_and(|it| it.attempted.is_some())
    }

    /// Counts a refused record, and reports the limit that it exceeds.
    pub(super) fn on_key_refused<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        refusal: Refusal,
        owner: Option<NodeId>,
        from: Option<NodeId>,
    ) {
        let stats = &mut base.state.stats.keys;
        match refusal {
            Refusal::Exceeds(Limit::Keys | Limit::Bytes) => {
                stats.full += 1;
                if !core::mem::replace(&mut self.store_full_reported, true) {
                    base.emit(Event::Key(KeyEvent::StoreFull));
                }
            }
            Refusal::Exceeds(_) | Refusal::Quota => stats.over_quota += 1,
            Refusal::Implausible => stats.implausible += 1,
            Refusal::Expired => stats.ended += 1,
        }
        if let Refusal::Exceeds(limit) = refusal {
            self.on_limit_exceeded(base, limit, owner, from);
        }
    }

    /// Reports a refused or evicted key. Begins an overflow if a live peer has the key.
    pub(super) fn on_limit_exceeded<A: Address>(
        &mut self,
        base: &mut Membership<A>,
        limit: Limit,
        owner: Option<NodeId>,
        from: Option<NodeId>,
    ) {
        let is_per_member = matches!(limit, Limit::OwnerKeys | Limit::OwnerBytes);
        let cause = Cause { limit, owner: if is_per_member { owner } else { None } };
        if self.reported_causes.len() < MAX_CAUSES && !self.reported_causes.contains(&cause) {
            let setting = limit.setting();
            // A burst of keys may have filled the event queue. The next refusal then reports the cause.
            if base.cx().emit(Event::Key(KeyEvent::Refused { owner, setting })) {
                self.reported_causes.push(cause);
            }
        }
        let current = self.overflow.as_ref().map(|overflow| overflow.source);
        let is_live_peer =
            |id: &NodeId| *id != base.local_id() && base.state.table.is_live_in(id, Group::Keys);
        let sources = [current, owner, from].into_iter().flatten().filter(is_live_peer);
        let Some(source) = sources.min_by_key(|id| base.state.table.is_remote(id)) else { return };
        let overflow = self.overflow.get_or_insert(Overflow {
            next_step: next_step(base),
            source,
            source_digest: 0,
            attempted: None,
            has_refused: true,
            steps_left: 0,
            next_pause: Backoff::NONE,
        });
        overflow.source = source;
        overflow.has_refused = true;
    }

    /// Records a peer's digest if that peer is the overflow's source.
    pub(super) fn on_source_digest(&mut self, from: NodeId, digest: u32) {
        let Some(overflow) = self.overflow.as_mut().filter(|it| it.source == from) else { return };
        overflow.source_digest = digest;
        if digest == self.store.records.digest() {
            self.end_overflow();
        }
    }

    /// Takes the next step, if it is due.
    pub(super) fn step_overflow<A: Address>(&mut self, base: &mut Membership<A>) {
        let now = base.state.now;
        let Some(overflow) = self.overflow.as_mut().filter(|it| it.next_step <= now) else {
            return;
        };
        overflow.next_step = next_step(base);
        let source = overflow.source;
        if self.store.is_paused {
            overflow.steps_left = overflow.steps_left.saturating_sub(1);
            let digests = [self.store.records.digest(), overflow.source_digest];
            let should_retry = overflow.steps_left == 0 && overflow.attempted != Some(digests);
            if should_retry || !base.state.table.is_live_in(&source, Group::Keys) {
                self.resume_anti_entropy(base);
            } else {
                base.cx().compare_digests(source);
            }
        } else if overflow.has_refused {
            self.store.is_paused = true;
            overflow.steps_left = overflow.next_pause.factor() as u8;
            overflow.next_pause.increase(MAX_PAUSE);
        } else {
            self.exchange_with_source(base);
        }
    }

    /// Lets anti-entropy run for at least one step.
    pub(super) fn resume_anti_entropy<A: Address>(&mut self, base: &mut Membership<A>) {
        let Some(overflow) = &mut self.overflow else { return };
        overflow.next_step = next_step(base);
        overflow.attempted = Some([self.store.records.digest(), overflow.source_digest]);
        overflow.has_refused = false;
        overflow.steps_left = CLEAN_EXCHANGES;
        self.store.is_paused = false;
        self.exchange_with_source(base);
    }

    /// Begins the next exchange once the previous one has finished, or ends the overflow after the last.
    fn exchange_with_source<A: Address>(&mut self, base: &mut Membership<A>) {
        let Some(overflow) = &mut self.overflow else { return };
        if base.state.transport.requests.is_syncing(Set::Keys) {
            return;
        }
        if overflow.steps_left == 0 {
            return self.end_overflow();
        }
        overflow.steps_left -= 1;
        let source = overflow.source;
        if base.state.table.is_live_in(&source, Group::Keys) {
            self.begin_exchange(base, source, true);
        }
    }

    pub(super) fn end_overflow(&mut self) {
        self.overflow = None;
        self.reported_causes.clear();
        self.store.is_paused = false;
        self.store.records.clear_overflowing();
    }
}

fn next_step<A: Address>(base: &Membership<A>) -> Instant {
    base.state.now + base.state.config.repair.interval * STEP_INTERVALS
}
