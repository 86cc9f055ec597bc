//! Forged swarm messages, encoded as specified in `docs/protocol/swarms.md`. Members are identified by their position.

use gossip_core::NodeId;
use sha2::{Digest, Sha256};

use crate::forge::{BATCHED, pack_flags, put_bytes, put_message, put_varint};

/// The kinds of messages.
pub mod kind {
    pub const PING: u8 = 0xd0;
    pub const ACK: u8 = 0xd1;
    pub const BYE: u8 = 0xd2;
    pub const REFERRAL: u8 = 0xd3;
    pub const PUNCH_REQUEST: u8 = 0xd4;
    pub const PUNCH: u8 = 0xd5;
    pub const COPY: u8 = 0xd6;
    pub const RECEIPT: u8 = 0xd7;
    pub const HAVE: u8 = 0xd8;
    pub const ASK: u8 = 0xd9;
    pub const HELP: u8 = 0xda;
    /// Members of 0.1.4 send this kind, and receivers skip it.
    pub const RESERVED: u8 = 0xdb;
    pub const HEADS: u8 = 0xdc;
}

/// The highest interest.
pub const NEEDS: u8 = 4;

/// The flag of a leaf in its [`nat_info`].
pub const LEAF: u8 = 1;

/// The level of a copy that its receiver need not forward.
pub const NO_FORWARDING: u8 = 32;

const TOPIC: [u8; 4] = [1, 0, 0, 0];

pub type Token = [u8; 8];
pub type NatInfo = [u8; 7];

/// The NAT info of a sender that is neither a leaf nor a hub.
pub const PLAIN: NatInfo = nat_info(0, 0);

/// The body of a message, field by field.
#[derive(Default)]
pub struct Body(Vec<u8>);

impl Body {
    pub fn raw(mut self, bytes: impl AsRef<[u8]>) -> Self {
        self.0.extend_from_slice(bytes.as_ref());
        self
    }

    pub fn name(self, position: u64) -> Self {
        self.raw(position.rotate_left(32).to_le_bytes())
    }

    pub fn varints(mut self, numbers: impl IntoIterator<Item = u64>) -> Self {
        for number in numbers {
            put_varint(&mut self.0, number);
        }
        self
    }

    pub fn bytes(mut self, bytes: &[u8]) -> Self {
        put_bytes(&mut self.0, bytes);
        self
    }

    pub fn message(self, kind: u8) -> Vec<u8> {
        let mut message = Vec::new();
        put_message(&mut message, kind, &self.0);
        message
    }
}

pub fn ping(from: u64, interest: u8, is_walk: bool, filled: u64, nat: NatInfo) -> Vec<u8> {
    let body = Body::default().name(from).raw(Token::default()).raw([interest, is_walk.into()]);
    body.varints([filled]).raw(nat).message(kind::PING)
}

pub fn ack(
    from: u64,
    echo: Token,
    interest: u8,
    is_walk: bool,
    asks: bool,
    nat: NatInfo,
) -> Vec<u8> {
    let body = Body::default().name(from).raw(echo).raw([interest, is_walk.into(), asks.into()]);
    let body = if asks { body.raw(Token::default()) } else { body };
    body.raw(nat).message(kind::ACK)
}

/// Returns the NAT info at the end of a ping or an ack. Its cookie doubles as its fingerprint.
pub const fn nat_info(flags: u8, cookie: u8) -> NatInfo {
    [flags, cookie, 0, cookie, 0, 0, 0]
}

/// Returns a referral or a punch.
pub fn peer(kind: u8, name: u64, address: u32) -> Vec<u8> {
    Body::default().name(name).varints([address.into()]).message(kind)
}

pub fn punch_request(from: u64, to: u64) -> Vec<u8> {
    Body::default().name(from).name(to).message(kind::PUNCH_REQUEST)
}

pub fn have(level: u8, origin: u64, high: u64, count: u16, age: u32) -> Vec<u8> {
    let body = Body::default().raw([level]).name(origin).raw(high.to_le_bytes());
    body.raw(count.to_le_bytes()).raw(age.to_le_bytes()).message(kind::HAVE)
}

pub fn ask(origin: u64, first: u64, count: u16) -> Vec<u8> {
    let item = Body::default().name(origin).raw(first.to_le_bytes()).raw(count.to_le_bytes());
    Body::default().bytes(&item.0).varints([u32::MAX.into()]).message(kind::ASK)
}

/// Returns the token that a member's message expects to be echoed.
pub fn token((kind, body): (u8, &[u8])) -> Option<Token> {
    let offset = match kind {
        kind::COPY => 0,
        kind::PING => 8,
        kind::ACK => 19,
        _ => return None,
    };
    body[offset..].first_chunk().copied()
}

