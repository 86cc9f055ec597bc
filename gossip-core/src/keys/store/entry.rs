//! A key with its value, as the store holds it, and the order of versions.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cmp::Ordering;

use super::reserved::is_reserved;
use super::usage::Usage;
use crate::id::ShortId;
use crate::keys::message::{KeyRecord, Value};
use crate::replica::Entry;
use crate::signed::Signature;

const SHARED: u32 = 1 << 31;
const DELETED: u32 = 1 << 30;
const SIGNED: u32 = 1 << 29;
/// Set if this node created the shared key. It is not part of the record.
const CREATED: u32 = 1 << 28;
/// Set while the key is in [quarantine](super::quarantine). It is not part of the record either.
const QUARANTINED: u32 = 1 << 27;

/// The bits of the flags next to the index of the writer. A store has at most 2^24 keys.
const FLAGS: u32 = SHARED | DELETED | SIGNED | CREATED | QUARANTINED;

/// A key with its value, or the tombstone of a key. It is packed, because a store holds very many.
#[derive(Clone, Debug)]
pub(crate) struct StoredKey {
    /// The length of the key, the key, the value, and the signature of the owner if there is one.
    data: Box<[u8]>,
    share: u64,
    /// The version: the counter of the owner, or the stamp of the last writer.
    pub(crate) stamp: u64,
    /// Index of the owner, or of the last writer, in the store, with the flags.
    writer: u32,
    short: ShortId,
}

impl StoredKey {
    pub(super) fn new(short: ShortId, record: &KeyRecord<'_>, writer: u32) -> Self {
        let writer = writer | if record.writer.is_shared() { SHARED } else { 0 };
        let mut held = Self { data: Box::default(), share: 0, stamp: 0, writer, short };
        held.write(record);
        held
    }

    /// Replaces value and version.
    pub(super) fn write(&mut self, record: &KeyRecord<'_>) {
        let mut data = Vec::with_capacity(1 + record.key.len() + record.value.len());
        data.push(record.key.len() as u8);
        data.extend_from_slice(record.key);
        if let Value::Whole(value) = record.value {
            data.extend_from_slice(value);
        }
        self.data = data.into();
        self.stamp = record.stamp;
        self.writer &= !(DELETED | SIGNED | QUARANTINED);
        if record.deleted {
            self.writer = self.writer & !CREATED | DELETED;
        }
    }

    pub(crate) fn key(&self) -> &[u8] {
        self.parts().0
    }

    pub(crate) fn value(&self) -> &[u8] {
        self.parts().1
    }

    fn parts(&self) -> (&[u8], &[u8]) {
        self.data[1..=self.len()].split_at(self.data[0].into())
    }

    /// Adds the signature of the owner.
    pub(crate) fn sign(&mut self, signature: &Signature) {
        self.data = [&self.data[..=self.len()], signature].concat().into();
        self.writer |= SIGNED;
    }

    /// Returns the signature of the owner, or no bytes.
    pub(crate) fn signature(&self) -> &[u8] {
        &self.data[1 + self.len()..]
    }

    /// Returns the index of the owner, or of the last writer, in the store.
    pub(super) fn writer(&self) -> u32 {
        self.writer & !FLAGS
    }

    pub(super) fn set_writer(&mut self, writer: u32) {
        self.writer = self.writer & FLAGS | writer;
    }

    /// Returns the version.
    pub(crate) fn stamp(&self) -> u64 {
        self.stamp
    }

    /// Bytes of key and value.
    pub(super) fn len(&self) -> usize {
        let signature = if self.writer & SIGNED == 0 { 0 } else { size_of::<Signature>() };
        self.data.len() - 1 - signature
    }

    /// Returns what the record takes of the limits.
    pub(super) fn usage(&self) -> Usage {
        if self.is_set() { Usage { keys: 1, bytes: self.len() } } else { Usage::default() }
    }

    pub(super) fn is_created(&self) -> bool {
        self.writer & CREATED != 0
    }

    pub(super) fn set_created(&mut self) {
        self.writer |= CREATED;
    }

    pub(super) fn is_quarantined(&self) -> bool {
        self.writer & QUARANTINED != 0
    }

    pub(super) fn set_quarantined(&mut self, is_quarantined: bool) {
        self.writer = self.writer & !QUARANTINED | if is_quarantined { QUARANTINED } else { 0 };
    }

    pub(crate) fn is_shared(&self) -> bool {
        self.writer & SHARED != 0
    }

    pub(crate) fn is_deleted(&self) -> bool {
        self.writer & DELETED != 0
    }

    /// Returns whether the key has a value.
    pub(crate) fn is_set(&self) -> bool {
        !self.is_deleted()
    }

    /// Returns whether the application sees the key.
    pub(crate) fn is_shown(&self) -> bool {
        self.is_set() && !is_reserved(self.key())
    }

    /// Compares the version with that of a record of the same key. `own` is the short id of the current writer. The
    /// order is total: the stamp, then the writer, then the content. A record without its value equals those that
    /// differ in the value alone.
    pub(super) fn order(&self, own: ShortId, record: &KeyRecord<'_>, ttl: Option<u32>) -> Ordering {
        let fields = (self.stamp, own, self.is_deleted(), ttl);
        let fields = fields.cmp(&(record.stamp, record.writer.short(), record.deleted, record.ttl));
        match record.value {
            Value::Whole(value) => fields.then_with(|| self.value().cmp(value)),
            Value::Absent(_) => fields,
        }
    }
}

impl Entry for StoredKey {
    fn short(&self) -> ShortId {
        self.short
    }

    fn fingerprint_share(&self) -> u64 {
        self.share
    }

    fn set_share(&mut self, share: u64) {
        self.share = share;
    }

    fn is_expired(&self) -> bool {
        self.is_quarantined()
    }
}
