//! The interface through which membership reaches the protocols that are attached to a node, without naming them.

use core::time::Duration;

use super::Membership;
use super::context::{Context, State};
use super::detector::message::Ack;
use super::join::encode::KeysStatus;
use super::join::message::JoinStatus;
use super::repair::message::SyncEnd;
use super::rumor::Rumors;
use crate::member::{Annotation, Change};
use crate::replica::View;
use crate::transport::draft::Draft;
use crate::transport::requests::{Delivered, InFlight};
use crate::transport::source::{Reply, Source};
use crate::wire::keys::ClockReading;
use crate::wire::{ReadError, Writer};
use crate::{Instant, NodeId};

/// A protocol on top of membership. It calls its `base` directly, and `base` calls it back through this trait.
pub(crate) trait Protocol<A> {
    /// Checks that a message of this protocol can be read.
    fn check(&self, kind: u8, body: &[u8]) -> Result<(), ReadError>;

    /// Handles a message of this protocol.
    fn on_message(
        &mut self,
        base: &mut Membership<A>,
        kind: u8,
        body: &[u8],
        source: &Source<'_, A>,
        reply: &mut Reply,
    );

    /// Answers what has gathered while the node handled the messages of one datagram or frame.
    fn finish_reply(&mut self, _: &mut Membership<A>, _: &Source<'_, A>, _: &mut Reply) {}

    /// Handles what has happened in the membership, before the next message is read: a key may follow the record of its
    /// owner in one datagram.
    fn on_notice(&mut self, base: &mut Membership<A>, notice: &Notice<'_>);

    /// Handles an ack that answers no probe. Returns the member that has answered, if the ping was this protocol's.
    fn on_ack(&mut self, _: &mut Membership<A>, _from: Option<NodeId>, _: &Ack) -> Option<NodeId> {
        None
    }

    /// Does what is due. The node calls it whenever any deadline has come.
    fn on_timeout(&mut self, base: &mut Membership<A>);

    /// Finishes the work of an input or command, before its effects run.
    fn flush(&mut self, _: &mut Membership<A>) {}

    /// Returns the next deadline. The node asks at the end of each input.
    fn next_timeout(&self, _: &State<A>) -> Option<Instant> {
        None
    }

    /// Writes as much of one of this protocol's drafts as fits. Returns whether the draft has more to write.
    fn encode(
        &mut self,
        _: &mut Membership<A>,
        _to: Option<NodeId>,
        _: &mut Draft,
        _: &mut Writer<'_>,
    ) -> bool {
        false
    }

    /// Adds to a ping or an ack what the receiver may lack.
    fn piggyback(
        &mut self,
        base: &mut Membership<A>,
        to: Option<NodeId>,
        is_ping: bool,
        writer: &mut Writer<'_>,
    );

    /// Returns the records that this protocol replicates, and their rumours. Pings and acks have room for the digest of
    /// one such set, and advertise its old rumours.
    fn replica(&self) -> Option<(View<'_>, &Rumors)> {
        None
    }

    /// Returns the state of that set for the welcome of a newcomer.
    fn keys_status(&self, _: &Context<'_, A>, _to: Option<NodeId>) -> Option<KeysStatus> {
        None
    }

    /// Returns whether peers may lack data of this node, for which leaving waits.
    fn has_undelivered_data(&self, _now: Instant) -> bool {
        false
    }
}

/// What has happened in the membership.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Notice<'a> {
    /// The record of another member has changed.
    MemberChanged { id: NodeId, change: &'a Change },
    /// The application sees a member as dead, although its record stays live.
    PresumedDead { id: NodeId },
    /// A member was dropped from the table, or its retention has ended.
    MemberRemoved { id: NodeId },
    /// A member has a new value of an annotation.
    Annotated { id: NodeId, annotation: Annotation },
    /// This node is to publish an annotation.
    Annotate { annotation: Annotation, value: &'a [u8] },
    /// A member has answered a probe.
    Probed { id: NodeId },
    /// A member has answered a ping to the address that it claims.
    Reached { id: NodeId },
    /// A ping or ack has brought the digest of a member's second [replica](Protocol::replica).
    Digest { from: NodeId, digest: u32 },
    /// That replica differs from a member's in many records, or datagrams have not repaired it.
    Exchange { with: NodeId, prefer_request: bool },
    /// A request has its reply, with the end of a page if that was its purpose.
    Replied { request: &'a InFlight, is_acked: bool, end: Option<SyncEnd>, delivered: Delivered },
    /// A request has failed.
    RequestFailed { request: &'a InFlight },
    /// A seed has admitted this node, and sent the reading of its hybrid clock.
    Joined { seed: NodeId, stamp: ClockReading, status: JoinStatus },
    /// This node has begun a new generation.
    NewGeneration,
    /// This node has just paused, so other members get as much more time.
    Paused(Duration),
    /// The application wants this node to leave. It may say so repeatedly.
    Leave,
    /// This node has left, and is about to stop.
    Left,
    /// This node has stopped.
    Stopped,
}

/// The protocols that are attached to a node, for the time of one call.
pub(crate) struct Protocols<'a, A>(pub(crate) [Option<&'a mut dyn Protocol<A>>; 3]);

impl<'a, A> Protocols<'a, A> {
    pub(crate) fn iter_mut(
        &mut self,
    ) -> impl DoubleEndedIterator<Item = &mut &'a mut dyn Protocol<A>> {
        self.0.iter_mut().flatten()
    }

    /// Notifies all protocols, the last one first.
    pub(crate) fn notify(&mut self, base: &mut Membership<A>, notice: Notice<'_>) {
        self.iter_mut().rev().for_each(|protocol| protocol.on_notice(base, &notice));
    }

    /// Returns the second set of records beside the members, and its rumours, if a protocol has one.
    pub(crate) fn replica(&self) -> Option<(View<'_>, &Rumors)> {
        self.0.iter().flatten().find_map(|protocol| protocol.replica())
    }

    pub(super) fn keys_status(
        &self,
        cx: &Context<'_, A>,
        to: Option<NodeId>,
    ) -> Option<KeysStatus> {
        self.0.iter().flatten().find_map(|protocol| protocol.keys_status(cx, to))
    }

    pub(super) fn have_undelivered_data(&self, now: Instant) -> bool {
        self.0.iter().flatten().any(|protocol| protocol.has_undelivered_data(now))
    }
}
