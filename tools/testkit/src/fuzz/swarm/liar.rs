//! A malicious peer (the liar) with the encryption key, a certificate and many addresses. It cannot sign for members.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::lie::{FIRST_FAKE_PEER, Lie};
use crate::choices::Choices;
use crate::forge::messages;
use crate::swarm::forge::{Body, Token, kind, token};
use crate::swarm::{FakePeer, Net, Packet};

/// An address that the liar spoofs, and at which it receives nothing. Its varint encodings differ only in their last
/// byte, so their first bytes identify it.
const SPOOFED: u32 = u32::MAX - 1;
const SPOOFED_PREFIX: [u8; 4] = [0xfe, 0xff, 0xff, 0xff];

/// A member sends an unverified address at most this many times the bytes that it received from it.
const AMPLIFICATION: usize = 3;

/// Number of messages that the liar remembers.
const MAX_REMEMBERED: usize = 32;

pub(super) struct Liar {
    names: [u64; 4],
    /// The last token from each member to each address.
    tokens: BTreeMap<(u32, u32), Token>,
    /// The kinds and bodies of the last messages.
    recorded: VecDeque<(u8, Vec<u8>)>,
    /// Bytes that the unverified address may still receive.
    credit: usize,
    /// The kinds of the forged messages that a member has accepted.
    pub(super) believed: BTreeSet<u8>,
}

impl Liar {
    /// Returns a liar whose first fake peer is a peer of all members.
    pub(super) fn new(net: &mut Net) -> Self {
        let names = [0, 1, 2, 3].map(|digit| digit << 62);
        for member in 0..net.members.len() {
            assert!(net.handshake(FakePeer { name: names[0], address: FIRST_FAKE_PEER }, member));
        }
        Self {
            names,
            tokens: BTreeMap::new(),
            recorded: VecDeque::new(),
            credit: 0,
            believed: BTreeSet::new(),
        }
    }

    /// Takes the datagrams that went to no member.
    pub(super) fn listen(&mut self, net: &mut Net) {
        for Packet { from, to, bytes } in net.outside.drain(..) {
            if to == SPOOFED {
                self.credit = self
                    .credit
                    .checked_sub(bytes.len())
                    .expect("the amplification limit is exceeded");
                continue;
            }
            for (kind, body) in messages(&net.security.unseal(bytes)) {
                if let Some(token) = token((kind, body)) {
                    self.tokens.insert((from, to), token);
                }
                self.recorded.truncate(MAX_REMEMBERED - 1);
                self.recorded.push_front((kind, body.into()));
            }
        }
    }

    pub(super) fn act(&mut self, net: &mut Net, member: usize, choices: &mut Choices<'_>) {
        let index = choices.pick(&[0, 0, 0, 0, 0, 1, 2, 3]);
        let fake_peer =
            FakePeer { name: self.names[index], address: FIRST_FAKE_PEER + index as u32 };
        let echo =
            self.tokens.get(&(member as u32, fake_peer.address)).copied().unwrap_or_default();
        let action = choices.below(16);
        let mut lie = Lie { net, choices, own: fake_peer.name, echo };
        let messages = match action {
            0 => {
                net.handshake(fake_peer, member);
                return;
            }
            1 => {
                self.names[index] = lie.name();
                net.handshake(FakePeer { name: self.names[index], ..fake_peer }, member);
                return;
            }
            2 => return crowd(lie.name(), net, member, choices),
            3 => {
                let messages = lie.messages();
                let packet =
                    net.packet(FakePeer { address: SPOOFED, ..fake_peer }, member, &messages);
                self.credit += AMPLIFICATION * packet.bytes.len();
                let _ = net.receive(packet);
                return;
            }
            4 => {
                let mut packet = net.packet(fake_peer, member, &[]);
                packet.bytes.truncate(choices.below(64));
                packet.bytes.extend(noise(choices));
                if !mentions_spoofed(&packet.bytes) {
                    let _ = net.receive(packet);
                }
                return;
            }
            5 => noise(choices),
            6 => Body::default().raw(noise(choices)).message(kind::PING + choices.below(14) as u8),
            7 | 8 => self.replay(choices),
            15 => {
                // A fake peer takes another fake peer's name, whose cookie it may have.
                let nat = lie.nat_info();
                let name = lie.choices.pick(&self.names);
                self.names[index] = name;
                net.handshake_with(FakePeer { name, ..fake_peer }, member, nat);
                return;
            }
            _ => lie.messages(),
        };
        let unsolicited = |net: &Net| net.members[member].stats().datagrams.unsolicited;
        let before = unsolicited(net);
        if !mentions_spoofed(&messages)
            && net.inject(fake_peer, member, &messages).is_ok()
            && unsolicited(net) == before
        {
            self.believed.extend(messages.first());
        }
    }

    /// Replays a member's message, possibly with one byte changed.
    fn replay(&self, choices: &mut Choices<'_>) -> Vec<u8> {
        let (kind, mut body) =
            self.recorded.get(choices.below(MAX_REMEMBERED)).cloned().unwrap_or_default();
        if let Some(byte) = body.get_mut(choices.below(256)) {
            *byte ^= choices.byte();
        }
        Body::default().raw(body).message(kind)
    }
}

/// Returns whether messages may refer to the unverified address. A member pings the addresses that its peers name.
fn mentions_spoofed(messages: &[u8]) -> bool {
    messages.windows(SPOOFED_PREFIX.len()).any(|bytes| bytes == SPOOFED_PREFIX)
}

fn noise(choices: &mut Choices<'_>) -> Vec<u8> {
    let len = choices.below(64);
    choices.bytes(len)
}

/// Offers a member many peers with names close to `name`, which then go silent.
fn crowd(name: u64, net: &mut Net, member: usize, choices: &mut Choices<'_>) {
    let first = FIRST_FAKE_PEER + u32::from(choices.byte());
    let shift = choices.below(64);
    for number in 0..choices.pick(&[3, 3, 7, 33]) {
        net.handshake(
            FakePeer { name: name ^ u64::from(number) << shift, address: first + number },
            member,
        );
    }
}
