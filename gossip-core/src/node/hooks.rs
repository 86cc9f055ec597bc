//! The methods of a node that only a full-featured driver needs.

use alloc::vec::Vec;

use crate::id::ShortId;
use crate::transport::draft::Draft;
use crate::transport::source::{Reply, Source, Via};
use crate::wire::{Channel, ENVELOPE, SEALED};
use crate::{
    Address, ConnectionOutcome, Instant, Member, Node, NodeId, QuestionId, Reject, RequestId,
    RequestInfo, SealKeyId, SealMode,
};

/// **Hooks for drivers**: connection handling, backpressure, seed discovery and the keys file. An application rarely
/// calls these, and a minimal driver needs none of them.
impl<A: Address> Node<A> {
    /// Describes the request `id`, for a driver that pools connections.
    ///
    /// Returns `None` once the request has ended, for example because its member died. The driver can then close its
    /// connection before the deadline.
    #[must_use]
    pub fn request_info(&self, id: RequestId) -> Option<RequestInfo> {
        self.membership.state.transport.requests.info(id)
    }

    /// Reports that the connection for the request `id` was [accepted](ConnectionOutcome::Accepted),
    /// [refused](ConnectionOutcome::Refused), or [failed otherwise](ConnectionOutcome::Unanswered) to open.
    ///
    /// This input is optional. It lets the failure detector tell a stalled process from a crashed one; see
    /// [`DetectorConfig::connection_evidence`](crate::DetectorConfig::connection_evidence). Call it as soon as
    /// `connect` returns, before any TLS handshake, and only for a new connection.
    ///
    /// A failure also tells the node that the request's frame has not left, and a refusal ends the sends to a dead
    /// member. The request stays in flight, so follow either with
    /// [`handle_request_failed`](Self::handle_request_failed).
    #[inline(never)]
    pub fn handle_connection(&mut self, now: Instant, id: RequestId, outcome: ConnectionOutcome) {
        self.command(now, |base, _| base.on_connection(id, outcome));
    }

    /// Checks the first bytes of an incoming frame, so that a driver can close an unwanted connection without reading
    /// the rest.
    ///
    /// Pass at least 13 bytes, because a shorter prefix may not be enough to reject the frame. Passing this check does
    /// not authenticate the frame.
    ///
    /// # Errors
    ///
    /// - [`Reject::Cluster`] if the frame belongs to another cluster.
    /// - [`Reject::Unsealed`] if it is plaintext and this node requires encryption.
    /// - [`Reject::UnknownKey`] if it is encrypted with a key that this node does not have.
    pub fn check_frame(&self, start: &[u8]) -> Result<(), Reject> {
        let Some((envelope, marks)) = start.split_first_chunk::<ENVELOPE>() else { return Ok(()) };
        if envelope[1..5] != self.membership.state.transport.mark.tag {
            return Err(Reject::Cluster);
        }
        if envelope[0] != SEALED {
            let is_refused = self.seal_mode() == SealMode::Require;
            return if is_refused { Err(Reject::Unsealed) } else { Ok(()) };
        }
        match marks.first_chunk() {
            Some(&id)
                if !self.attached.seal.get().is_some_and(|seal| seal.holds(SealKeyId(id))) =>
            {
                Err(Reject::UnknownKey(SealKeyId(id)))
            }
            _ => Ok(()),
        }
    }

    /// Returns the peer that the first 17 bytes of a frame name as its sender, for per-peer limits.
    ///
    /// Returns `None` if the sender is unknown, the bytes fail [`check_frame`](Self::check_frame), or the frame is
    /// encrypted for another node. The result is not authenticated until [`handle_request`](Self::handle_request) has
    /// accepted the frame: anyone who has observed a peer's traffic can copy these bytes.
    #[must_use]
    pub fn frame_sender(&self, start: &[u8]) -> Option<&Member<A>> {
        self.check_frame(start).ok()?;
        let sender = ShortId::from_bytes(*start.first_chunk::<ENVELOPE>()?.last_chunk()?);
        let table = &self.membership.state.table;
        if start[0] == SEALED {
            // The nonce follows the key id, and begins with the target tag.
            let target_tag = start.get(ENVELOPE + size_of::<SealKeyId>()..)?.first_chunk()?;
            if !table.is_for_this_node(u32::from_le_bytes(*target_tag)) {
                return None;
            }
        }
        if sender == table.local().short {
            return None;
        }
        self.member(&table.by_short(sender)?.member.id)
    }

