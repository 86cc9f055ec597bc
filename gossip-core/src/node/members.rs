//! The membership API of a node.

use alloc::vec::Vec;
use core::time::Duration;

use crate::membership::Membership;
use crate::{
    Address, CommandError, Config, Instant, JoinId, Member, Node, NodeId, Readiness, Stats, Verdict,
};

/// **Joining and leaving**: finding the cluster through seeds, and stopping.
impl<A: Address> Node<A> {
    /// Joins a cluster by contacting all `seeds` concurrently, and then fetches the member list.
    ///
    /// One responding seed is enough. The outcome is reported as [`JoinEvent::Finished`](crate::JoinEvent::Finished)
    /// within [`JoinConfig::timeout`](crate::JoinConfig::timeout).
    ///
    /// The node remembers the 64 most recent seeds that did not respond, across all joins. It retries them like the
    /// seeds from [`set_seeds`](Self::set_seeds), so it also finds a seed that starts later. Until they respond or
    /// you [forget](Self::forget_seed) them, it founds no cluster.
    pub fn join(&mut self, now: Instant, seeds: impl IntoIterator<Item = A>) -> JoinId {
        self.command(now, |base, _| base.join(seeds.into_iter().map(A::canonical).collect()))
    }

    /// Replaces the list of seeds, which the node retries for as long as it knows no live member at their address.
    ///
    /// This finds seeds that start later, and reconnects the two sides of a partition. A node that is alone or not
    /// ready contacts the new seeds immediately. Unresponsive seeds from [`join`](Self::join) are kept in a separate
    /// list and are not affected.
    pub fn set_seeds(&mut self, now: Instant, seeds: impl IntoIterator<Item = A>) {
        self.command(now, |base, _| base.set_seeds(seeds.into_iter().map(A::canonical).collect()));
    }

    /// Stops retrying and awaiting an address that did not respond to an earlier [`join`](Self::join).
    ///
    /// A join that is still in progress continues until its timeout. The list from [`set_seeds`](Self::set_seeds) is not
    /// affected.
    pub fn forget_seed(&mut self, seed: A) {
        self.membership.seeds.forget(&seed.canonical());
        self.run_effects();
    }

    /// Replaces the list of seeds that are only hints, such as the saved peers of an earlier run.
    ///
    /// Also pass them to [`set_seeds`](Self::set_seeds) or [`join`](Self::join). [`Readiness`] waits for them until
    /// [`JoinConfig::timeout`](crate::JoinConfig::timeout) after the first live peer. Once the node
    /// [is admitted](Self::is_admitted), an unresponsive one does not delay [`is_settled`](Self::is_settled). A ready
    /// node retries hints, but does not [call](Self::seed_calls) them.
    pub fn set_hints(&mut self, hints: impl IntoIterator<Item = A>) {
        self.membership.seeds.hints = hints.into_iter().map(A::canonical).collect();
    }

    /// Returns whether a ready member has admitted this node.
    #[must_use]
    pub fn is_admitted(&self) -> bool {
        self.membership.seeds.is_admitted
    }

    /// Returns the silent seeds, and the silent saved peers unless [`Readiness`] has given up on them.
    #[must_use]
    pub fn awaited_seeds(&self) -> Vec<A> {
        let mut seeds = Vec::new();
        for seed in self.membership.seeds.silent(&self.membership.state.table) {
            if !seeds.contains(seed) {
                seeds.push(seed.clone());
            }
        }
        seeds
    }

    /// Returns whether this node has the cluster's members and keys, or else what it waits for.
    ///
    /// Check this before you act on the *absence* of a member or key.
    #[must_use]
    pub fn readiness(&self) -> Readiness {
        self.membership.readiness()
    }

    /// Makes this node [ready](Self::readiness) without its silent seeds, and without the founding delay.
    ///
    /// A node without peers is ready at once. Any other first fetches the keys of its live peers, for at most half of
    /// [`JoinConfig::timeout`](crate::JoinConfig::timeout), and the other newcomers follow. If a peer is ready, the
    /// node joins it as usual, and the call has no further effect.
    ///
    /// Call this only if you know that no silent seed leads to a cluster, or accept starting without its keys. Never
    /// call it at every start, except in a test.
    pub fn bootstrap(&mut self, now: Instant) {
        self.command(now, |base, _| base.bootstrap());
    }

