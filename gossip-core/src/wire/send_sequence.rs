//! The fields by which a receiver recognises the retry of a reliable payload.

use serde::Serialize;

use super::Reader;

/// It replaces the sender's id and is as long, so the largest payload still fits into `requests.max_frame`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct SendSequence {
    /// An id that one sender uses for one payload at a time. Its low half is random. Its high half is that of the hash
    /// of the sender's id, which tells members with one short id apart.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) slot: u64,
    /// Higher than that of all earlier payloads in the slot.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) number: u64,
}

impl SendSequence {
    pub(crate) fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let slot = u64::from_le_bytes(reader.array()?);
        let number = u64::from_le_bytes(reader.array()?);
        Some(Self { slot, number })
    }
}