    /// Returns a request frame with no messages, for testing whether a node belongs to this cluster.
    ///
    /// A node of this cluster replies to the frame, and any other node rejects it. See
    /// [`handle_foreign`](Self::handle_foreign).
    #[must_use]
    pub fn empty_frame(&mut self) -> Vec<u8> {
        self.frame_for_seed(&mut [])
    }

    /// Reports that the node at `from` belongs to another cluster or uses another protocol version.
    ///
    /// A join through that address then fails with [`JoinError::OtherCluster`](crate::JoinError::OtherCluster). A
    /// driver with a stream transport can detect such a node by sending it an [`empty_frame`](Self::empty_frame).
    pub fn handle_foreign(&mut self, from: &A) {
        self.membership.seeds.on_foreign(&from.clone().canonical());
    }

    /// Sets whether this node rejects incoming reliable sends, in order to apply backpressure.
    ///
    /// The senders get [`MessageEvent::Refused`](crate::MessageEvent::Refused). A node acknowledges a payload as soon
    /// as it is in the node's own event queue. A driver that moves events into bounded queues should therefore call
    /// this before each [`handle_request`](Self::handle_request), with `true` if those queues are full.
    pub fn refuse_payloads(&mut self, refuses: bool) {
        self.membership.refuses_payloads = refuses;
    }

    /// Sets whether the application still has data to send.
    ///
    /// [`leave`](Self::leave) waits until the backlog is cleared, within its timeout.
    pub fn set_backlog(&mut self, now: Instant, has_backlog: bool) {
        self.command(now, |base, _| base.has_backlog = has_backlog);
    }

    /// Returns whether the sender of a query or call is still waiting for this node's response.
    ///
    /// An overloaded application can use this to skip work that is no longer needed.
    #[must_use]
    pub fn is_question_open(&self, now: Instant, question: &QuestionId) -> bool {
        self.attached.topics.get().is_some_and(|topics| topics.queries.is_open(now, question))
    }

    /// Returns when the sender of a query or call stops waiting, or `None` if this node no longer has the query.
    #[must_use]
    pub fn question_deadline(&self, question: &QuestionId) -> Option<Instant> {
        self.attached.topics.get()?.queries.deadline(question)
    }

    /// Returns the next event if it is a topic message, without copying the payload.
    ///
    /// Returns `None` if the queue is empty or the next event is of another kind. For maximum throughput, call this
    /// before each [`poll_event`](Self::poll_event). It is optional, because `poll_event` returns any message that you
    /// do not take here.
    #[cfg(target_has_atomic = "ptr")]
    #[must_use = "a message is returned once"]
    pub fn poll_message(&mut self) -> Option<crate::TopicMessage> {
        use crate::events::Report;

        let events = &mut self.membership.state.events;
        let Report::Message(..) = events.peek()? else { return None };
        let Report::Message(origin, whole) = events.pop()? else { return None };
        Some(crate::TopicMessage {
            topic: whole.topic,
            origin,
            sequence: whole.number,
            hops: whole.hops,
            payload: whole.payload.into_shared(),
        })
    }

    /// Sets whether the node has a seed whose address is not known yet, such as an unresolved DNS name.
    ///
    /// It counts as [silent](crate::Readiness).
    pub fn expect_seeds(&mut self, are_expected: bool) {
        self.expect_seed_count(are_expected.into());
    }

    /// Like [`expect_seeds`](Self::expect_seeds), for a node that can have several such seeds. After a restart, each
    /// counts against the majority.
    pub fn expect_seed_count(&mut self, count: usize) {
        if core::mem::replace(&mut self.membership.seeds.unresolved, count) != count {
            self.run_effects();
        }
    }

    /// Declares that this node was [ready](crate::Readiness) in the run whose keys and peers it has restored.
    ///
    /// Call it after you have set the seeds. With `was_last`, all its saved peers had left or been forgotten, so it
    /// does not wait for them.
    pub fn restore_readiness(&mut self, now: Instant, was_last: bool) {
        self.command(now, |base, _| {
            base.startup.was_ready = true;
            base.seeds.awaits_hints &= !was_last;
        });
    }

    /// Returns how often this node has called its [lost](Self::lost_seeds) or unresolved seeds. The counter wraps.
    ///
    /// Resolve their names again whenever it changes, so that the cluster finds a replaced seed before that founds a
    /// second one. In a large cluster, only a few members do so at a time.
    #[must_use]
    pub fn seed_calls(&self) -> u32 {
        self.membership.seeds.calls
    }

