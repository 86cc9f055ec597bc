//! Replicated keys in a small cluster.

use std::time::Duration;

use gossip_core::{CommandError, Config, Event, KeyEvent, Node, NodeId, Scope, Status};
use testkit::driven::Input;
use testkit::loss::Loss;
use testkit::net::{Net, id};

const OWN: Scope = Scope::Own;
const SHARED: Scope = Scope::Shared;

fn set(scope: Scope, key: &str, value: &[u8]) -> Input {
    Input::SetKey { scope, key: key.into(), value: value.into(), ttl: None }
}

fn remove(scope: Scope, key: &str) -> Input {
    Input::RemoveKey { scope, key: key.into() }
}

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn config() -> Config {
    Config::lan().with(|config| config.keys.grace = seconds(600))
}

/// Returns the value of a member's key.
fn get(node: &Node<u32>, owner: NodeId, key: &str) -> Option<Vec<u8>> {
    node.keys().get(&owner, key.as_bytes()).map(|value| value.value.to_vec())
}

fn shared(node: &Node<u32>, key: &str) -> Option<Vec<u8>> {
    node.keys().get_shared(key.as_bytes()).map(|value| value.value.to_vec())
}

/// Returns whether all running nodes have equal keys and report them as converged.
fn has_converged(net: &Net) -> bool {
    let mut fingerprints = net.nodes().map(|node| node.keys().fingerprint());
    let first = fingerprints.next();
    fingerprints.all(|other| Some(other) == first)
        && net.nodes().all(|node| node.keys().is_settled())
}

/// Takes the key events that a host has seen.
fn events(net: &mut Net, host: usize) -> Vec<KeyEvent> {
    let events = std::mem::take(&mut net.hosts[host].events);
    let key = |event| match event {
        Event::Key(event) => Some(event),
        _ => None,
    };
    events.into_iter().filter_map(key).collect()
}

#[test]
fn owned_key_reaches_every_member() {
    let mut net = Net::joined(10, &config());
    net.apply(3, &set(OWN, "service/web", b"10.0.0.3:80"));
    net.run_until(2, |net| {
        net.nodes().all(|node| get(node, id(3), "service/web") == Some(b"10.0.0.3:80".to_vec()))
    });
    let changed = KeyEvent::Changed { owner: Some(id(3)), key: b"service/web"[..].into() };
    for host in 0..10 {
        assert_eq!(events(&mut net, host), std::slice::from_ref(&changed));
    }
    assert!(net.nodes().all(|node| get(node, id(2), "service/web").is_none()));

    net.apply(3, &set(OWN, "service/web", b"10.0.0.3:81"));
    net.run_until(2, |net| {
        net.nodes().all(|node| get(node, id(3), "service/web") == Some(b"10.0.0.3:81".to_vec()))
    });
    net.apply(3, &remove(OWN, "service/web"));
    net.run_until(2, |net| net.nodes().all(|node| get(node, id(3), "service/web").is_none()));
    let removed = KeyEvent::Removed { owner: Some(id(3)), key: b"service/web"[..].into() };
    assert_eq!(events(&mut net, 7), [changed, removed]);
}

#[test]
fn equal_value_changes_nothing() {
    let mut net = Net::joined(3, &config());
    net.apply(0, &set(OWN, "a", b"1"));
    net.run_until(5, has_converged);
    let before = net.hosts[0].driven.node.keys().fingerprint();
    events(&mut net, 0);
    net.apply(0, &set(OWN, "a", b"1"));
    assert_eq!(net.hosts[0].driven.node.keys().fingerprint(), before);
    assert_eq!(events(&mut net, 0), []);
}

