//! Forged messages of every kind, with fields that are nearly right or at their bounds.

use crate::choices::Choices;
use crate::swarm::Net;
use crate::swarm::forge::{
    Author, Body, MessageCopy, NatInfo, PLAIN, Token, ack, ask, have, kind, nat_info, peer, ping,
    punch_request,
};

/// The first address of the liar, and its number as an author.
pub(super) const FIRST_FAKE_PEER: u32 = 8;
const AUTHOR: u8 = 100;

/// Choices beyond the kinds of messages.
const PING_WITH_NAT: u8 = kind::PING + 18;
const ACK_WITH_NAT: u8 = kind::PING + 19;

pub(super) struct Lie<'a, 'b> {
    pub(super) net: &'a Net,
    pub(super) choices: &'a mut Choices<'b>,
    /// The name of the sender, and the last token that it has from the receiver.
    pub(super) own: u64,
    pub(super) echo: Token,
}

impl Lie<'_, '_> {
    pub(super) fn messages(&mut self) -> Vec<u8> {
        let count = self.choices.pick(&[1, 1, 2, 4]);
        (0..count).map(|_| self.message()).collect::<Vec<_>>().concat()
    }

    fn message(&mut self) -> Vec<u8> {
        let kind = kind::PING + self.choices.below(20) as u8;
        let body = Body::default();
        match kind {
            kind::PING | kind::ACK => self.ping_or_ack(kind, |_| PLAIN),
            PING_WITH_NAT => self.ping_or_ack(kind::PING, Self::nat_info),
            ACK_WITH_NAT => self.ping_or_ack(kind::ACK, Self::nat_info),
            kind::BYE => body.raw([self.choices.below(3) as u8]).message(kind),
            kind::REFERRAL | kind::PUNCH => self.peers(kind),
            kind::PUNCH_REQUEST => punch_request(self.name(), self.name()),
            kind::RECEIPT => {
                let body = body.raw(self.echo).raw([self.level()]).name(self.origin());
                body.varints([self.number()]).message(kind)
            }
            kind::HAVE => {
                let count = self.choices.pick(&[0, 1, 2, u16::MAX]);
                have(self.level(), self.origin(), self.number(), count, self.age())
            }
            kind::ASK => ask(self.origin(), self.number(), self.number() as u16),
            kind::HELP => {
                let body = body.raw([self.choices.below(97) as u8]).name(self.origin());
                body.varints([self.number()]).message(kind)
            }
            kind::RESERVED => {
                let bits = vec![self.choices.byte(); self.choices.pick(&[0, 1, 3, 600])];
                body.varints([self.age().into()])
                    .raw([self.choices.byte()])
                    .bytes(&bits)
                    .message(kind)
            }
            kind::HEADS => self.heads(),
            _ => self.copies(),
        }
    }

    /// Returns a ping or an ack.
    fn ping_or_ack(&mut self, kind: u8, nat: fn(&mut Self) -> NatInfo) -> Vec<u8> {
        let name = self.name();
        let interest = self.interest();
        let is_walk = self.choices.flag();
        match kind {
            kind::PING => ping(name, interest, is_walk, self.number(), nat(self)),
            _ => ack(name, self.echo, interest, is_walk, self.choices.flag(), nat(self)),
        }
    }

    pub(super) fn nat_info(&mut self) -> NatInfo {
        nat_info(self.choices.byte(), self.choices.below(4) as u8)
    }

    /// Returns a heads message: a sum, buckets, next, or a head.
    fn heads(&mut self) -> Vec<u8> {
        let form = self.choices.below(6) as u8;
        let body = Body::default().raw([form]);
        let body = match form {
            0 => body.raw(self.number().to_le_bytes()).varints([self.age().into()]),
            1 => {
                let hashes = vec![self.choices.byte(); self.choices.pick(&[0, 2, 7, 512, 514])];
                let body = body.raw([self.choices.byte()]);
                body.varints([self.age().into(), self.age().into()]).bytes(&hashes)
            }
            3 => body.name(self.origin()).varints([self.number()]),
            _ => {
                let author = self.author();
                let mut copy =
                    MessageCopy { age: self.age(), ..MessageCopy::new(&author, self.number()) };
                self.mutate(&mut copy);
                return copy.head([self.number(), self.number(), self.age().into()]);
            }
        };
        body.message(kind::HEADS)
    }

