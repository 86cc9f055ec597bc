//! A fuzz target with a signed cluster in several zones, and a malicious member (the liar) that has valid identities.
//! It signs arbitrary records and keys, and relays modified copies of what honest members have signed. It must not
//! impersonate any of them.

use std::sync::OnceLock;
use std::time::Duration;

use ed25519_dalek::{Signer, SigningKey};
use gossip_core::{
    Config, Epoch, Identity, Instant, Local, Node, NodeId, Order, Scope, Stats, Tags, Topic,
};
use sha2::{Digest, Sha256};

use crate::choices::Choices;
use crate::driven::{Driven, Input};
use crate::forge::{
    Accusation, ENVELOPE, Forge, KeyRecord, Point, Record, Writer, contents, messages, put_bytes,
    put_message, put_varint,
};
use crate::net::{CLUSTER, Net, id};

/// Number of honest hosts. The liar has the addresses and the identities from this number on.
const HONEST: usize = 4;

/// Number of the liar's identities.
const ALIASES: usize = 3;

/// Number of steps in a run. Signatures make each of them slow.
const MAX_STEPS: usize = 64;

const ZONES: [&str; 6] = ["eu/1", "eu/2", "us/1", "us/1", "", "/"];
const KEYS: [&[u8]; 4] = [b"a", b"b", b"lease", b"\0seal"];
const TTLS: [Option<u32>; 5] = [None, Some(1), Some(2_000), Some(600_000), Some(u32::MAX)];

/// The value of each honest key, and the payload of each honest message.
const HONEST_VALUE: &[u8] = b"true";

const SIGNATURE_LEN: usize = 64;

/// The numbers of the signed statements.
const CLAIM: u8 = 1;
const ACCUSATION: u8 = 2;
const KEY: u8 = 3;

/// What a run has covered.
#[derive(Debug, Default)]
pub struct Run {
    /// The counters of the honest nodes.
    pub stats: Vec<Stats>,
    /// How many of the liar's records with a zone, and of its keys with a TTL, a node accepted.
    pub zones: u32,
    pub expiring_keys: u32,
}

struct World {
    net: Net,
    run: Run,
    /// The last record that the liar has signed with each identity.
    aliases: [Record; ALIASES],
}

/// Runs the target.
pub fn signed(input: &[u8]) -> Run {
    let aliases = std::array::from_fn(|alias| {
        Record::new(identity(HONEST + alias).id(), (HONEST + alias) as u32)
    });
    let net = cluster().clone();
    let run = Run::default();
    let mut world = World { net, run, aliases };
    let choices = &mut Choices(input);
    for _ in 0..MAX_STEPS {
        if choices.is_empty() {
            break;
        }
        let host = choices.below(HONEST);
        match choices.below(16) {
            0..=3 => world.command(host, choices),
            4..=6 => world.claim(host, choices),
            7..=10 => world.write_key(host, choices),
            11..=13 => world.relay(host, choices),
            14 => world.accuse(host, choices),
            _ => world.restart(host, choices),
        }
        world.net.run_for(Duration::from_millis(choices.pick(&[0, 0, 5, 100, 1_500])), true);
        world.check_keys();
    }
    world.finish()
}

/// Returns a converged cluster, and its traffic until then.
fn cluster() -> &'static Net {
    static NET: OnceLock<Net> = OnceLock::new();
    NET.get_or_init(|| {
        let mut net = Net::new(&(0..HONEST).map(id).collect::<Vec<_>>(), 1, &Config::lan());
        for host in 0..HONEST {
            net.hosts[host].driven = Driven::new(net.now, node(net.now, host, 1));
        }
        net.tapped = Some(Vec::new());
        net.join_all();
        net
    })
}

fn identity(number: usize) -> Identity {
    Identity::new([number as u8; 32])
}

fn node(now: Instant, host: usize, epoch: u64) -> Node<u32> {
    let local = Local::new(id(host), Epoch::new(epoch).unwrap(), host as u32).cluster(CLUSTER);
    let local = local.signed(identity(host)).meta(meta(ZONES[host]));
    Node::new(now, local, Config::lan(), [(16 * host) as u8 ^ epoch as u8; 32]).unwrap()
}

fn meta(zone: &str) -> Vec<u8> {
    Tags::from_iter([("zone", zone)]).to_meta()
}

impl World {
    fn node(&self, host: usize) -> &Node<u32> {
        &self.net.hosts[host].driven.node
    }