    /// Starts a graceful leave, so that other members see this node as having left rather than failed.
    ///
    /// The node first waits until its reliable sends and calls have finished, all live members have its published
    /// messages, and a member that is staying has its shared keys. If the keys cannot be handed over in time, it
    /// reports [`KeyEvent::NotHandedOver`](crate::KeyEvent::NotHandedOver). It then announces the leave to a few
    /// members, which spread the update.
    ///
    /// Keep driving the node until it reports [`LocalEvent::Left`](crate::LocalEvent::Left), which happens when enough
    /// members have acknowledged the leave, or after [`Config::leave_timeout`](crate::Config::leave_timeout).
    ///
    /// A join in progress continues for as long as written keys need a peer, and its seeds are notified of the leave.
    /// Calling this method again has no effect.
    pub fn leave(&mut self, now: Instant) {
        self.command(now, Membership::leave);
    }

    /// Stops this node without leaving. Other members will mark it as dead.
    ///
    /// Queued datagrams are dropped, and events report the end of any joins, queries and reliable sends in progress.
    /// The node no longer [owns](Self::owner_of) any key. This does nothing if the node has already stopped.
    ///
    /// A driver needs to call this only if the application can still read the node afterwards. Otherwise it can simply
    /// drop the node.
    pub fn shutdown(&mut self) {
        if !self.is_stopped() {
            self.membership.stop(&mut self.attached.all(), false);
            self.next_deadline = None;
        }
    }

    /// Returns whether this node has left, was [shut down](Self::shutdown), or stopped after an id conflict.
    ///
    /// A stopped node produces no further output once its queues are drained.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.membership.state.is_stopped
    }

    /// Lets this node draw a new id if it loses an [id conflict](crate::LocalEvent::Conflict), instead of stopping.
    ///
    /// Call this if the id is random, and the node has no [seat](crate::lease::Seat). The node keeps its metadata,
    /// keys and subscriptions, and emits [`LocalEvent::IdChanged`](crate::LocalEvent::IdChanged). This has no effect in
    /// signed mode, or with [`OnConflict::Stop`](crate::OnConflict::Stop).
    pub fn allow_new_id(&mut self) {
        self.membership.allow_new_id();
    }

    /// Declares that the transport admits only members, as mutual TLS does. The node then settles an
    /// [id conflict](crate::OnConflict) as if it had an encryption key.
    pub fn trust_senders(&mut self) {
        self.membership.trust_senders();
    }

    /// Returns the address of the process that has kept this node's id, if the node has stopped for that reason.
    #[must_use]
    pub fn conflict_winner(&self) -> Option<&A> {
        self.membership.conflict_winner()
    }
}

/// **Members**: this node's current view of the member list.
impl<A: Address> Node<A> {
    /// Returns an iterator over all known members, including this node and **including members that are dead or have
    /// left**.
    ///
    /// Departed members remain listed for the [retention period](crate::MembersConfig::retention). Use
    /// [`live_members`](Self::live_members) to exclude them. The order is deterministic but unspecified.
    pub fn members(&self) -> impl Iterator<Item = &Member<A>> {
        let slots = self.membership.state.table.records.iter();
        slots.filter(|slot| slot.is_shown()).map(|slot| &slot.member)
    }

    /// Returns an iterator over the live members, which are those that are up, suspect or leaving.
    ///
    /// This includes the local node until it has left. The order is the same as for [`members`](Self::members). Do not
    /// use the count as a quorum, because both sides of a partition can believe that they have a majority.
    pub fn live_members(&self) -> impl Iterator<Item = &Member<A>> {
        self.members().filter(|member| member.status().is_live())
    }

    /// Returns the member with this id, if it is known.
    #[must_use]
    pub fn member(&self, id: &NodeId) -> Option<&Member<A>> {
        self.membership.state.table.get(id).filter(|slot| slot.is_shown()).map(|slot| &slot.member)
    }

    /// Returns the number of live members, excluding this node.
    #[must_use]
    pub fn live_peer_count(&self) -> usize {
        let table = &self.membership.state.table;
        table.live_count() - table.presumed_count()
    }

