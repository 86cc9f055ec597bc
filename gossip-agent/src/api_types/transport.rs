//! The transport of an agent, as the API describes it.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The transport of an agent that uses streams.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct Transport {
    /// The stream protocol: tcp or tls.
    pub(crate) protocol: String,
    /// How UDP is used alongside the streams: send, receive or off.
    pub(crate) udp: String,
    /// Whether a proxy hides the source addresses of incoming connections.
    pub(crate) behind_proxy: bool,
    /// When the current TLS certificate expires, in RFC 3339 format.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) certificate_expiry: Option<String>,
}

impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let proxy = if self.behind_proxy { " behind a proxy" } else { "" };
        write!(f, "{} streams{proxy}, udp {}", self.protocol.to_uppercase(), self.udp)
    }
}

/// How an agent's traffic is protected, for human-readable output.
#[derive(Clone, Copy)]
pub(crate) enum Encryption {
    Off,
    /// The agent encrypts where it can, but still accepts plaintext.
    Optional,
    /// All traffic is encrypted with the keyring.
    On,
    /// All traffic uses TLS.
    Tls,
}

impl fmt::Display for Encryption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Off => "off",
            Self::Optional => "optional",
            Self::On => "on",
            Self::Tls => "on (TLS)",
        })
    }
}
