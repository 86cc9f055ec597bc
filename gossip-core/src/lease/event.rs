//! What the application is told about leases.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::{self, Display};

use super::Seat;
use crate::NodeId;

/// An event of [`Leases`](super::Leases).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LeaseEvent {
    /// This node holds a lease from now on.
    Acquired {
        /// The name of the lease.
        name: String,
        /// The [term](super::Tenure::term).
        term: u64,
    },
    /// A tenure has ended, because it was not renewed in time. The node competes for the lease again.
    Lost {
        /// The name of the lease.
        name: String,
        /// The [term](super::Tenure::term) that has ended.
        term: u64,
    },
    /// Something that an operator should mend.
    Warning(LeaseWarning),
}

/// A reason why leases are not granted. It is reported once, and again if it returns.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LeaseWarning {
    /// For three durations no majority of the seats has decided on a lease that this node wants. The missing ones are
    /// down, cut off, full, in conflict, or have a shorter duration than this node.
    NoMajority {
        /// The name of the lease.
        name: String,
        /// The number of seats, or 0 if no known member has one.
        count: usize,
        /// The ordinals of the seats that did not decide.
        missing: Vec<usize>,
    },
    /// A live member has the ordinal of this node's seat, or a count that differs by more than one. This seat grants
    /// nothing meanwhile.
    SeatConflict {
        /// The seat of this node.
        seat: Seat,
        /// The other member.
        member: NodeId,
        /// Its seat.
        other: Seat,
    },
}

impl Display for LeaseWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoMajority { name, count: 0, .. } => {
                write!(f, "the lease {name:?} cannot be granted: no known member has a seat")
            }
            Self::NoMajority { name, count, missing } => write!(
                f,
                "the lease {name:?} needs {} of {count} seats, but the seats {missing:?} do not answer, or decline",
                count / 2 + 1
            ),
            Self::SeatConflict { seat, member, other } => write!(
                f,
                "the seat {seat} of this node grants no leases while member {member:.8} has the seat {other}: \
                 ordinals must be unique, and counts may differ by one at most"
            ),
        }
    }
}