    /// Returns the evidence that a member is suspect or dead: who suspected it, when, and how this node's own probe
    /// failed.
    ///
    /// Returns `None` if the member is neither suspect nor dead, or if at least 256 other members have died since.
    #[must_use]
    pub fn why(&self, id: &NodeId) -> Option<Verdict> {
        self.membership.detector().why(&self.membership.state.table, id)
    }

    /// Returns how long ago a member died or left, as of the last input, or `None` if it is live or unknown.
    ///
    /// The earliest report in the cluster counts, so the departure may predate this node's join.
    #[must_use]
    pub fn absence(&self, id: &NodeId) -> Option<Duration> {
        let slot = self.membership.state.table.get(id).filter(|slot| slot.is_shown())?;
        (!slot.member.status().is_live()).then(|| slot.absence(self.membership.state.now))
    }

    /// Returns a keyed hash of the member list, ignoring suspicions and [presumed deaths](Member::is_presumed_dead).
    ///
    /// Within a cluster, equal lists have equal fingerprints. Different lists collide with a probability of 2^-64.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.membership.state.table.records.fingerprint()
    }

    /// Returns whether the member list has converged.
    ///
    /// This is the case if the last few peers that this node exchanged packets with had the same list, and no join,
    /// rumour or catch-up is in progress. A node with no peers and no join in progress also counts as converged. Clock
    /// skew is not considered; see [`clock_differences`](Self::clock_differences).
    #[must_use]
    #[doc(alias = "converged")]
    pub fn is_settled(&self) -> bool {
        self.membership.is_settled()
    }

    /// Removes a departed member from the member list on all nodes, before its retention period expires.
    ///
    /// The removal spreads like any other update. Nodes remember it for the rest of the retention period, so the member
    /// reappears only if it rejoins.
    ///
    /// An [isolated](Self::is_isolated) node also accepts a live peer, and first reports it as failed. That removal,
    /// like that of any member that is only presumed dead, is local. It lasts until the member responds, and the
    /// member's keys remain as those of a dead owner.
    ///
    /// # Errors
    ///
    /// - [`CommandError::UnknownMember`] if the member is not known.
    /// - [`CommandError::Live`] if the member is this node, or is still live and this node is not isolated.
    #[doc(alias = "prune")]
    pub fn forget(&mut self, now: Instant, id: NodeId) -> Result<(), CommandError> {
        self.command(now, |base, protocols| base.forget(protocols, id))
    }
}

/// **This node**: its record, health and counters.
impl<A: Address> Node<A> {
    /// Returns this node's own entry in the member list.
    #[must_use]
    pub fn local(&self) -> &Member<A> {
        &self.membership.state.table.local().member
    }

    /// Replaces this node's metadata, including any tags, and announces the change to all members.
    ///
    /// The change is deferred while no member is responding, or while the node is [delaying a
    /// refutation](crate::LocalEvent::Accused). A new record would otherwise hide the fact that other members cannot
    /// reach this node.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if `meta` exceeds [`MAX_META`](crate::MAX_META) bytes, or the lower limit that a
    ///   small [`datagram_budget`](Config::datagram_budget) implies.
    /// - [`CommandError::Stopped`] if this node has stopped.
    pub fn set_meta(&mut self, now: Instant, meta: &[u8]) -> Result<(), CommandError> {
        self.command(now, |base, _| base.set_meta(meta))
    }

    /// Sets one of this node's [`Tags`](crate::Tags) and announces the change to all members. Other tags are unchanged.
    ///
    /// # Errors
    ///
    /// - [`CommandError::NotTags`] if the metadata is not in the tag format.
    /// - [`CommandError::TooLarge`] if all tags together would exceed the metadata limit.
    /// - [`CommandError::Stopped`] if this node has stopped.
    pub fn set_tag(&mut self, now: Instant, key: &str, value: &str) -> Result<(), CommandError> {
        self.command(now, |base, _| base.change_tags(|tags| _ = tags.insert(key, value)))
    }

