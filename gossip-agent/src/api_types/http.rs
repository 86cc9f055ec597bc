//! The JSON of the HTTP interface's address and tokens.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The header with which a loopback listener names the control socket, percent-encoded, when it asks for a token.
pub(crate) const SOCKET_HEADER: &str = "gossip-socket";

/// An agent's HTTP interface.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub(crate) struct Http {
    /// The address that the agent listens on.
    #[schema(value_type = String)]
    pub(crate) address: SocketAddr,
    /// The token for all routes. Absent if requests need none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) token: Option<String>,
    /// The token for `/metrics`, `/v1/targets` and `/v1/ready`. Absent if requests need none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) monitoring_token: Option<String>,
}
