//! What a node knows of the members, and the commands that change its own membership.

use core::time::Duration;

use crate::membership::Membership;
use crate::{
    Address, Bottleneck, CommandError, Config, Delivery, Instant, JoinId, Member, Node, NodeId,
    SendId, Stats, Verdict,
};

/// Joining and leaving.
impl<A: Address> Node<A> {
    /// Asks all seeds at once to admit this node, then learns about the other members.
    ///
    /// The join ends with [`JoinEvent::Finished`](crate::JoinEvent::Finished), after
    /// [`JoinConfig::timeout`](crate::JoinConfig::timeout) at the latest. One seed that answers is
    /// enough to become part of the cluster.
    ///
    /// The node keeps the seeds that did not answer: the newest 64 of all joins. It contacts them
    /// like those of [`set_seeds`](Self::set_seeds), so it finds a seed that starts late.
    pub fn join(&mut self, now: Instant, seeds: impl IntoIterator<Item = A>) -> JoinId {
        self.command(now, |base, _| base.join(seeds.into_iter().map(A::canonical).collect()))
    }

    /// Replaces the addresses that this node keeps contacting as long as no live member is there:
    /// seeds that start late, or the other half of a partitioned cluster. Silent seeds of a
    /// [`join`](Self::join) stay.
    ///
    /// A node without a live peer contacts the new addresses at once.
    pub fn set_seeds(&mut self, now: Instant, seeds: impl IntoIterator<Item = A>) {
        self.command(now, |base, _| base.set_seeds(seeds.into_iter().map(A::canonical).collect()));
    }

    /// Leaves the cluster: waits until all members have the messages that this node published, and tells a
    /// few members, which tell the others.
    ///
    /// Ends with [`LocalEvent::Left`](crate::LocalEvent::Left) when enough members have
    /// acknowledged, after [`Config::leave_timeout`](crate::Config::leave_timeout) at the latest.
    /// First it waits for its reliable payloads and calls, until members have its messages, and until one that stays
    /// has its shared keys, or it reports
    /// [`KeyEvent::NotHandedOver`](crate::KeyEvent::NotHandedOver).
    /// The other members see this node leave, not fail. A join in progress ends, and its seeds hear
    /// that this node left. A second call changes nothing.
    pub fn leave(&mut self, now: Instant) {
        self.command(now, Membership::leave);
    }

    /// Stops this node without leaving: the other members will mark it as dead. It [owns](Self::owner_of) nothing
    /// from now on. Queued datagrams are dropped, and events report the end of the joins, queries and reliable
    /// deliveries in progress. Does nothing if the node has stopped.
    ///
    /// A driver needs this only if the application can still read the node afterwards.
    pub fn shutdown(&mut self) {
        if !self.is_stopped() {
            self.membership.stop(&mut self.attached.all(), false);
            self.next_deadline = None;
        }
    }

    /// Returns whether this node has left, was [shut down](Self::shutdown), or stopped after a conflict. Once its
    /// outputs are drained, it produces no more.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.membership.state.is_stopped
    }
}

/// The members, as this node knows them.
impl<A: Address> Node<A> {
    /// Iterates over all known members: this node, the live ones, and **also the dead and those that
    /// left**, for as long as the [retention](crate::MembersConfig::retention). For the live ones
    /// alone see [`live_members`](Self::live_members). The order is reproducible and otherwise
    /// unspecified.
    pub fn members(&self) -> impl Iterator<Item = &Member<A>> {
        self.membership.state.table.members()
    }

    /// Iterates over the live members: up, leaving or suspect. This node is one of them until it has
    /// left. The order is that of [`members`](Self::members).
    pub fn live_members(&self) -> impl Iterator<Item = &Member<A>> {
        self.members().filter(|member| member.status().is_live())
    }

    /// Returns a member, if this node knows it.
    #[must_use]
    pub fn member(&self, id: &NodeId) -> Option<&Member<A>> {
        self.membership.state.table.member(id)
    }

    /// Returns the number of live members, without this node.
    #[must_use]
    pub fn live_peer_count(&self) -> usize {
        self.membership.state.table.live().len()
    }

    /// Returns why a member is suspected or dead: the accusers, the probe and the times. Returns
    /// `None` if it is neither, or if at least 256 members died since.
    #[must_use]
    pub fn why(&self, id: &NodeId) -> Option<Verdict> {
        self.membership.detector().why(&self.membership.state.table, id)
    }

    /// Returns for how long a member has been dead or has left, as of the last input. The oldest account of that
    /// counts, so the time may have begun before this node joined. Returns `None` if the member is live or unknown.
    #[must_use]
    pub fn absence(&self, id: &NodeId) -> Option<Duration> {
        let slot = self.membership.state.table.visible(id).filter(|slot| !slot.is_hidden())?;
        (!slot.member.status().is_live()).then(|| slot.age(self.membership.state.now))
    }

    /// Returns a keyed hash of the whole member table without suspicions. Equal tables of one
    /// cluster have equal fingerprints; different tables collide with probability 2^-64.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.membership.state.table.records.fingerprint()
    }

    /// Returns whether the last few members that this node heard from had the same table, and no join, rumour or
    /// catch-up is in progress here. A node without members and joins is settled. The wall clock plays no part:
    /// see [`is_clock_wrong`](Self::is_clock_wrong).
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.membership.is_settled()
    }

    /// Removes a departed member before its retention is over, here and on all members. The order
    /// spreads, and repair brings it to members that it missed. They remember it for the rest of the
    /// retention, so the member stays removed unless it returns itself.
    ///
    /// # Errors
    ///
    /// [`CommandError::UnknownMember`], or [`CommandError::Live`].
    pub fn forget(&mut self, now: Instant, id: NodeId) -> Result<(), CommandError> {
        self.command(now, |base, protocols| base.forget(protocols, id))
    }
}

