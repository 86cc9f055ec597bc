//! Fields: their names, their bytes, and the values that the node reads from them.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt::{Debug, Display, Write};
use core::net::SocketAddr;

use serde::{Serialize, Serializer};

use crate::id::ShortId;
use crate::signed::Signature;
use crate::wire::{Reader, SEAL_TAG};
use crate::{Incarnation, NodeId, Tags};

/// Bytes of a signature.
pub(super) const SIGNATURE: usize = size_of::<Signature>();

/// A decoded field.
#[derive(Debug, Serialize)]
pub struct Field {
    /// The field's name.
    pub name: &'static str,
    /// The raw bytes, without a length prefix. Empty for secrets.
    #[serde(serialize_with = "serialize_hex")]
    pub bytes: Vec<u8>,
    /// The value in human-readable form.
    pub value: String,
}

fn serialize_hex<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&hex(bytes))
}

impl Field {
    pub(super) fn new(name: &'static str, bytes: &[u8], value: impl Display) -> Self {
        Self { name, bytes: bytes.to_vec(), value: value.to_string() }
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

/// Returns bytes as quoted text, if they are text, else as hexadecimal digits.
fn text(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => format!("\"{text}\""),
        _ => hex(bytes),
    }
}

/// Returns the fields of an envelope.
pub(super) fn envelope(bytes: &[u8]) -> Vec<Field> {
    let mut fields = Fields::new(bytes);
    let flags = match bytes[0] & 15 {
        0 => "no flags".to_owned(),
        1 => "sealed".to_owned(),
        flags => format!("flags {flags}"),
    };
    fields.fixed("version", 1, format!("{}, {flags}", bytes[0] >> 4));
    fields.raw_hash("cluster tag");
    fields.raw_hash("sender");
    fields.finish()
}

/// Returns the encryption fields around `len` bytes of ciphertext.
pub(super) fn seal(bytes: &[u8], len: usize) -> Vec<Field> {
    let mut fields = Fields::new(bytes);
    fields.fixed("key", 4, hex(&bytes[..4]));
    fields.raw_hash("receiver's life");
    fields.fixed("session", 14, "random for each process");
    fields.fixed("number", 6, "of this datagram or frame in the session");
    fields.take(len);
    fields.fixed("authentication tag", SEAL_TAG, "of all bytes");
    fields.finish()
}

/// The fields of a body that the node has read. Each method takes the bytes of the next one.
pub(super) struct Fields<'a> {
    rest: Reader<'a>,
    list: Vec<Field>,
}

impl<'a> Fields<'a> {
    pub(super) fn new(body: &'a [u8]) -> Self {
        Self { rest: Reader(body), list: Vec::new() }
    }

    /// Returns the fields, the last one with what a later minor version may have appended.
    pub(super) fn finish(mut self) -> Vec<Field> {
        let len = self.rest().len();
        if len > 0 {
            self.fixed("unknown", len, format_args!("{len} bytes that a reader skips"));
        }
        self.list
    }

