//! Forged messages whose fields are close to the true values, or at their limits.

use gossip_core::NodeId;

use crate::choices::Choices;
use crate::forge::{
    Accusation, Forge, LEFT, NOT_A_RUMOR, Point, Record, UP, contents, kind, messages, put_bytes,
    put_message,
};
use crate::net::{Net, Packet, id};

/// Number of members that the liar invents.
const INVENTED: usize = 8;

/// The index of the liar's id. The invented members follow.
const LIAR: usize = 100;

/// Addresses of the liar.
pub(crate) const LIARS: [u32; 2] = [100, 101];

/// An address without a host.
const UNUSED_ADDRESS: u32 = 200;

/// The last epoch with which a node can start.
const LAST_EPOCH: u64 = (1 << 43) - 1;

/// The highest epoch that the wire format allows.
const MAX_WIRE_EPOCH: u64 = (1 << 48) - 1;

/// What the liar knows.
pub(crate) struct Truth<'a> {
    pub(crate) forge: Forge,
    pub(crate) net: &'a Net,
    /// Datagrams that the liar saw.
    pub(crate) seen: &'a [Packet],
}

impl Truth<'_> {
    /// Chooses a member: mostly a real one, sometimes the liar or an invented one.
    pub(crate) fn member(&self, choices: &mut Choices<'_>) -> NodeId {
        let hosts = self.net.hosts.len();
        match choices.below(hosts * 3 + 1 + INVENTED) {
            number if number < hosts * 3 => id(number % hosts),
            number => id(LIAR + number - hosts * 3),
        }
    }

    pub(crate) fn address(&self, choices: &mut Choices<'_>) -> u32 {
        match choices.below(4) {
            0 => choices.pick(&LIARS),
            1 => UNUSED_ADDRESS + choices.below(2) as u32,
            _ => self.host_address(choices.below(self.net.hosts.len())),
        }
    }

    fn host_address(&self, host: usize) -> u32 {
        *self.net.hosts[host].driven.node.local().address()
    }

    /// Returns a member's record, as the member itself or another node knows it.
    fn claim(&self, member: NodeId, choices: &mut Choices<'_>) -> Record {
        let observer = &self.net.hosts[choices.below(self.net.hosts.len())].driven.node;
        let mut nodes = self.net.hosts.iter().map(|host| &host.driven.node);
        let own = nodes.find(|node| node.local().id() == member).map(|node| node.local());
        let known = if choices.below(2) == 0 { own } else { observer.member(&member) };
        let mut record = Record::new(member, UNUSED_ADDRESS);
        if let Some(known) = known.or(own) {
            record.point = known.incarnation().into();
            record.address = *known.address();
            record.meta = known.meta().to_vec();
        } else if member == id(LIAR) {
            record.address = LIARS[0];
        }
        record
    }

    /// Appends a forged record.
    fn put_record(&self, choices: &mut Choices<'_>, max_meta: usize, out: &mut Vec<u8>) {
        let mut record = self.claim(self.member(choices), choices);
        let truth = record.point;
        record.round = choices.pick(&[0, 0, 1, 2, NOT_A_RUMOR]);
        let retention = self.net.hosts[0].driven.node.config().members.retention.as_millis() as u32;
        record.age = choices.pick(&[0, 0, retention / 2, retention, u32::MAX]);
        record.point = point(truth, choices);
        record.phase = choices.pick(&[UP, UP, 1, LEFT]);
        record.versions = choices.pick(&[[0, 5], [0, 4], [0, 0], [1, 9], [9, 1]]);
        if choices.below(2) != 0 {
            record.address = self.address(choices);
        }
        let lengths = [0, 0, 8, 48, 100, 200, 400];
        let choice = choices.below(lengths.len() + 2);
        if choice < lengths.len() {
            record.meta = vec![choice as u8; lengths[choice].min(max_meta)];
        }
        if choices.below(2) == 0 {
            let point = match choices.below(3) {
                0 => record.point,
                1 => truth,
                _ => point(truth, choices),
            };
            let level = choices.below(2) as u8;
            record.accusation = Some(Accusation { point, level, accusers: self.accusers(choices) });
        }
        record.put(out);
    }

    /// Returns up to four short ids, true or false.
    fn accusers(&self, choices: &mut Choices<'_>) -> Vec<u32> {
        let count = choices.below(5);
        let mut accusers: Vec<_> = (0..count).map(|_| self.short(choices)).collect();
        accusers.sort_unstable();
        accusers.dedup();
        accusers
    }

    fn short(&self, choices: &mut Choices<'_>) -> u32 {
        match choices.below(8) {
            0 => choices.word(),
            _ => self.forge.short(self.member(choices)),
        }
    }

    fn target_tag(&self, choices: &mut Choices<'_>) -> u32 {
        let member = self.member(choices);
        self.forge.target_tag(member, self.claim(member, choices).point)
    }

    /// Returns the nonce of a ping, a ping request or a join that the liar saw.
    fn nonce(&self, choices: &mut Choices<'_>) -> u32 {
        let asks = [kind::PING, kind::PING_REQUEST, kind::JOIN];
        let packet = self.seen.get(choices.below(self.seen.len().max(1)));
        let mut messages = packet.into_iter().flat_map(|packet| messages(&packet.bytes));
        let asked = messages.find(|(kind, _)| asks.contains(kind));
        let nonce = asked.and_then(|(_, body)| body.first_chunk());
        nonce.map_or(0, |nonce| u32::from_le_bytes(*nonce))
    }

    /// Returns a datagram that the liar saw.
    pub(crate) fn replay(&self, choices: &mut Choices<'_>) -> Vec<u8> {
        let packet = self.seen.get(choices.below(self.seen.len().max(1)));
        packet.map_or_else(Vec::new, |packet| packet.bytes.clone())
    }

    /// Returns a datagram that the liar saw, with some bits of its messages flipped.
    pub(crate) fn flip(&self, choices: &mut Choices<'_>) -> Vec<u8> {
        let mut bytes = contents(&self.replay(choices)).to_vec();
        for _ in 0..1 + choices.below(3) {
            let index = choices.word() as usize % bytes.len().max(1);
            if let Some(byte) = bytes.get_mut(index) {
                *byte ^= 1 << choices.below(8);
            }
        }
        self.forge.datagram(self.short(choices), &bytes)
    }

    /// Returns a datagram with one to four forged messages.
    pub(crate) fn compose(&self, choices: &mut Choices<'_>, max_meta: usize) -> Vec<u8> {
        let sender = self.short(choices);
        let mut messages = Vec::new();
        for _ in 0..1 + choices.below(4) {
            self.put(choices, max_meta, &mut messages);
        }
        self.forge.datagram(sender, &messages)
    }

    /// Appends a forged message. Half of them are records.
    fn put(&self, choices: &mut Choices<'_>, max_meta: usize, out: &mut Vec<u8>) {
        let kinds = [
            kind::PADDING,
            kind::PING,
            kind::ACK,
            kind::PING_REQUEST,
            kind::INDIRECT_ACK,
            kind::NACK,
            kind::WANT,
            kind::ADVERTS,
            kind::SYNC,
            kind::SYNC_END,
            kind::ROOTS,
            kind::DIGESTS,
            kind::JOIN,
            kind::WELCOME,
            kind::PAYLOAD,
            kind::STANDING,
        ];
        match choices.below(2 * kinds.len()) {
            choice if choice < kinds.len() => self.put_other(kinds[choice], choices, out),
            _ => self.put_record(choices, max_meta, out),
        }
    }

    fn put_other(&self, kind: u8, choices: &mut Choices<'_>, out: &mut Vec<u8>) {
        let mut body = Vec::new();
        match kind {
            kind::PING => {
                body.extend(choices.word().to_le_bytes());
                body.extend(self.target_tag(choices).to_le_bytes());
                body.extend(choices.word().to_le_bytes());
                body.push(choices.pick(&[0, 3, 7, 9, u8::MAX]));
            }
            kind::ACK => {
                body.extend(self.nonce(choices).to_le_bytes());
                body.extend(choices.word().to_le_bytes());
                body.push(choices.below(2) as u8);
                body.extend(choices.pick(&[0, 1, 500, u16::MAX]).to_le_bytes());
            }
            kind::PING_REQUEST => {
                body.extend(choices.word().to_le_bytes());
                body.extend(self.member(choices).0);
            }
            kind::INDIRECT_ACK | kind::NACK | kind::JOIN => {
                body.extend(self.nonce(choices).to_le_bytes());
            }
            kind::WANT => put_bytes(&mut body, &self.items(choices, 0)),
            kind::ADVERTS => put_bytes(&mut body, &self.items(choices, 2)),
            kind::SYNC => {
                body.extend(choices.pick(&[0_u32, 1 << 31]).to_le_bytes());
                body.extend(choices.pick(&[u32::MAX, 1 << 31]).to_le_bytes());
                put_bytes(&mut body, &self.items(choices, 4));
            }
            kind::SYNC_END => {
                body.extend(choices.word().to_le_bytes());
                body.push(choices.below(2) as u8);
            }
            kind::ROOTS => body.extend(choices.bytes(32)),
            kind::DIGESTS => {
                body.extend(choices.pick(&[0_u32, 0x8000_0000]).to_le_bytes());
                body.push(choices.pick(&[0, 1, 2, 8, 200]));
                body.extend(choices.bytes(64));
            }
            kind::WELCOME => {
                body.extend(self.nonce(choices).to_le_bytes());
                body.extend(self.member(choices).0);
                body.push(choices.below(2) as u8);
            }
            kind::PAYLOAD => {
                body.extend(self.member(choices).0);
                body.extend(self.target_tag(choices).to_le_bytes());
                put_bytes(&mut body, b"lie");
            }
            kind::STANDING => {
                let member = self.member(choices);
                point(self.claim(member, choices).point, choices).put(&mut body);
                body.push(choices.below(2) as u8);
                let accused = choices.below(3) as u8;
                body.extend([[0, 0], [1, 0], [1, 1]][usize::from(accused)]);
            }
            _ => body.extend([0; 40]),
        }
        put_message(out, kind, &body);
    }

    /// Returns up to four short ids, each with a random version of this length.
    fn items(&self, choices: &mut Choices<'_>, version: usize) -> Vec<u8> {
        let mut items = Vec::new();
        for _ in 0..choices.below(5) {
            items.extend(self.short(choices).to_le_bytes());
            items.extend(choices.bytes(version));
        }
        items
    }
}

/// Chooses an incarnation close to the true one, or at a limit.
fn point(truth: Point, choices: &mut Choices<'_>) -> Point {
    let Point { epoch, nonce, number } = truth;
    let epochs = [
        epoch,
        epoch,
        epoch + 1,
        epoch.saturating_sub(1),
        LAST_EPOCH,
        LAST_EPOCH + 1,
        MAX_WIRE_EPOCH,
    ];
    let nonces = [nonce, nonce, 0, u32::MAX];
    let numbers = [number, number.saturating_add(1), number.saturating_sub(1), u32::MAX];
    Point {
        epoch: choices.pick(&epochs).min(MAX_WIRE_EPOCH),
        nonce: choices.pick(&nonces),
        number: choices.pick(&numbers),
    }
}
