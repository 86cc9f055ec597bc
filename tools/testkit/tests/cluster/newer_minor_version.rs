//! A cluster in which half of the nodes run a newer minor version. They send an unknown kind of message, append fields
//! to all known messages, and have additional addresses. The cluster must still work.
//!
//! The test network imitates the newer version: it rewrites the datagrams of these nodes as
//! `docs/protocol.md` allows.

use gossip_core::stats::RejectStats;
use gossip_core::{Config, Status};
use testkit::forge::{ENVELOPE, Forge, contents};
use testkit::net::{CLUSTER, Net, id};

/// A kind of message that this version does not know.
const UNKNOWN: u8 = 30;

/// Kinds of pings and acks.
const PING: u8 = 0x10;
const ACK: u8 = 0x11;

/// Kinds of records: with an address, and with several.
const RECORD: u8 = 0x20;
const WIDE_RECORD: u8 = 0x22;

/// Fields that this version does not know.
const NEW_FIELDS: &[u8] = b"\xff\x00news";

/// Reads a varint. Returns it and the remaining bytes.
fn read_length(bytes: &[u8]) -> (usize, &[u8]) {
    let last = bytes.iter().position(|byte| byte & 0x80 == 0).expect("a varint ends");
    let (varint, rest) = bytes.split_at(last + 1);
    (varint.iter().rev().fold(0, |length, byte| length << 7 | usize::from(byte & 0x7f)), rest)
}

fn write_length(bytes: &mut Vec<u8>, mut length: usize) {
    while length >= 0x80 {
        bytes.push(length as u8 | 0x80);
        length >>= 7;
    }
    bytes.push(length as u8);
}

fn write_message(bytes: &mut Vec<u8>, kind: u8, parts: &[&[u8]]) {
    bytes.push(kind);
    write_length(bytes, parts.iter().map(|part| part.len()).sum());
    bytes.extend(parts.iter().copied().flatten());
}

/// Returns the offset of the address in a record.
fn address_offset(record: &[u8]) -> usize {
    let (_, behind_age) = read_length(&record[1..]);
    let (_, behind_epoch) = read_length(&behind_age[16..]);
    let (_, behind_number) = read_length(&behind_epoch[4..]);
    // Phase and versions follow.
    record.len() - behind_number.len() + 3
}

/// Writes a record with a second address, in a form that this version does not know.
fn write_wide_record(bytes: &mut Vec<u8>, record: &[u8]) {
    let (head, tail) = record.split_at(address_offset(record));
    let (_, behind) = read_length(tail);
    let address = &tail[..tail.len() - behind.len()];
    let len = (address.len() + NEW_FIELDS.len()) as u8;
    write_message(bytes, WIDE_RECORD, &[head, &[len], address, NEW_FIELDS, behind]);
}

/// Rewrites a datagram of a node at an odd address as the newer version would have sent it.
fn newer(from: u32, datagram: &mut Vec<u8>) {
    if from.is_multiple_of(2) {
        return;
    }
    let envelope = &datagram[..ENVELOPE];
    let mut rest = contents(datagram);
    let mut bytes = envelope.to_vec();
    write_message(&mut bytes, UNKNOWN, &[NEW_FIELDS]);
    while let [kind, behind @ ..] = rest {
        let (length, behind) = read_length(behind);
        let (body, next) = behind.split_at(length);
        // A version that appends fields must write the key digest even if it has no keys.
        let keys: &[u8] = match (*kind, length) {
            (PING, 13) | (ACK, 11) => &[0; 4],
            _ => &[],
        };
        if *kind == RECORD {
            write_wide_record(&mut bytes, body);
        } else {
            write_message(&mut bytes, *kind, &[body, keys, NEW_FIELDS]);
        }
        write_message(&mut bytes, UNKNOWN, &[]);
        rest = next;
    }
    *datagram = Forge::new(CLUSTER).checked(bytes);
}

fn mixed_cluster(config: &Config) {
    let ids: Vec<_> = (0..10).map(id).collect();
    let mut net = Net::new(&ids, 1, config);
    net.rewrite = newer;
    net.join_all();

    for lost in [8, 9] {
        net.isolate(lost);
        net.run_until(60, |net| net.all_know(lost, Status::Dead));
        net.isolated.clear();
        net.run_until(60, |net| net.all_see(9));
    }

    let fingerprint = net.hosts[0].driven.node.fingerprint();
    for node in net.nodes() {
        assert_eq!(node.fingerprint(), fingerprint);
        let stats = node.stats();
        let received = &stats.received;
        assert!(received.unknown > 0, "node {} met no newer node", node.local().address());
        let detector = &received.detector;
        let member = &received.member;
        let known = [detector.ping, detector.ack, member.record, member.wide_record];
        assert!(known.iter().all(|count| *count > 0), "{received:?}");
        assert_eq!(stats.rejected, RejectStats::default());
    }
}

#[test]
fn mixed_cluster_works_with_datagrams_only() {
    mixed_cluster(&Config::lan().with(|config| config.requests.enabled = false));
}

#[test]
fn mixed_cluster_works_with_reliable_delivery() {
    mixed_cluster(&Config::lan());
}
