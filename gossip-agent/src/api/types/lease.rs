//! The JSON of leases.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Longest wait of one request for a lease. It ends before the timeout of all requests.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(50);

/// The right of one client to act under a lease for a limited time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Grant {
    /// Identifies this client when it renews or releases the lease.
    pub(crate) id: String,
    /// The fencing token: greater than that of every earlier holder.
    pub(crate) term: u64,
    /// The work must have stopped this long after the client *began to send* the request.
    pub(crate) remaining_ms: u64,
    /// The agent's lease duration. While renewals succeed, `remaining_ms` is 65 % to 90 % of it.
    pub(crate) duration_ms: u64,
}

/// The member that last announced a lease. It is a hint: it lags, and names a crashed holder until that is dead.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Holder {
    /// The id of the member.
    pub(crate) member: String,
    /// Its name.
    pub(crate) name: String,
    pub(crate) term: u64,
}
