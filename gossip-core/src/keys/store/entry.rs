//! The in-memory form of a key, and the order of its versions.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cmp::Ordering;

use super::reserved::is_reserved;
use super::usage::{Pool, Usage};
use crate::id::ShortId;
use crate::keys::message::{KeyRecord, Value};
use crate::replica::Entry;
use crate::signed::Signature;

const SHARED: u32 = 1 << 31;
const DELETED: u32 = 1 << 30;
const SIGNED: u32 = 1 << 29;

/// The flags share a word with the writer's index, which is small because a store has at most 2^24 keys.
const FLAGS: u32 = SHARED | DELETED | SIGNED;

/// A key with its value, or a tombstone. The layout is packed, because a store can hold millions.
#[derive(Clone, Debug)]
pub(crate) struct StoredKey {
    /// The key length (one byte), the key, the value, and the owner's signature if any.
    data: Box<[u8]>,
    /// The record's hash, which is its share of the store's fingerprint.
    share: u64,
    /// The version: the owner's write counter, or a shared key's timestamp.
    pub(crate) stamp: u64,
    /// The index in `Writers`, combined with the flags.
    writer: u32,
    short: ShortId,
}

impl StoredKey {
    pub(super) fn new(short: ShortId, record: &KeyRecord<'_>, writer: u32) -> Self {
        debug_assert!(writer & FLAGS == 0, "the writer index does not overlap the flags");
        let writer = writer | if record.writer.is_shared() { SHARED } else { 0 };
        let mut stored = Self { data: Box::default(), share: 0, stamp: 0, writer, short };
        stored.write(record);
        stored
    }

    /// Replaces the value and version, and drops the signature.
    pub(super) fn write(&mut self, record: &KeyRecord<'_>) {
        let mut data = Vec::with_capacity(1 + record.key.len() + record.value.len());
        data.push(record.key.len() as u8);
        data.extend_from_slice(record.key);
        if let Value::Whole(value) = record.value {
            data.extend_from_slice(value);
        }
        self.data = data.into();
        self.stamp = record.stamp;
        self.writer &= !(DELETED | SIGNED);
        if record.deleted {
            self.writer |= DELETED;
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

    /// Adds or replaces the owner's signature.
    pub(crate) fn sign(&mut self, signature: &Signature) {
        self.data = [&self.data[..=self.len()], signature].concat().into();
        self.writer |= SIGNED;
    }

    /// Returns the owner's signature, which is empty if the key is unsigned.
    pub(crate) fn signature(&self) -> &[u8] {
        &self.data[1 + self.len()..]
    }

    /// Returns the index of the owner or last writer in `Writers`.
    pub(super) fn writer(&self) -> u32 {
        self.writer & !FLAGS
    }

    pub(super) fn set_writer(&mut self, writer: u32) {
        self.writer = (self.writer & FLAGS) | writer;
    }

    /// Returns the combined length of the key and value.
    pub(super) fn len(&self) -> usize {
        let signature = if self.writer & SIGNED == 0 { 0 } else { size_of::<Signature>() };
        self.data.len() - 1 - signature
    }

    /// Returns what the key counts towards the quotas. A tombstone counts nothing.
    pub(super) fn usage(&self) -> Usage {
        if self.is_set() { Usage { keys: 1, bytes: self.len() } } else { Usage::default() }
    }

    pub(super) fn pool(&self) -> Pool {
        Pool::of(self.is_shared(), self.key())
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
    pub(crate) fn is_visible(&self) -> bool {
        self.is_set() && !is_reserved(self.key())
    }

    /// Compares this version, whose `writer` and `ttl` are stored elsewhere, with a record of the same key.
    ///
    /// The order is total: by stamp, writer, tombstone flag, TTL and value. An omitted value equals any value.
    pub(super) fn order(
        &self,
        writer: ShortId,
        record: &KeyRecord<'_>,
        ttl: Option<u32>,
    ) -> Ordering {
        let fields = (self.stamp, writer, self.is_deleted(), ttl);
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
}
