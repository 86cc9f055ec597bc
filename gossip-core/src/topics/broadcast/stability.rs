//! Stability checks, by which an origin learns that all members have its messages.
//!
//! An origin runs a check before it drops messages early, and before it leaves. The check follows a have around the
//! ring like a message: each node asks one member in each part of its range, and answers once it has everything up to
//! the number and its parts have answered. A whole window of messages therefore costs two small datagrams per member,
//! and the origin keeps no state per member.
//!
//! A check waits neither for dead members nor for *stalled* ones, which are [overdue](is_overdue) suspects. It waits
//! for any other member for at most [`max_wait`]. That member is then *exempt*, so later checks do not wait for it:
//!
//! - A *late* member still lacked messages. It is exempt until it has caught up.
//! - A *silent* member did not respond to the origin. It is exempt until any silent member responds.
//!
//! Exemptions carry over from one check to the next. They also end if no check runs for one `broadcast.window`.

use core::time::Duration;

use smallvec::SmallVec;

use super::ring::{FANOUT, Segment};
use super::{Broadcast, ring, timeout};
use crate::id::{ShortId, ShortIds};
use crate::journal::message::{
    Have, MAX_SEQUENCE, OriginName, Range, Span, StabilityAnswer, StabilityCheck,
};
use crate::member::Group;
use crate::membership::context::Context;
use crate::membership::timing::suspicion::is_overdue;
use crate::transport::draft::BroadcastDraft;
use crate::util::backoff::Backoff;
use crate::util::deadline::Deadlines;
use crate::util::small_vec;
use crate::wire::kind::{HAVE, STABILITY_ANSWER, STABILITY_CHECK};
use crate::wire::{Items, Writer};
use crate::{Address, Instant, NodeId};

/// Number of unanswered checks after which a part is reassigned to another member.
const MAX_TRIES: u8 = 3;

/// The limit of the retry backoff while a member reports that it is still waiting.
const MAX_BACKOFF: Backoff = Backoff::new(6);

/// Number of probe intervals for which an origin waits for a late member. A dead member is detected sooner.
const MAX_WAIT_INTERVALS: u32 = 5;

/// Maximum number of late members in an answer. The next check waits for any others again.
const MAX_LATE: usize = 64;

/// A part of the ring that has to answer.
#[derive(Clone, Debug)]
struct Branch {
    range: Range,
    /// The member that answers for it.
    to: NodeId,
    tries: u8,
    /// Grows each time the member reports that it is still waiting.
    backoff: Backoff,
    retry_at: Instant,
    has_answered: bool,
}

impl Branch {
    /// Returns whether the member has neither answered nor recently reported that it is still waiting.
    fn is_silent(&self) -> bool {
        !self.has_answered && (self.backoff == Backoff::NONE || self.tries >= MAX_TRIES)
    }
}

/// A stability check of one origin, as one node sees it.
#[derive(Clone, Debug)]
pub(super) struct Check {
    /// The number up to which members should have everything.
    high: u64,
    /// The part of the ring for which this node answers.
    range: Range,
    /// The member that waits for the answer, or `None` at the origin.
    parent: Option<NodeId>,
    /// When the check times out or, once it is over, when its result is discarded.
    deadline: Instant,
    branches: SmallVec<Branch, FANOUT>,
    /// The members that this check does not wait for.
    exempt: ShortIds,
    /// The members that still lacked messages when their timeout expired.
    late: ShortIds,
    /// Whether a part was skipped. Its members may lack messages, although they are not in `late`.
    has_skipped: bool,
    /// Whether this node has everything itself.
    has_all: bool,
    /// Whether the check is in progress. Afterwards it only caches its result.
    pub(super) is_open: bool,
}

impl Check {
    /// Creates a check of all other members in a range.
    fn new<A: Address>(
        cx: &Context<'_, A>,
        high: u64,
        range: Range,
        wait: Duration,
        exempt: ShortIds,
    ) -> Self {
        let table = cx.table;
        let is_eligible = |id: &NodeId| !exempt.contains(&table.short(id));
        let branch = |part: Segment| {
            let to = delegate(cx, part, 0, is_eligible)?;
            let range = part.range(table)?;
            Some(Branch {
                range,
                to,
                tries: 0,
                backoff: Backoff::NONE,
                retry_at: cx.now,
                has_answered: false,
            })
        };
        let parts = ring::split_range(table, Span::All, range, table.local().short, FANOUT);
        Self {
            high,
            range,
            parent: None,
            deadline: cx.now + wait,
            branches: small_vec::collect(parts.filter_map(branch)),
            exempt,
            late: ShortIds::new(),
            has_skipped: false,
            has_all: false,
            is_open: true,
        }
    }

