//! Inputs: datagrams, requests, replies and timeouts.

use alloc::vec::Vec;

use super::route;
use crate::member::message::Record;
use crate::membership::Membership;
use crate::membership::context::State;
use crate::membership::detector::message::DetectorMessage;
use crate::membership::repair::message::RepairMessage;
use crate::transport::requests::{Delivered, InFlight};
use crate::transport::source::{Reply, Source, Via};
use crate::util::log::debug;
use crate::wire::kind::{KEY_WANT, RECORD, WIDE_RECORD};
use crate::wire::{Channel, ReadError, Unsealed};
use crate::{Address, Instant, Node, Reject, RequestId, Stats};

/// The maximum datagram length on any network.
const MAX_DATAGRAM: usize = 65_535;

/// An accepted datagram or frame.
pub(super) struct Opened<'b> {
    pub(super) content: Unsealed<'b>,
    /// One bit for each of the first 128 messages, set if the message is a member record that is already known.
    known: u128,
}

/// **Inputs**: what the driver calls when a packet arrives or a deadline passes.
impl<A: Address> Node<A> {
    /// Handles a datagram received from `from`.
    ///
    /// The buffer is mutable because encrypted datagrams are decrypted in place. A forged one may be overwritten.
    ///
    /// # Errors
    ///
    /// Returns the reason if the datagram is invalid or not meant for this node. The driver can ignore the error: a
    /// rejected datagram only increments a counter, and may determine the outcome of a join through `from`.
    #[inline(never)]
    pub fn handle_datagram(
        &mut self,
        now: Instant,
        from: &A,
        datagram: &mut [u8],
    ) -> Result<(), Reject> {
        self.advance(now);
        let from = from.clone().canonical();
        let len = datagram.len();
        let opened =
            self.open(datagram, MAX_DATAGRAM, Channel::Datagram).inspect_err(|reject| {
                debug!(self.membership.state, "rejecting a datagram from {from:?}: {reject}");
                if matches!(reject, Reject::Cluster | Reject::UnknownKey(_) | Reject::Version(_)) {
                    self.membership.seeds.on_foreign(&from);
                }
            })?;
        let state = &mut self.membership.state;
        state.stats.traffic.datagrams_received += 1;
        state.stats.traffic.datagram_bytes_received += len as u64;
        state.table.cache_sender_slot(opened.content.sender);
        let mut source = Source::new(&state.table, &from, &opened.content, Via::Datagram);
        let mut reply = Reply::new(&source, len, Vec::new());
        if !source.is_verified
            && source.is_for_us
            && state.transport.outbox.unverified.on_heard(state.table.address_hash(&from))
        {
            reply.bytes = None;
        }
        self.receive(&opened, &mut source, &mut reply);
        if let Some(id) = &source.member {
            self.membership.on_datagram(id);
        }
        self.run_effects();
        Ok(())
    }

    /// Runs the timers that are due.
    ///
    /// Call this when the deadline from [`poll_timeout`](Self::poll_timeout) has passed, after you have handled any
    /// datagrams that are already waiting. Calling it early is harmless.
    #[inline(never)]
    pub fn handle_timeout(&mut self, now: Instant) {
        self.advance(now);
        if !self.membership.state.is_stopped {
            self.membership.on_timeout(&mut self.attached.all());
            self.run_effects();
        }
    }

