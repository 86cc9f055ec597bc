//! Keys through restarts of their owners, and joins to large stores.

use std::time::{Duration, Instant};

use gossip_core::{Config, Event, KeyEvent, MemberEvent, Scope};
use gossip_sim::{Fault, Network, Sim, SimConfig, local};

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Sets these many keys of a node to a value of this length.
fn set(sim: &mut Sim, node: usize, keys: usize, round: u8, len: usize) {
    for key in 0..keys {
        let key = format!("key {key}");
        sim.command(node, |node, now| {
            node.set_key(now, Scope::Own, key.as_bytes(), &vec![round; len], None).unwrap();
        });
    }
}

/// Runs until all nodes have equal keys. Returns how long it took.
fn run_until_equal(sim: &mut Sim, limit: Duration) -> Duration {
    let begin = sim.now();
    loop {
        let first = sim.node(0).keys().fingerprint();
        let equal = sim.present().all(|node| sim.node(node).keys().fingerprint() == first);
        let took = sim.now().saturating_duration_since(begin);
        if equal {
            return took;
        }
        assert!(took < limit, "not all nodes have equal keys after {limit:?}");
        sim.run_for(Duration::from_millis(50));
    }
}

#[test]
fn restarted_owner_leaves_neither_old_values_nor_tombstones() {
    const OWNER: usize = 4;
    let mut sim = Sim::formed_cluster(30, SimConfig::new(4), &Config::lan());
    set(&mut sim, OWNER, 1_000, 1, 64);
    run_until_equal(&mut sim, seconds(60));
    sim.restart(OWNER);
    sim.join(OWNER, [0]);
    set(&mut sim, OWNER, 10, 2, 64);
    let id = sim.id(OWNER);
    let epoch = sim.node(OWNER).local().epoch();
    let knows = |sim: &Sim, node: usize| {
        sim.node(node).member(&id).is_some_and(|member| member.epoch() == epoch)
    };
    let shows_old =
        |sim: &Sim, node: usize| sim.node(node).keys().of(&id).any(|key| key.value[0] == 1);
    let mut late = 0;
    while !sim.present().all(|node| knows(&sim, node)) {
        sim.run_for(Duration::from_millis(1));
        late += sim.present().filter(|&node| knows(&sim, node) && shows_old(&sim, node)).count();
    }
    assert_eq!(late, 0, "a node that knows the new generation shows no value of the old one");
    run_until_equal(&mut sim, seconds(10));
    assert!(sim.present().all(|node| sim.node(node).keys().records() == 10), "no tombstones");
}

#[test]
fn joiner_receives_a_large_store_without_a_suspicion() {
    const VALUE: usize = 64 << 10;
    const KEYS: usize = 1_024;
    let config = Config::lan().with(|config| config.keys.max_bytes_per_member = 128 << 20);
    let mut sim = Sim::formed_cluster(4, SimConfig::new(5), &config);
    set(&mut sim, 0, KEYS, 1, VALUE);
    run_until_equal(&mut sim, seconds(600));
    sim.record(|logged| {
        matches!(
            logged.event,
            Event::Member(MemberEvent::Suspected { .. } | MemberEvent::Failed { .. })
        )
    });
    let joiner = sim.add(local(4), config);
    sim.join(joiner, [1]);
    let took = run_until_equal(&mut sim, seconds(600));
    println!("{} MiB after {took:?}", sim.node(joiner).keys().bytes() >> 20);
    assert_eq!(sim.node(joiner).keys().iter().count(), KEYS);
    assert_eq!(sim.log(), [], "no suspicion");
}

#[test]
fn joiner_receives_a_hundred_thousand_keys() {
    const KEYS: usize = 100_000;
    let config = Config::lan().with(|config| {
        config.keys.max_per_member = 1 << 17;
        config.keys.max_bytes_per_member = 128 << 20;
    });
    let setup = SimConfig { checks: false, ..SimConfig::new(6) };
    let mut sim = Sim::cluster(2, setup, &config);
    let begin = Instant::now();
    set(&mut sim, 0, KEYS, 1, 600);
    println!("{KEYS} values set in {:?}", begin.elapsed());
    let begin = Instant::now();
    sim.join(1, [0]);
    let took = run_until_equal(&mut sim, seconds(600));
    println!("{KEYS} values sent and merged in {:?}, virtual time {took:?}", begin.elapsed());
    assert_eq!(sim.node(1).keys().iter().count(), KEYS);
}

