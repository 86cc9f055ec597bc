//! Framing for requests: one length-prefixed frame in each direction.
//!
//! The prefix is a big-endian `u32`. A reply of length 0 means that the peer rejected the request.

use std::io;

/// The size of the length prefix, in bytes.
pub const PREFIX: usize = 4;

/// The reply to a frame from another cluster or protocol version: a zero length prefix.
pub const REFUSAL: [u8; PREFIX] = [0; PREFIX];

/// Number of bytes by which the buffer of an incoming frame grows before a read.
const STEP: usize = 16 << 10;

/// The byte after a reply. A server that sends none closes the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trailer {
    /// The server accepts another request on this connection.
    KeepAlive = 1,
    /// The server closes this connection, and the client should use fewer.
    Busy = 2,
}

impl Trailer {
    pub(crate) fn parse(byte: u8) -> Option<Self> {
        [Self::KeepAlive, Self::Busy].into_iter().find(|trailer| *trailer as u8 == byte)
    }
}

/// Prepends the length prefix to `frame`, so that a single write sends both.
pub fn wrap(frame: &mut Vec<u8>) {
    // The core writes no frame larger than `requests.frame_limit()`, which is little more than 2^24.
    let prefix = (frame.len() as u32).to_be_bytes();
    frame.splice(..0, prefix);
}

/// A length-prefixed frame that is being read.
///
/// By default, the buffer grows with the bytes that actually arrive, because the announced length is untrusted.
#[derive(Debug)]
pub struct Incoming {
    max: usize,
    prefix: [u8; PREFIX],
    /// Number of bytes that arrived, including the length prefix.
    arrived: usize,
    /// The frame so far, and the space for the next read.
    buffer: Vec<u8>,
}

impl Incoming {
    /// Creates an incoming frame of at most `max` bytes.
    #[must_use]
    pub fn new(max: usize) -> Self {
        Self { max, prefix: [0; PREFIX], arrived: 0, buffer: Vec::new() }
    }

    /// Returns the buffer to read into, which is empty once the frame is complete.
    pub fn space(&mut self) -> &mut [u8] {
        let Some(start) = self.arrived.checked_sub(PREFIX) else {
            return &mut self.prefix[self.arrived..];
        };
        self.buffer.resize(self.length().min(start + STEP).max(self.buffer.len()), 0);
        &mut self.buffer[start..]
    }

    /// Allocates the whole frame, which saves reads. Its length must have arrived.
    pub(crate) fn allocate(&mut self) {
        self.buffer.resize(self.length(), 0);
    }

    /// Records that `read` bytes were read into [`space`](Self::space).
    ///
    /// # Errors
    ///
    /// - [`UnexpectedEof`](io::ErrorKind::UnexpectedEof) if `read` is 0, meaning that the peer closed the connection.
    /// - [`InvalidData`](io::ErrorKind::InvalidData) if the frame exceeds the maximum length.
    pub fn advance(&mut self, read: usize) -> io::Result<()> {
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.arrived += read;
        if self.arrived >= PREFIX && self.length() > self.max {
            let length = self.length();
            let max = self.max;
            let error = format!("a frame of {length} bytes exceeds the limit of {max} bytes");
            return Err(io::Error::new(io::ErrorKind::InvalidData, error));
        }
        Ok(())
    }

    /// Returns the part of the frame that has arrived so far.
    #[must_use]
    pub fn frame(&self) -> &[u8] {
        &self.buffer[..self.arrived.saturating_sub(PREFIX)]
    }

    /// Takes the frame if it is complete, and resets for the next one.
    pub fn take(&mut self) -> Option<Vec<u8>> {
        if self.arrived != PREFIX + self.length() {
            return None;
        }
        let mut frame = std::mem::take(&mut self.buffer);
        frame.truncate(self.length());
        *self = Self::new(self.max);
        Some(frame)
    }

    /// Returns the length that the peer announces, once it has arrived.
    pub(crate) fn length(&self) -> usize {
        u32::from_be_bytes(self.prefix) as usize
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn wrapped(frame: &[u8]) -> Vec<u8> {
        let mut bytes = frame.to_vec();
        wrap(&mut bytes);
        bytes
    }

    /// Reads a frame from `stream`, up to `step` bytes at a time.
    fn read(mut stream: &[u8], max: usize, step: usize) -> io::Result<Vec<u8>> {
        let mut incoming = Incoming::new(max);
        loop {
            let space = incoming.space();
            let read = space.len().min(step).min(stream.len());
            space[..read].copy_from_slice(&stream[..read]);
            stream = &stream[read..];
            incoming.advance(read)?;
            assert!(incoming.buffer.len() <= incoming.frame().len() + STEP);
            if let Some(frame) = incoming.take() {
                return Ok(frame);
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn frame_is_reassembled_from_reads_of_any_size(
            frame in prop::collection::vec(any::<u8>(), 0..3 * STEP),
            read_step in 1..2 * STEP,
        ) {
            let stream = wrapped(&frame);
            prop_assert_eq!(stream.len(), PREFIX + frame.len());
            prop_assert_eq!(read(&stream, frame.len(), read_step).unwrap(), frame);
        }
    }

    #[test]
    fn frame_follows_its_length_prefix() {
        assert_eq!(wrapped(b"frame"), b"\0\0\0\x05frame");
        assert_eq!(wrapped(b""), REFUSAL);
    }

    #[test]
    fn oversized_or_truncated_frame_is_an_error() {
        let kind = |stream: &[u8]| read(stream, 5, STEP).unwrap_err().kind();
        assert_eq!(kind(b"\0\0\0\x06frames"), io::ErrorKind::InvalidData);
        assert_eq!(kind(&[0xff; 9]), io::ErrorKind::InvalidData);
        assert_eq!(kind(b"\0\0\0"), io::ErrorKind::UnexpectedEof);
        assert_eq!(kind(b"\0\0\0\x05fram"), io::ErrorKind::UnexpectedEof);
    }
}