    /// Handles a request frame received from `from`, and writes the reply frame to `reply`.
    ///
    /// The previous contents of `reply` are discarded. On success, the reply is never empty. A driver must accept
    /// request frames of up to [`frame_limit`](crate::RequestsConfig::frame_limit) bytes.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`handle_datagram`](Self::handle_datagram). There is no reply to send in that case.
    #[inline(never)]
    pub fn handle_request(
        &mut self,
        now: Instant,
        from: &A,
        frame: &mut [u8],
        reply: &mut Vec<u8>,
    ) -> Result<(), Reject> {
        self.advance(now);
        reply.clear();
        let max_frame = self.config().requests.frame_limit();
        let len = frame.len();
        let opened = self.open(frame, max_frame, Channel::Request)?;
        let state = &mut self.membership.state;
        state.stats.traffic.requests_received += 1;
        state.stats.traffic.frame_bytes_received += len as u64;
        let from = from.clone().canonical();
        let mut source = Source::new(&state.table, &from, &opened.content, Via::Request);
        let mut answer = Reply::new(&source, 0, core::mem::take(&mut self.reply_drafts));
        self.receive(&opened, &mut source, &mut answer);
        let mut drafts = answer.drafts;
        let channel = Channel::Reply(opened.content.tag);
        self.write_frame(
            reply,
            &from,
            source.member,
            Some(source.protection),
            channel,
            &mut drafts,
        );
        drafts.clear();
        self.reply_drafts = drafts;
        self.run_effects();
        Ok(())
    }

