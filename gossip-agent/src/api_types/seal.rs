//! The JSON of encryption keys.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::mode;

/// An encryption key, without its key material.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct SealKey {
    /// The key id.
    pub(crate) id: String,
    /// The cipher.
    pub(crate) suite: String,
    /// Whether this key encrypts outgoing traffic. All keys decrypt.
    pub(crate) primary: bool,
    /// Whether the key is distributed to members that accept new keys.
    pub(crate) shareable: bool,
    /// Seconds since the agent last received traffic encrypted with this key. Absent if it never has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_used_s: Option<f64>,
    /// The names of the live members that have not advertised this key.
    pub(crate) missing: Vec<String>,
    /// The names of the other live members that accept this key.
    #[serde(default)]
    #[schema(required)]
    pub(crate) accepted_by: Vec<String>,
}

/// An encryption key that only other members accept.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct PeerKey {
    /// The key id.
    pub(crate) id: String,
    /// The names of the live members that accept this key.
    pub(crate) accepted_by: Vec<String>,
}

/// An agent's encryption mode and keyring.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct Seal {
    #[schema(schema_with = mode)]
    pub(crate) mode: String,
    /// The keyring, primary key first.
    pub(crate) keys: Vec<SealKey>,
    /// The keys that live members accept, but this agent does not have. Empty once a rotation has finished.
    #[serde(default)]
    #[schema(required)]
    pub(crate) peer_keys: Vec<PeerKey>,
    /// Whether changes survive a restart, which needs a data directory. Absent in 0.1.4, where they never do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) persistent: Option<bool>,
}

/// An encryption key to add.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewSealKey {
    /// The key material, in base64 or hexadecimal.
    pub(crate) key: String,
    /// Distribute the key to agents started with `--learn-keys`. Never use this to replace a stolen key.
    #[serde(default)]
    pub(crate) shareable: bool,
}

/// A change of the encryption mode.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SealMode {
    #[schema(schema_with = mode)]
    pub(crate) mode: String,
    /// Proceed even if this cuts off live members.
    #[serde(default)]
    pub(crate) force: bool,
}
