//! What a node reports about its leases.

use std::fmt::{self, Display};

/// The reason why a lease was lost, returned by [`Lease::loss`](crate::lease::Lease::loss).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LeaseLoss {
    /// It expired, and the last renewal had missed the quorum.
    NoQuorum,
    /// It expired for another reason, usually because the process was stalled.
    Expired,
    /// The wall clock stepped by more than a second, or the machine slept.
    ClockStep,
    /// Another process has this node's id, and may be a clone of it.
    IdConflict,
    /// The node has left or stopped.
    Stopped,
}

impl Display for LeaseLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoQuorum => "no quorum of voters responded",
            Self::Expired => "it was not renewed in time, probably because the node was stalled",
            Self::ClockStep => "the wall clock stepped, or the machine slept",
            Self::IdConflict => "another process has this node's id",
            Self::Stopped => "the node has left or stopped",
        })
    }
}

/// A node's part in leases, returned by [`Gossip::lease_status`](crate::Gossip::lease_status).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeaseStatus {
    /// The number of leases that this node holds.
    pub held: usize,
    /// The number of callers on this node that wait for a lease.
    pub waiting: usize,
    /// The number of leases that callers have acquired since the node started.
    pub acquired: u64,
    /// The number of leases that were lost before their release, other than by leaving.
    pub lost: u64,
    /// Whether this node is a voter that currently grants nothing. That lasts for one lease duration after its start
    /// or a clock step, and while its seat conflicts with another.
    pub is_abstaining: bool,
    /// Whether only that keeps the node from being [ready](crate::Gossip::is_ready).
    pub delays_readiness: bool,
    /// The ordinals of the voters that did not vote, if this node's last request has missed the quorum. See
    /// [`Leases::missing_voters`](gossip_core::lease::Leases::missing_voters).
    pub missing_voters: Option<Vec<usize>>,
    /// The number of seats with a live voter, and of all seats.
    pub(crate) voters: usize,
    pub(crate) seats: usize,
}