    /// Removes one of this node's [`Tags`](crate::Tags), if it is set.
    ///
    /// # Errors
    ///
    /// - [`CommandError::NotTags`] if the metadata is not in the tag format.
    /// - [`CommandError::Stopped`] if this node has stopped.
    pub fn remove_tag(&mut self, now: Instant, key: &str) -> Result<(), CommandError> {
        self.command(now, |base, _| base.change_tags(|tags| _ = tags.remove(key)))
    }

    /// Changes this node's advertised address and announces the change to all members.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the encoded address exceeds [`MAX_ADDRESS`](crate::MAX_ADDRESS) bytes, or the
    ///   room that a small datagram leaves beside the [metadata](Config::max_meta).
    /// - [`CommandError::NotAssignable`] if the address cannot identify a node.
    /// - [`CommandError::Stopped`] if this node has stopped.
    pub fn set_address(&mut self, now: Instant, address: A) -> Result<(), CommandError> {
        self.command(now, |base, _| base.set_address(address.canonical()))
    }

    /// Returns Lifeguard's local health score, where 0 is healthy.
    ///
    /// A higher score means that this node itself appears to be slow or poorly connected, so it waits longer before it
    /// suspects other members.
    #[must_use]
    pub fn health(&self) -> u8 {
        self.membership.state.timing.health.score()
    }

    /// Returns the backoff level, from 0 (normal) to 4.
    ///
    /// The level rises when timeouts for several members turn out to be wrong, as on a congested link. It returns to
    /// 0 after eight acks at the usual RTT, unless three members are suspected. Otherwise it falls by one every 15
    /// probe intervals, which slower acks delay by up to 120.
    ///
    /// The node multiplies its probe and suspicion timeouts, and its rumour and anti-entropy intervals, by
    /// 2<sup>level</sup>, so it sends less and detects crashes later. [`config`](Self::config) still returns the
    /// configured values.
    #[must_use]
    pub fn backoff_level(&self) -> u8 {
        self.membership.state.timing.backoff.level()
    }

    /// Returns whether this node is isolated, meaning that no member is responding to it.
    ///
    /// A node becomes isolated when probes of three consecutive members have failed (or of both peers in a cluster of
    /// three), and additional pings to up to 24 other members get no response. It cannot tell whether all other members
    /// have crashed or its own network is down, and assumes the latter. It therefore suspects no further members and
    /// marks none as dead until a member responds.
    ///
    /// An isolated node *presumes* a peer dead if the peer's host refuses connections, if you [`forget`](Self::forget)
    /// it, or after [`isolation_timeout`](crate::DetectorConfig::isolation_timeout). It then reports
    /// [`Failed`](crate::MemberEvent::Failed), lists the peer as dead and takes over its shards. This view is local and
    /// never spreads: the node keeps searching, reaps no such peer, and passes no [barrier](Self::keys_barrier). The peer
    /// is [`Up`](crate::MemberEvent::Up) again as soon as it responds, possibly with the same incarnation.
    ///
    /// A node with only one live peer never becomes isolated, and marks that peer as dead instead. A partition of a
    /// two-node cluster therefore leaves both nodes [owning](Self::owner_of) everything. A node that uses
    /// [`DetectorKind::Swim`](crate::DetectorKind::Swim) never becomes isolated either.
    #[must_use]
    pub fn is_isolated(&self) -> bool {
        self.membership.detector().is_isolated()
    }

    /// Returns whether members respond to this node, but cannot reach its advertised address.
    ///
    /// That is the case once it has been [suspected](crate::LocalEvent::Accused), and no ping has arrived for eight
    /// probe intervals. It ends with the next ping.
    #[must_use]
    pub fn is_unreachable(&self) -> bool {
        self.membership.is_unreachable() && self.live_peer_count() > 0 && !self.is_isolated()
    }

    /// Returns one of the members that this node monitors, if it currently responds
    /// [only over a stream](crate::DetectorEvent::DatagramsBlocked).
    #[must_use]
    pub fn blocked_member(&self) -> Option<NodeId> {
        self.membership.detector().blocked_member()
    }

    /// Returns this node's counters.
    #[must_use]
    pub fn stats(&self) -> &Stats {
        &self.membership.state.stats
    }

    /// Returns this node's configuration.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.membership.state.config
    }
}
