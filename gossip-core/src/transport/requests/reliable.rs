//! Reliable sends in flight: when they are retried, and when they end.
//!
//! A send occupies a *slot* at its receiver, as in NFSv4.1 sessions, and has a higher number than all earlier sends in
//! that slot. The receiver can therefore recognise a retry by remembering one number per slot.
//!
//! A death may be refuted, so it does not end a send at once. The send continues for `requests.timeout`, outside the
//! limits on requests in flight.

use alloc::vec;
use alloc::vec::Vec;
use core::hash::BuildHasher;
use core::time::Duration;

use super::{InFlight, RequestKind, Requests};
use crate::member::Table;
use crate::util::backoff::Backoff;
use crate::wire::SendSequence;
use crate::{Address, ConnectionOutcome, Instant, NodeId, SendId, Status};

/// The first delay before a retry, and its growth: up to 800 ms.
const RETRY_DELAY: Duration = Duration::from_millis(25);
const MAX_BACKOFF: Backoff = Backoff::new(5);

/// A reliable send, which keeps its payload for retries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReliableSend {
    pub(crate) id: SendId,
    /// The receiver's generation. A later one has forgotten what it delivered.
    pub(crate) target_tag: u32,
    pub(crate) bytes: Vec<u8>,
    pub(crate) sequence: SendSequence,
    pub(crate) attempts: Attempts,
}

/// What the failed attempts of a send have shown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Attempts {
    /// Whether any was written.
    pub(crate) may_have_arrived: bool,
    /// Whether the last connection was refused.
    is_refused: bool,
    backoff: Backoff,
}

impl Requests {
    /// Returns the slot and the number of a new send.
    pub(crate) fn next_sequence<A: Address>(
        &self,
        now: Instant,
        table: &Table<A>,
        to: NodeId,
    ) -> SendSequence {
        // A process that is restored from a VM snapshot has an old count. The time keeps it from repeating a number, and
        // its next incarnation has new slots.
        let number = self.send_count + now.as_micros();
        let own = &table.local().member;
        let sender = table.cluster.hash_id(&own.id) >> 32;
        // With 31 bits, the slots that follow do not overflow into the sender's half.
        let random = table.secret.hash_one((own.incarnation(), to)) >> 33;
        let first = sender << 32 | random;
        let mut is_taken = vec![false; self.in_flight.len()];
        for kind in self.kinds() {
            if let RequestKind::Payload(ReliableSend { sequence: other, .. }) = kind
                && (first..first + is_taken.len() as u64).contains(&other.slot)
            {
                is_taken[(other.slot - first) as usize] = true;
            }
        }
        let lowest_free = is_taken.iter().take_while(|is_taken| **is_taken).count();
        SendSequence { slot: first + lowest_free as u64, number }
    }

    /// Schedules another attempt of a closed request. Returns the request unless it is a reliable send.
    pub(crate) fn retry(
        &mut self,
        now: Instant,
        mut request: InFlight,
        outcome: ConnectionOutcome,
    ) -> Option<InFlight> {
        let RequestKind::Payload(send) = &mut request.kind else { return Some(request) };
        let attempts = &mut send.attempts;
        attempts.is_refused = outcome == ConnectionOutcome::Refused;
        attempts.may_have_arrived |=
            !attempts.is_refused && outcome != ConnectionOutcome::Unanswered;
        let delay = attempts.backoff.jittered_delay(RETRY_DELAY, &mut self.rng);
        attempts.backoff.increase(MAX_BACKOFF);
        self.retry_at(now + delay, request);
        None
    }

    fn retry_at(&mut self, at: Instant, request: InFlight) {
        self.insert(InFlight { retry_at: Some(at), frame_number: None, ..request });
    }

    /// Updates when the sends to a member end, after its record has changed or an attempt has failed.
    pub(crate) fn review_sends<A: Address>(
        &mut self,
        now: Instant,
        table: &Table<A>,
        to: NodeId,
        timeout: Duration,
    ) {
        // `handle_timeout` can get here through a death, and must leave no timer due.
        let at_once = now + Duration::from_micros(1);
        let all = self.in_flight.iter_with_deadlines();
        let mut ids = Vec::from_iter(all.filter(|(.., it)| it.to == to).map(|(id, ..)| *id));
        while let Some(id) = ids.pop()
            && let Some(mut request) = self.in_flight.remove(&id)
        {
            let mut is_interrupted = false;
            if let RequestKind::Payload(send) = &mut request.kind {
                let status = table
                    .member(&to)
                    .filter(|it| table.generation_tag(it) == send.target_tag)
                    .map(|member| member.status());
                let is_live = status.is_some_and(Status::is_live);
                let is_attempting = request.frame_number.is_some();
                let may_return =
                    status == Some(Status::Dead) && (is_attempting || !send.attempts.is_refused);
                request.expiry = if is_live {
                    request.deadline
                } else if may_return {
                    request.expiry.min(now + timeout)
                } else {
                    request.expiry.min(at_once)
                };
                if is_live && request.slot.is_none() {
                    request.slot = self.slots.find_for(to, true).ok();
                    self.slots.acquire(request.usage, request.slot);
                } else if !is_live && request.slot.is_some() {
                    self.slots.release(request.usage, request.slot.take());
                    // TCP backs off during an outage, so the old connection may not notice its end in time.
                    is_interrupted = is_attempting;
                    send.attempts.may_have_arrived |= is_interrupted;
                    send.attempts.is_refused &= !is_interrupted;
                }
            }
            if is_interrupted {
                // This happens once per death, and a backoff would delay the refusal that ends the send.
                self.retry_at(at_once, request);
            } else {
                self.in_flight.set(id, request.next_timeout(), request);
            }
        }
    }
}