#[test]
fn last_write_of_a_shared_key_wins() {
    let mut net = Net::joined(10, &config());
    net.apply(1, &set(SHARED, "config", b"first"));
    net.run_until(2, |net| net.nodes().all(|node| shared(node, "config").is_some()));
    net.apply(8, &set(SHARED, "config", b"second"));
    net.run_until(5, has_converged);
    assert!(net.nodes().all(|node| shared(node, "config").as_deref() == Some(b"second")));
    // Concurrent writes converge on one value.
    for host in 0..10 {
        net.apply(host, &set(SHARED, "config", format!("by {host}").as_bytes()));
    }
    net.run_until(5, has_converged);
    net.apply(4, &remove(SHARED, "config"));
    net.run_until(5, has_converged);
    assert!(net.nodes().all(|node| shared(node, "config").is_none()));
}

#[test]
fn keys_converge_after_loss_and_partition() {
    let mut net = Net::joined(10, &config());
    net.loss = Loss::new(20, 7);
    net.checked = false;
    net.isolate(9);
    for round in 0..20 {
        for host in 0..10 {
            net.apply(host, &set(OWN, &format!("key {round}"), &[round; 20]));
            net.apply(host, &set(SHARED, &format!("shared {}", round % 5), &[host as u8, round]));
        }
        net.run_for(Duration::from_millis(50), true);
    }
    net.isolated.clear();
    net.run_until(20, has_converged);
    for node in net.nodes() {
        assert_eq!(node.keys().iter().count(), 205);
        assert!((0..10).all(|host| node.keys().of(&id(host)).count() == 20));
    }
}

#[test]
fn restart_voids_the_previous_generations_keys() {
    let mut net = Net::joined(6, &config());
    for key in 0..50 {
        net.apply(5, &set(OWN, &format!("key {key}"), b"old"));
    }
    net.run_until(5, |net| {
        has_converged(net) && net.nodes().all(|node| node.keys().iter().count() == 50)
    });
    net.restart(5, 5);
    net.apply(5, &Input::Join { seeds: vec![0] });
    net.apply(5, &set(OWN, "key 7", b"new"));
    net.run_until(10, |net| {
        has_converged(net)
            && net.nodes().all(|node| get(node, id(5), "key 7") == Some(b"new".to_vec()))
    });
    for node in net.nodes() {
        assert_eq!(node.keys().iter().count(), 1);
        assert_eq!(node.keys().records(), 1, "there is no tombstone");
    }
    let voided = KeyEvent::Voided { owner: id(5) };
    assert_eq!(events(&mut net, 0).into_iter().filter(|event| *event == voided).count(), 1);
}

#[test]
fn keys_survive_their_owners_death_but_not_its_leave() {
    let mut net = Net::joined(6, &config());
    net.apply(4, &set(OWN, "a", b"4"));
    net.apply(5, &set(OWN, "a", b"5"));
    net.run_until(5, has_converged);
    net.hosts[5].up = false;
    net.run_until(60, |net| net.all_know(5, Status::Dead));
    for node in net.nodes() {
        let value = node.keys().get(&id(5), b"a").unwrap();
        assert_eq!((value.value, value.owner_status), (&b"5"[..], Some(Status::Dead)));
    }
    net.apply(0, &Input::Forget { id: id(5) });
    net.run_until(5, |net| net.nodes().all(|node| node.keys().get(&id(5), b"a").is_none()));
    net.apply(4, &Input::Leave);
    net.run_until(10, |net| net.all_know(4, Status::Left));
    net.hosts[4].up = false;
    net.run_for(seconds(1), true);
    assert!(net.nodes().all(|node| node.keys().records() == 0));
}

#[test]
fn key_with_ttl_expires_everywhere() {
    let mut net = Net::joined(6, &config());
    let ttl = Some(seconds(5));
    let key = |value: &[u8]| Input::SetKey {
        scope: OWN,
        key: b"lease".to_vec(),
        value: value.into(),
        ttl,
    };
    net.apply(2, &key(b"1"));
    net.run_for(seconds(4), true);
    assert!(net.nodes().all(|node| get(node, id(2), "lease").is_some()));
    net.apply(2, &key(b"1"));
    net.run_for(seconds(4), true);
    assert!(net.nodes().all(|node| get(node, id(2), "lease").is_some()), "it was set again");
    net.run_for(Duration::from_millis(1_100), true);
    assert!(net.nodes().all(|node| get(node, id(2), "lease").is_none()));
    net.run_for(seconds(120), true);
    assert!(net.nodes().all(|node| node.keys().records() == 0), "no tombstone is left");
}

