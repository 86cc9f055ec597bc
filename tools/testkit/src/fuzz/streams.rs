//! A fuzz target for datagram streams: the hello and the framing, in reads of any sizes.

use std::net::SocketAddr;

use gossip_core::Address;
use gossip_driver::streams::{Decoder, WireError, write_datagram, write_hello};

use super::bounds::allocated;

/// Bytes that a decoder may allocate: the largest datagram with its length.
const MAX_BUFFER: usize = 2 + u16::MAX as usize;

/// The datagrams of a stream with their sender, or the reason for rejecting it.
pub type Decoded = Result<Vec<(SocketAddr, Vec<u8>)>, WireError>;

/// Decodes a stream. The first two bytes of the input give the read sizes, and are not part of the stream.
///
/// # Panics
///
/// Panics if the result depends on the read sizes, does not re-encode to the same bytes, or takes too much memory.
pub fn streams(input: &[u8]) -> Decoded {
    let Some((sizes, bytes)) = input.split_first_chunk::<2>() else { return Ok(Vec::new()) };
    let decoded = decode(bytes, sizes.map(|size| 1 + usize::from(size).pow(2)));
    assert_eq!(decoded, decode(bytes, [usize::MAX; 2]));
    if let Ok(datagrams @ [(sender, _), ..]) = decoded.as_deref() {
        assert!(sender.is_assignable() && sender.canonical() == *sender, "{sender}");
        let mut hello = Vec::new();
        let mut encoded = Vec::new();
        write_hello(&mut hello, *sender);
        // An IPv4 address may have come in its mapped form.
        let hello_len = 3 + usize::from(bytes[2]);
        assert!(hello_len > hello.len() || bytes.starts_with(&hello));
        for (from, datagram) in datagrams {
            assert_eq!(from, sender);
            write_datagram(&mut encoded, datagram);
        }
        let rest = bytes[hello_len..]
            .strip_prefix(&*encoded)
            .expect("the datagrams re-encode to the input");
        let next = rest.split_first_chunk().map(|(len, rest)| (u16::from_be_bytes(*len), rest));
        assert!(
            next.is_none_or(|(len, rest)| rest.len() < len.into()),
            "a datagram was not decoded"
        );
    }
    decoded
}

fn decode(mut bytes: &[u8], sizes: [usize; 2]) -> Decoded {
    let mut decoder = Decoder::default();
    let mut datagrams = Vec::new();
    let mut heap = 0;
    for size in sizes.into_iter().cycle() {
        if bytes.is_empty() {
            break;
        }
        let (space, grown) = allocated(|| decoder.space());
        heap += grown;
        assert!(!space.is_empty() && heap <= MAX_BUFFER, "{heap} bytes of heap");
        let (read, rest) = bytes.split_at(size.min(space.len()).min(bytes.len()));
        space[..read.len()].copy_from_slice(read);
        decoder.advance(read.len());
        bytes = rest;
        while let Some((sender, datagram)) = decoder.next_datagram()? {
            datagrams.push((sender, datagram.to_vec()));
        }
    }
    Ok(datagrams)
}