    /// Gives an honest host a command.
    fn command(&mut self, host: usize, choices: &mut Choices<'_>) {
        let scope = choices.pick(&[Scope::Own, Scope::Shared]);
        let key = choices.pick(&KEYS).into();
        let input = match choices.below(6) {
            0 => Input::SetMeta { meta: meta(choices.pick(&ZONES)) },
            1 => Input::RemoveKey { scope, key },
            2 => Input::Publish {
                topic: Topic::new("a"),
                payload: HONEST_VALUE.into(),
                order: Order::Fifo,
            },
            _ => {
                // A TTL beyond 32 bits has a part that is not signed.
                let ttl = choices.pick(&TTLS).map(|ttl| Duration::from_millis(2 * u64::from(ttl)));
                Input::SetKey { scope, key, value: HONEST_VALUE.into(), ttl }
            }
        };
        self.net.apply(host, &input);
    }

    /// Signs a new record for an identity of the liar, or for an honest member.
    fn claim(&mut self, host: usize, choices: &mut Choices<'_>) {
        let alias = choices.below(ALIASES);
        let record = &mut self.aliases[alias];
        record.point.epoch += u64::from(choices.below(8) == 0);
        record.point.number += 1;
        record.phase = choices.pick(&[0, 0, 0, 1, 2]);
        record.versions = [0, choices.pick(&[4, 5, 5, u8::MAX])];
        record.meta = meta(choices.pick(&ZONES));
        if choices.below(4) == 0 {
            let len = choices.below(16);
            record.meta = choices.bytes(len);
        }
        let record = Record { id: self.subject(alias, choices).0, ..self.aliases[alias].clone() };
        self.send(host, alias, |out| record.put(out), &claim_proof(alias, &record));
        let shown = self.node(host).member(&record.id).map(|member| member.meta());
        self.run.zones += u32::from(record.meta == meta(ZONES[0]) && shown == Some(&record.meta));
    }

    /// Suspects one of the liar's identities, or marks it as dead, in the name of another.
    fn accuse(&mut self, host: usize, choices: &mut Choices<'_>) {
        let accused = choices.below(ALIASES);
        let accuser = choices.below(ALIASES);
        let mut record = self.aliases[accused].clone();
        let accusers = vec![forge().short(self.aliases[accuser].id)];
        let level = choices.byte() % 3;
        record.accusation = Some(Accusation { point: record.point, level, accusers });
        let mut fields = record.id.0.to_vec();
        record.point.put(&mut fields);
        let proof = [claim_proof(accused, &record), sign(accuser, ACCUSATION, &[], &fields)];
        self.send(host, accuser, |out| record.put(out), &proof.concat());
    }

    /// Signs an owned key for an identity of the liar, or for an honest member.
    fn write_key(&mut self, host: usize, choices: &mut Choices<'_>) {
        let alias = choices.below(ALIASES);
        let (owner, point) = self.subject(alias, choices);
        let generation = forge().target_tag(owner, point);
        let mut key = any_key(Writer::Owner(forge().short(owner), generation), choices);
        let value = key.value.clone().unwrap_or_default();
        if choices.below(8) == 0 {
            key.value = Err(value.len() as u32);
        }
        let mut fields = generation.to_le_bytes().to_vec();
        put_varint(&mut fields, key.stamp);
        fields.extend([u8::from(key.deleted), u8::from(key.ttl.is_some())]);
        if let Some(ttl) = key.ttl {
            put_varint(&mut fields, ttl.into());
        }
        put_bytes(&mut fields, &key.key);
        self.send(host, alias, |out| key.put(out), &sign(alias, KEY, &value, &fields));
        let shown = self.node(host).keys().get(&owner, &key.key).map(|shown| shown.value);
        self.run.expiring_keys += u32::from(key.ttl.is_some() && shown == Some(&value));
    }

    /// Repeats the messages of a recent datagram, with some bytes changed.
    fn relay(&mut self, host: usize, choices: &mut Choices<'_>) {
        let recent = self.net.tapped.iter().flatten().rev();
        // Shorter datagrams have no signature.
        let mut signed = recent.filter(|packet| packet.bytes.len() > ENVELOPE + SIGNATURE_LEN);
        let Some(packet) = signed.nth(choices.below(32)) else { return };
        let mut messages = contents(&packet.bytes).to_vec();
        for _ in 0..choices.below(4) {
            let index = choices.word() as usize % messages.len();
            messages[index] = choices.byte();
        }
        self.deliver(host, choices.below(ALIASES), &messages);
    }