/// The origin that a copy claims.
#[derive(Clone, Debug)]
pub struct Author {
    pub id: NodeId,
    pub generation: u32,
    pub credentials: Vec<u8>,
    /// The key that signs its copies.
    pub key: Option<ed25519_dalek::SigningKey>,
}

impl Author {
    pub fn open(number: u8) -> Self {
        Self { id: NodeId([number; 16]), generation: 0, credentials: Vec::new(), key: None }
    }

    pub fn name(&self) -> u64 {
        let text =
            Body::default().raw("gossip name").raw(self.id.0).raw(self.generation.to_le_bytes());
        let hash = Sha256::digest(text.raw(&self.credentials).0);
        u64::from_le_bytes(*hash.first_chunk().unwrap()).rotate_left(32)
    }
}

/// One copy of a message, whose fields may be out of range.
#[derive(Clone, Copy, Debug)]
pub struct MessageCopy<'a> {
    pub author: &'a Author,
    pub origin: u64,
    /// The level from which the receiver must forward it, if it is pushed.
    pub level: Option<u8>,
    pub sequence: u64,
    pub predecessor: u64,
    pub recent: u64,
    pub age: u32,
    pub hops: u8,
    pub is_ordered: bool,
    pub is_batched: bool,
    /// Distance, index and count.
    pub fragment: Option<[u64; 3]>,
    pub payload: &'a [u8],
    pub surplus: Option<[u64; 2]>,
}

impl<'a> MessageCopy<'a> {
    /// Returns an ordered message that need not be forwarded, and whose origin still retains all earlier ones.
    pub fn new(author: &'a Author, sequence: u64) -> Self {
        Self {
            author,
            origin: author.name(),
            level: Some(NO_FORWARDING),
            sequence,
            predecessor: (sequence > 1).into(),
            recent: sequence.saturating_sub(1),
            age: 0,
            hops: 1,
            is_ordered: true,
            is_batched: false,
            fragment: None,
            payload: b"forged",
            surplus: None,
        }
    }

    pub fn message(&self) -> Vec<u8> {
        let body = Body::default().raw(Token::default()).raw([self.level.unwrap_or(0)]);
        let body = body.raw(self.author.id.0).raw(self.author.generation.to_le_bytes());
        body.bytes(&self.author.credentials).raw(self.encode_with(self.payload)).message(kind::COPY)
    }

    /// Returns a head for this message. `old` is the sequence number, surplus and age of the last dropped one.
    pub fn head(&self, old: [u64; 3]) -> Vec<u8> {
        let Author { id, generation, credentials, key } = self.author;
        let proof = key.as_ref().map(|_| self.encode_with(&Sha256::digest(self.payload)));
        let surplus = self.surplus.map_or(0, |[total, _]| total);
        let body = Body::default().raw([2]).raw(id.0).raw([0]).raw(generation.to_le_bytes());
        let body = body.bytes(credentials).varints([self.sequence, surplus, self.age.into()]);
        body.varints(old).raw([1]).bytes(&proof.unwrap_or_default()).message(kind::HEADS)
    }

    /// Returns the fields and the signature of the copy, with these bytes in place of its payload.
    fn encode_with(&self, payload: &[u8]) -> Vec<u8> {
        let flags = [self.is_ordered, self.fragment.is_some(), self.level.is_some()];
        let batched = if self.is_batched { BATCHED } else { 0 };
        let body = Body::default()
            .raw([pack_flags(&flags) | batched])
            .name(self.origin)
            .varints([self.sequence, self.predecessor, self.recent, self.age.into()])
            .raw([self.hops])
            .raw(TOPIC)
            .varints(self.fragment.into_iter().flatten())
            .bytes(payload);
        body.raw(self.signature()).varints(self.surplus.into_iter().flatten()).0
    }

    fn signature(&self) -> Vec<u8> {
        let Some(key) = &self.author.key else { return Vec::new() };
        let (low, high) = crate::forge::Forge::new(&format!("{}\0signed", super::SWARM)).keys;
        let text = Body::default()
            .raw("gossip\x06")
            .raw(low.to_le_bytes())
            .raw(high.to_le_bytes())
            .raw(Sha256::digest(self.payload))
            .name(self.origin)
            .varints([self.sequence, self.predecessor, self.recent])
            .raw([self.is_ordered.into()])
            .raw(TOPIC)
            .raw([self.fragment.is_some().into()])
            .varints(self.fragment.into_iter().flatten())
            .varints(self.surplus.into_iter().flatten());
        ed25519_dalek::Signer::sign(key, &text.0).to_bytes().into()
    }
}
