//! Writing of datagrams and frames.

use alloc::vec::Vec;
use core::convert::Infallible;

use postcard::ser_flavors::Slice;
use postcard::{BufferFull, SerializerError};
use serde::ser::SerializeTuple;
use serde::{Serialize, Serializer};
use smallvec::SmallVec;

use super::kind::PADDING;
use super::{Envelope, capacity};
use crate::id::ShortId;

/// The kinds written, each with the number of its messages.
pub(crate) type Sent = SmallVec<(u8, u32), 8>;

/// A position to which a writer can roll back.
pub(crate) struct Checkpoint {
    len: usize,
    sent: Sent,
}

/// Destination of a [`Writer`]: a datagram's buffer of fixed length, or a frame that grows.
enum Buffer<'b> {
    Datagram(&'b mut [u8]),
    Frame(&'b mut Vec<u8>),
}

impl Buffer<'_> {
    fn bytes_mut(&mut self) -> &mut [u8] {
        match self {
            Self::Datagram(bytes) => bytes,
            Self::Frame(bytes) => bytes,
        }
    }
}

/// Writer of an envelope and of the messages that fit into it.
pub(crate) struct Writer<'b> {
    buffer: Buffer<'b>,
    len: usize,
    /// Bound of `len`, now and at most.
    limit: usize,
    max_limit: usize,
    sent: Sent,
    envelope: Envelope,
}

impl<'b> Writer<'b> {
    /// Begins a datagram of at most `budget` bytes, the reserve for encryption included.
    pub(crate) fn datagram(
        buf: &'b mut [u8],
        budget: usize,
        envelope: impl Into<Envelope>,
        own: ShortId,
    ) -> Self {
        let budget = budget.min(buf.len());
        Self::begin(Buffer::Datagram(buf), budget, envelope.into(), own)
    }

    /// Begins a frame of at most `limit` bytes in `bytes`, whose former content is lost.
    pub(crate) fn frame(
        bytes: &'b mut Vec<u8>,
        limit: usize,
        envelope: impl Into<Envelope>,
        own: ShortId,
    ) -> Self {
        let envelope = envelope.into();
        bytes.clear();
        bytes.resize(envelope.header_len(), 0);
        Self::begin(Buffer::Frame(bytes), limit, envelope, own)
    }

    /// Begins with the header of the envelope. The messages have the same room with each envelope.
    fn begin(mut buffer: Buffer<'b>, budget: usize, envelope: Envelope, own: ShortId) -> Self {
        let len = envelope.begin(buffer.bytes_mut(), own);
        let max_limit = len + capacity(budget);
        Self { buffer, len, limit: max_limit, max_limit, sent: Sent::new(), envelope }
    }

    /// Returns the number of bytes written, with those that follow the messages.
    pub(crate) fn len(&self) -> usize {
        self.len + self.envelope.trailer_len()
    }

    /// Returns whether the messages will be encrypted.
    pub(crate) fn is_sealed(&self) -> bool {
        matches!(self.envelope, Envelope::Seal { .. })
    }

    /// Returns whether no message is written yet.
    pub(crate) fn is_empty(&self) -> bool {
        self.len == self.envelope.header_len()
    }

    /// Returns the number of bytes that still fit.
    pub(crate) fn room(&self) -> usize {
        self.limit.saturating_sub(self.len)
    }

    /// Returns the number of bytes that fit while it is empty and not [limited](Self::limit).
    pub(crate) fn capacity(&self) -> usize {
        self.max_limit - self.envelope.header_len()
    }

    /// Calls `write`, and keeps `reserved` bytes free for a message that must follow.
    pub(crate) fn with_reserve<T>(
        &mut self,
        reserved: usize,
        write: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let limit = self.limit;
        self.limit = limit.saturating_sub(reserved).max(self.len);
        let result = write(self);
        self.limit = limit;
        result
    }

    /// Returns whether the present limit is below that of the buffer or frame.
    pub(crate) fn is_limited(&self) -> bool {
        self.limit < self.max_limit
    }

    /// Sets the limit of the whole length to `limit` bytes, or to what the buffer allows.
    pub(crate) fn limit(&mut self, limit: usize) {
        let trailer_len = self.envelope.trailer_len();
        self.limit = limit.saturating_sub(trailer_len).min(self.max_limit).max(self.len);
    }

