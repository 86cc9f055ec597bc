//! A malicious member that floods its own keys and forges those of others. Memory stays within the quotas, other keys
//! are unharmed, and each rejection is counted.

use std::time::Duration;

use gossip_core::stats::KeyStats;
use gossip_core::{CommandError, Config, Event, KeyEvent, NodeId, Scope};
use testkit::driven::Input;
use testkit::forge::{Forge, KeyRecord, Writer, kind, put_bytes, put_message};
use testkit::net::{CLUSTER, Net, id};

/// Number of honest hosts. The hostile member is the one after them, and does not run.
const HONEST: usize = 3;
const HOSTILE: usize = HONEST;

/// A forged counter that no owner can supersede.
const MAX_COUNTER: u64 = u64::MAX;

/// The end of the year 9999.
const YEAR_9999: u64 = 253_402_300_799_000 << 16;

fn config() -> Config {
    Config::lan().with(|config| {
        config.keys.max = 200;
        config.keys.max_bytes = 20_000;
        config.keys.max_per_member = 16;
        config.keys.max_bytes_per_member = 4_000;
    })
}

/// Returns a network in which each honest host owns a key, and the hostile one has gone silent.
fn net(config: &Config) -> Net {
    let mut net = Net::joined(HONEST + 1, config);
    for host in 0..HONEST {
        net.apply(host, &set(Scope::Own, "own", b"true"));
    }
    net.run_until(10, |net| has_converged(net) && all_intact(net));
    net.hosts[HOSTILE].up = false;
    net
}

fn set(scope: Scope, key: &str, value: &[u8]) -> Input {
    Input::SetKey { scope, key: key.into(), value: value.into(), ttl: None }
}

/// Returns the writer that stands for a host in its current generation.
fn owner(net: &Net, host: usize) -> Writer {
    let forge = Forge::new(CLUSTER);
    let local = net.hosts[host].driven.node.local();
    Writer::Owner(forge.short(local.id()), forge.target_tag(local.id(), local.incarnation().into()))
}

fn last_writer(host: usize) -> Writer {
    Writer::Last(Forge::new(CLUSTER).short(id(host)))
}

/// Hands forged records to a host, as if the hostile member had sent them.
fn inject(net: &mut Net, host: usize, records: &[KeyRecord]) {
    let mut messages = Vec::new();
    for record in records {
        record.put(&mut messages);
    }
    let forge = Forge::new(CLUSTER);
    let bytes = forge.datagram(forge.short(id(HOSTILE)), &messages);
    net.apply(host, &Input::Datagram { from: HOSTILE as u32, bytes });
}

fn count(net: &Net, host: usize, counter: fn(&KeyStats) -> u64) -> u64 {
    counter(&net.hosts[host].driven.node.stats().keys)
}

/// Returns whether all running nodes have equal keys.
fn has_converged(net: &Net) -> bool {
    let mut fingerprints = net.nodes().map(|node| node.keys().fingerprint());
    let first = fingerprints.next();
    fingerprints.all(|other| Some(other) == first)
}

fn is_intact(net: &Net, owner: NodeId) -> bool {
    net.nodes().all(|node| {
        let keys = node.keys();
        keys.get(&owner, b"own").is_some_and(|value| value.value == b"true")
            && keys.of(&owner).count() == 1
    })
}

/// Returns whether all nodes see exactly the keys that each honest host has set.
fn all_intact(net: &Net) -> bool {
    (0..HONEST).all(|host| is_intact(net, id(host)))
}

fn check_quotas(net: &Net) {
    for node in net.nodes() {
        let keys = node.keys();
        let config = &node.config().keys;
        // A node keeps 12.5% headroom for replicated keys, and has a separate quota for tombstones.
        assert!(keys.iter().count() <= 9 * config.max as usize / 8);
        assert!(keys.records() <= 3 * config.max as usize);
        assert!(keys.bytes() <= 2 * config.max_bytes);
        for owner in (0..=HOSTILE).map(id) {
            assert!(keys.of(&owner).count() <= 2 * config.max_per_member as usize);
        }
    }
}