    /// Returns one referral or punch, or one for each of many subtrees.
    fn peers(&mut self, kind: u8) -> Vec<u8> {
        let name = self.name();
        let first = self.choices.below(16) as u32;
        let one = |number: u32| {
            peer(kind, name ^ u64::from(number % 4) << (number / 4 * 2), first + number)
        };
        (0..self.choices.pick(&[1, 1, 4, 100])).flat_map(one).collect()
    }

    /// Returns a copy, and perhaps some that follow it.
    fn copies(&mut self) -> Vec<u8> {
        let mut author = self.author();
        if self.choices.below(16) == 1 {
            author.credentials.resize(self.choices.pick(&[0, 32, 33, 96]), 0);
        }
        let payload = vec![self.choices.byte(); self.choices.pick(&[0, 1, 1, 300, 1_000, 3_000])];
        let mut copy =
            MessageCopy { payload: &payload, ..MessageCopy::new(&author, self.number()) };
        for _ in 0..self.choices.below(6) {
            self.mutate(&mut copy);
        }
        let mut messages = Vec::new();
        let stride = self.choices.pick(&[1, 2]);
        for _ in 0..self.choices.pick(&[1, 1, 2, 3, 8]) {
            messages.extend(copy.message());
            copy.sequence = copy.sequence.wrapping_add(stride);
            copy.recent = copy.recent.wrapping_add(stride);
            copy.fragment = copy.fragment.map(|[distance, index, count]| {
                [distance.wrapping_add(stride), (index + 1) % count, count]
            });
        }
        messages
    }

    /// Changes one field.
    fn mutate(&mut self, copy: &mut MessageCopy<'_>) {
        let below = copy.sequence.max(1);
        match self.choices.below(12) {
            0 => copy.origin = self.origin(),
            1 | 2 => copy.level = self.choices.flag().then(|| self.level()),
            3 => copy.predecessor = self.number() % below,
            4 => copy.recent = self.number() % below,
            5 => copy.age = self.age(),
            6 => copy.hops = self.choices.byte(),
            7 => copy.is_ordered = false,
            8 => copy.surplus = Some([self.number(), self.number()]),
            9 => copy.is_batched = true,
            _ => {
                let distance = self.number() % below;
                let count = self.choices.pick(&[1, 2, 3, 8, 1 << 16]);
                copy.fragment = Some([distance, self.number().min(distance) % count, count]);
            }
        }
    }

    /// Returns one of the liar's generations, or a member's identity with the liar's signing key.
    fn author(&mut self) -> Author {
        let security = self.net.security;
        let mut author = security.author(AUTHOR, self.choices.pick(&[0, 0, 0, 0, 1, 2, 3, 4]));
        let number = self.choices.below(16);
        if let Some(member) = self.net.members.get(number) {
            let victim = security.author(number as u8, member.life());
            author = Author { key: author.key, ..victim };
        }
        author
    }

    fn origin(&mut self) -> u64 {
        self.author().name()
    }

    pub(super) fn name(&mut self) -> u64 {
        let member = self.net.members[self.choices.below(self.net.members.len())].position();
        match self.choices.below(8) {
            0 => member,
            1 | 2 => member ^ u64::from(self.choices.byte()) << self.choices.below(64),
            3 => self.origin(),
            4 => self.number(),
            _ => self.own,
        }
    }

    fn number(&mut self) -> u64 {
        match self.choices.byte() {
            small @ ..224 => u64::from(small % 16),
            224..240 => self.choices.byte().into(),
            near => self.choices.pick(&[1 << 16, 1 << 32, 1 << 62, u64::MAX]) - u64::from(!near),
        }
    }

    fn interest(&mut self) -> u8 {
        self.choices.below(6) as u8
    }

    fn level(&mut self) -> u8 {
        self.choices.pick(&[0, 0, 0, 1, 2, 31, 32, 33])
    }

    fn age(&mut self) -> u32 {
        self.choices.pick(&[0, 0, 20, 999, 30_000, u32::MAX])
    }
}
