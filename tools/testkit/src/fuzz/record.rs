//! Encoded member records with arbitrary contents.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use arbitrary::Arbitrary;
use gossip_core::NodeId;

use crate::forge::{Forge, LEFT, NOT_A_RUMOR, kind};
use crate::net::{CLUSTER, id};

/// The number of phases and of accusation levels, and the level of a death.
const PHASES: u8 = 3;
const LEVELS: u8 = 2;
const DEAD: u8 = 1;

/// The continuation bit of a varint. Numbers below it take one byte.
const VARINT_MORE: u8 = 0x80;

/// A record of a member.
#[derive(Arbitrary, Clone, Copy, Debug)]
pub(crate) struct Record {
    pub(crate) member: u8,
    is_rumor: bool,
    age: u8,
    incarnation: [u8; 3],
    phase: u8,
    address: u8,
    meta: u16,
    accusation: Option<Accusation>,
}

#[derive(Arbitrary, Clone, Copy, Debug)]
struct Accusation {
    incarnation: [u8; 3],
    level: u8,
    accusers: [Option<u8>; 4],
}

impl Record {
    /// Returns the record of a member that left, without metadata.
    pub(crate) fn departed() -> Self {
        Self {
            member: 0,
            is_rumor: false,
            age: 0,
            incarnation: [0; 3],
            phase: LEFT,
            address: 0,
            meta: 0,
            accusation: None,
        }
    }

    /// Returns the record as a message, with at most `max_meta` bytes of metadata. The address is a
    /// number in one byte.
    pub(crate) fn encode(&self, id: NodeId, max_meta: usize) -> Vec<u8> {
        self.encode_at(id, &[self.address % VARINT_MORE], max_meta)
    }

    /// Returns the record as a message, with an encoded address.
    pub(crate) fn encode_at(&self, id: NodeId, address: &[u8], max_meta: usize) -> Vec<u8> {
        let meta = vec![self.address; usize::from(self.meta) % (max_meta + 1)];
        let mut body = vec![if self.is_rumor { 0 } else { NOT_A_RUMOR }];
        body.extend(age(self.age % VARINT_MORE));
        body.extend(id.0);
        body.extend(incarnation(self.incarnation));
        body.extend([self.phase % PHASES, 0, 0]);
        body.extend(address);
        body.extend(length(meta.len()));
        body.extend(meta);
        match &self.accusation {
            Some(accusation) => accusation.encode(&mut body),
            None => body.push(0),
        }
        [&[kind::RECORD], &length(body.len())[..], &body].concat()
    }
}

impl Accusation {
    fn encode(&self, body: &mut Vec<u8>) {
        body.push(1);
        body.extend(incarnation(self.incarnation));
        let level = self.level % LEVELS;
        let accusers: BTreeSet<u32> = if level == DEAD {
            KNOWN.iter().copied().collect()
        } else {
            self.accusers.iter().flatten().map(|&id| u32::from_le_bytes([id; 4])).collect()
        };
        body.extend([level, 4 * accusers.len() as u8]);
        body.extend(accusers.iter().flat_map(|short| short.to_le_bytes()));
    }
}

/// The short ids of the first three hosts. Every node under test knows one of them, and so accepts a death that they
/// report.
static KNOWN: LazyLock<[u32; 3]> = LazyLock::new(|| {
    let forge = Forge::new(CLUSTER);
    let mut known = [0, 1, 2].map(|host| forge.short(id(host)));
    known.sort_unstable();
    known
});

/// Encodes epoch, nonce and number.
fn incarnation([epoch, nonce, number]: [u8; 3]) -> [u8; 6] {
    [epoch % VARINT_MORE, nonce, 0, 0, 0, number % VARINT_MORE]
}

/// Encodes seconds as milliseconds, in a three-byte varint.
fn age(seconds: u8) -> [u8; 3] {
    let millis = u32::from(seconds) * 1_000;
    [millis as u8 | VARINT_MORE, (millis >> 7) as u8 | VARINT_MORE, (millis >> 14) as u8]
}

/// Encodes a length as a two-byte varint.
fn length(len: usize) -> [u8; 2] {
    [len as u8 | VARINT_MORE, (len >> 7) as u8]
}