    /// Restarts a host with an old keys file, which has no history.
    fn restart(&mut self, host: usize, choices: &mut Choices<'_>) {
        let mut file = Vec::new();
        for _ in 0..choices.below(4) {
            let key = any_key(Writer::Last(choices.word()), choices);
            let (_, body) = split(|out| key.put(out));
            file.extend((body.len() as u32).to_le_bytes());
            file.extend(body);
        }
        let now = self.net.now;
        let mut node = node(now, host, self.node(host).local().epoch().get() + 1);
        _ = node.restore_shared_keys(now, &file, Duration::ZERO);
        self.net.hosts[host].driven = Driven::new(now, node);
        self.net.apply(host, &Input::SetSeeds { seeds: (0..HONEST as u32).collect() });
    }

    /// Returns the member that a statement is about: usually the liar's own identity, and otherwise an honest victim.
    fn subject(&self, alias: usize, choices: &mut Choices<'_>) -> (NodeId, Point) {
        let host = choices.below(4 * HONEST);
        if host >= HONEST {
            return (self.aliases[alias].id, self.aliases[alias].point);
        }
        let victim = self.node(host).local();
        (victim.id(), victim.incarnation().into())
    }

    /// Sends a host one message with a proof appended to its fields.
    fn send(&mut self, host: usize, alias: usize, put: impl FnOnce(&mut Vec<u8>), proof: &[u8]) {
        let (kind, body) = split(put);
        let mut messages = Vec::new();
        put_message(&mut messages, kind, &[&body, proof].concat());
        self.deliver(host, alias, &messages);
    }

    fn deliver(&mut self, host: usize, alias: usize, messages: &[u8]) {
        let Record { id, address: from, .. } = self.aliases[alias];
        let bytes = forge().datagram(forge().short(id), messages);
        self.net.apply(host, &Input::Datagram { from, bytes });
    }

    fn check_keys(&self) {
        for (node, owner) in self.pairs() {
            let mut keys = node.keys().of(&owner.local().id());
            assert!(keys.all(|key| key.value == HONEST_VALUE), "a forged key of an honest member");
        }
    }

    /// Checks that the honest members converge on each other's true records.
    fn finish(mut self) -> Run {
        self.net.tapped = None;
        self.net.run_for(Duration::from_secs(20), true);
        self.check_keys();
        for (node, other) in self.pairs() {
            let truth = other.local();
            let known = node.member(&truth.id()).expect("an honest member is known");
            assert!(known.status().is_live(), "{known:?}");
            assert_eq!((known.address(), known.meta()), (truth.address(), truth.meta()));
        }
        Run { stats: self.net.nodes().map(|node| *node.stats()).collect(), ..self.run }
    }

    fn pairs(&self) -> impl Iterator<Item = (&Node<u32>, &Node<u32>)> {
        self.net.nodes().flat_map(|node| self.net.nodes().map(move |other| (node, other)))
    }
}

fn any_key(writer: Writer, choices: &mut Choices<'_>) -> KeyRecord {
    let stamp = if choices.below(16) == 0 { u64::MAX } else { choices.byte().into() };
    let key = KeyRecord::new(writer, stamp, choices.pick(&KEYS));
    let round = choices.pick(&[0, u8::MAX]);
    let age = choices.pick(&[0, 0, 1_999, u32::MAX]);
    if choices.below(4) == 0 {
        return KeyRecord { round, age, deleted: true, value: Ok(Vec::new()), ..key };
    }
    KeyRecord { round, age, ttl: choices.pick(&TTLS), value: Ok(choices.bytes(2)), ..key }
}

fn forge() -> Forge {
    Forge::new(&format!("{CLUSTER}\0signed"))
}

/// Returns the kind and the body of the message that `put` appends.
fn split(put: impl FnOnce(&mut Vec<u8>)) -> (u8, Vec<u8>) {
    let mut message = Vec::new();
    put(&mut message);
    let datagram = forge().datagram(0, &message);
    messages(&datagram).next().map(|(kind, body)| (kind, body.into())).unwrap()
}

/// Returns the signature of a claim, the form without a certificate, and the public key.
fn claim_proof(alias: usize, record: &Record) -> Vec<u8> {
    let mut fields = Vec::new();
    record.point.put(&mut fields);
    fields.push(record.phase);
    fields.extend(record.versions);
    put_varint(&mut fields, record.address.into());
    let key = identity(HONEST + alias).public_key().0;
    [&sign(alias, CLAIM, &record.meta, &fields)[..], &[0], &key].concat()
}

fn sign(alias: usize, statement: u8, data: &[u8], fields: &[u8]) -> Vec<u8> {
    let [k0, k1] = <[u64; 2]>::from(forge().keys).map(u64::to_le_bytes);
    let text = [&b"gossip"[..], &[statement], &k0, &k1, &Sha256::digest(data), fields].concat();
    SigningKey::from_bytes(&[(HONEST + alias) as u8; 32]).sign(&text).to_bytes().into()
}
