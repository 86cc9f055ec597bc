//! The JSON of replicated keys.

use gossip_core::config::KeysConfig;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Bytes, status};

/// An entry in the key-value store. It is a shared key unless it has an owner.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct KeyValue {
    pub(crate) key: Bytes,
    pub(crate) value: Bytes,
    /// The owner's id; absent for a shared key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) owner: Option<String>,
    /// The owner's name. Absent for a shared key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) owner_name: Option<String>,
    /// The owner's status. The keys of a dead owner remain until the member is forgotten.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = status)]
    pub(crate) owner_status: Option<String>,
    /// Milliseconds until the key expires, at least 1; absent for a key without a TTL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ttl_ms: Option<u64>,
}

/// A change of a key.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(tag = "change", rename_all = "lowercase")]
pub(crate) enum KeyChange {
    /// The key was set. A change in the owner's status, or a TTL renewal with the same value, is not reported.
    Set(KeyValue),
    /// The key was removed or has expired.
    Removed {
        key: Bytes,
        #[serde(skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        owner_name: Option<String>,
    },
    /// All keys that existed when the watch started have been sent.
    Ready,
}

/// The bytes of JSON that an import may have, whatever the limits of the store.
pub(crate) const BASE_IMPORT_LEN: usize = 2 << 30;

/// Returns the length of the largest import, in bytes of JSON. It holds any store within the limits and their headroom.
pub(crate) fn max_import_len(limits: &KeysConfig) -> usize {
    // JSON takes up to six bytes per byte, and an entry's syntax and TTL less than 200.
    let content = limits.max_bytes.saturating_mul(7);
    let syntax = (limits.max as usize).saturating_mul(256);
    content.saturating_add(syntax).max(BASE_IMPORT_LEN)
}

/// A shared key, as in a file from `gossip kv export`.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SharedKey {
    pub(crate) key: Bytes,
    pub(crate) value: Bytes,
    /// TTL in milliseconds, at least 1; absent for a key without a TTL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ttl_ms: Option<u64>,
}

/// The progress of an import.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ImportProgress {
    /// All keys have passed the check, and this many have been written.
    Imported(usize),
    /// Why the import has failed. Keys were written only if `imported` came first.
    Error(String),
}
