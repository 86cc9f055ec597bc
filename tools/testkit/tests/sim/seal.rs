//! Encrypted clusters rotate their encryption keys while they run, and reject outsiders.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossip_core::events::{DetectorEvent, SealEvent};
use gossip_core::security::{SealError, SealMode};
use gossip_core::{
    Config, Event, KeyRing, Local, MemberEvent, Order, SealKey, Suite, Topic, TopicEvent,
};
use gossip_sim::{LoggedEvent, Place, Sim, SimConfig, local};

/// The topic of the messages.
fn topic() -> Topic {
    Topic::new("news")
}

pub(crate) fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub(crate) fn key(byte: u8) -> SealKey {
    SealKey::new(Suite::default(), [byte; 32])
}

pub(crate) fn describe(index: usize, keyring: &KeyRing) -> Local<u32> {
    local(index).key_ring(keyring.clone())
}

/// Returns a cluster of nodes with this keyring, which know each other. It logs suspicions, deaths, isolation and gaps.
pub(crate) fn cluster(nodes: usize, seed: u64, keyring: &KeyRing) -> Sim {
    let mut sim = Sim::new(SimConfig::new(seed));
    for index in 0..nodes {
        sim.add(describe(index, keyring), Config::lan());
    }
    sim.join_all(Duration::ZERO);
    sim.run_until_all_know_all(seconds(10));
    sim.record(is_trouble);
    sim
}

fn is_trouble(logged: &LoggedEvent) -> bool {
    matches!(
        logged.event,
        Event::Member(MemberEvent::Suspected { .. } | MemberEvent::Failed { .. })
            | Event::Detector(DetectorEvent::Isolated)
            | Event::Topic(TopicEvent::Gap { .. })
    )
}

/// Runs a command on all nodes, a tenth of a second apart.
pub(crate) fn on_all(
    sim: &mut Sim,
    command: impl Fn(&mut gossip_core::Node<u32>, gossip_core::Instant) -> Result<(), SealError>,
) {
    for index in sim.present().collect::<Vec<_>>() {
        sim.command(index, &command).unwrap_or_else(|error| panic!("node {index}: {error}"));
        sim.run_for(Duration::from_millis(100));
    }
}

/// Lets a node publish, and asserts that all others receive the message.
pub(crate) fn publish(sim: &mut Sim, from: usize) {
    let received = Arc::new(Mutex::new(0));
    let count = Arc::clone(&received);
    for index in sim.present().collect::<Vec<_>>() {
        sim.command(index, |node, _| node.subscribe(topic()));
    }
    sim.record(move |logged| {
        let is_message = matches!(logged.event, Event::Topic(TopicEvent::Published { .. }));
        *count.lock().unwrap() += usize::from(is_message);
        is_trouble(logged)
    });
    sim.command(from, |node, now| node.publish(now, topic(), b"news", Order::Fifo).unwrap());
    sim.run_for(seconds(1));
    assert_eq!(*received.lock().unwrap(), sim.present().count(), "all receive the message once");
}

#[test]
fn encrypted_cluster_forms_and_rejects_outsiders() {
    let mut sim = cluster(10, 1, &key(1).into());
    let plaintext = sim.add(local(10), Config::lan());
    let wrong = sim.add(describe(11, &key(2).into()), Config::lan());
    for outsider in [plaintext, wrong] {
        sim.join(outsider, 0..10);
    }
    sim.run_for(seconds(30));
    for outsider in [plaintext, wrong] {
        assert_eq!(sim.node(outsider).live_peer_count(), 0);
        assert!((0..10).all(|index| sim.node(index).member(&sim.id(outsider)).is_none()));
    }
    let rejected = sim.node(0).stats().rejected;
    assert!(rejected.unsealed > 0 && rejected.unknown_key > 0, "{rejected:?}");
    let stats = sim.node(0).stats();
    assert_eq!(stats.seal.sealed, stats.traffic.datagrams_sent + stats.traffic.requests_sent);
    [plaintext, wrong].into_iter().for_each(|outsider| sim.crash(outsider));
    publish(&mut sim, 3);
    assert_eq!(sim.log(), []);
}

/// The file of a new machine has the new key first, and the others have only the old one.
#[test]
fn node_joins_with_its_second_key() {
    let mut sim = cluster(3, 1, &key(1).into());
    let joiner = sim.add(describe(3, &KeyRing::new([key(2), key(1)]).unwrap()), Config::lan());
    sim.join(joiner, [0]);
    sim.run_for(seconds(10));
    assert_eq!(sim.node(joiner).live_peer_count(), 3);
    assert_eq!(sim.log(), []);
}

#[test]
fn replayed_datagrams_change_nothing() {
    let mut sim = cluster(10, 2, &key(1).into());
    let recorded = Arc::new(Mutex::new(Vec::new()));
    let tape = Arc::clone(&recorded);
    sim.tap(move |packet| {
        if packet.place == Place::Departure {
            tape.lock().unwrap().push((packet.node as u32, packet.bytes.to_vec()));
        }
    });
    publish(&mut sim, 3);
    sim.run_for(seconds(5));
    sim.untap();
    let recorded = std::mem::take(&mut *recorded.lock().unwrap());
    let before: Vec<_> = (0..10).map(|index| sim.node(index).fingerprint()).collect();
    let payloads =
        |sim: &Sim| -> u64 { (0..10).map(|index| sim.node(index).stats().broadcast.learned).sum() };
    let received = payloads(&sim);
    for (from, bytes) in &recorded {
        (0..10).for_each(|to| sim.inject(*from, to, bytes));
    }
    sim.run_for(seconds(20));
    let after: Vec<_> = (0..10).map(|index| sim.node(index).fingerprint()).collect();
    assert_eq!(before, after);
    assert_eq!(payloads(&sim), received, "no message arrives again");
    let replayed: u64 = (0..10).map(|index| sim.node(index).stats().rejected.replayed).sum();
    assert!(replayed > 0);
    assert_eq!(sim.log(), []);
}