#[test]
fn flood_of_keys_stays_within_its_quota() {
    let mut net = net(&config());
    let writer = owner(&net, HOSTILE);
    let key = |number: u32| KeyRecord::new(writer, (number + 1).into(), &number.to_le_bytes());
    // Each host receives other keys first.
    for (number, host) in (0..3_000).zip((0..HONEST).cycle()) {
        inject(&mut net, host, &[key(number)]);
    }
    check_quotas(&net);
    net.run_until(60, has_converged);
    assert!(all_intact(&net));
    for host in 0..HONEST {
        let kept = net.hosts[host].driven.node.keys().of(&id(HOSTILE)).count();
        assert_eq!(kept, 32, "all keep the same keys, twice the quota");
        assert!(count(&net, host, |stats| stats.over_quota) > 800);
    }
    net.apply(1, &set(Scope::Own, "own", b"true"));
    net.apply(1, &set(Scope::Own, "later", b"1"));
    net.run_until(10, |net| net.nodes().all(|node| node.keys().get(&id(1), b"later").is_some()));
}

#[test]
fn flood_of_shared_keys_leaves_owned_ones_alone() {
    let mut net = net(&config());
    let key = |number: u32| {
        KeyRecord::new(last_writer(HOSTILE), (number + 1).into(), &number.to_le_bytes())
    };
    for number in 0..1_000 {
        inject(&mut net, 0, &[key(number)]);
    }
    check_quotas(&net);
    assert_eq!(net.hosts[0].driven.node.keys().iter().count(), 225, "12.5% headroom");
    let learned = count(&net, 0, |stats| stats.learned) - (HONEST as u64 - 1);
    assert_eq!(count(&net, 0, |stats| stats.full) + learned, 1_000);
    net.run_for(Duration::from_secs(10), true);
    assert!(all_intact(&net));
    let now = net.now;
    let node = &mut net.hosts[0].driven.node;
    assert_eq!(node.remove_key(now, Scope::Shared, &0u32.to_le_bytes()), Ok(true));
}

#[test]
fn forged_keys_of_a_member_are_refuted() {
    let mut net = net(&config());
    let writer = owner(&net, 2);
    let tombstone =
        KeyRecord { deleted: true, value: Ok(Vec::new()), ..KeyRecord::new(writer, 90, b"own") };
    for (host, stamp) in [(0, 7), (1, 1 << 40), (0, (1 << 63) - 1)] {
        inject(&mut net, host, &[KeyRecord::new(writer, stamp, b"own"), tombstone.clone()]);
        inject(&mut net, host, &[KeyRecord::new(writer, stamp, b"another")]);
        net.run_until(30, |net| has_converged(net) && all_intact(net));
    }
    assert!(count(&net, 2, |stats| stats.refuted) >= 4);
    assert_eq!(count(&net, 2, |stats| stats.renewed), 0);
}

/// A member that cannot supersede a forged version of its key starts a new generation, which voids the forgery.
#[test]
fn forged_maximum_counter_starts_a_new_generation() {
    let mut net = net(&config());
    let writer = owner(&net, 2);
    inject(&mut net, 0, &[KeyRecord::new(writer, MAX_COUNTER, b"own")]);
    assert!(!is_intact(&net, id(2)), "the forgery is accepted at first");
    net.run_until(30, |net| has_converged(net) && all_intact(net));
    assert!(count(&net, 2, |stats| stats.implausible) > 0);
    assert_eq!(count(&net, 2, |stats| stats.renewed), 1);
    net.apply(2, &set(Scope::Own, "own", b"changed"));
    net.apply(2, &set(Scope::Own, "own", b"true"));
    net.run_until(30, |net| has_converged(net) && all_intact(net));
}