#[test]
fn removed_key_stays_removed_after_its_tombstone_expires() {
    let mut net = Net::joined(6, &config());
    net.apply(2, &set(SHARED, "zombie", b"alive"));
    net.run_until(5, has_converged);
    net.isolate(5);
    net.apply(2, &remove(SHARED, "zombie"));
    net.run_for(seconds(550), true);
    net.isolated.clear();
    net.run_until(60, |net| net.all_see(5) && has_converged(net));
    assert!(net.nodes().all(|node| shared(node, "zombie").is_none()));
    net.run_for(seconds(200), true);
    assert!(net.nodes().all(|node| node.keys().records() == 0), "no tombstone is left");
}

#[test]
fn isolation_beyond_the_grace_period_does_not_resurrect_a_key() {
    let config = Config::lan().with(|config| config.keys.grace = seconds(60));
    let mut net = Net::joined(6, &config);
    net.apply(2, &set(SHARED, "zombie", b"alive"));
    net.apply(2, &set(SHARED, "kept", b"alive"));
    net.run_until(5, has_converged);
    net.isolate(5);
    net.apply(2, &remove(SHARED, "zombie"));
    net.run_for(seconds(180), true);
    assert!(shared(&net.hosts[5].driven.node, "zombie").is_some());
    net.isolated.clear();
    net.run_until(60, |net| net.all_see(5) && has_converged(net));
    assert!(net.nodes().all(|node| shared(node, "zombie").is_none()));
    assert!(net.nodes().all(|node| shared(node, "kept").is_some()));
}

/// Exports the shared keys of a host, restarts it, and restores them as if after `away`.
fn restart_with_shared_keys(net: &mut Net, host: usize, away: Duration) -> usize {
    let mut bytes = Vec::new();
    net.hosts[host].driven.node.export_shared_keys(net.now, &mut bytes);
    net.restart(host, host as u32);
    net.hosts[host].driven.node.restore_shared_keys(net.now, &bytes, away).unwrap()
}

#[test]
fn restart_restores_shared_keys_and_tombstones() {
    let mut net = Net::joined(1, &config());
    net.apply(0, &set(OWN, "own", b"1"));
    net.apply(0, &set(SHARED, "kept", b"1"));
    net.apply(0, &set(SHARED, "removed", b"1"));
    net.apply(0, &remove(SHARED, "removed"));
    let before = net.hosts[0].driven.node.keys().shared_fingerprint();
    assert_eq!(restart_with_shared_keys(&mut net, 0, seconds(599)), 2);
    let node = &net.hosts[0].driven.node;
    assert_eq!(node.keys().fingerprint(), before);
    assert_eq!(shared(node, "kept"), Some(b"1".to_vec()));
    assert_eq!((node.keys().records(), node.keys().iter().count()), (2, 1));
    net.run_for(seconds(599), true);
    assert_eq!(net.hosts[0].driven.node.keys().records(), 2, "only running time ages a tombstone");
    net.run_for(seconds(2), true);
    assert_eq!(net.hosts[0].driven.node.keys().records(), 1);
    net.apply(0, &set(SHARED, "kept", b"2"));
    assert_eq!(shared(&net.hosts[0].driven.node, "kept"), Some(b"2".to_vec()));
}

#[test]
fn restored_keys_yield_to_newer_ones() {
    let mut net = Net::joined(4, &config());
    net.apply(1, &set(SHARED, "changed", b"old"));
    net.apply(1, &set(SHARED, "removed", b"old"));
    net.run_until(5, has_converged);
    let mut bytes = Vec::new();
    net.hosts[3].driven.node.export_shared_keys(net.now, &mut bytes);
    net.hosts[3].up = false;
    net.apply(1, &set(SHARED, "changed", b"new"));
    net.apply(1, &remove(SHARED, "removed"));
    net.run_for(seconds(100), true);
    net.restart(3, 3);
    let node = &mut net.hosts[3].driven.node;
    assert_eq!(node.restore_shared_keys(net.now, &bytes, seconds(100)), Ok(2));
    net.apply(3, &Input::Join { seeds: vec![0] });
    net.run_until(10, |net| net.all_see(3) && has_converged(net));
    for node in net.nodes() {
        assert_eq!(shared(node, "changed"), Some(b"new".to_vec()));
        assert_eq!(shared(node, "removed"), None);
    }
}

