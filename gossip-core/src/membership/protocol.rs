//! The interface through which membership reaches the protocols that are attached to a node, without naming them.

use core::time::Duration;

use super::Membership;
use super::context::State;
use super::detector::message::Ack;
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
    /// Checks that one of this protocol's messages is well formed.
    fn check(&self, _kind: u8, _body: &[u8]) -> Result<(), ReadError> {
        Err(ReadError::Unknown)
    }

    /// Handles a message of this protocol.
    fn on_message(
        &mut self,
        _: &mut Membership<A>,
        _kind: u8,
        _body: &[u8],
        _: &Source<'_, A>,
        _: &mut Reply,
    ) {
    }

    /// Sends the replies that have accumulated while handling one datagram or frame.
    fn finish_reply(&mut self, _: &mut Membership<A>, _: &Source<'_, A>, _: &mut Reply) {}

    /// Handles a notice. It arrives before the next message is read, because a key may follow its owner's record in the
    /// same datagram.
    fn on_notice(&mut self, base: &mut Membership<A>, notice: &Notice<'_>);

    /// Handles an ack that answers no probe. Returns the member that has answered, if the ping was this protocol's.
    fn on_ack(&mut self, _: &mut Membership<A>, _from: Option<NodeId>, _: &Ack) -> Option<NodeId> {
        None
    }

    /// Handles expired timers. The node calls it when any deadline passes, including those of other components.
    fn on_timeout(&mut self, base: &mut Membership<A>);

    /// Finishes the work of an input or command, before its effects run.
    fn flush(&mut self, _: &mut Membership<A>) {}

    /// Returns the next deadline. The node polls it after each input.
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

    /// Appends this protocol's data to a ping or ack.
    fn piggyback(
        &mut self,
        _: &mut Membership<A>,
        _to: Option<NodeId>,
        _is_ping: bool,
        _: &mut Writer<'_>,
    ) {
    }

    /// Returns the records that this protocol replicates, and their rumours. Pings and acks have room for the digest of
    /// one such set, and advertise its old rumours.
    fn replica(&self) -> Option<(View<'_>, &Rumors)> {
        None
    }

    /// Returns the reading of that set's clock for a welcome, if it has ever seen a record.
    fn clock_reading(&self, _now: Instant) -> Option<u64> {
        None
    }

    /// Returns whether peers may still lack this node's data. A graceful leave waits for it.
    fn has_undelivered_data(&self, _now: Instant) -> bool {
        false
    }
}

/// A notification from membership to the attached protocols.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Notice<'a> {
    /// The record of another member has changed.
    MemberChanged { id: NodeId, change: &'a Change },
    /// The application sees a member as dead, although its record stays live.
    PresumedDead { id: NodeId },
    /// The application sees a member depart, return or restart.
    LivenessChanged { id: NodeId },
    /// A member was dropped from the table, or its retention has ended.
    MemberRemoved { id: NodeId },
    /// A member has a new value of an annotation.
    Annotated { id: NodeId, annotation: Annotation },
    /// This node wants to publish an annotation.
    Annotate { annotation: Annotation, value: &'a [u8] },
    /// A member has answered a probe.
    Probed { id: NodeId },
    /// A member has answered a ping to the address that it claims.
    Reached { id: NodeId },
    /// A ping or ack carried the digest of a member's [replica](Protocol::replica).
    Digest { from: NodeId, digest: u32 },
    /// That replica differs from a member's in many records, or datagrams have not repaired it.
    Exchange { with: NodeId, prefer_request: bool },
    /// A request got its reply. `end` is set if it was an anti-entropy page.
    Replied { request: &'a InFlight, is_acked: bool, end: Option<SyncEnd>, delivered: Delivered },
    /// A request has failed.
    RequestFailed { request: &'a InFlight },
    /// This node needs the records of a member whose welcome had this clock reading.
    Fetch { seed: NodeId, stamp: ClockReading },
    /// This node has begun a new generation.
    NewGeneration,
    /// This node has drawn a new id, and `old` belongs to another process.
    NewId { old: NodeId },
    /// This process was paused, so timeouts on other members should be extended by this duration.
    Paused(Duration),
    /// The application wants this node to leave. This notice may repeat.
    Leave,
    /// This node has left, and is about to stop.
    Left,
    /// This node has stopped.
    Stopped,
}

/// A node's attached protocols, borrowed for one call.
pub(crate) struct Protocols<'a, A>(pub(crate) [Option<&'a mut dyn Protocol<A>>; 4]);

impl<'a, A> Protocols<'a, A> {
    pub(crate) fn iter_mut(
        &mut self,
    ) -> impl DoubleEndedIterator<Item = &mut &'a mut dyn Protocol<A>> {
        self.0.iter_mut().flatten()
    }

    /// Notifies all protocols, in reverse order.
    pub(crate) fn notify(&mut self, base: &mut Membership<A>, notice: Notice<'_>) {
        for protocol in self.iter_mut().rev() {
            protocol.on_notice(base, &notice);
        }
    }

    /// Returns the records and rumours of the protocol that has a replica, if one is attached.
    pub(crate) fn replica(&self) -> Option<(View<'_>, &Rumors)> {
        self.0.iter().flatten().find_map(|protocol| protocol.replica())
    }

    pub(super) fn clock_reading(&self, now: Instant) -> Option<u64> {
        self.0.iter().flatten().find_map(|protocol| protocol.clock_reading(now))
    }

    pub(super) fn have_undelivered_data(&self, now: Instant) -> bool {
        self.0.iter().flatten().any(|protocol| protocol.has_undelivered_data(now))
    }
}
