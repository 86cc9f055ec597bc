//! The JSON of replicated keys.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Bytes;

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
}

/// A change of a key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "change", rename_all = "lowercase")]
pub(crate) enum KeyChange {
    Set {
        key: Bytes,
        value: Bytes,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(nullable = false)]
        owner: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(nullable = false)]
        owner_name: Option<String>,
    },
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