    fn next_timeout(&self) -> Instant {
        let open = self.branches.iter().filter(|branch| !branch.has_answered);
        open.map(|branch| branch.retry_at).fold(self.deadline, Instant::min)
    }

    fn record_late(&mut self, member: ShortId) {
        if self.late.len() < MAX_LATE && !self.late.contains(&member) {
            self.late.push(member);
        }
    }

    /// Extends all timeouts by a pause of this node.
    pub(super) fn postpone(&mut self, pause: Duration) {
        self.deadline = self.deadline + pause;
        for branch in &mut self.branches {
            branch.retry_at = branch.retry_at + pause;
        }
    }

    /// Ends the check and records the late members. The result is cached for retransmitted checks.
    fn finish<A: Address>(&mut self, cx: &Context<'_, A>) {
        debug_assert!(self.is_open, "a check finishes once");
        if !self.has_all {
            self.record_late(cx.table.local().short);
        }
        for index in 0..self.branches.len() {
            let branch = &self.branches[index];
            // The origin tracks silent members separately. A returning member is always behind, so as a late member it
            // would stay exempt.
            let is_listed_apart = self.parent.is_none() && branch.is_silent();
            if !branch.has_answered && !is_listed_apart {
                self.record_late(cx.table.short(&branch.to));
            }
        }
        self.is_open = false;
        self.deadline = self.deadline.max(cx.now + cx.config.detector.probe_interval);
    }

    /// Returns whether nothing is left to wait for.
    fn has_ended(&self, now: Instant, own: ShortId) -> bool {
        let is_ready = self.has_all || self.exempt.contains(&own);
        self.deadline <= now || (is_ready && self.branches.iter().all(|branch| branch.has_answered))
    }

    /// Asks the parts of the ring that have not answered in time. `silent` members are asked once.
    fn ask<A: Address>(&mut self, cx: &mut Context<'_, A>, origin: OriginName, silent: &[NodeId]) {
        for index in 0..self.branches.len() {
            let branch = &self.branches[index];
            if branch.has_answered || branch.retry_at > cx.now {
                continue;
            }
            // An exempt member is asked once, so that it can report that it has caught up.
            let asked = cx.table.short(&branch.to);
            let is_exempt = branch.tries > 0 && self.exempt.contains(&asked);
            let is_skipped = is_exempt || (branch.tries > 0 && silent.contains(&branch.to));
            let is_alone = Segment::of(cx.table, Span::All(branch.range)).is_single(cx.table);
            let next = if is_skipped && is_alone { None } else { self.next_delegate(cx, branch) };
            let branch = &mut self.branches[index];
            let Some(to) = next else {
                branch.has_answered = true;
                self.has_skipped = true;
                if is_exempt {
                    self.record_late(asked);
                }
                continue;
            };
            if to != branch.to {
                branch.to = to;
                branch.tries = 0;
                branch.backoff = Backoff::NONE;
            }
            branch.tries = branch.tries.saturating_add(1);
            // The answer of a part takes a few RTTs.
            branch.retry_at = cx.now + timeout::for_any_member(cx) * 3 * u32::from(branch.tries);
            cx.send(to, BroadcastDraft::StabilityCheck { origin, range: branch.range });
        }
    }

    /// Returns the member to ask next for a part, replacing a delegate that is silent or no longer live.
    fn next_delegate<A: Address>(&self, cx: &Context<'_, A>, branch: &Branch) -> Option<NodeId> {
        if cx.table.is_live_in(&branch.to, Group::Topics) && branch.tries < MAX_TRIES {
            return Some(branch.to);
        }
        let is_eligible =
            |id: &NodeId| *id != branch.to && !self.exempt.contains(&cx.table.short(id));
        delegate(
            cx,
            Segment::of(cx.table, Span::All(branch.range)),
            usize::from(branch.tries),
            is_eligible,
        )
    }
}

/// The latest stability check of each origin.
pub(super) type Checks = Deadlines<OriginName, Check>;

