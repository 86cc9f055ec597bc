//! The kinds of all messages of a node. The upper four bits of a kind are its group, and the lower four number the
//! message within the group.

/// Returns the group of a kind.
pub(crate) const fn group(kind: u8) -> u8 {
    kind & 0xf0
}

/// The bit that distinguishes rumours and anti-entropy of keys from those of members.
pub(crate) const OF_KEYS: u8 = 8;

/// A message that only adds length, so that a request is at least a third of its reply.
pub(crate) const PADDING: u8 = 0;

/// The failure detector.
pub(crate) const DETECTOR_KINDS: u8 = 0x10;
pub(crate) const PING: u8 = DETECTOR_KINDS;
pub(crate) const ACK: u8 = DETECTOR_KINDS | 1;
pub(crate) const PING_REQUEST: u8 = DETECTOR_KINDS | 2;
pub(crate) const INDIRECT_ACK: u8 = DETECTOR_KINDS | 3;
pub(crate) const NACK: u8 = DETECTOR_KINDS | 4;

/// Member records.
pub(crate) const MEMBER_KINDS: u8 = 0x20;
pub(crate) const RECORD: u8 = MEMBER_KINDS;
pub(crate) const WANT: u8 = MEMBER_KINDS | 1;
pub(crate) const WIDE_RECORD: u8 = MEMBER_KINDS | 2;

/// Rumours.
pub(crate) const RUMOR_KINDS: u8 = 0x30;
pub(crate) const ADVERTS: u8 = RUMOR_KINDS;
pub(crate) const KEY_ADVERTS: u8 = ADVERTS | OF_KEYS;

/// Anti-entropy.
pub(crate) const REPAIR_KINDS: u8 = 0x40;
pub(crate) const SYNC: u8 = REPAIR_KINDS;
pub(crate) const SYNC_END: u8 = REPAIR_KINDS | 1;
pub(crate) const ROOTS: u8 = REPAIR_KINDS | 2;
pub(crate) const DIGESTS: u8 = REPAIR_KINDS | 3;
pub(crate) const KEY_SYNC: u8 = SYNC | OF_KEYS;
pub(crate) const KEY_SYNC_END: u8 = SYNC_END | OF_KEYS;
pub(crate) const KEY_ROOTS: u8 = ROOTS | OF_KEYS;
pub(crate) const KEY_DIGESTS: u8 = DIGESTS | OF_KEYS;

/// Joining.
pub(crate) const JOIN_KINDS: u8 = 0x50;
pub(crate) const JOIN: u8 = JOIN_KINDS;
pub(crate) const WELCOME: u8 = JOIN_KINDS | 1;

/// Payloads for one member.
pub(crate) const DIRECT_KINDS: u8 = 0x60;
pub(crate) const PAYLOAD: u8 = DIRECT_KINDS;
pub(crate) const SEQUENCED_PAYLOAD: u8 = DIRECT_KINDS | 1;

/// The receiver's own claim.
pub(crate) const CLAIM_KINDS: u8 = 0x70;
pub(crate) const STANDING: u8 = CLAIM_KINDS;
pub(crate) const RANK: u8 = CLAIM_KINDS + 1;

/// Replicated keys.
pub(crate) const KEY_KINDS: u8 = 0x80;
pub(crate) const KEY: u8 = KEY_KINDS;
pub(crate) const KEY_WANT: u8 = KEY_KINDS | 1;
pub(crate) const HISTORY: u8 = KEY_KINDS | 2;
pub(crate) const CLOCK: u8 = KEY_KINDS | 3;
pub(crate) const PIECE_WANT: u8 = KEY_KINDS | 4;
pub(crate) const PIECE: u8 = KEY_KINDS | 5;
pub(crate) const IMPORT: u8 = KEY_KINDS | 6;
pub(crate) const IMPORT_STATUS: u8 = KEY_KINDS | 7;

/// Messages to all members.
pub(crate) const BROADCAST_KINDS: u8 = 0x90;
pub(crate) const COPY: u8 = BROADCAST_KINDS;
pub(crate) const RECEIVED: u8 = BROADCAST_KINDS | 1;
pub(crate) const HAVE: u8 = BROADCAST_KINDS | 2;
pub(crate) const ASK: u8 = BROADCAST_KINDS | 3;
pub(crate) const STABILITY_CHECK: u8 = BROADCAST_KINDS | 4;
pub(crate) const STABILITY_ANSWER: u8 = BROADCAST_KINDS | 5;
pub(crate) const HEADS: u8 = BROADCAST_KINDS | 6;

/// Queries.
pub(crate) const QUERY_KINDS: u8 = 0xa0;
pub(crate) const QUESTION: u8 = QUERY_KINDS;
pub(crate) const ANSWER: u8 = QUERY_KINDS | 1;

/// Encryption keys.
pub(crate) const SEAL_KINDS: u8 = 0xb0;
pub(crate) const KEY_SHARE: u8 = SEAL_KINDS;
