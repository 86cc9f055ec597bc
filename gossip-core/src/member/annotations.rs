//! Annotations: small values that a member publishes for the protocols of other members.
//!
//! They are not part of its record. The key-value store replicates them and copies them here, so a node without keys
//! has none.

use alloc::boxed::Box;
use alloc::vec::Vec;

/// The kind of an annotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Annotation {
    /// The encryption keys that the member accepts.
    Keyring,
    /// The RTTs from the member's region to others.
    ZoneRtts,
}

/// Annotation values, indexed by kind and then by member slot.
#[derive(Clone, Debug, Default)]
pub(super) struct Annotations([Vec<Option<Box<[u8]>>>; 2]);

impl Annotations {
    pub(super) fn get(&self, slot: u32, annotation: Annotation) -> Option<&[u8]> {
        self.0[annotation as usize].get(slot as usize)?.as_deref()
    }

    pub(super) fn set(&mut self, slot: u32, annotation: Annotation, value: Option<&[u8]>) {
        let values = &mut self.0[annotation as usize];
        values.resize(values.len().max(slot as usize + 1), None);
        values[slot as usize] = value.map(Box::from);
    }

    /// Removes all annotations of a slot.
    pub(super) fn clear(&mut self, slot: u32) {
        for values in &mut self.0 {
            if let Some(value) = values.get_mut(slot as usize) {
                *value = None;
            }
        }
    }
}