    /// Returns the seeds that a ready node calls, because they are suspect or silent. It never calls
    /// [hints](Self::set_hints).
    #[must_use]
    pub fn lost_seeds(&self) -> Vec<A> {
        self.membership.seeds.lost(&self.membership.state.table)
    }

    /// Returns whether a [`join`](Self::join) still waits for a response from any of its seeds.
    #[must_use]
    pub fn has_pending_join(&self) -> bool {
        self.membership.seeds.unanswered().next().is_some()
    }

    /// Iterates over the seeds at which a member with another address has responded, each with that member's id.
    ///
    /// Such a seed may be a load balancer, or another address of this node.
    pub fn responsive_seeds(&self) -> impl Iterator<Item = (&A, NodeId)> {
        self.membership.seeds.aliases.iter().map(|(seed, id)| (seed, *id))
    }

    /// Sets whether the driver still searches the LAN, or tries the backends of a load balancer with
    /// [`join_frame`](Self::join_frame).
    ///
    /// Meanwhile it counts as a [silent seed](crate::Readiness).
    pub fn expect_backends(&mut self, are_expected: bool) {
        let seeds = &mut self.membership.seeds;
        if core::mem::replace(&mut seeds.expects_backends, are_expected) != are_expected {
            self.run_effects();
        }
    }

    /// Returns a request frame that joins the cluster of whichever node receives it.
    ///
    /// A load balancer sends all datagrams of one node to the same backend, which may be that node itself or another
    /// newcomer. A new connection can reach another backend. Pass the reply to
    /// [`handle_join_reply`](Self::handle_join_reply).
    #[must_use]
    pub fn join_frame(&mut self) -> Vec<u8> {
        self.frame_for_seed(&mut [self.membership.seeds.draft().into()])
    }

    /// Handles the `reply` of the seed `from` to a `request` from [`join_frame`](Self::join_frame).
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`handle_datagram`](Self::handle_datagram).
    pub fn handle_join_reply(
        &mut self,
        now: Instant,
        from: &A,
        request: &[u8],
        reply: &mut [u8],
    ) -> Result<(), Reject> {
        self.advance(now);
        let tag =
            request.last_chunk().filter(|_| request[0] == SEALED).copied().unwrap_or_default();
        let opened = self.open(reply, self.config().requests.max_frame, Channel::Reply(tag))?;
        let table = &self.membership.state.table;
        let mut source = Source::new(table, from, &opened.content, Via::Reply);
        let mut reply = Reply::new(&source, 0, Vec::new());
        self.receive(&opened, &mut source, &mut reply);
        self.run_effects();
        Ok(())
    }

    /// Appends one page of the output of [`export_shared_keys`](Self::export_shared_keys) to `bytes`.
    ///
    /// Pass 0 as `place` for the first page. Returns the `place` of the next page, or `None` after the last page. The
    /// node may keep running between pages.
    pub fn export_shared_page(
        &self,
        now: Instant,
        place: usize,
        bytes: &mut Vec<u8>,
    ) -> Option<usize> {
        self.attached.keys.get()?.store().save_shared(
            now.max(self.membership.state.now),
            place,
            bytes,
        )
    }

    /// Returns the changes of shared keys since the last call, for an append-only log.
    ///
    /// The first call starts to record them. From then on they accumulate in memory, so call this whenever
    /// [`Keys::unexported_bytes`](crate::Keys::unexported_bytes) is not zero.
    ///
    /// Begin a log with the result of one call, followed by an [export](Self::export_shared_keys) at the same `now`.
    /// Each [page](Self::export_shared_page) of an export needs such a call before it. Then append the later results,
    /// and pass the whole log to [`restore_shared_keys`](Self::restore_shared_keys), with the time since the last call
    /// as `away`. A restarted node must begin a new log.
    #[must_use = "the changes are returned once"]
    pub fn export_shared_changes(&mut self, now: Instant) -> Vec<u8> {
        let now = now.max(self.membership.state.now);
        self.attached.keys.get_mut().map(|keys| keys.take_changes(now)).unwrap_or_default()
    }

    fn frame_for_seed(&mut self, drafts: &mut [Draft]) -> Vec<u8> {
        let mut frame = Vec::new();
        let own = self.local().address().clone();
        self.write_frame(&mut frame, &own, None, None, Channel::Request, drafts);
        frame
    }
}