#[test]
fn restore_rejects_malformed_bytes() {
    let mut net = Net::joined(1, &config());
    net.apply(0, &set(SHARED, "a", b"1"));
    let mut bytes = Vec::new();
    let node = &mut net.hosts[0].driven.node;
    node.export_shared_keys(net.now, &mut bytes);
    bytes.push(0);
    let refused = node.restore_shared_keys(net.now, &bytes, Duration::ZERO);
    assert_eq!(refused, Err(CommandError::Malformed));
    bytes.pop();
    assert_eq!(node.restore_shared_keys(net.now, &bytes, Duration::ZERO), Ok(0), "all are known");
}

#[test]
fn late_return_during_a_join_does_not_resurrect_a_key() {
    let config = Config::lan().with(|config| config.keys.grace = seconds(60));
    for joins_at in [0, 1, 3] {
        let mut net = Net::joined(6, &config);
        net.apply(2, &set(SHARED, "zombie", b"alive"));
        net.run_until(5, has_converged);
        net.hosts[4].up = false;
        net.isolate(5);
        net.apply(2, &remove(SHARED, "zombie"));
        net.run_for(seconds(61), true);
        net.isolated.clear();
        net.run_for(seconds(joins_at), true);
        // A new node knows of no removal, and may have the key until it meets a member that does.
        net.restart(4, 4);
        net.apply(4, &Input::Join { seeds: vec![5, 0] });
        net.run_until(60, |net| {
            let others = net.nodes().take(4);
            assert!(others.into_iter().all(|node| shared(node, "zombie").is_none()));
            net.all_see(5) && has_converged(net)
        });
        assert!(net.nodes().all(|node| shared(node, "zombie").is_none()));
    }
}

#[test]
fn large_value_is_replicated_over_a_stream() {
    let mut net = Net::joined(6, &config());
    let value = vec![7; 200_000];
    net.apply(1, &set(OWN, "large", &value));
    net.run_until(10, |net| {
        net.nodes().all(|node| get(node, id(1), "large").as_deref() == Some(&value[..]))
    });
    let limit = match net.hosts[0].driven.node.set_key(net.now, OWN, b"k", &[0; 1 << 20], None) {
        Err(CommandError::TooLarge { limit }) => limit,
        other => panic!("{other:?}"),
    };
    assert!(limit > (1 << 20) - 200);
}

#[test]
fn joiner_learns_all_keys() {
    let mut net = Net::joined(4, &config());
    net.checked = false;
    net.hosts[3].up = false;
    net.run_until(60, |net| net.all_know(3, Status::Dead));
    for key in 0..1_000 {
        net.apply(key % 3, &set(OWN, &format!("key {key}"), &[3; 100]));
        net.run_for(Duration::from_millis(1), true);
    }
    net.restart(3, 3);
    net.apply(3, &Input::Join { seeds: vec![0] });
    net.run_until(20, |net| {
        net.nodes().all(|node| node.keys().iter().count() == 1_000) && has_converged(net)
    });
}

