//! The datagrams that wait to be sent. They are drafts, and become bytes when the driver takes them.

use alloc::collections::VecDeque;
use core::time::Duration;

use super::draft::{DetectorDraft, Draft};
use super::unverified::{Allowance, Unverified};
use crate::congestion::Background;
use crate::id::ShortId;
use crate::member::{Slot, Table};
use crate::util::queue;
use crate::wire::Protection;
use crate::{Address, Config, Instant, NodeId, RepairStats, TrafficStats};

/// Initial capacity of the queue, sufficient for steady state.
const CAPACITY: usize = 8;

/// Number of queued datagrams among which a copy or ack looks for one to join or follow: those of a few messages.
const LOOKBACK: usize = 16;

/// Number of copies that may overtake other datagrams until their queue has been empty. A driver that never catches up
/// would otherwise serve only one member.
const MAX_OVERTAKING: u8 = u8::MAX;

/// A datagram that waits to be sent.
#[derive(Clone, Debug)]
pub(crate) struct Outgoing<A> {
    pub(crate) to: A,
    /// The member at that address, as far as this node knows.
    pub(crate) member: Option<NodeId>,
    /// The size limit in bytes, including any continuation datagrams.
    pub(crate) max_len: usize,
    /// The protection of the datagram that this answers.
    pub(crate) answered: Option<Protection>,
    pub(crate) draft: Draft,
}

impl<A: PartialEq> Outgoing<A> {
    /// Merges a later datagram if both can be sent together. Returns whether it did.
    fn absorb(&mut self, later: &Self) -> bool {
        let (Draft::Broadcast(draft), Draft::Broadcast(more)) = (&mut self.draft, &later.draft)
        else {
            return false;
        };
        let is_absorbed = (self.member, &self.to, self.answered)
            == (later.member, &later.to, later.answered)
            && draft.absorb(more);
        if is_absorbed {
            self.max_len = self.max_len.saturating_add(later.max_len);
        }
        is_absorbed
    }
}

/// The queues of datagrams, by priority.
#[derive(Clone, Debug)]
pub(crate) struct Outbox<A> {
    /// Datagrams that belong in no other queue. They have the highest priority.
    pub(crate) control: VecDeque<Outgoing<A>>,
    /// Broadcasts, queries and their answers.
    broadcasts: VecDeque<Outgoing<A>>,
    /// Bulk traffic that waits for its rate limit.
    pub(crate) background: Background<A, Outgoing<A>>,
    /// The addresses that have never answered.
    pub(crate) unverified: Unverified,
    /// When the driver last drained the outbox, or a datagram entered the empty one.
    pub(crate) last_drained: Instant,
    pub(crate) own: ShortId,
    /// Queues a datagram of topics, and returns whether there was room.
    push_broadcast: fn(&mut Self, Outgoing<A>) -> bool,
    /// Number of copies that have overtaken others since `broadcasts` was empty.
    overtaking: u8,
    /// The length of each queue at most: zero once the node has stopped.
    max_len: usize,
}

impl<A: Address> Outbox<A> {
    pub(crate) fn new(now: Instant, config: &Config, own: ShortId) -> Self {
        let max_len = config.queues.max_transmits;
        Self {
            control: VecDeque::with_capacity(CAPACITY),
            broadcasts: VecDeque::new(),
            background: Background::new(
                config.repair.bytes_per_second,
                config.datagram_budget,
                max_len,
            ),
            unverified: Unverified::new(config.members.max),
            last_drained: now,
            own,
            push_broadcast: Self::push_back,
            overtaking: 0,
            max_len,
        }
    }

    /// Returns for how long the driver has left datagrams waiting, if there are any.
    pub(crate) fn waited(&self, now: Instant) -> Option<Duration> {
        (!self.is_empty()).then(|| now.saturating_duration_since(self.last_drained))
    }

    /// Returns whether no datagram waits, not even for the rate limit.
    pub(crate) fn is_drained(&self) -> bool {
        self.is_empty() && self.background.is_empty()
    }

    fn is_empty(&self) -> bool {
        self.control.is_empty() && self.broadcasts.is_empty()
    }

    /// Queues one or several datagrams. Returns `false` if the queue is full, or the address may get none now.
    pub(crate) fn push(
        &mut self,
        now: Instant,
        table: &Table<A>,
        stats: &mut TrafficStats,
        mut out: Outgoing<A>,
    ) -> bool {
        let was_empty = self.is_empty();
        // Replies have a bound of their own, and joins and payloads come from this application.
        let is_exempt = out.answered.is_some() || out.draft.is_user_initiated();
        if !is_exempt && !self.take_allowance(now, table, &mut out) {
            stats.withheld += 1;
            return false;
        }
        let push = if matches!(out.draft, Draft::Broadcast(_)) {
            self.push_broadcast
        } else {
            Self::push_back
        };
        if !push(self, out) {
            stats.transmits_dropped += 1;
            return false;
        }
        if was_empty {
            self.last_drained = now;
        }
        true
    }

    fn push_back(&mut self, out: Outgoing<A>) -> bool {
        let max_len = self.max_len;
        let queue = self.queue_for(&out.draft);
        let has_room = queue.len() < max_len;
        if has_room {
            queue.push_back(out);
        }
        has_room
    }

    /// Lets copies and acks share datagrams and GSO batches. A node without topics never links that code.
    pub(crate) fn enable_batching(&mut self) {
        self.push_broadcast = |outbox, out| {
            let is_open = outbox.max_len > 0;
            let mut recent = outbox.queue_for(&out.draft).iter_mut().rev().take(LOOKBACK);
            if is_open && recent.any(|queued| queued.absorb(&out)) {
                return true;
            }
            let is_copy = matches!(&out.draft, Draft::Broadcast(draft) if draft.is_pushed_copy());
            if is_copy && outbox.broadcasts.len() < outbox.max_len {
                outbox.push_copy(out);
                return true;
            }
            outbox.push_back(out)
        };
    }

