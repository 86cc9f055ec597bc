//! Outputs: datagrams, events, and the next deadline.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use super::{Node, tolerated};
use crate::congestion::Background;
use crate::membership::context::{Machine, State};
use crate::transport::draft::{DetectorDraft, Draft, Outgoing};
use crate::transport::unverified::Allowance;
use crate::util::queue;
use crate::wire::{Carrier, Form, Sent, Writer};
use crate::{Address, Event, Instant, NodeId, time};

/// Number of queued datagrams among which a copy or receipt looks for one that it can join: those for a few
/// messages.
const LOOKBACK: usize = 16;

/// A datagram to send.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "a datagram that is not sent is lost"]
pub struct Transmit<'b, A> {
    /// The destination.
    pub to: A,
    /// The datagram: the beginning of the buffer given to [`Node::poll_transmit`].
    pub bytes: &'b [u8],
}

impl<A: Address> Node<A> {
    /// Returns the next datagram to send, encoded into `buf`.
    ///
    /// Returns `None` if no datagram waits, or if `buf` is shorter than
    /// [`Config::datagram_budget`](crate::Config::datagram_budget).
    #[must_use = "a datagram that is not sent is lost"]
    #[inline(never)]
    pub fn poll_transmit<'b>(
        &mut self,
        now: Instant,
        buf: &'b mut [u8],
    ) -> Option<Transmit<'b, A>> {
        self.advance(now);
        if buf.len() < self.state.config.datagram_budget {
            return None;
        }
        let paced = self.background.next_send();
        let sent = self.send_next(buf);
        let was_blocked = core::mem::take(&mut self.state.is_blocked);
        if was_blocked {
            let pause = self.state.now.saturating_duration_since(self.last_drained);
            self.detector.resume(&self.state.cx(), pause);
        }
        self.last_drained = self.state.now;
        if was_blocked || self.background.next_send() != paced {
            self.next_deadline = self.compute_deadline();
        }
        sent.map(|(to, len)| Transmit { to, bytes: &buf[..len] })
    }

    /// Returns the next event, oldest first.
    #[must_use = "an event is returned once"]
    pub fn poll_event(&mut self) -> Option<Event<A>> {
        self.state.events.pop().map(Event::from)
    }

    /// Returns a frame without messages. A node of this cluster answers it as it answers any request,
    /// and others refuse it.
    #[must_use]
    pub fn empty_frame(&mut self) -> Vec<u8> {
        let mut frame = Vec::new();
        let max_frame = self.state.config.requests.max_frame;
        let envelope = self.envelope(None, None, Carrier::Request);
        Writer::frame(&mut frame, max_frame, envelope, self.own_id).finish();
        self.close(&mut frame, Carrier::Request);
        frame
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout) if no other input comes first.
    ///
    /// Returns `None` once the node has stopped, or while progress is blocked on draining
    /// [`poll_transmit`](Self::poll_transmit). A command or a datagram can move the deadline to
    /// the present. Once the outputs are drained after `handle_timeout`, it is in the future.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        debug_assert_eq!(self.next_deadline, self.compute_deadline());
        self.next_deadline
    }

    /// Returns whether the driver cannot send: all queued datagrams have waited for long.
    pub(crate) fn is_blocked(&self) -> bool {
        let since = self.state.now.saturating_duration_since(self.last_drained);
        !(self.outbox.is_empty() && self.broadcasts.is_empty())
            && since >= tolerated(&self.state.config)
    }

    /// Encodes the next datagram. Returns its destination and length.
    fn send_next(&mut self, buf: &mut [u8]) -> Option<(A, usize)> {
        while let Some(mut out) = self.next_outgoing() {
            let bulk = out.draft.is_bulk(self.own_id);
            let budget = self.state.config.datagram_budget;
            let envelope = self.envelope_at(&out.to, out.member, out.answered, Carrier::Datagram);
            let mut writer = Writer::datagram(buf, budget, envelope, self.own_id);
            writer.limit(out.max_len);
            let more = self.encode(&mut writer, out.member, &mut out.draft);
            if writer.is_empty() {
                // The draft is outdated, or the byte limit leaves it too little room.
                self.state.stats.traffic.replies_limited += u64::from(writer.is_limited());
                continue;
            }
            let (len, sent) = writer.finish();
            self.close(&mut buf[..len], Carrier::Datagram);
            self.count_sent(&sent);
            self.state.stats.traffic.datagrams_sent += 1;
            self.state.stats.traffic.datagram_bytes_sent += len as u64;
            let to = out.to.clone();
            if bulk {
                let congested = self.broadcast.sender.congested_rate();
                self.background.spend(self.state.now, &to, len, congested);
            }
            if more {
                out.max_len = out.max_len.saturating_sub(len);
                self.lane(&out.draft).push_front(out);
            }
            return Some((to, len));
        }
        None
    }

    /// Takes the next datagram to encode. Bulk beyond its pace waits, and all else overtakes it.
    fn next_outgoing(&mut self) -> Option<Outgoing<A>> {
        let now = self.state.now;
        while let Some(out) =
            queue::pop(&mut self.outbox).or_else(|| queue::pop(&mut self.broadcasts))
        {
            if !out.draft.is_bulk(self.own_id) || self.background.is_free(now) {
                return Some(out);
            }
            self.defer(out);
        }
        self.background.pop(now)
    }

    /// Queues as much of some bulk as finds room. The last items are sent first, and the receiver may request the first
    /// ones meanwhile.
    fn defer(&mut self, mut out: Outgoing<A>) {
        let excess = out.draft.weight().saturating_sub(self.background.room(&out.to));
        self.state.stats.repair.deferred += excess as u64;
        if excess == 0 || out.draft.drop_first(excess) {
            let weight = out.draft.weight();
            self.background.push(out.to.clone(), out, weight);
        }
    }

    /// Computes the earliest of all deadlines. The node keeps the result, since drivers ask for it
    /// several times per datagram and it changes at most once.
    pub(crate) fn compute_deadline(&self) -> Option<Instant> {
        if self.stopped {
            return None;
        }
        let machines = machines!(self).map(|machine| machine.next_timeout(&self.state));
        time::earliest([
            self.state.table.next_expiry(),
            self.state.store.next_expiry(),
            time::earliest(machines),
        ])
    }

    /// Queues a datagram to a member.
    pub(crate) fn enqueue_to(&mut self, to: NodeId, draft: Draft) -> bool {
        let Some(slot) = self.state.table.get(&to) else { return false };
        let address = slot.member.claim.address.clone();
        self.enqueue(address, Some(to), draft)
    }

    /// Queues a datagram. Returns `false` if the queue is full.
    pub(crate) fn enqueue(&mut self, to: A, member: Option<NodeId>, draft: Draft) -> bool {
        self.enqueue_answer(to, member, draft, None)
    }

    /// Queues one or several datagrams. If they answer another one, `answered` tells how many bytes they
    /// may have in all, and the form of that datagram. Returns `false` if the queue is full.
    pub(crate) fn enqueue_answer(
        &mut self,
        to: A,
        member: Option<NodeId>,
        draft: Draft,
        answered: Option<(usize, Form)>,
    ) -> bool {
        let (max_len, answered) = answered.unzip();
        let max_len = max_len.unwrap_or(usize::MAX);
        // Answers have a bound of their own, and joins and payloads are orders of this application.
        let is_free = answered.is_some() || draft.is_ordered();
        let allowed = if is_free { Some(draft) } else { self.within_allowance(&to, member, draft) };
        let Some(draft) = allowed else { return false };
        let out = Outgoing { to, member, max_len, answered, draft };
        let may_join = matches!(out.draft, Draft::Broadcast(_)) && !self.stopped;
        let mut recent = self.lane(&out.draft).iter_mut().rev().take(LOOKBACK);
        if may_join && recent.any(|queued| queued.absorb(&out)) {
            return true;
        }
        let max = self.state.config.queues.max_transmits;
        let has_room = !self.stopped && self.lane(&out.draft).len() < max;
        if has_room {
            if self.outbox.is_empty() && self.broadcasts.is_empty() {
                self.last_drained = self.state.now;
            }
            self.lane(&out.draft).push_back(out);
        } else {
            self.state.stats.traffic.transmits_dropped += 1;
        }
        has_room
    }

    /// Returns the draft that may be sent to an address: the given one, a ping in its place if the
    /// address has not answered some datagrams, or none.
    fn within_allowance(&mut self, to: &A, member: Option<NodeId>, draft: Draft) -> Option<Draft> {
        let slot = member.and_then(|id| self.state.table.get(&id));
        if slot.is_some_and(|slot| slot.is_verified()) {
            return Some(draft);
        }
        let hash = self.state.table.address_hash(to);
        match self.unverified.take(self.state.now, hash, draft.is_copy()) {
            Allowance::Anything => return Some(draft),
            Allowance::Ping if draft.is_answered() => {
                return Some(draft);
            }
            Allowance::Ping => {
                let slot = slot?;
                let (id, incarnation) = (slot.member.id, slot.member.incarnation());
                return Some(Draft::Detector(DetectorDraft::Ping {
                    nonce: self.state.table.cookie(&id, 0),
                    target_tag: self.state.table.target_tag(&id, incarnation),
                    attach: None,
                    ring: None,
                }));
            }
            Allowance::Nothing => {}
        }
        self.state.stats.traffic.withheld += 1;
        None
    }

    /// Returns the queue of a message.
    fn lane(&mut self, draft: &Draft) -> &mut VecDeque<Outgoing<A>> {
        match draft {
            Draft::Broadcast(draft) if draft.is_ack() => &mut self.outbox,
            Draft::Broadcast(_) | Draft::Query(_) => &mut self.broadcasts,
            _ => &mut self.outbox,
        }
    }

    pub(crate) fn count_sent(&mut self, sent: &Sent) {
        for &(kind, count) in sent {
            self.state.stats.sent.count(kind, u64::from(count));
        }
    }
}

impl<A: Address> Machine<A> for Background<A, Outgoing<A>> {
    fn next_timeout(&self, _: &State<A>) -> Option<Instant> {
        self.next_send()
    }

    fn on_timeout(&mut self, state: &mut State<A>) {
        self.on_wake(state.now);
    }

    // Nobody is judged by it.
    fn postpone(&mut self, _: &State<A>, _: Duration) {}
}