    /// Returns the bytes that no field has taken.
    pub(super) fn rest(&self) -> &'a [u8] {
        self.rest.0
    }

    /// Takes bytes that no field shows.
    pub(super) fn take(&mut self, len: usize) -> &'a [u8] {
        self.rest.slice(len).unwrap_or_default()
    }

    /// Takes a field of `len` bytes.
    pub(super) fn fixed(&mut self, name: &'static str, len: usize, value: impl Display) {
        let bytes = self.take(len);
        self.list.push(Field::new(name, bytes, value));
    }

    /// Takes a number whose length depends on its value.
    pub(super) fn varint(&mut self, name: &'static str, value: impl Display) {
        let len = self.rest().iter().take_while(|byte| **byte >= 0x80).count() + 1;
        self.fixed(name, len, value);
    }

    /// Takes four bytes of a hash or nonce, which are shown as one number with hexadecimal digits.
    pub(super) fn hash(&mut self, name: &'static str, value: u32) {
        self.fixed(name, 4, format_args!("{value:08x}"));
    }

    pub(super) fn short(&mut self, name: &'static str, value: ShortId) {
        self.hash(name, value.0);
    }

    pub(super) fn shorts(&mut self, name: &'static str, shorts: impl IntoIterator<Item = ShortId>) {
        self.items(shorts, |fields, short| fields.short(name, short));
    }

    fn raw_hash(&mut self, name: &'static str) {
        let value = self.rest().first_chunk().copied().unwrap_or_default();
        self.hash(name, u32::from_le_bytes(value));
    }

    pub(super) fn flag(&mut self, name: &'static str, value: bool) {
        self.fixed(name, 1, if value { "yes" } else { "no" });
    }

    /// Takes a byte of flags with these names, the lowest bit first.
    pub(super) fn flags(&mut self, names: &[&str]) {
        let flags = self.rest().first().copied().unwrap_or_default();
        let set = names.iter().enumerate().filter(|(bit, _)| flags >> bit & 1 == 1);
        let set = set.map(|(_, name)| *name).collect::<Vec<_>>().join(", ");
        self.fixed("flags", 1, if set.is_empty() { "none" } else { &set });
    }

    /// Takes a byte that encodes an enum variant.
    pub(super) fn variant(&mut self, name: &'static str, value: impl Debug) {
        self.fixed(name, 1, format!("{value:?}").to_lowercase());
    }

    /// Takes a byte that is an index into `words`.
    pub(super) fn choice(&mut self, name: &'static str, words: &[&'static str]) {
        let number = self.rest().first().copied().unwrap_or_default();
        let word = words.get(usize::from(number)).copied();
        self.fixed(name, 1, word.map_or_else(|| format!("unknown: {number}"), ToOwned::to_owned));
    }

    /// Takes a secret, without recording its bytes.
    pub(super) fn secret(&mut self, name: &'static str, len: usize, value: impl Display) {
        self.take(len);
        self.list.push(Field::new(name, &[], value));
    }

    pub(super) fn id(&mut self, name: &'static str, value: &NodeId) {
        self.fixed(name, 16, value);
    }

    /// Takes bytes with their length before them.
    pub(super) fn bytes(&mut self, name: &'static str, value: &[u8]) {
        self.long(name, value, text(value));
    }

    pub(super) fn long(&mut self, name: &'static str, bytes: &[u8], value: String) {
        self.rest.varint();
        self.fixed(name, bytes.len(), value);
    }

    /// Takes the metadata of a member: tags, or bytes of an application.
    pub(super) fn metadata(&mut self, meta: &[u8]) {
        let tags = Tags::from_meta(meta).map(|tags| {
            tags.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" ")
        });
        self.long("metadata", meta, tags.unwrap_or_else(|| text(meta)));
    }

    /// Takes the epoch, nonce and number of an incarnation.
    pub(super) fn incarnation(&mut self, Incarnation { epoch, nonce, number }: Incarnation) {
        self.varint("epoch", epoch.get());
        self.hash("nonce of the life", nonce);
        self.varint("incarnation number", number);
    }

    /// Takes the address of a member. A wide one has its length before it, and perhaps further ones behind it.
    pub(super) fn address(&mut self, address: SocketAddr, is_wide: bool) {
        let len = if is_wide { self.rest.varint().unwrap_or_default() as usize } else { 0 };
        let end = self.rest().len().saturating_sub(len);
        let ip = if self.rest().first() == Some(&0) { 4 } else { 16 };
        let port = self.rest().iter().skip(1 + ip).take_while(|byte| **byte >= 0x80).count() + 1;
        self.fixed("address", 1 + ip + port, address);
        let further = self.rest().len().saturating_sub(end);
        if is_wide && further > 0 {
            self.fixed("further addresses", further, "of a form that a reader skips");
        }
    }

    /// Takes items with the length of all before them. A reader ignores an incomplete one at the end.
    pub(super) fn items<T>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        mut take: impl FnMut(&mut Self, T),
    ) {
        let len = self.rest.varint().unwrap_or_default() as usize;
        let end = self.rest().len().saturating_sub(len);
        items.into_iter().for_each(|item| take(self, item));
        self.take(self.rest().len().saturating_sub(end));
    }
}
