//! The transport of an agent, as the API describes it.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The transport of an agent that uses streams.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Transport {
    /// The protocol of the streams: tcp or tls.
    pub(crate) protocol: String,
    /// Use of UDP beside them: send, receive or off.
    pub(crate) udp: String,
    /// Whether a proxy hides the source addresses of incoming connections.
    pub(crate) behind_proxy: bool,
    /// When the TLS certificate in use expires, in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) certificate_expiry: Option<String>,
}

impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let proxy = if self.behind_proxy { " behind a proxy" } else { "" };
        write!(f, "{} streams{proxy}, udp {}", self.protocol.to_uppercase(), self.udp)
    }
}
