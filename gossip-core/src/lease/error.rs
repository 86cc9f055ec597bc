//! Errors of leases.

use super::{Leases, MAX_SEATS};
use crate::CommandError;

/// An error from a lease operation. The operation had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum LeaseError {
    /// The seat's ordinal is not below its count, or the count exceeds [`Seat::MAX_COUNT`](super::Seat::MAX_COUNT).
    #[error(
        "a seat must be ORDINAL/COUNT, such as 0/3, with ORDINAL below COUNT and COUNT at most {MAX_SEATS}"
    )]
    Seat,
    /// The lease duration is not between 100 ms and 1 h.
    #[error("the lease duration must be 100 ms to 1 h")]
    Duration,
    /// The lease name is empty or longer than [`Leases::MAX_NAME`] bytes, or its 64-bit hash collides with another
    /// lease that this node wants.
    #[error("a lease name must be 1 to {} bytes long", Leases::MAX_NAME)]
    Name,
    /// This node already wants or holds [`Leases::MAX_LEASES`] leases.
    #[error("lease limit reached: this node wants or holds {} leases", Leases::MAX_LEASES)]
    TooMany,
    /// The node rejected a command, for example because it has stopped.
    #[error(transparent)]
    Command(#[from] CommandError),
}
