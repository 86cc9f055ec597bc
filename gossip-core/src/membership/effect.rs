//! Effects: all that a component does to other components and to the network. The node runs them at the end of each
//! input, in their order.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use super::join::message::JoinStatus;
use crate::member::{Accusation, Annotation};
use crate::replica::Set;
use crate::transport::draft::Draft;
use crate::transport::requests::{InFlight, RequestKind};
use crate::wire::keys::ClockReading;
use crate::{ConnectionOutcome, DetectorEvent, Instant, NodeId};

/// Something that a component wants done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Effect<A> {
    /// Send a message to a member.
    Send { to: NodeId, draft: Draft },
    /// Send a message to an address.
    SendTo { address: A, draft: Draft },
    /// Ping a member, as its monitor in `ring` if there is one, with the record of `attach`.
    Ping { to: NodeId, nonce: u32, attach: Option<NodeId>, ring: Option<u8> },
    /// Make a request of a member.
    Request { to: NodeId, kind: RequestKind },
    /// Handle the failure of a request, which had no reply in time.
    RequestFailed(InFlight),
    /// Exchange all records that differ with a member, by request if datagrams seem to fail.
    Exchange { set: Set, with: NodeId, prefer_request: bool },
    /// Compare all records with the cluster, whose member `seed` has admitted this node.
    CatchUp { seed: NodeId, stamp: ClockReading, status: JoinStatus },
    /// Merge an accusation of this node.
    Accuse { id: NodeId, accusation: Accusation },
    /// Merge the verdict of another node, which this node has verified.
    ApplyVerdict { id: NodeId, verdict: Box<ReportedVerdict> },
    /// Show a member as dead, without changing its record.
    PresumeDead { id: NodeId, connection: ConnectionOutcome },
    /// List a member again that was presumed dead, and has answered.
    Relist { id: NodeId },
    /// Spread the record of a member once more, since others may have missed it.
    Spread { id: NodeId },
    /// Spread this node's own record, which has changed.
    SpreadOwn,
    /// Lower the local health: this node was accused.
    Accused,
    /// Report a finding of the detector, behind the accusations that it made before.
    Report(DetectorEvent),
    /// Publish an annotation of this node.
    Annotate { annotation: Annotation, value: Vec<u8> },
    /// Notify the protocols that a member has a new value of an annotation.
    Annotated { id: NodeId, annotation: Annotation },
    /// Restart `leave_timeout`: a member has acknowledged part of a burst from the send buffer.
    RestartLeaveTimeout,
    /// Stop, since another process holds this node's id.
    Stop,
    /// Stop once the queued datagrams have left.
    Leave,
}

/// A death as another node reported it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReportedVerdict {
    pub(crate) accusation: Accusation,
    pub(crate) received: Instant,
    /// The time since the death, when the report was received.
    pub(crate) age: Duration,
    /// The round in which this node passes it on, if it is a rumour.
    pub(crate) round: Option<u8>,
}
