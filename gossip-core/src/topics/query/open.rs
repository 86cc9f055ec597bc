//! A query of this node that has not ended.

use alloc::boxed::Box;
use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use core::time::Duration;

use super::FEW;
use super::message::Question;
use crate::events::query::{QueryEvent, QueryId};
use crate::journal::topic::Topic;
use crate::member::Slot;
use crate::membership::context::Context;
use crate::transport::draft::QueryDraft;
use crate::{Address, Instant, NodeId};

/// Longest time until the asker asks the silent members again.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// Time for which a member of minor version 0 surely remembers a question.
const OLD_MEMORY: Duration = Duration::from_secs(240);

/// The question of a query, and the way in which it travels.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) topic: Topic,
    pub(super) payload: Box<[u8]>,
    /// Whether the question travels as one message to all members.
    pub(super) is_to_all: bool,
    /// The time until the end.
    pub(super) timeout: Duration,
    /// The time over which members spread their answers.
    pub(super) spread: Duration,
    /// The time from a question to its answer.
    pub(super) patience: Duration,
}

/// A query, and the members that have not answered.
#[derive(Clone, Debug)]
pub(super) struct Open {
    pub(super) id: u32,
    plan: Plan,
    /// The members that were asked, in the order of their ids.
    members: Vec<(NodeId, Progress)>,
    /// Number of those that are pending.
    pending: usize,
    answered: usize,
    declined: usize,
    begun: Instant,
    /// When the silent members are asked again, and the time from then to the next time.
    repeat_at: Instant,
    pause: Duration,
}

/// What has become of a member that was asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Pending,
    Heard,
    /// It died or left before it answered.
    Gone,
}

impl Open {
    /// Begins a query of distinct `members`. Some others have `declined` already, because they have no topics.
    pub(super) fn new(
        now: Instant,
        id: u32,
        (members, declined): (Vec<NodeId>, usize),
        plan: Plan,
    ) -> Self {
        // The first question to many members takes several hops.
        let (pause, first_pause) = (plan.patience, plan.spread + 2 * plan.patience);
        // A heap sorts with far less code, which counts on a microcontroller.
        let members = BinaryHeap::from(members).into_sorted_vec();
        let mut open = Self {
            id,
            plan,
            pending: members.len(),
            members: members.into_iter().map(|member| (member, Progress::Pending)).collect(),
            answered: 0,
            declined,
            begun: now,
            repeat_at: now,
            pause,
        };
        open.repeat_after(now, first_pause);
        open
    }

    fn deadline(&self) -> Instant {
        self.begun + self.plan.timeout
    }

    /// Returns the question as it is asked now.
    pub(super) fn question(&self, now: Instant) -> Question<'_> {
        // No time is longer than `MAX_TIMEOUT`, for which there is room.
        let millis = |time: Duration| time.as_micros().div_ceil(1_000) as u32;
        let Plan { topic, payload, spread, .. } = &self.plan;
        let timeout = millis(self.deadline().saturating_duration_since(now));
        Question { id: self.id, topic: *topic, spread: millis(*spread), timeout, payload }
    }

    /// Sends the question. Returns the id of the query if the question has to be published instead.
    pub(super) fn ask<A: Address>(&self, cx: &mut Context<'_, A>) -> Option<u32> {
        if !self.plan.is_to_all {
            self.ask_each(cx, |_| true);
        }
        self.plan.is_to_all.then_some(self.id)
    }

    /// Tells the members that have not answered that the query is over. Those of minor version 0 would take
    /// that for a question, and all answer at once. Returns what [`ask`](Self::ask) does.
    pub(super) fn call_off<A: Address>(&self, cx: &mut Context<'_, A>) -> Option<u32> {
        let is_to_all = self.plan.is_to_all && self.pending > FEW && cx.table.live().all(remembers);
        if !is_to_all {
            self.ask_each(cx, remembers);
        }
        is_to_all.then_some(self.id)
    }

    /// Asks the silent members for which `is_meant` holds.
    fn ask_each<A: Address>(&self, cx: &mut Context<'_, A>, is_meant: impl Fn(&Slot<A>) -> bool) {
        let (table, own) = (cx.table, cx.table.local().member.id);
        for &(to, progress) in &self.members {
            if progress == Progress::Pending && to != own && table.get(&to).is_some_and(&is_meant) {
                cx.send(to, QueryDraft::Question { id: self.id });
            }
        }
    }

    pub(super) fn next_timeout(&self) -> Instant {
        self.repeat_at.min(self.deadline())
    }

    /// Asks the silent members again if it is time. They do not spread their answers any more.
    pub(super) fn repeat<A: Address>(&mut self, cx: &mut Context<'_, A>) {
        if self.repeat_at > cx.now || self.has_ended(cx.now) {
            return;
        }
        self.plan.spread = Duration::ZERO;
        self.pause = (2 * self.pause).min(MAX_PAUSE);
        self.repeat_after(cx.now, self.pause);
        let is_young = cx.now < self.begun + OLD_MEMORY;
        self.ask_each(cx, |slot| is_young || remembers(slot));
    }

    /// Sets the time of the next repetition: before the end, so that the last answers arrive, too.
    fn repeat_after(&mut self, now: Instant, pause: Duration) {
        let left = self.deadline().saturating_duration_since(now);
        self.repeat_at = now + pause.min(left * 3 / 4).max(self.plan.patience);
    }

    /// Notes an answer. Returns whether it was due.
    pub(super) fn on_answer(&mut self, from: &NodeId, declined: bool) -> bool {
        let was_due = self.settle(from, Progress::Heard);
        self.answered += usize::from(was_due && !declined);
        self.declined += usize::from(was_due && declined);
        was_due
    }

    /// Notes that a member will not answer any more.
    pub(super) fn on_gone(&mut self, id: NodeId) {
        self.settle(&id, Progress::Gone);
    }

    /// Returns the place of a member, if it is pending.
    pub(super) fn pending(&self, member: &NodeId) -> Option<usize> {
        let place = self.members.binary_search_by_key(member, |(id, _)| *id).ok();
        place.filter(|&place| self.members[place].1 == Progress::Pending)
    }

    /// Waits no longer for a member. Returns whether it was pending.
    fn settle(&mut self, member: &NodeId, progress: Progress) -> bool {
        let Some(place) = self.pending(member) else { return false };
        self.members[place].1 = progress;
        self.pending -= 1;
        true
    }

    pub(super) fn has_ended(&self, now: Instant) -> bool {
        self.pending == 0 || self.deadline() <= now
    }

    /// Returns the report of the end.
    pub(super) fn finish(self) -> QueryEvent {
        let Self { id, answered, declined, members, .. } = self;
        let silent = members.iter().filter(|(_, progress)| *progress != Progress::Heard);
        let silent = silent.map(|(member, _)| *member).collect();
        QueryEvent::Finished { id: QueryId(id), answered, declined, silent }
    }
}

fn remembers<A>(slot: &Slot<A>) -> bool {
    slot.member.claim.remembers_questions()
}