#[test]
fn writes_beyond_the_limits_are_rejected() {
    let config = Config::lan().with(|config| {
        config.requests.enabled = false;
        config.keys.max_per_member = 3;
    });
    let mut net = Net::joined(2, &config);
    let node = &mut net.hosts[0].driven.node;
    let mut set = |key: &[u8], value: &[u8]| node.set_key(net.now, OWN, key, value, None);
    assert_eq!(set(b"", b"1"), Err(CommandError::KeyLength));
    assert_eq!(set(&[1; 256], b"1"), Err(CommandError::KeyLength));
    let limit = match set(b"a", &[0; 2_000]) {
        Err(CommandError::TooLarge { limit }) => limit,
        other => panic!("{other:?}"),
    };
    assert_eq!(set(b"a", &vec![0; limit]), Ok(()));
    assert_eq!([set(b"b", b"1"), set(b"c", b"1")], [Ok(()), Ok(())]);
    assert_eq!(set(b"d", b"1"), Err(CommandError::StoreFull));
    assert_eq!(set(b"a", b"short"), Ok(()), "an existing key needs no new slot");
    assert_eq!(node.remove_key(net.now, OWN, b"d"), Ok(false));
    assert_eq!(node.remove_key(net.now, OWN, b"a"), Ok(true));
}

#[test]
fn lookup_with_an_invalid_key_length_finds_nothing() {
    let net = Net::joined(2, &config());
    let keys = net.hosts[0].driven.node.keys();
    for key in [&[][..], &[0; 256], &[0; 10_000]] {
        assert!(keys.get(&id(0), key).is_none() && keys.get_shared(key).is_none());
    }
}

#[test]
fn shared_keys_outlive_an_outage_of_the_whole_network() {
    let config = Config::lan().with(|config| config.keys.grace = seconds(60));
    let mut net = Net::joined(6, &config);
    net.apply(2, &set(SHARED, "a", b"1"));
    net.run_until(5, has_converged);
    for host in 0..6 {
        net.isolate(host);
    }
    net.run_for(seconds(300), true);
    net.isolated.clear();
    net.run_until(60, |net| net.all_see(5) && has_converged(net));
    assert!(net.nodes().all(|node| shared(node, "a").is_some()));
}

/// Lets an owner remove a key and crash while another node is isolated for `away` seconds.
fn check_dead_owner(grace: u64, retention: u64, away: u64) {
    const OWNER: usize = 4;
    const AWAY: usize = 5;
    let config = Config::lan().with(|config| {
        config.keys.grace = seconds(grace);
        config.members.retention = seconds(retention);
    });
    let mut net = Net::joined(6, &config);
    net.apply(OWNER, &set(OWN, "removed", b"old"));
    net.apply(OWNER, &set(OWN, "kept", b"old"));
    net.apply(AWAY, &set(OWN, "mine", b"mine"));
    net.run_until(5, has_converged);
    net.isolate(AWAY);
    net.apply(OWNER, &remove(OWN, "removed"));
    let has_key =
        |net: &Net, host: usize, key| get(&net.hosts[host].driven.node, id(OWNER), key).is_some();
    net.run_until(5, |net| (0..OWNER).all(|host| !has_key(net, host, "removed")));
    net.hosts[OWNER].up = false;
    net.run_for(seconds(away), true);
    for host in 0..OWNER {
        events(&mut net, host);
    }
    net.isolated.clear();
    net.run_until(120, |net| net.all_see(OWNER) && has_converged(net));
    let is_remembered = net.hosts[0].driven.node.member(&id(OWNER)).is_some();
    for host in [0, 1, 2, 3, AWAY] {
        assert!(!has_key(&net, host, "removed"), "{host} after {away} s");
        assert_eq!(has_key(&net, host, "kept"), is_remembered, "{host} after {away} s");
        assert!(get(&net.hosts[host].driven.node, id(AWAY), "mine").is_some());
    }
    for host in 0..OWNER {
        let events = events(&mut net, host);
        let is_back = |key: &[u8]| {
            let changed = KeyEvent::Changed { owner: Some(id(OWNER)), key: key.into() };
            events.contains(&changed)
        };
        assert!(!is_back(b"removed") && !is_back(b"kept"), "{host} after {away} s");
    }
}

#[test]
fn removed_key_of_a_dead_owner_stays_removed() {
    for away in [50, 59, 61, 70, 200, 320, 500] {
        check_dead_owner(60, 300, away);
        check_dead_owner(300, 60, away);
    }
}