/// This node: what others see of it, and how it fares.
impl<A: Address> Node<A> {
    /// Returns this node as others see it.
    #[must_use]
    pub fn local(&self) -> &Member<A> {
        &self.membership.state.table.local().member
    }

    /// Changes this node's metadata, which all members will see.
    ///
    /// A node that hears from no member, or waits before it returns from death, makes the change when
    /// that is over: a new claim would hide from others that they cannot reach this node.
    ///
    /// # Errors
    ///
    /// [`CommandError::TooLarge`], or [`CommandError::Stopped`].
    pub fn set_meta(&mut self, now: Instant, meta: &[u8]) -> Result<(), CommandError> {
        self.command(now, |base, _| base.set_meta(meta))
    }

    /// Sets one of this node's [`Tags`](crate::Tags), which all members will see. The other tags stay.
    ///
    /// # Errors
    ///
    /// - [`CommandError::NotTags`] if the metadata holds something else.
    /// - [`CommandError::TooLarge`] if the tags do not fit, with the limit for all of them together.
    /// - [`CommandError::Stopped`].
    pub fn set_tag(&mut self, now: Instant, key: &str, value: &str) -> Result<(), CommandError> {
        self.command(now, |base, _| base.change_tags(|tags| _ = tags.insert(key, value)))
    }

    /// Removes one of this node's [`Tags`](crate::Tags). Nothing changes if it has no such tag.
    ///
    /// # Errors
    ///
    /// [`CommandError::NotTags`] if the metadata holds something else, or [`CommandError::Stopped`].
    pub fn remove_tag(&mut self, now: Instant, key: &str) -> Result<(), CommandError> {
        self.command(now, |base, _| base.change_tags(|tags| _ = tags.remove(key)))
    }

    /// Changes the address at which others reach this node; all members will see it.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the address encodes to more than [`MAX_ADDRESS`](crate::MAX_ADDRESS) bytes.
    /// - [`CommandError::NotAssignable`] if no node can have it.
    /// - [`CommandError::Stopped`].
    pub fn set_address(&mut self, now: Instant, address: A) -> Result<(), CommandError> {
        self.command(now, |base, _| base.set_address(address.canonical()))
    }

    /// Returns Lifeguard's local health score. 0 is healthy; a higher score means that this node
    /// itself seems slow or cut off, and waits longer before it accuses.
    #[must_use]
    pub fn health(&self) -> u8 {
        self.membership.detector().health()
    }

    /// Returns whether no member answers this node: probes of three members in a row have failed (of both peers, in
    /// a cluster of three), and further pings found nobody. An isolated node suspects no further member and marks
    /// none as dead.
    ///
    /// A node with a single live peer never becomes isolated: it marks that peer as dead. Nor does a node with
    /// [`DetectorKind::Swim`](crate::DetectorKind::Swim).
    #[must_use]
    pub fn is_isolated(&self) -> bool {
        self.membership.detector().is_isolated()
    }

    /// Returns the counters of this node.
    #[must_use]
    pub fn stats(&self) -> &Stats {
        &self.membership.state.stats
    }

    /// Returns the configuration of this node.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.membership.state.config
    }
}

/// Payloads for one member.
impl<A: Address> Node<A> {
    /// Sends `payload` to one member.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the payload does not fit, with the limit.
    /// - [`CommandError::UnknownMember`], [`CommandError::NotLive`], or
    ///   [`CommandError::Ourselves`] for this node's own id.
    /// - [`CommandError::RequestsDisabled`] for [`Delivery::Request`] without requests.
    /// - [`CommandError::Busy`] if too many requests are open or datagrams queued.
    /// - [`CommandError::Stopped`].
    pub fn send(
        &mut self,
        now: Instant,
        to: NodeId,
        payload: &[u8],
        delivery: Delivery,
    ) -> Result<SendId, CommandError> {
        self.command(now, |base, _| base.send(to, payload, delivery))
    }

    /// Returns the largest payload that [`send`](Self::send) takes.
    ///
    /// # Errors
    ///
    /// [`CommandError::RequestsDisabled`] for [`Delivery::Request`] without requests.
    pub fn max_payload(&self, delivery: Delivery) -> Result<usize, CommandError> {
        delivery.max_payload(self.config())
    }

    /// Returns what a payload for a member should wait for, so that requests remain for other members and for the
    /// protocol: 16 requests to the member, or three quarters of
    /// [`max_in_flight`](crate::RequestsConfig::max_in_flight). Calls keep to this; [`send`](Self::send) does not.
    #[must_use]
    pub fn request_bottleneck(&self, to: NodeId) -> Option<Bottleneck> {
        self.membership.state.transport.requests.bottleneck(self.config(), to)
    }

    /// Sets whether this node refuses payloads that come by request, because the application has no room for them.
    /// Their senders hear [`MessageEvent::Refused`](crate::MessageEvent::Refused).
    ///
    /// A node acknowledges a payload once its own queue of events has it. So a driver that moves events to bounded
    /// queues calls this before each [`handle_request`](Self::handle_request).
    pub fn refuse_payloads(&mut self, refuses: bool) {
        self.membership.refuses_payloads = refuses;
    }

    /// Sets whether the application has data that it has yet to send, for instance after [`CommandError::Busy`].
    /// [`leave`](Self::leave) waits for that data, too.
    pub fn set_backlog(&mut self, now: Instant, has_backlog: bool) {
        self.command(now, |base, _| base.has_backlog = has_backlog);
    }
}
