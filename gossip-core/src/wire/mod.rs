//! The lowest layer of the wire format: envelopes, framing and message kinds. `docs/protocol.md` specifies the bytes.

mod envelope;
mod items;
pub(crate) mod keys;
pub(crate) mod kind;
pub(crate) mod rank;
mod reader;
mod send_sequence;
#[cfg(test)]
pub(crate) mod vector;
mod writer;

pub(crate) use envelope::{
    Channel, Envelope, Protection, SealHeader, SealTag, Unsealed, frames, open,
};
pub(crate) use items::{Bytes, Items, Rest, serialize_bytes};
pub(crate) use reader::{ReadError, Reader, take};
pub(crate) use send_sequence::SendSequence;
pub(crate) use writer::{Sent, Writer};

/// Major version of the wire.
pub(crate) const VERSION: u8 = 1;

/// Bytes of an envelope: version and flags, the cluster's tag, the sender's short id.
pub(crate) const ENVELOPE: usize = 9;

/// First byte of an encrypted datagram or frame: the version, and the encryption flag.
pub(crate) const SEALED: u8 = VERSION << 4 | 1;

/// Bytes of the encryption header, key id and nonce, which follow the envelope.
pub(crate) const SEAL_HEADER: usize = 28;

/// Bytes of the authentication tag, at the end.
pub(crate) const SEAL_TAG: usize = 16;

/// Bytes that encryption adds to a datagram or frame.
pub(crate) const SEAL: usize = SEAL_HEADER + SEAL_TAG;

/// Bytes of the checksum at the end of a plaintext datagram or frame. It uses part of the reserve for encryption.
pub(crate) const CHECKSUM: usize = 4;

/// Bytes of a kind and of the longest length of a message in a datagram.
pub(crate) const HEADER: usize = 4;

/// The smallest datagram budget. It holds any membership message in plaintext.
pub(crate) const MIN_BUDGET: usize = 116;

/// The smallest budget that has the whole reserve for encryption.
pub(crate) const MIN_ENCRYPTED_BUDGET: usize = MIN_BUDGET - CHECKSUM + SEAL;

/// Returns the bytes for messages in a datagram or frame of at most `budget` bytes.
///
/// A budget that allows encryption reserves room for it, even in plaintext. All nodes with that budget can then relay
/// each other's messages, whether they encrypt or not.
pub(crate) fn capacity(budget: usize) -> usize {
    let reserve = (CHECKSUM + budget.saturating_sub(MIN_BUDGET)).min(SEAL);
    budget.saturating_sub(ENVELOPE + reserve)
}

/// Returns the largest message body in a datagram or frame of at most `budget` bytes.
pub(crate) fn max_body(budget: usize) -> usize {
    capacity(budget).saturating_sub(HEADER)
}

/// A member sends at most this many times the bytes that it received to an address that is not
/// verified, so that a forged source address cannot use it as an amplifier.
pub(crate) const AMPLIFICATION: usize = 3;

/// Round of a record that is not a rumour: a reply, or anti-entropy.
pub(crate) const NOT_A_RUMOR: u8 = u8::MAX;