#[test]
fn forged_keys_beyond_the_quota_are_refuted() {
    let mut net = net(&config());
    let writer = owner(&net, 2);
    for number in 0..200u32 {
        let version = u64::from(number) + 2;
        inject(&mut net, 0, &[KeyRecord::new(writer, version, &number.to_le_bytes())]);
    }
    net.run_until(60, |net| has_converged(net) && all_intact(net));
    check_quotas(&net);
    assert!(count(&net, 2, |stats| stats.refuted) >= 32);
}

/// Timestamps after the year 6429 are rejected, so a forged one cannot exhaust the clock of shared keys.
#[test]
fn timestamps_in_the_year_9999_are_rejected() {
    for has_wall_clock in [true, false] {
        let mut net = net(&config());
        if has_wall_clock {
            for host in 0..HONEST {
                let now = net.now;
                net.hosts[host].driven.node.set_wall_clock(now, 1_700_000_000_000);
            }
        }
        for stamp in [YEAR_9999, MAX_COUNTER] {
            inject(&mut net, 0, &[KeyRecord::new(last_writer(HOSTILE), stamp, b"config")]);
        }
        assert_eq!(count(&net, 0, |stats| stats.implausible), 2);
        assert!(net.nodes().all(|node| node.keys().get_shared(b"config").is_none()));
        net.apply(0, &set(Scope::Shared, "config", b"true"));
        let known = |net: &Net| net.nodes().all(|node| node.keys().get_shared(b"config").is_some());
        net.run_until(10, known);
    }
}

/// No node accepts a write that exceeds the highest timestamp, so the writer must not keep it either.
#[test]
fn key_with_the_highest_timestamp_rejects_writes() {
    let mut net = net(&config());
    inject(&mut net, 0, &[KeyRecord::new(last_writer(HOSTILE), 1 << 63, b"config")]);
    let node = &mut net.hosts[0].driven.node;
    let written = node.set_key(net.now, Scope::Shared, b"config", b"true", None);
    assert_eq!(written, Err(CommandError::KeyFrozen));
    assert_eq!(node.remove_key(net.now, Scope::Shared, b"config"), Err(CommandError::KeyFrozen));

    net.apply(0, &set(Scope::Shared, "other", b"true"));
    net.run_until(60, |net| has_converged(net) && net.nodes().all(|node| node.keys().is_settled()));
    assert!(net.nodes().all(|node| node.keys().get_shared(b"other").is_some()));
}

/// A key record with an extreme length, age or TTL is either rejected and counted, or expires as it states.
#[test]
fn records_at_every_limit_do_no_harm() {
    let mut net = net(&config());
    let writer = owner(&net, HOSTILE);
    let new = |key: &[u8]| KeyRecord::new(writer, 1 + key.len() as u64, key);
    let longest = KeyRecord { value: Ok(vec![7; 3_000]), ..new(&[1; 255]) };
    let ended = KeyRecord { ttl: Some(u32::MAX), age: u32::MAX, ..new(b"ended") };
    let lasting = KeyRecord { ttl: Some(u32::MAX), age: u32::MAX - 1, ..new(b"lasting on") };
    let absent = KeyRecord { value: Err(u32::MAX), ..new(b"absent") };
    let tombstone =
        KeyRecord { deleted: true, value: Ok(Vec::new()), age: u32::MAX, ..new(b"removed") };
    let unknown = KeyRecord::new(Writer::Owner(1, 2), 1, b"ownerless");
    let past = KeyRecord { value: Ok(vec![7; 6_000]), ..new(b"past the quota") };
    let records = [longest, ended, lasting, absent, tombstone, unknown, past];
    for record in &records {
        inject(&mut net, 0, std::slice::from_ref(record));
    }
    inject(&mut net, 0, &records);
    check_quotas(&net);
    let stats = net.hosts[0].driven.node.stats().keys;
    assert_eq!((stats.ended, stats.ownerless, stats.over_quota), (3, 2, 4));
    let node = &net.hosts[0].driven.node;
    let keys: Vec<_> = node.keys().of(&id(HOSTILE)).map(|value| value.key.len()).collect();
    assert!(
        keys.contains(&255) && keys.contains(&b"lasting on".len()) && keys.len() == 2,
        "{keys:?}"
    );
    for malformed in [&[][..], &[1; 256]] {
        let before = malformed_count(&net);
        inject(&mut net, 0, &[new(malformed)]);
        assert_eq!(malformed_count(&net), before + 1);
    }
    net.run_for(Duration::from_secs(5), true);
    assert!(all_intact(&net));
}