/// Adds a key, promotes it and removes the old one, with a node asleep and a crash in the middle.
#[test]
fn rotation_loses_no_member_and_no_message() {
    const SLEEPER: usize = 7;
    const VICTIM: usize = 8;
    let old = key(1);
    let new = key(2);
    let mut sim = cluster(20, 3, &old.clone().into());
    on_all(&mut sim, |node, now| node.add_seal_key(now, new.clone()));
    sim.run_for(seconds(1));
    assert!(sim.node(0).seal_keys().iter().all(|status| status.missing.is_empty()));

    sim.pause(SLEEPER);
    sim.run_for(seconds(1));
    for index in (0..20).filter(|&index| index != SLEEPER) {
        sim.command(index, |node, now| node.promote_seal_key(now, new.id(), false)).unwrap();
        sim.run_for(Duration::from_millis(100));
        if index == VICTIM {
            sim.crash(VICTIM);
        }
    }
    let lists = |sim: &Sim, index: usize| index != SLEEPER && sim.knows(index, VICTIM);
    let noticed = sim.run_until(seconds(30), |sim| !sim.present().any(|index| lists(sim, index)));
    assert!(noticed.is_some(), "the crash is noticed");
    let about = [SLEEPER, VICTIM].map(|index| sim.id(index));
    let is_expected = |logged: &LoggedEvent| match &logged.event {
        Event::Member(MemberEvent::Suspected { member } | MemberEvent::Failed { member, .. }) => {
            about.contains(&member.id())
        }
        _ => false,
    };
    assert!(sim.take_log().iter().all(is_expected));
    sim.resume(SLEEPER);
    let back = sim.run_until(seconds(5), Sim::all_know_all);
    assert!(back.is_some(), "the sleeper is back");
    publish(&mut sim, SLEEPER);
    sim.command(SLEEPER, |node, now| node.promote_seal_key(now, new.id(), false)).unwrap();
    on_all(&mut sim, |node, now| node.remove_seal_key(now, old.id(), false));
    sim.run_for(seconds(20));
    assert!(sim.all_know_all());
    publish(&mut sim, 0);
    assert!(sim.log().iter().all(is_expected), "{:?}", sim.log());
}

#[test]
fn shareable_key_reaches_all_and_is_promoted() {
    let keyring = KeyRing::from(key(1)).automatic().learning();
    let mut sim = cluster(20, 4, &keyring);
    let promoted =
        |logged: &LoggedEvent| matches!(logged.event, Event::Seal(SealEvent::KeyPromoted { .. }));
    sim.record(move |logged| promoted(logged) || is_trouble(logged));
    let new = key(2);
    sim.command(0, |node, now| node.add_seal_key(now, new.clone().shareable())).unwrap();
    let is_primary = |sim: &Sim, index: usize| sim.node(index).seal_keys()[0].key == new;
    let took = sim.run_until(seconds(60), |sim| (0..20).all(|index| is_primary(sim, index)));
    assert!(took.is_some(), "all use the new key");
    sim.run_for(seconds(10));
    assert!(!sim.log().is_empty() && sim.log().iter().all(promoted), "{:?}", sim.log());
}

#[test]
fn early_promotion_is_refused() {
    let mut sim = cluster(5, 5, &key(1).into());
    let new = key(2);
    sim.command(0, |node, now| node.add_seal_key(now, new.clone())).unwrap();
    let refused = sim.command(0, |node, now| node.promote_seal_key(now, new.id(), false));
    assert!(matches!(refused, Err(SealError::NotAccepted { members: 4, .. })), "{refused:?}");
}

#[test]
fn last_common_key_is_not_removed() {
    let old = key(1);
    let new = key(2);
    let mut sim = cluster(5, 5, &old.clone().into());
    sim.command(0, |node, now| node.add_seal_key(now, new.clone())).unwrap();
    sim.command(0, |node, now| node.promote_seal_key(now, new.id(), true)).unwrap();
    let refused = sim.command(0, |node, now| node.remove_seal_key(now, old.id(), false));
    assert!(matches!(refused, Err(SealError::LastCommonKey { members: 4, .. })), "{refused:?}");
    sim.run_for(seconds(10));
    assert!(sim.all_know_all(), "members can decrypt with the key that they have announced");
}

/// Ten plaintext nodes get keys, prefer encryption, and then require it, using only commands.
#[test]
fn running_cluster_migrates_from_plaintext_to_encryption() {
    let mut sim = cluster(10, 6, &KeyRing::default());
    on_all(&mut sim, |node, now| node.add_seal_key(now, key(1)));
    publish(&mut sim, 1);
    let early = sim.command(0, |node, now| node.set_seal_mode(now, SealMode::Require, false));
    assert!(matches!(early, Err(SealError::NotSealing { members: 9, .. })), "{early:?}");
    on_all(&mut sim, |node, now| node.set_seal_mode(now, SealMode::Prefer, false));
    publish(&mut sim, 2);
    sim.run_for(seconds(2));
    on_all(&mut sim, |node, now| node.set_seal_mode(now, SealMode::Require, false));
    publish(&mut sim, 3);
    sim.run_for(seconds(20));
    assert!(sim.all_know_all());
    assert_eq!(sim.log(), []);
    let unsealed: u64 = (0..10).map(|index| sim.node(index).stats().rejected.unsealed).sum();
    assert_eq!(unsealed, 0, "no datagram is lost on the way");
}
