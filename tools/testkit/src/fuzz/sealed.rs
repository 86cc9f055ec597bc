//! A fuzz target with an attacker beside an encrypted cluster. It has the cluster's name and a recording of all
//! traffic, but no encryption key. It must have no effect.

use std::sync::OnceLock;
use std::time::Duration;

use gossip_core::{Config, KeyRing, SealKey, Stats, Suite};

use crate::choices::Choices;
use crate::driven::Input;
use crate::forge::{Forge, kind, put_message};
use crate::net::{CLUSTER, Net, Packet, id};

/// Number of hosts.
const HOSTS: usize = 4;

/// Bytes before the encrypted part of a datagram.
const HEADER: usize = 37;

/// Returns a converged cluster, and its traffic until then.
fn cluster() -> &'static (Net, Vec<Packet>) {
    static CLUSTER: OnceLock<(Net, Vec<Packet>)> = OnceLock::new();
    CLUSTER.get_or_init(|| {
        let ids: Vec<_> = (0..HOSTS).map(id).collect();
        let keyring = KeyRing::from(SealKey::new(Suite::default(), [7; 32]));
        let mut net = Net::sealed(&ids, 1, &Config::lan(), keyring);
        net.tapped = Some(Vec::new());
        net.join_all();
        let recorded = net.tapped.take().unwrap_or_default();
        net.keeps_events = true;
        (net, recorded)
    })
}

/// Runs the target. Returns the counters of the nodes.
pub fn sealed(input: &[u8]) -> Vec<Stats> {
    let (cluster, recorded) = cluster();
    let mut net = cluster.clone();
    let mut choices = Choices(input);
    let before: Vec<_> = net.nodes().map(|node| node.fingerprint()).collect();
    while !choices.is_empty() {
        let host = choices.below(HOSTS);
        let from = choices.below(HOSTS + 2) as u32;
        let bytes = attempt(&mut choices, recorded);
        if choices.below(8) == 0 {
            net.apply(host, &Input::Request { from, frame: bytes });
        } else {
            net.apply(host, &Input::Datagram { from, bytes });
        }
        net.run_for(Duration::from_millis(choices.pick(&[0, 0, 1, 50])), true);
    }
    net.run_for(Duration::from_secs(12), true);
    let after: Vec<_> = net.nodes().map(|node| node.fingerprint()).collect();
    assert_eq!(before, after, "an outsider changed a member list");
    assert!(net.hosts.iter().all(|host| host.events.is_empty()), "an outsider caused an event");
    net.nodes().map(|node| *node.stats()).collect()
}

/// Composes a datagram without the encryption key.
fn attempt(choices: &mut Choices<'_>, recorded: &[Packet]) -> Vec<u8> {
    let mut record = || {
        let index = choices.word() as usize % recorded.len();
        recorded[index].bytes.clone()
    };
    let mut bytes = record();
    let other = record();
    match choices.below(6) {
        0 => {}
        1 => {
            for _ in 0..=choices.below(8) {
                let index = choices.word() as usize % bytes.len();
                bytes[index] ^= 1 << choices.below(8);
            }
        }
        2 => bytes.truncate(choices.word() as usize % bytes.len()),
        // The header of one datagram with the ciphertext of another.
        3 => {
            bytes.truncate(HEADER);
            bytes.extend(&other[HEADER.min(other.len())..]);
        }
        4 => {
            let mut messages = Vec::new();
            let len = choices.below(64);
            put_message(
                &mut messages,
                choices.pick(&[kind::PING, kind::RECORD]),
                &choices.bytes(len),
            );
            bytes = Forge::new(CLUSTER).datagram(choices.word(), &messages);
        }
        _ => {
            let len = choices.below(256);
            bytes = choices.bytes(len);
        }
    }
    bytes
}
