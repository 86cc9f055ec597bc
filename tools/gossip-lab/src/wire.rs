//! The part of the wire format (`docs/protocol.md`) that measurements need.

use std::iter;

/// Bytes of an envelope.
pub(crate) const ENVELOPE: usize = 9;

/// Bytes of the checksum at the end.
const CHECKSUM: usize = 4;

/// The kinds of messages that measurements distinguish.
pub(crate) mod kind {
    pub(crate) const PING: u8 = 0x10;
    pub(crate) const ACK: u8 = 0x11;
    pub(crate) const RECORD: u8 = 0x20;
    pub(crate) const ADVERTS: u8 = 0x30;
    pub(crate) const WANT: u8 = 0x21;
    pub(crate) const ROOTS: u8 = 0x42;
    pub(crate) const COPY: u8 = 0x90;
    pub(crate) const RECEIVED: u8 = 0x91;
    pub(crate) const HAVE: u8 = 0x92;
    pub(crate) const ASK: u8 = 0x93;
}

/// A message in a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Message<'a> {
    pub(crate) kind: u8,
    pub(crate) body: &'a [u8],
    /// Bytes of the message, with kind and length.
    pub(crate) bytes: usize,
}

/// Iterates over the messages of a well-formed datagram.
pub(crate) fn messages(datagram: &[u8]) -> impl Iterator<Item = Message<'_>> {
    let end = datagram.len().saturating_sub(CHECKSUM);
    let mut rest = datagram.get(ENVELOPE..end).unwrap_or_default();
    iter::from_fn(move || {
        let before = rest.len();
        let (&kind, after) = rest.split_first()?;
        let (len, after) = varint(after)?;
        let (body, after) = after.split_at_checked(len as usize)?;
        rest = after;
        Some(Message { kind, body, bytes: before - after.len() })
    })
}

/// Returns the short id of the sender of a datagram.
pub(crate) fn sender(datagram: &[u8]) -> &[u8] {
    &datagram[5..ENVELOPE]
}

/// Iterates over the short ids in adverts.
pub(crate) fn names(body: &[u8]) -> impl Iterator<Item = [u8; 4]> {
    items::<6>(body).map(|[a, b, c, d, ..]| [a, b, c, d])
}

/// Iterates over the short ids in a want.
pub(crate) fn wanted(body: &[u8]) -> impl Iterator<Item = [u8; 4]> {
    items::<4>(body)
}

fn items<const SIZE: usize>(body: &[u8]) -> impl Iterator<Item = [u8; SIZE]> {
    let items = varint(body).map_or(&[][..], |(_, items)| items);
    items.as_chunks::<SIZE>().0.iter().copied()
}

fn varint(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let len = 1 + bytes.iter().take(9).position(|byte| byte & 0x80 == 0)?;
    let (number, rest) = bytes.split_at(len);
    Some((number.iter().rev().fold(0, |sum, byte| sum << 7 | u64::from(byte & 0x7f)), rest))
}

#[cfg(test)]
mod tests {
    use gossip_core::NodeId;

    use super::*;
    use testkit::forge::Record;

    #[test]
    fn messages_are_read_with_their_items() {
        let mut datagram = vec![0; ENVELOPE];
        let record = Record::new(NodeId::from_u128(7), 300);
        record.put(&mut datagram);
        let end = datagram.len();
        datagram.extend([kind::ADVERTS, 13, 12]);
        datagram.extend([0; 12]);
        datagram.extend([kind::WANT, 5, 4, 1, 2, 3, 4]);
        datagram.extend([0; CHECKSUM]);
        let read: Vec<_> = messages(&datagram).collect();
        assert_eq!(read.len(), 3);
        assert_eq!((read[0].kind, read[0].bytes), (kind::RECORD, end - ENVELOPE));
        assert_eq!((read[1].kind, names(read[1].body).count()), (kind::ADVERTS, 2));
        assert_eq!(wanted(read[2].body).collect::<Vec<_>>(), [[1, 2, 3, 4]]);
        assert_eq!(varint(&[0xac, 2, 9]), Some((300, &[9][..])));
    }
}
