//! The advert message. Pushes need no message of their own, because they are plain records.

use crate::replica::{Advert, Set};
use crate::wire::kind::ADVERTS;
use crate::wire::{HEADER, Items, ReadError, Writer, take};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RumorMessage<'a> {
    /// The adverts of old rumours of a set.
    Adverts(Set, Items<'a, { Advert::SIZE }>),
}

impl<'a> RumorMessage<'a> {
    pub(crate) fn read(kind: u8, body: &'a [u8]) -> Result<Self, ReadError> {
        let (set, kind) = Set::split(kind);
        match kind {
            ADVERTS => take(body).map(|items| Self::Adverts(set, items)),
            _ => Err(ReadError::Unknown),
        }
    }
}

/// Appends as many adverts, given as bytes, as fit.
pub(crate) fn write_advert_list(writer: &mut Writer<'_>, set: Set, adverts: &[u8]) {
    let room = writer.room().saturating_sub(HEADER + 2) / Advert::SIZE * Advert::SIZE;
    let fitting = &adverts[..adverts.len().min(room)];
    if !fitting.is_empty() {
        writer.put(set.kind(ADVERTS), &fitting);
    }
}
