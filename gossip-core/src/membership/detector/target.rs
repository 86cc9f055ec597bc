//! The target of a probe.

use crate::NodeId;
use crate::util::rtt::Rtt;

/// The target of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProbeTarget {
    pub(super) id: NodeId,
    /// The ring in which this node monitors the target.
    pub(super) ring: Option<u8>,
    /// The RTT to the target. It is known only for monitored members.
    pub(super) rtt: Rtt,
}

impl ProbeTarget {
    pub(super) fn unmonitored(id: NodeId) -> Self {
        Self { id, ring: None, rtt: Rtt::UNKNOWN }
    }
}