#[test]
fn hostile_owner_takes_no_more_than_its_quota() {
    const HOSTILE: usize = 5;
    /// Milliseconds since 1970: now, and in the year 9999.
    const TODAY: u64 = 1_800_000_000_000;
    const YEAR_9999: u64 = 253_370_764_800_000;
    let config = Config::lan().with(|config| config.keys.max_bytes_per_member = 200_000);
    let greedy = Config::lan().with(|config| {
        config.keys.max_per_member = 1 << 17;
        config.keys.max_bytes_per_member = 128 << 20;
    });
    let mut sim = Sim::new(SimConfig::new(7));
    for node in 0..=HOSTILE {
        sim.add(local(node), if node == HOSTILE { greedy.clone() } else { config.clone() });
        let today = if node == HOSTILE { YEAR_9999 } else { TODAY };
        sim.command(node, |node, now| node.set_wall_clock(now, today));
    }
    sim.join_all(Duration::ZERO);
    sim.run_for(seconds(10));
    (0..HOSTILE).for_each(|node| set(&mut sim, node, 100, 1, 100));
    set_shared(&mut sim, 0, b"honest");
    sim.run_for(seconds(10));
    set(&mut sim, HOSTILE, 3_000, 2, 50);
    set(&mut sim, HOSTILE, 400, 3, 1_000);
    set_shared(&mut sim, HOSTILE, b"from the year 9999");
    sim.run_for(seconds(60));
    let hostile = sim.id(HOSTILE);
    for node in (0..HOSTILE).map(|node| sim.node(node)) {
        let count = node.keys().of(&hostile).count();
        let mut bytes = 0;
        node.keys().of(&hostile).for_each(|key| bytes += key.key.len() + key.value.len());
        println!("{count} hostile keys with {bytes} bytes, {:?}", node.stats().keys);
        assert!(count <= 2 * 1_024 && bytes <= 2 * 200_000, "others take twice the quota");
        for owner in (0..HOSTILE).map(|owner| sim.id(owner)) {
            assert_eq!(node.keys().of(&owner).count(), 100);
        }
        assert!(node.stats().keys.over_quota > 0);
    }
    // A write with a clock in the year 9999 does not override later writes.
    set_shared(&mut sim, 0, b"honest");
    sim.run_for(seconds(1));
    let shared = |node: usize| sim.node(node).keys().get_shared(b"shared").unwrap().value;
    assert!((0..=HOSTILE).all(|node| shared(node) == b"honest"));
}

fn set_shared(sim: &mut Sim, node: usize, value: &[u8]) {
    sim.command(node, |node, now| {
        node.set_key(now, Scope::Shared, b"shared", value, None).unwrap();
    });
}

#[test]
fn short_lived_keys_do_not_accumulate_tombstones() {
    const HOURS: u64 = 3;
    let mut sim = Sim::formed_cluster(3, SimConfig::new(11), &Config::lan());
    let mut most = 0;
    for second in 0..HOURS * 3_600 {
        let scope = if second % 2 == 0 { Scope::Own } else { Scope::Shared };
        let job = format!("job-{second}").into_bytes();
        sim.command(0, |node, now| node.set_key(now, scope, &job, b"runs", None)).unwrap();
        sim.run_for(seconds(1));
        assert_eq!(sim.command(0, |node, now| node.remove_key(now, scope, &job)), Ok(true));
        most = sim.present().map(|node| sim.node(node).keys().records()).fold(most, usize::max);
    }
    assert!(most <= 3_602, "{most} records, though those removed an hour ago are forgotten");
}

#[test]
fn keys_of_a_member_that_dies_while_it_leaves_are_gone() {
    let mut sim = Sim::formed_cluster(5, SimConfig::new(12), &Config::lan());
    set(&mut sim, 4, 3, 1, 10);
    run_until_equal(&mut sim, seconds(5));
    let owner = sim.id(4);
    sim.command(4, |node, now| node.leave(now));
    sim.run_for(Duration::from_millis(1));
    sim.crash(4);
    sim.run_for(seconds(20));
    assert!(sim.present().all(|node| sim.node(node).keys().of(&owner).next().is_none()));
}

