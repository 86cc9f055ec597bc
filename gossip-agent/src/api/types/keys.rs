//! The JSON of replicated keys.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Bytes, status};

/// A replicated key. Without an owner it is a shared key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct KeyValue {
    pub(crate) key: Bytes,
    pub(crate) value: Bytes,
    /// The owner's id; absent for a shared key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) owner: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) owner_name: Option<String>,
    /// The owner's status. The keys of a dead owner stay until it is forgotten.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = status)]
    pub(crate) owner_status: Option<String>,
    /// Milliseconds until the key expires, at least 1; absent for a key without a TTL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub(crate) ttl_ms: Option<u64>,
}

/// A change of a key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "change", rename_all = "lowercase")]
pub(crate) enum KeyChange {
    /// A change of the owner's status, or a renewal with the same value, causes no message.
    Set(KeyValue),
    Removed {
        key: Bytes,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(nullable = false)]
        owner: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(nullable = false)]
        owner_name: Option<String>,
    },
    /// All keys that were there have come.
    Ready,
}
