//! Runs of items of equal size.

use serde::ser::SerializeTuple;
use serde::{Deserialize, Serialize, Serializer};

/// A run of items of `N` bytes each. Bytes left over at the end are ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Items<'a, const N: usize>(pub(crate) &'a [u8]);

impl<'a, const N: usize> Items<'a, N> {
    pub(crate) fn iter(self) -> impl DoubleEndedIterator<Item = [u8; N]> + 'a {
        self.0.as_chunks::<N>().0.iter().copied()
    }
}

/// Bytes that are written at once.
pub(crate) struct Bytes<'a>(pub(crate) &'a [u8]);

impl Serialize for Bytes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

/// Bytes that are written without their length, behind all other fields.
pub(crate) struct Rest<'a>(pub(crate) &'a [u8]);

impl Serialize for Rest<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut tuple = serializer.serialize_tuple(self.0.len())?;
        self.0.iter().try_for_each(|byte| tuple.serialize_element(byte))?;
        tuple.end()
    }
}

/// Writes bytes at once, for fields with derived code, which writes one after the other.
pub(crate) fn serialize_bytes<S: Serializer>(
    bytes: &impl AsRef<[u8]>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes.as_ref())
}