    /// Appends a message and returns `true`. Writes nothing and returns `false` if it does not fit.
    pub(crate) fn put<T: Serialize>(&mut self, kind: u8, body: &T) -> bool {
        self.put_with(kind, &|serializer| body.serialize(serializer))
    }

    /// Does the work of [`put`](Self::put), once for all types of bodies.
    fn put_with(&mut self, kind: u8, body: Body<'_>) -> bool {
        let start = self.len;
        loop {
            let bytes = self.buffer.bytes_mut();
            let end = self.limit.min(bytes.len());
            if let Some(written) = encode(&mut bytes[start..end], kind, body) {
                self.len = start + written;
                self.count(kind);
                return true;
            }
            if !self.grow() {
                return false;
            }
        }
    }

    /// Returns the state to which [`restore`](Self::restore) can return.
    pub(crate) fn save(&self) -> Checkpoint {
        Checkpoint { len: self.len, sent: self.sent.clone() }
    }

    /// Drops all messages since a [`save`](Self::save).
    pub(crate) fn restore(&mut self, checkpoint: Checkpoint) {
        self.len = checkpoint.len;
        self.sent = checkpoint.sent;
    }

    fn count(&mut self, kind: u8) {
        match self.sent.iter_mut().find(|(known, _)| *known == kind) {
            Some((_, count)) => *count += 1,
            None => self.sent.push((kind, 1)),
        }
    }

    /// Pads to `len` bytes as far as they fit, or to one byte less: no padding has the size at
    /// which its length begins to take one more byte.
    pub(crate) fn pad(&mut self, len: usize) {
        let missing = len.saturating_sub(self.len()).min(self.room());
        let (header, max) = match missing {
            0 | 1 => return,
            2..=130 => (2, 0x7f),
            131..=16_387 => (3, 0x3fff),
            _ => (4, 0x1f_ffff),
        };
        self.put(PADDING, &Zeros((missing - header).min(max)));
    }

    /// Writes the checksum, or leaves room for the authentication tag. Returns the number of bytes, and the number of
    /// messages of each kind.
    pub(crate) fn finish(mut self) -> (usize, Sent) {
        let len = self.len;
        let end = self.len();
        if let Buffer::Frame(bytes) = &mut self.buffer {
            bytes.resize(end, 0);
        }
        if let Envelope::Check(mark) = self.envelope {
            let bytes = self.buffer.bytes_mut();
            let check = mark.check(&bytes[..len]);
            bytes[len..end].copy_from_slice(&check);
        }
        (end, self.sent)
    }

    /// Grows the buffer of a frame. Returns `false` if it has its final length.
    fn grow(&mut self) -> bool {
        match &mut self.buffer {
            Buffer::Frame(bytes) if bytes.len() < self.limit => {
                bytes.resize((bytes.len() * 2).max(1_024).min(self.limit), 0);
                true
            }
            _ => false,
        }
    }
}

/// Serializes a body, which fails if it does not fit.
type Body<'a> = &'a dyn Fn(
    &mut postcard::Serializer<Slice<'_>>,
) -> Result<(), SerializerError<BufferFull, Infallible>>;

/// Writes kind, length and body, and returns the number of bytes. The body is written in place if
/// its length takes one byte, and moved if it takes more.
fn encode(space: &mut [u8], kind: u8, body: Body<'_>) -> Option<usize> {
    let start = 2;
    let mut serializer = postcard::Serializer::from_flavor(Slice::new(space.get_mut(start..)?));
    body(&mut serializer).ok()?;
    let len = serializer.finalize().ok()?.len();
    if len < 0x80 {
        space[0] = kind;
        space[1] = len as u8;
        return Some(start + len);
    }
    let mut prefix = [0; 5];
    let prefix = postcard::to_slice(&(len as u32), &mut prefix).ok()?;
    let end = 1 + prefix.len() + len;
    if end > space.len() {
        return None;
    }
    space.copy_within(start..start + len, 1 + prefix.len());
    space[0] = kind;
    space[1..=prefix.len()].copy_from_slice(prefix);
    Some(end)
}

/// Body of a padding of this many bytes.
struct Zeros(usize);

impl Serialize for Zeros {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut zeros = serializer.serialize_tuple(self.0)?;
        for _ in 0..self.0 {
            zeros.serialize_element(&0u8)?;
        }
        zeros.end()
    }
}