fn malformed_count(net: &Net) -> u64 {
    net.hosts[0].driven.node.stats().rejected.malformed
}

#[test]
fn full_store_refuses_and_reports_once() {
    let mut net = net(&config().with(|config| config.keys.max = 10));
    for number in 0..100u32 {
        let writer = Writer::Last(number);
        inject(&mut net, 0, &[KeyRecord::new(writer, 1, &number.to_le_bytes())]);
    }
    check_quotas(&net);
    assert_eq!(count(&net, 0, |stats| stats.full), 100 - (11 - HONEST as u64));
    let is_full = |event: &&Event<u32>| **event == Event::Key(KeyEvent::StoreFull);
    assert_eq!(net.hosts[0].events.iter().filter(is_full).count(), 1);
    assert!(
        (0..HONEST)
            .all(|host| { net.hosts[0].driven.node.keys().get(&id(host), b"own").is_some() })
    );
    net.run_for(Duration::from_secs(5), true);
    assert!(net.nodes().all(|node| node.live_peer_count() >= HONEST - 1), "membership goes on");
}

#[test]
fn store_with_a_limit_of_zero_holds_no_keys() {
    let config = config().with(|config| config.keys.max = 0);
    let mut net = Net::joined(2, &config);
    assert!(net.hosts[0].driven.node.set_key(net.now, Scope::Own, b"a", b"1", None).is_err());
    inject(&mut net, 0, &[KeyRecord::new(last_writer(1), 1, b"a")]);
    net.run_for(Duration::from_secs(5), true);
    assert!(net.nodes().all(|node| node.keys().records() == 0));
}

/// The amplification limit applies to requests for keys from an unverified address.
#[test]
fn key_requests_obey_the_amplification_limit() {
    let mut net = net(&config());
    for number in 0..12 {
        net.apply(0, &set(Scope::Own, &format!("key {number}"), &[7; 300]));
    }
    net.run_for(Duration::from_secs(2), true);
    let forge = Forge::new(CLUSTER);
    let mut body = Vec::new();
    put_bytes(&mut body, &[0xff; 4 * 100]);
    let mut messages = Vec::new();
    put_message(&mut messages, kind::KEY_WANT, &body);
    // A key sync of the whole range with an empty list, so all of the receiver's keys are missing.
    const KEY_SYNC: u8 = 0x48;
    let mut sync = vec![0; 4];
    sync.extend([0xff; 4]);
    sync.push(0);
    put_message(&mut messages, KEY_SYNC, &sync);
    let bytes = forge.datagram(1, &messages);
    let unverified = 99;
    let len = bytes.len();
    net.tapped = Some(Vec::new());
    net.apply(0, &Input::Datagram { from: unverified, bytes });
    net.run_for(Duration::from_secs(1), true);
    let responses = net.tapped.iter().flatten().filter(|packet| packet.to == unverified);
    assert!(responses.map(|packet| packet.bytes.len()).sum::<usize>() <= 3 * len);
}

#[test]
fn unknown_owners_are_requested_once_per_datagram() {
    let mut net = net(&config());
    let record =
        |number: u32| KeyRecord::new(Writer::Owner(number % 3, 5), 1, &number.to_le_bytes());
    net.tapped = Some(Vec::new());
    inject(&mut net, 0, &(0..40).map(record).collect::<Vec<_>>());
    let answers = net.tapped.iter().flatten().filter(|packet| packet.to == HOSTILE as u32).count();
    assert!(answers <= 3, "{answers} datagrams");
    assert_eq!(count(&net, 0, |stats| stats.ownerless), 40);
}