impl Broadcast {
    /// Begins a stability check of this node's messages if one is due.
    pub(super) fn start_check<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        let own = self.journal.window.own;
        if self.has_open_check() || !self.needs_stability_check(cx) {
            return;
        }
        if let Some(high) = self.last_unconfirmed() {
            if self.retention.exempt_until <= cx.now {
                self.retention.late.clear();
                self.retention.silent.clear();
            }
            let exempt = self.retention.late.clone();
            let range = Range::all_but(cx.table.local().short);
            let check = Check::new(cx, high, range, max_wait(cx), exempt);
            self.checks.set(own, check.deadline, Check { has_all: true, ..check });
            self.advance_check(cx, own);
        }
    }

    pub(crate) fn on_stability_check<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        from: NodeId,
        request: StabilityCheck<'_>,
    ) {
        let StabilityCheck { origin, high, range, wait, exempt } = request;
        let is_known = self.publisher_of(cx.table, origin).is_some();
        if !is_known || self.is_own(cx, origin) || high > MAX_SEQUENCE {
            return;
        }
        // A retransmitted check gets the current answer, even if it comes from another member.
        if let Some(check) = self.checks.get_mut(&origin)
            && check.high == high
            && check.range == range
        {
            check.parent = Some(from);
            cx.send(from, BroadcastDraft::StabilityAnswer { origin });
            return;
        }
        let exempt = small_vec::collect(exempt.iter().take(MAX_LATE).map(ShortId::from_bytes));
        let wait = Duration::from_millis(wait.into()).min(max_wait(cx));
        let check = Check::new(cx, high, range, wait, exempt);
        self.checks.set(origin, check.deadline, Check { parent: Some(from), ..check });
        self.advance_check(cx, origin);
    }

    /// Handles a member's final answer, or its report that it is still waiting.
    pub(crate) fn on_stability_answer<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        from: NodeId,
        answer: StabilityAnswer<'_>,
    ) {
        self.retention.on_response(from);
        let origin = answer.origin;
        let ack_timeout = timeout::for_any_member(cx);
        let Some(check) = self.checks.get_mut(&origin) else { return };
        if check.high != answer.high || !check.is_open {
            return;
        }
        let short = cx.table.short(&from);
        let is_exempt = check.exempt.contains(&short);
        let Some(branch) = check.branches.iter_mut().find(|it| it.to == from) else { return };
        if branch.has_answered && !answer.is_waiting && answer.late.iter().next().is_none() {
            // A member that was skipped has caught up after all.
            check.late.retain(|late| *late != short);
        }
        if branch.has_answered || (answer.is_waiting && is_exempt) {
            return;
        }
        if answer.is_waiting {
            // The member sends its final answer unprompted, so retries only guard against the loss of that answer.
            branch.backoff.increase(MAX_BACKOFF);
            let remaining = check.deadline.saturating_duration_since(cx.now);
            let max_delay = (remaining / 4).max(2 * ack_timeout);
            branch.retry_at = cx.now + branch.backoff.delay(ack_timeout).min(max_delay);
            branch.tries = 1;
        } else {
            branch.has_answered = true;
            answer.late.iter().for_each(|id| check.record_late(ShortId::from_bytes(id)));
        }
        self.advance_check(cx, origin);
    }

    pub(super) fn advance_due_checks<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        while let Some((origin, check)) = self.checks.pop(cx.now) {
            if check.is_open {
                self.checks.set(origin, check.deadline, check);
                self.advance_check(cx, origin);
            }
        }
        self.start_check(cx);
    }

    /// Advances an origin's stability check if this node now has all the messages that it covers.
    pub(super) fn advance_check_if_caught_up<A: Address>(
        &mut self,
        cx: &mut Context<'_, A>,
        origin: OriginName,
    ) {
        let Some(check) = self.checks.get(&origin).filter(|check| !check.has_all) else { return };
        if self.journal.window.get(&origin).is_some_and(|origin| origin.seen.floor() >= check.high)
        {
            self.advance_check(cx, origin);
        }
    }

    /// Asks the members that have not answered, and ends a stability check if nothing is left to wait for.
    fn advance_check<A: Address>(&mut self, cx: &mut Context<'_, A>, origin: OriginName) {
        let floor = self.journal.window.get(&origin).map_or(0, |origin| origin.seen.floor());
        let Some(mut check) = self.checks.remove(&origin) else { return };
        check.has_all |= floor >= check.high;
        let mut has_ended = false;
        if check.is_open {
            let silent = if check.parent.is_none() { &self.retention.silent[..] } else { &[] };
            check.ask(cx, origin, silent);
            has_ended = check.has_ended(cx.now, cx.table.local().short);
        }
        if has_ended {
            check.finish(cx);
        }
        let Check { high, parent, .. } = check;
        if has_ended && parent.is_none() {
            self.retention.late = check.late.clone();
            self.retention.exempt_until = cx.now + cx.config.broadcast.window;
            let before = core::mem::take(&mut self.retention.silent);
            let is_silent = |branch: &&Branch| branch.is_silent() || before.contains(&branch.to);
            self.retention.silent.extend(check.branches.iter().filter(is_silent).map(|it| it.to));
            if !check.branches.is_empty()
                && check.late.is_empty()
                && !check.has_skipped
                && self.retention.silent.is_empty()
            {
                self.publisher.on_delivered(high);
            }
        }
        let next = if check.is_open { check.next_timeout() } else { check.deadline };
        self.checks.set(origin, next, check);
        if !has_ended {
            return;
        }
        match parent {
            Some(to) => cx.send(to, BroadcastDraft::StabilityAnswer { origin }),
            None => self.confirm(cx, high),
        }
    }

    /// Writes the check for a part of the ring, after a [`Have`] for the last message that it covers: the receiver may
    /// not know yet that it lacks something.
    pub(super) fn write_stability_check<A: Address>(
        &self,
        cx: &Context<'_, A>,
        origin: OriginName,
        range: Range,
        writer: &mut Writer<'_>,
    ) {
        let Some(check) = self.checks.get(&origin).filter(|check| check.is_open) else { return };
        let known = self.journal.window.get(&origin);
        let high = check.high;
        let first =
            known.and_then(|known| known.kept.front()).map_or(high, |it| it.sequence.min(high));
        let count = u16::try_from(high - first + 1).unwrap_or(u16::MAX);
        let age = known.and_then(|known| known.get(high)).map_or(0, |kept| kept.age(cx.now));
        writer.put(HAVE, &Have { origin, high, count, age }.to_bytes().as_slice());
        // Shorten the timeout at each hop, so that the answer returns before this node's deadline.
        let end = check.deadline.saturating_sub(timeout::for_any_member(cx));
        let wait = end.saturating_duration_since(cx.now).as_millis() as u32;
        let exempt = id_bytes(&check.exempt, writer);
        writer.put(
            STABILITY_CHECK,
            &StabilityCheck { origin, high, range, wait, exempt: Items(&exempt) },
        );
    }

    pub(super) fn write_stability_answer(&self, origin: OriginName, writer: &mut Writer<'_>) {
        let Some(check) = self.checks.get(&origin) else { return };
        let high = check.high;
        let late = id_bytes(&check.late, writer);
        let is_waiting = check.is_open;
        writer.put(
            STABILITY_ANSWER,
            &StabilityAnswer { origin, high, is_waiting, late: Items(&late) },
        );
    }
}

/// Encodes as many short ids as fit after the other fields of a stability check or answer.
fn id_bytes(ids: &ShortIds, writer: &Writer<'_>) -> SmallVec<u8, 16> {
    const OVERHEAD: usize = 48;
    let fitting = ids.iter().take(writer.room().saturating_sub(OVERHEAD) / 4);
    small_vec::collect(fitting.flat_map(|id| id.0.to_le_bytes()))
}

/// Returns how long an origin waits for a member that is late.
fn max_wait<A>(cx: &Context<'_, A>) -> Duration {
    cx.config.detector.probe_interval * MAX_WAIT_INTERVALS
}

/// Chooses the member that answers for a part of the ring, preferring an eligible one.
fn delegate<A: Address>(
    cx: &Context<'_, A>,
    part: Segment,
    position: usize,
    is_eligible: impl Fn(&NodeId) -> bool,
) -> Option<NodeId> {
    let table = cx.table;
    let can_answer = |id: &NodeId| table.get(id).is_some_and(|slot| !is_overdue(cx, slot));
    part.nearest(table, position, &|id| can_answer(id) && is_eligible(id))
        .or_else(|| part.nearest(table, position, &can_answer))
}
