//! The bytes of a datagram stream: a hello, and then datagrams, each preceded by its length as a big-endian u16. An
//! empty one is a keepalive, whose ack is all that travels back.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;

use crate::error::AddressError;
use crate::sockets::address::advertisable;

/// The first byte of a datagram stream.
///
/// A request starts with `0x00` or `0x01` and TLS with `0x16`, so one port can serve all three.
pub const HELLO: u8 = 0xff;

/// The byte that acknowledges a keepalive.
pub const ACK: u8 = 0;

const VERSION: u8 = 1;

/// Number of length bytes before a datagram.
pub(crate) const PREFIX: usize = 2;

/// The read buffer begins at the lower size, and doubles up to the upper one while reads fill it. Only a larger
/// datagram makes it larger.
const BUFFER: Range<usize> = 2 << 10..32 << 10;

/// Appends a hello with the sender's advertised address.
///
/// A hello is [`HELLO`], the version (1), the address length (6 or 18), the IP address and the big-endian port.
pub fn write_hello(bytes: &mut Vec<u8>, sender: SocketAddr) {
    let ip: &[u8] = match sender.ip() {
        IpAddr::V4(ip) => &ip.octets(),
        IpAddr::V6(ip) => &ip.octets(),
    };
    let port = sender.port().to_be_bytes();
    bytes.extend([HELLO, VERSION, (ip.len() + port.len()) as u8]);
    bytes.extend(ip.iter().chain(&port));
}

/// Appends a datagram, prefixed with its length as a big-endian `u16`. An empty datagram is a keepalive.
///
/// # Panics
///
/// Panics if `datagram` is longer than 65,535 bytes, which a node never produces.
pub fn write_datagram(bytes: &mut impl for<'b> Extend<&'b u8>, datagram: &[u8]) {
    let len = u16::try_from(datagram.len()).expect("a datagram is shorter than 64 KiB");
    bytes.extend(&len.to_be_bytes());
    bytes.extend(datagram);
}

/// Appends a keepalive.
pub(crate) fn write_keepalive(bytes: &mut Vec<u8>) {
    write_datagram(bytes, &[]);
}

/// An error from decoding a hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WireError {
    /// The first byte is wrong, or the address length matches neither IPv4 nor IPv6.
    #[error("the stream does not begin with a hello")]
    Malformed,
    /// The hello has an unsupported version.
    #[error("stream version {0} is not supported")]
    Version(u8),
    /// The address in the hello is not one that a node could advertise.
    #[error(transparent)]
    Address(#[from] AddressError),
}

