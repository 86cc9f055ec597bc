//! The JSON of leases.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::status;

/// Maximum wait of one lease request. It is shorter than the API's request timeout.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(50);

/// Permission for one client to act under a lease for a limited time.
#[derive(Serialize, Deserialize, ToSchema)]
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
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Holder {
    /// The holder's id.
    pub(crate) member: String,
    /// The holder's name.
    pub(crate) name: String,
    /// The holder's fencing token.
    pub(crate) term: u64,
}

/// The leases of the cluster and their voters, as this agent sees them.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct LeaseList {
    /// The holder of each lease that a live member announces, by the name of the lease.
    pub(crate) holders: BTreeMap<String, Holder>,
    /// The members with a seat. A dead one is listed until it is forgotten.
    pub(crate) voters: Vec<Voter>,
    /// The number of seats, or 0 if no voter is known.
    pub(crate) seats: usize,
    /// The number of votes that a lease needs, or 0 if no voter is known.
    pub(crate) quorum: usize,
    /// Why the voters may be unable to grant leases. Absent if no reason is known. The wording may change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fault: Option<String>,
}

/// A member that votes on leases.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Voter {
    /// The voter's seat, such as `0/3`.
    pub(crate) seat: String,
    /// The voter's id.
    pub(crate) member: String,
    /// The voter's name.
    pub(crate) name: String,
    #[schema(schema_with = status)]
    pub(crate) status: String,
}
