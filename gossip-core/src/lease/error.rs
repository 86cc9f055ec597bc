//! Errors of leases.

use core::fmt::{self, Display};

use super::{Leases, MAX_SEATS};
use crate::CommandError;

/// Reason why a seat or a lease was refused. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum LeaseError {
    /// The ordinal of a seat is not below its count, or the count exceeds [`Seat::MAX_COUNT`](super::Seat::MAX_COUNT).
    Seat,
    /// The duration of a lease is not 100 ms to 1 h.
    Duration,
    /// The name of a lease does not have 1 to [`Leases::MAX_NAME`] bytes, or has the 64-bit hash of another one that
    /// this node wants.
    Name,
    /// This node wants or holds [`Leases::MAX_LEASES`] leases.
    TooMany,
    /// The node refused a command, for instance because it has stopped.
    Command(CommandError),
}

impl From<CommandError> for LeaseError {
    fn from(error: CommandError) -> Self {
        Self::Command(error)
    }
}

impl Display for LeaseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Seat => write!(
                f,
                "a seat is ORDINAL/COUNT, such as 0/3, with ORDINAL from 0 to COUNT - 1 and COUNT at most {MAX_SEATS}"
            ),
            Self::Duration => f.write_str("the duration of a lease must be 100 ms to 1 h"),
            Self::Name => {
                write!(f, "the name of a lease must have 1 to {} bytes", Leases::MAX_NAME)
            }
            Self::TooMany => {
                write!(f, "lease limit reached: this node wants or holds {}", Leases::MAX_LEASES)
            }
            Self::Command(error) => Display::fmt(error, f),
        }
    }
}

impl core::error::Error for LeaseError {}
