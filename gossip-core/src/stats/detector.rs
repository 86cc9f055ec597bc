//! Failure detector counters.

use super::counters::{counters, message_counters};
use crate::wire::kind::{ACK, INDIRECT_ACK, NACK, PING, PING_REQUEST};

counters! {
    /// Failure detector counters.
    DetectorStats {
        /// Probes started.
        probes,
        /// Probes that got no response.
        probes_failed,
        /// Failed probes whose target was heard from afterwards, which is a sign of congestion.
        spurious_timeouts,
        /// Probes that succeeded over a stream after their datagrams were lost.
        probes_rescued_by_request,
        /// Received pings addressed to another node, or to an earlier generation of this node.
        pings_misdirected,
        /// Suspicions not raised because no member was responding to this node.
        accusations_withheld,
        /// Monitors that this node prompted to probe it because a scheduled probe did not arrive.
        watchers_called,
        /// Suspicions raised by this node.
        suspicions_raised,
        /// Members marked as dead by this node.
        deaths_declared,
        /// Members that this node presumed dead while it was isolated.
        deaths_presumed,
        /// Deaths reported by other members that were treated as suspicions for lack of evidence.
        deaths_doubted,
        /// Deaths reported by other members that came unexpectedly, so this node first pinged the member.
        deaths_checked,
        /// Members that this node suspected because a different member responded at their address.
        members_replaced,
        /// Indirect probes that this node refused to relay because too many were in progress.
        relays_dropped,
    }
}

message_counters! {
    /// Wire messages for failure detection.
    DetectorMessages {
        /// Pings.
        ping = PING,
        /// Acks.
        ack = ACK,
        /// Requests for an indirect probe.
        ping_request = PING_REQUEST,
        /// Acks forwarded by a relay.
        indirect_ack = INDIRECT_ACK,
        /// Reports from a relay that the target did not respond.
        nack = NACK,
    }
}