    /// Queues a copy behind the last datagram for the same member, so that GSO can batch them.
    fn push_copy(&mut self, out: Outgoing<A>) {
        if self.broadcasts.is_empty() {
            self.overtaking = 0;
        }
        let lookback = if self.overtaking < MAX_OVERTAKING { LOOKBACK } else { 0 };
        let mut recent = self.broadcasts.iter().rev().take(lookback);
        let overtaken = recent.position(|queued| queued.to == out.to).unwrap_or(0);
        self.overtaking += u8::from(overtaken > 0);
        self.broadcasts.insert(self.broadcasts.len() - overtaken, out);
    }

    /// Returns the place for a ping in the datagram that was queued last, if that is an ack to this address.
    pub(crate) fn ping_in_last_ack(&mut self, address: &A) -> Option<&mut Option<(u32, u32)>> {
        match self.control.back_mut()? {
            Outgoing {
                to, draft: Draft::Detector(DetectorDraft::Ack { ping_back, .. }), ..
            } => (to == address).then_some(ping_back),
            _ => None,
        }
    }

    /// Returns whether a datagram may be sent. If the address is unverified, a ping may precede it or take its place.
    fn take_allowance(&mut self, now: Instant, table: &Table<A>, out: &mut Outgoing<A>) -> bool {
        let slot = out.member.and_then(|id| table.get(&id));
        if slot.is_some_and(|slot| slot.is_verified()) {
            return true;
        }
        let hash = table.address_hash(&out.to);
        let is_allowed = match self.unverified.take(now, hash, out.draft.class()) {
            Allowance::Anything => true,
            Allowance::AckEliciting => out.draft.is_ack_eliciting(),
            Allowance::Ping => out.draft.is_ping(),
            Allowance::Nothing => return false,
        };
        let Some(slot) = slot else { return is_allowed };
        let ping = || verifying_ping(table, slot);
        if !is_allowed {
            out.draft = ping();
        } else if self.unverified.is_ping_due(hash)
            && !out.draft.is_ping()
            && self.control.len() < self.max_len
        {
            self.control.push_back(Outgoing { to: out.to.clone(), draft: ping(), ..*out });
        }
        true
    }

    /// Takes the next datagram to encode. Bulk beyond its rate limit waits, and all else overtakes it.
    pub(crate) fn pop(&mut self, now: Instant, stats: &mut RepairStats) -> Option<Outgoing<A>> {
        while let Some(out) =
            queue::pop(&mut self.control).or_else(|| queue::pop(&mut self.broadcasts))
        {
            if !out.draft.is_bulk(self.own) || self.background.is_free(now) {
                return Some(out);
            }
            self.defer(stats, out);
        }
        self.background.pop(now)
    }

    /// Queues the rest of a draft that did not fit into one datagram, before all others.
    pub(crate) fn push_rest(&mut self, out: Outgoing<A>) {
        self.queue_for(&out.draft).push_front(out);
    }

    /// Queues as much of some bulk as finds room. The last items are sent first, and the receiver may request the first
    /// ones meanwhile.
    fn defer(&mut self, stats: &mut RepairStats, mut out: Outgoing<A>) {
        let excess = out.draft.weight().saturating_sub(self.background.room(&out.to));
        stats.deferred += excess as u64;
        if excess == 0 || out.draft.drop_first(excess) {
            let weight = out.draft.weight();
            self.background.push(out.to.clone(), out, weight);
        }
    }

    /// Returns the queue of a message.
    fn queue_for(&mut self, draft: &Draft) -> &mut VecDeque<Outgoing<A>> {
        match draft {
            Draft::Broadcast(draft) if draft.is_ack() => &mut self.control,
            Draft::Broadcast(_) | Draft::Query(_) => &mut self.broadcasts,
            _ => &mut self.control,
        }
    }

    /// Refuses further datagrams and drops the bulk. The other datagrams still leave if the outbox is to `flush`.
    pub(crate) fn close(&mut self, flush: bool) {
        self.max_len = 0;
        self.background.clear();
        if !flush {
            self.control.clear();
            self.broadcasts.clear();
        }
    }
}

/// Returns a ping whose ack verifies a member's address.
pub(crate) fn verifying_ping<A: Address>(table: &Table<A>, Slot { member, .. }: &Slot<A>) -> Draft {
    Draft::Detector(DetectorDraft::Ping {
        nonce: table.cookie(&member.id, 0),
        target_tag: table.generation_tag(member),
        attach: None,
        ring: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::message::{OriginName, Part};
    use crate::transport::draft::BroadcastDraft;

    fn copy(to: u32) -> Outgoing<u32> {
        let origin = OriginName { short: ShortId(1), generation_tag: 1 };
        let draft = BroadcastDraft::Copies { origin, first: 1, count: 1, part: Part::Leaf }.into();
        Outgoing { to, member: None, max_len: usize::MAX, answered: None, draft }
    }

    #[test]
    fn copies_for_one_member_starve_no_other() {
        let mut outbox = Outbox::new(Instant::ORIGIN, &Config::lan(), ShortId(0));
        outbox.push_copy(copy(1));
        outbox.push_copy(copy(2));
        let turn = (0..1_000).position(|_| {
            outbox.push_copy(copy(1));
            outbox.broadcasts.pop_front().unwrap().to == 2
        });
        assert_eq!(turn, Some(usize::from(MAX_OVERTAKING) + 1));
    }
}