#[test]
fn equal_values_of_two_writers_are_one_change() {
    let mut sim = Sim::formed_cluster(3, SimConfig::new(13), &Config::lan());
    sim.record(|logged| logged.node == 2 && matches!(logged.event, Event::Key(_)));
    for node in [0, 1] {
        sim.command(node, |node, now| node.set_key(now, Scope::Shared, b"a", b"1", None)).unwrap();
    }
    run_until_equal(&mut sim, seconds(5));
    assert_eq!(sim.log().len(), 1, "{:?}", sim.log());
}

#[test]
fn owner_that_returns_after_its_retention_keeps_its_keys() {
    let config = Config::lan().with(|config| config.members.retention = seconds(30));
    let mut sim = Sim::formed_cluster(6, SimConfig::new(14), &config);
    (0..6).for_each(|node| sim.set_seeds(node, [0, 5]));
    set(&mut sim, 5, 50, 1, 10);
    run_until_equal(&mut sim, seconds(5));
    sim.apply(&Fault::Partition(vec![0, 1, 2]));
    sim.run_for(seconds(120));
    assert_eq!(sim.node(0).keys().of(&sim.id(5)).count(), 0);
    sim.apply(&Fault::Heal);
    sim.record(|logged| matches!(logged.event, Event::Key(KeyEvent::Removed { .. })));
    sim.run_for(seconds(60));
    assert_eq!(sim.log(), []);
    assert!(sim.present().all(|node| sim.node(node).keys().of(&sim.id(5)).count() == 50));
}

#[test]
fn healed_halves_have_equal_keys_within_ten_seconds() {
    const NODES: usize = 20;
    let setup = SimConfig::new(17).network(Network::lan().loss(0.2));
    let mut sim = Sim::formed_cluster(NODES, setup, &Config::lan());
    for round in [1, 3] {
        sim.cut(|from, to| (from < NODES / 2) != (to < NODES / 2));
        sim.run_for(seconds(30));
        (0..NODES).for_each(|node| set(&mut sim, node, 10, round, 64));
        sim.run_for(seconds(30));
        // Some changes are recent when the partition heals.
        (0..NODES).for_each(|node| set(&mut sim, node, 3, round + 1, 64));
        sim.heal();
        let took = run_until_equal(&mut sim, seconds(120));
        assert!(took <= seconds(10), "{took:?}");
        assert_eq!(sim.node(0).keys().iter().count(), NODES * 10);
    }
}

#[test]
fn key_too_large_for_a_restarted_node_stays_on_other_members() {
    let mut sim = Sim::formed_cluster(3, SimConfig::new(15), &Config::lan());
    sim.keep_keys_files();
    sim.command(0, |node, now| node.set_key(now, Scope::Shared, b"a", &[7; 5_000], None)).unwrap();
    sim.run_for(seconds(10));
    let file = sim.keys_file(2).cloned();
    sim.crash(2);
    let narrow = Config::lan().with(|config| config.requests.max_frame = 4_096);
    let newcomer = sim.add(local(3), narrow);
    sim.crash(newcomer);
    sim.set_keys_file(newcomer, file);
    sim.restart(newcomer);
    sim.join(newcomer, [0]);
    sim.run_for(seconds(60));
    assert!([0, 1].iter().all(|&node| sim.node(node).keys().get_shared(b"a").is_some()));
}

#[test]
fn key_that_expired_during_a_pause_is_gone_after_the_resume() {
    let mut sim = Sim::formed_cluster(4, SimConfig::new(16), &Config::lan());
    sim.apply(&Fault::Pause(3));
    let ttl = Some(seconds(30));
    sim.command(0, |node, now| node.set_key(now, Scope::Shared, b"a", b"1", ttl)).unwrap();
    sim.run_for(seconds(32));
    sim.apply(&Fault::Resume(3));
    sim.run_for(seconds(5));
    assert!(sim.present().all(|node| sim.node(node).keys().get_shared(b"a").is_none()));
}
