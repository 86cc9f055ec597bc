//! Effects: a component's actions on other components and on the network. The node runs them in order at the end of
//! each input.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use super::join::message::Welcome;
use crate::member::{Accusation, Annotation};
use crate::replica::Set;
use crate::transport::draft::Draft;
use crate::transport::requests::{InFlight, RequestKind};
use crate::wire::keys::ClockReading;
use crate::{ConnectionOutcome, DetectorEvent, Instant, NodeId};

/// An action that a component has queued.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Effect<A> {
    /// Send a message to a member.
    Send { to: NodeId, draft: Draft },
    /// Send a message to an address.
    SendTo { address: A, draft: Draft },
    /// Ping a member, as its monitor in `ring` if there is one, with the record of `attach`.
    Ping { to: NodeId, nonce: u32, attach: Option<NodeId>, ring: Option<u8> },
    /// Send a request to a member over a stream.
    Request { to: NodeId, kind: RequestKind },
    /// Handle a request that has timed out, or whose receiver has died. It is boxed, because it is twice as large as any
    /// other effect.
    RequestFailed(Box<InFlight>),
    /// Exchange all differing records with a member, over a stream if datagrams seem to fail.
    Exchange { set: Set, with: NodeId, prefer_request: bool },
    /// Act on a welcome that has admitted this node. A poll only asks for the sender's status.
    Admitted { welcome: Welcome, is_poll: bool },
    /// Compare all records with the cluster, and fetch the keys of the member `seed`.
    CatchUp { seed: NodeId, stamp: ClockReading },
    /// Continue the join, now that the keys and history of the member `seed` have arrived, or cannot.
    Fetched { seed: NodeId, is_complete: bool },
    /// Merge an accusation that this node makes.
    Accuse { id: NodeId, accusation: Accusation },
    /// Merge the verdict of another node, which this node has verified.
    ApplyVerdict { id: NodeId, verdict: Box<ReportedVerdict> },
    /// Show a member as dead, without changing its record.
    PresumeDead { id: NodeId, connection: ConnectionOutcome },
    /// Show a member as live again that was presumed dead and has responded.
    Relist { id: NodeId },
    /// Spread the record of a member once more, since others may have missed it.
    Spread { id: NodeId },
    /// Spread this node's own record, which has changed.
    SpreadOwn,
    /// Emit a detector event, after the events of the accusations that were queued before it.
    Report(DetectorEvent),
    /// Publish an annotation of this node.
    Annotate { annotation: Annotation, value: Vec<u8> },
    /// Notify the protocols that a member has a new value of an annotation.
    Annotated { id: NodeId, annotation: Annotation },
    /// Restart `leave_timeout`: a member has acknowledged part of a burst from the send buffer.
    RestartLeaveTimeout,
    /// Draw a new id, since the process at `winner` holds this node's.
    ChangeId { winner: A },
    /// Stop, since another process holds this node's id.
    Stop,
    /// Stop once the queued datagrams are sent.
    Leave,
}

/// A death as another node reported it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReportedVerdict {
    pub(crate) accusation: Accusation,
    pub(crate) received: Instant,
    /// The time since the death, when the report was received.
    pub(crate) age: Duration,
    /// The rumour age with which to forward the verdict, or `None` if it was not a rumour.
    pub(crate) round: Option<u8>,
}
