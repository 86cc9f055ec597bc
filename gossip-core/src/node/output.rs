//! Outputs: datagrams, requests, events, and the next deadline.

use alloc::vec::Vec;

use super::route;
use crate::transport::draft::Draft;
use crate::transport::outbox::verifying_ping;
use crate::wire::{Channel, Protection, SealTag, Sent, Writer};
use crate::{Address, Event, Instant, Node, NodeId, Request, SealMode, Stats, Transmit};

/// **Outputs**: what the driver drains after inputs and commands.
impl<A: Address> Node<A> {
    /// Encodes the next outgoing datagram into `buf` and returns it.
    ///
    /// Returns `None` if there is nothing to send, or if `buf` is shorter than
    /// [`Config::datagram_budget`](crate::Config::datagram_budget). The driver can treat a send error as packet loss.
    #[must_use = "a datagram that is not sent is lost"]
    #[inline(never)]
    pub fn poll_transmit<'b>(
        &mut self,
        now: Instant,
        buf: &'b mut [u8],
    ) -> Option<Transmit<'b, A>> {
        self.advance(now);
        if buf.len() < self.config().datagram_budget {
            return None;
        }
        let outbox = &self.membership.state.transport.outbox;
        let paced = outbox.background.next_send();
        let sent = if outbox.is_drained() { None } else { self.write_datagram(buf) };
        if self.membership.on_drained()
            || self.membership.state.transport.outbox.background.next_send() != paced
        {
            self.next_deadline = self.compute_deadline();
        }
        sent.map(|(to, len)| Transmit { to, bytes: &buf[..len] })
    }

    /// Returns the next outgoing request and writes its frame to `buf`, discarding the previous contents.
    ///
    /// Send the frame over a reliable stream and read one frame in reply. Pass the reply to
    /// [`handle_reply`](Self::handle_reply), or call [`handle_request_failed`](Self::handle_request_failed) on an
    /// error. A request can take until its [`deadline`](Request::deadline), so run it concurrently with the main loop.
    /// The receiving driver passes the frame to [`handle_request`](Self::handle_request).
    #[must_use = "a request that is not made fails at its deadline"]
    #[inline(never)]
    pub fn poll_request(&mut self, now: Instant, buf: &mut Vec<u8>) -> Option<Request<A>> {
        self.advance(now);
        let is_encrypted = self.seal_mode() != SealMode::Plain;
        let state = &mut self.membership.state;
        // Replies take their numbers from the same counter.
        let frame_number =
            state.stats.traffic.requests_sent + state.stats.traffic.requests_received;
        let (request, to, mut draft) =
            state.transport.requests.take_next(&state.table, frame_number, is_encrypted)?;
        let drafts = core::slice::from_mut(&mut draft);
        let (tag, has_rest) =
            self.write_frame(buf, &request.to, Some(to), None, Channel::Request, drafts);
        let state = &mut self.membership.state;
        state.stats.traffic.requests_sent += 1;
        state.transport.requests.on_sent(request.id, tag, draft, has_rest);
        Some(request)
    }

    /// Returns the oldest queued event, if any.
    #[must_use = "an event is returned once"]
    pub fn poll_event(&mut self) -> Option<Event<A>> {
        self.membership.state.events.pop().map(Event::from)
    }

    /// Returns the time at which to call [`handle_timeout`](Self::handle_timeout).
    ///
    /// Any input or command can change the deadline, and can make it due immediately. After you have called
    /// `handle_timeout` and drained the outputs, it is in the future.
    ///
    /// Returns `None` if the node has stopped, or if it cannot make progress until you drain
    /// [`poll_transmit`](Self::poll_transmit).
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        debug_assert_eq!(self.next_deadline, self.compute_deadline());
        self.next_deadline
    }

    /// Writes the next datagram. Returns its destination and length.
    #[inline(never)]
    fn write_datagram(&mut self, buf: &mut [u8]) -> Option<(A, usize)> {
        loop {
            let state = &mut self.membership.state;
            let mut out = state.transport.outbox.pop(state.now, &mut state.stats.repair)?;
            let own = state.table.local().short;
            let is_bulk = out.draft.is_bulk(own);
            let envelope = self.attached.envelopes().begin(
                state,
                &out.to,
                out.member,
                out.answered,
                Channel::Datagram,
            );
            let mut writer = Writer::datagram(buf, state.config.datagram_budget, envelope, own);
            writer.limit(out.max_len);
            let has_rest = self.encode(out.member, &mut out.draft, &mut writer);
            let table = &self.membership.state.table;
            if out.draft.is_push()
                && let Some(slot) = out.member.and_then(|id| table.get(&id))
                && !slot.is_verified()
            {
                // Further pushes would be withheld, and each would cut off a branch of the tree.
                self.encode(out.member, &mut verifying_ping(table, slot), &mut writer);
            }
            let state = &mut self.membership.state;
            if writer.is_empty() {
                // The draft is outdated, or does not fit within the byte limit.
                state.stats.traffic.replies_limited += u64::from(writer.is_limited());
                continue;
            }
            let (len, sent) = writer.finish();
            self.attached.envelopes().finish(state, &mut buf[..len], Channel::Datagram);
            count(&mut state.stats, &sent);
            state.stats.traffic.datagrams_sent += 1;
            state.stats.traffic.datagram_bytes_sent += len as u64;
            let to = out.to.clone();
            let outbox = &mut state.transport.outbox;
            if is_bulk {
                let congested = self
                    .attached
                    .topics
                    .get()
                    .and_then(|topics| topics.broadcast.sender.congested_rate());
                outbox.background.spend(state.now, &to, len, congested);
            }
            if has_rest {
                out.max_len = out.max_len.saturating_sub(len);
                outbox.push_rest(out);
            }
            return Some((to, len));
        }
    }

    /// Writes a request or a reply. Returns its tag, and whether any draft was only partly written.
    pub(super) fn write_frame(
        &mut self,
        buf: &mut Vec<u8>,
        address: &A,
        to: Option<NodeId>,
        answered: Option<Protection>,
        channel: Channel,
        drafts: &mut [Draft],
    ) -> (SealTag, bool) {
        let state = &self.membership.state;
        let envelope = self.attached.envelopes().begin(state, address, to, answered, channel);
        let requests = &state.config.requests;
        let is_query = matches!(drafts, [Draft::Query(_)]);
        let limit = if is_query { requests.frame_limit() } else { requests.max_frame };
        let mut writer = Writer::frame(buf, limit, envelope, state.table.local().short);
        let mut has_rest = false;
        for draft in drafts {
            has_rest |= self.encode(to, draft, &mut writer);
        }
        let (len, sent) = writer.finish();
        let state = &mut self.membership.state;
        state.stats.traffic.frame_bytes_sent += len as u64;
        count(&mut state.stats, &sent);
        (self.attached.envelopes().finish(state, buf, channel), has_rest)
    }

    /// Has the draft's protocol encode as much of it as fits. Returns whether part of the draft remains.
    fn encode(&mut self, to: Option<NodeId>, draft: &mut Draft, writer: &mut Writer<'_>) -> bool {
        match route::writer(draft) {
            None => self.membership.encode(&mut self.attached.all(), to, draft, writer),
            Some(id) => self
                .attached
                .get_mut(id)
                .is_some_and(|protocol| protocol.encode(&mut self.membership, to, draft, writer)),
        }
    }
}

fn count(stats: &mut Stats, sent: &Sent) {
    for &(kind, count) in sent {
        stats.sent.count(kind, u64::from(count));
    }
}