impl From<WireError> for io::Error {
    fn from(error: WireError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// A decoder for a datagram stream.
///
/// Read into [`space`](Self::space), call [`advance`](Self::advance), then call [`next_datagram`](Self::next_datagram)
/// until it returns `None`.
#[derive(Debug, Default)]
pub struct Decoder {
    /// The address in the hello, once that has arrived.
    sender: Option<SocketAddr>,
    /// The length of the first datagram with its prefix, once that has arrived.
    first_len: Option<usize>,
    buffer: Vec<u8>,
    /// The bytes that have arrived and are not decoded yet.
    unread: Range<usize>,
}

impl Decoder {
    /// Returns the buffer to read into, which is never empty.
    pub fn space(&mut self) -> &mut [u8] {
        let len = self.buffer.len();
        let wanted = if self.is_full() { BUFFER.end.min(2 * len) } else { len };
        let needed = self.next_len().unwrap_or(0).max(self.unread.len() + 1);
        let size = needed.max(wanted).max(BUFFER.start).max(len);
        self.buffer.reserve_exact(size - len);
        self.buffer.resize(size, 0);
        if self.unread.start > 0 {
            self.buffer.copy_within(self.unread.clone(), 0);
            self.unread = 0..self.unread.len();
        }
        &mut self.buffer[self.unread.end..]
    }

    /// Records that `read` bytes were read into [`space`](Self::space).
    pub fn advance(&mut self, read: usize) {
        self.unread.end += read;
    }

    /// Returns `true` if the last read filled the buffer, so the stream may have more data.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.unread.end == self.buffer.len()
    }

    /// Returns the next complete datagram and its sender's address. An empty datagram is a keepalive.
    ///
    /// # Errors
    ///
    /// Returns an error if the hello is invalid. The adapter must then close the stream.
    pub fn next_datagram(&mut self) -> Result<Option<(SocketAddr, &mut [u8])>, WireError> {
        if self.sender.is_none()
            && let Some((sender, len)) = read_hello(&self.buffer[self.unread.clone()])?
        {
            self.sender = Some(sender);
            self.unread.start += len;
        }
        let len = self.next_len().filter(|len| *len <= self.unread.len());
        self.first_len = self.first_len.or(len);
        Ok(self.sender.zip(len).map(|(sender, len)| {
            let start = self.unread.start;
            self.unread.start += len;
            (sender, &mut self.buffer[start + PREFIX..start + len])
        }))
    }

    /// Returns whether the stream begins with a keepalive, which says that it replaces a stalled one.
    pub(crate) fn is_replacement(&self) -> bool {
        self.first_len == Some(PREFIX)
    }

    /// Returns the length of the next datagram with its prefix, if the prefix has arrived.
    fn next_len(&self) -> Option<usize> {
        let prefix = self.sender.and(self.buffer[self.unread.clone()].first_chunk())?;
        Some(PREFIX + usize::from(u16::from_be_bytes(*prefix)))
    }
}

/// Returns the address in a hello and the length of the hello, if it is complete.
fn read_hello(bytes: &[u8]) -> Result<Option<(SocketAddr, usize)>, WireError> {
    let Some((header, rest)) = bytes.split_first_chunk() else { return Ok(None) };
    let address = match *header {
        [HELLO, VERSION, 6] => read_address::<4>(rest),
        [HELLO, VERSION, 18] => read_address::<16>(rest),
        [HELLO, version, _] if version != VERSION => return Err(WireError::Version(version)),
        _ => return Err(WireError::Malformed),
    };
    let len = header.len() + usize::from(header[2]);
    address.map(|address| Ok((advertisable(address)?, len))).transpose()
}

fn read_address<const N: usize>(bytes: &[u8]) -> Option<SocketAddr>
where
    IpAddr: From<[u8; N]>,
{
    let (ip, rest) = bytes.split_first_chunk::<N>()?;
    Some(SocketAddr::new(IpAddr::from(*ip), u16::from_be_bytes(*rest.first_chunk()?)))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Decodes a stream that arrives in reads of at most `step` bytes.
    fn decode(mut bytes: &[u8], step: usize) -> Result<Vec<(SocketAddr, Vec<u8>)>, WireError> {
        let (mut decoder, mut datagrams) = (Decoder::default(), Vec::new());
        while !bytes.is_empty() {
            let space = decoder.space();
            let read = step.min(space.len()).min(bytes.len());
            space[..read].copy_from_slice(bytes.split_off(..read).unwrap());
            decoder.advance(read);
            while let Some((sender, datagram)) = decoder.next_datagram()? {
                datagrams.push((sender, datagram.to_vec()));
            }
            assert!(decoder.buffer.capacity() <= PREFIX + usize::from(u16::MAX));
        }
        Ok(datagrams)
    }

    #[test]
    fn encoding_matches_the_protocol() {
        let mut bytes = Vec::new();
        write_hello(&mut bytes, "10.0.0.7:7946".parse().unwrap());
        write_datagram(&mut bytes, b"abc");
        assert_eq!(bytes, b"\xff\x01\x06\x0a\x00\x00\x07\x1f\x0a\x00\x03abc");
    }

    #[test]
    fn invalid_hello_is_refused() {
        assert_eq!(decode(b"GET /", 1), Err(WireError::Malformed));
        assert_eq!(decode(b"\xff\x01\x07", 1), Err(WireError::Malformed));
        assert_eq!(decode(b"\xff\x02\x06", 1), Err(WireError::Version(2)));
        let multicast = AddressError::Multicast("224.0.0.1:1".parse().unwrap());
        assert_eq!(decode(b"\xff\x01\x06\xe0\0\0\x01\0\x01", 1), Err(multicast.into()));
    }

    proptest! {
        #[test]
        fn datagrams_survive_any_segmentation(
            sender in prop_oneof![Just("10.0.0.7:443"), Just("[fd00::7]:443")],
            lengths in vec(prop_oneof![9 => 0..1_500_usize, 1 => 65_530..65_536_usize], 0..8),
            step in prop_oneof![1..4_usize, 4..100_000_usize],
        ) {
            let sender = sender.parse().unwrap();
            let sent = Vec::from_iter(lengths.into_iter().map(|len| (sender, vec![len as u8; len])));
            let mut bytes = Vec::new();
            write_hello(&mut bytes, sender);
            sent.iter().for_each(|(_, datagram)| write_datagram(&mut bytes, datagram));
            prop_assert_eq!(decode(&bytes, step.max(bytes.len() / 2_000)), Ok(sent));
        }

        #[test]
        fn only_a_leading_keepalive_marks_a_replacement(lengths in vec(0..3_usize, 0..4), step in 1..24_usize) {
            let mut bytes = Vec::new();
            write_hello(&mut bytes, "10.0.0.7:443".parse().unwrap());
            for &len in &lengths {
                write_datagram(&mut bytes, &vec![0; len]);
            }
            let mut decoder = Decoder::default();
            for read in bytes.chunks(step) {
                decoder.space()[..read.len()].copy_from_slice(read);
                decoder.advance(read.len());
                while decoder.next_datagram()?.is_some() {}
            }
            prop_assert_eq!(decoder.is_replacement(), lengths.first() == Some(&0));
        }
    }
}
