//! The JSON of leases.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Maximum wait of one lease request. It is shorter than the API's request timeout.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(50);

/// Permission for one client to act under a lease for a limited time.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct Grant {
    /// Identifies this client when it renews or releases the lease.
    pub(crate) id: String,
    /// The fencing token: greater than that of every earlier holder.
    pub(crate) term: u64,
    /// The work must stop within this many milliseconds after the client *started sending* the request.
    pub(crate) remaining_ms: u64,
    /// The agent's lease duration. While renewals succeed, `remaining_ms` is 65% to 90% of it.
    pub(crate) duration_ms: u64,
}

/// The member that last announced a lease. This hint can be stale, and names a crashed holder until it is marked as
/// dead.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct Holder {
    /// The holder's id.
    pub(crate) member: String,
    /// The holder's name.
    pub(crate) name: String,
    /// The holder's fencing token.
    pub(crate) term: u64,
}