    /// Handles the reply to the request `id` from [`poll_request`](Self::poll_request).
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`handle_datagram`](Self::handle_datagram), and [`Reject::Unexpected`] if the request
    /// has timed out or already has a reply. After a malformed reply, the request stays in flight until it times out.
    #[inline(never)]
    pub fn handle_reply(
        &mut self,
        now: Instant,
        id: RequestId,
        frame: &mut [u8],
    ) -> Result<(), Reject> {
        self.advance(now);
        let max_frame = self.config().requests.max_frame;
        let len = frame.len();
        let Some(channel) = self.membership.state.transport.requests.channel_of_reply(id) else {
            self.membership.state.stats.rejected.unexpected += 1;
            return Err(Reject::Unexpected);
        };
        let opened = self.open(frame, max_frame, channel)?;
        let state = &mut self.membership.state;
        let request = state.transport.requests.close(id).ok_or(Reject::Unexpected)?;
        state.stats.traffic.frame_bytes_received += len as u64;
        let slot = state.table.get(&request.to);
        let from = slot.unwrap_or(state.table.local()).member.claim.address.clone();
        let mut source = Source::new(&state.table, &from, &opened.content, Via::Reply);
        source.member = Some(request.to);
        if slot.is_some_and(|slot| slot.short == source.sender) {
            self.membership.on_heard(request.to);
        }
        self.receive_reply(&opened, &mut source, request, len);
        self.run_effects();
        Ok(())
    }

    /// Reports that the request `id` failed, for example because the connection was refused or reset.
    ///
    /// A call, a response or a reliable send is retried: after a backoff, [`poll_request`](Self::poll_request) returns
    /// it as a new request. This does nothing if the request is not in flight.
    #[inline(never)]
    pub fn handle_request_failed(&mut self, now: Instant, id: RequestId) {
        self.command(now, |base, protocols| {
            if let Some(request) = base.state.transport.requests.close(id) {
                base.on_request_failed(protocols, &request);
            }
        });
    }

    /// Like [`handle_request_failed`](Self::handle_request_failed), for an error that a retry would repeat, such as a
    /// rejected certificate. A reliable send fails at once.
    #[inline(never)]
    pub fn abort_request(&mut self, now: Instant, id: RequestId) {
        if let Some(request) = self.membership.state.transport.requests.get_mut(id) {
            request.is_aborted = true;
        }
        self.handle_request_failed(now, id);
    }

    /// Decrypts and validates a whole datagram or frame before any of it is handled, so that a rejected packet has no
    /// effect. Counts the records that are skipped as already known.
    // This and `receive` have several callers, but without inlining every datagram would pay for the calls.
    #[inline(always)]
    pub(super) fn open<'b>(
        &mut self,
        bytes: &'b mut [u8],
        max_len: usize,
        channel: Channel,
    ) -> Result<Opened<'b>, Reject> {
        let state = &mut self.membership.state;
        let content = if state.is_stopped {
            Err(Reject::Stopped)
        } else if bytes.len() > max_len {
            Err(Reject::TooLong)
        } else {
            self.attached.envelopes().open(state, bytes, channel)
        };
        let table = &state.table;
        let opened = content.and_then(|content| {
            // A sender whose own record is outdated must be corrected, so that record is not skipped.
            let known = |record: &Record<A, &[u8]>| {
                record.accusation.is_none()
                    && table.knows(&record.id, &record.claim)
                    && (table.short(&record.id) != content.sender
                        || table.is_at(&record.id, record.claim.incarnation))
            };
            let read = |kind, body: &[u8]| match route::reader(kind) {
                None => Membership::<A>::check(kind, body),
                Some(id) => self.attached.get(id).ok_or(ReadError::Unknown)?.check(kind, body),
            };
            Ok(Opened { known: route::check(content.messages, known, read)?, content })
        });
        match &opened {
            Ok(Opened { known, .. }) => {
                state.stats.members.records_known += u64::from(known.count_ones());
                state.stats.received.member.record += u64::from(known.count_ones());
            }
            Err(reject) => state.stats.rejected.count(*reject),
        }
        opened
    }

    /// Handles all messages of a datagram or request.
    #[inline(always)]
    pub(super) fn receive(
        &mut self,
        opened: &Opened<'_>,
        source: &mut Source<'_, A>,
        reply: &mut Reply,
    ) {
        if source.is_verified
            && let Some(id) = source.member
        {
            self.membership.on_heard(id);
        }
        for (kind, body) in route::news(opened.content.messages, opened.known) {
            if ![RECORD, WIDE_RECORD].contains(&kind) {
                self.membership.correct_sender(source, reply);
            }
            self.dispatch(kind, body, source, reply);
        }
        self.membership.correct_sender(source, reply);
        self.membership.finish_reply(&mut self.attached.all(), source, reply);
    }

    /// Handles all messages of a reply of `len` bytes, and then the end of its request.
    fn receive_reply(
        &mut self,
        opened: &Opened<'_>,
        source: &mut Source<'_, A>,
        request: InFlight,
        len: usize,
    ) {
        let learned = |stats: &Stats| stats.members.records_learned + stats.keys.learned;
        let before = learned(self.stats());
        let mut reply = Reply::new(source, 0, Vec::new());
        let mut end = None;
        let mut is_acked = false;
        for (kind, body) in route::news(opened.content.messages, opened.known) {
            if let Ok((set, RepairMessage::SyncEnd(message))) = RepairMessage::read(kind, body) {
                end = request.compares(set).then_some(message);
            } else if let Ok(DetectorMessage::Ack(ack)) = DetectorMessage::read(kind, body)
                && request.is_acked_by(ack.nonce)
            {
                is_acked = true;
            } else if kind != KEY_WANT || !request.is_push() {
                // By sending wants, a peer could prolong a push indefinitely and starve other exchanges.
                self.dispatch(kind, body, source, &mut reply);
            }
        }
        self.membership.finish_reply(&mut self.attached.all(), source, &mut reply);
        let delivered = Delivered { bytes: len, is_progress: learned(self.stats()) > before };
        let end = end.filter(|end| delivered.is_progress || !end.more);
        self.membership.on_replied(&mut self.attached.all(), request, is_acked, end, delivered);
    }

    /// Passes a message to its protocol, or skips it if that protocol is not attached.
    fn dispatch(&mut self, kind: u8, body: &[u8], source: &mut Source<'_, A>, reply: &mut Reply) {
        let State { stats, is_stopped, .. } = &mut self.membership.state;
        stats.received.count(kind, 1);
        if *is_stopped {
            return;
        }
        if !source.is_for_us && route::is_for_one_generation(kind) {
            stats.seal.misdirected += 1;
            return;
        }
        if route::is_question(kind) && !reply.take_question() {
            stats.traffic.replies_limited += 1;
            return;
        }
        let forged = stats.proofs.forged;
        match route::reader(kind).map(|id| self.attached.get_mut(id)) {
            None => self.membership.on_message(&mut self.attached.all(), kind, body, source, reply),
            Some(Some(protocol)) => {
                reply.involves_protocols = true;
                protocol.on_message(&mut self.membership, kind, body, source, reply);
            }
            Some(None) => {}
        }
        source.has_forged |= self.membership.state.stats.proofs.forged > forged;
    }
}
