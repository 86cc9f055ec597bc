//! The expiry of a key counts as a removal, so it never uncovers an earlier write.

use std::time::Duration;

use gossip_core::{Config, Scope};
use gossip_sim::{Fault, Sim, SimConfig, local};

const KEY: &[u8] = b"session";
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);

/// The member that a partition cuts off.
const AWAY: usize = 2;

/// Returns settings under which the history holds eight removals and eight expiries.
fn small_history() -> Config {
    Config::lan().with(|config| {
        config.keys.max = 64;
        config.keys.grace = 10 * SECOND;
    })
}

fn cluster(config: &Config) -> Sim {
    let mut sim = Sim::formed_cluster(3, SimConfig::new(1), config);
    sim.keep_keys_files();
    for node in 0..3 {
        sim.apply(&Fault::WallClock { node, ahead: 0 });
    }
    sim
}

fn set(sim: &mut Sim, node: usize, key: &[u8], ttl: Option<Duration>) {
    sim.command(node, |node, now| node.set_key(now, Scope::Shared, key, b"", ttl)).unwrap();
}

/// Cuts off one member, which then makes a write that no other member sees.
fn write_unseen(sim: &mut Sim, key: &[u8], ttl: Option<Duration>) {
    sim.apply(&Fault::Partition(vec![AWAY]));
    set(sim, AWAY, key, ttl);
    sim.run_for(5 * SECOND);
}

/// Lets 200 other keys expire.
fn expire_many(sim: &mut Sim) {
    for number in 0..200_u8 {
        set(sim, 0, &[b'x', number], Some(SECOND));
        sim.run_for(SECOND / 10);
    }
    sim.run_for(2 * SECOND);
}

#[track_caller]
fn assert_heals_without_keys(sim: &mut Sim) {
    sim.heal();
    sim.run_for(120 * SECOND);
    for node in sim.present() {
        assert_eq!(sim.node(node).keys().iter().count(), 0, "member {node}");
    }
}

#[test]
fn expired_write_wins_over_an_unseen_earlier_write() {
    for earlier_ttl in [None, Some(HOUR)] {
        let mut sim = cluster(&Config::lan());
        write_unseen(&mut sim, KEY, earlier_ttl);
        set(&mut sim, 0, KEY, Some(10 * SECOND));
        sim.run_for(30 * SECOND);
        assert_heals_without_keys(&mut sim);
    }
}

#[test]
fn unseen_later_write_wins_over_an_expired_write() {
    let mut sim = cluster(&Config::lan());
    sim.apply(&Fault::Partition(vec![AWAY]));
    set(&mut sim, 0, KEY, Some(10 * SECOND));
    sim.run_for(5 * SECOND);
    set(&mut sim, AWAY, KEY, None);
    sim.run_for(30 * SECOND);
    sim.heal();
    sim.run_for(120 * SECOND);
    assert!(sim.present().all(|node| sim.node(node).keys().get_shared(KEY).is_some()));
}

#[test]
fn write_that_expired_while_its_nodes_were_down_wins() {
    let mut sim = cluster(&Config::lan());
    write_unseen(&mut sim, KEY, None);
    set(&mut sim, 0, KEY, Some(20 * SECOND));
    sim.run_for(10 * SECOND);
    sim.exit(0);
    sim.exit(1);
    sim.run_for(30 * SECOND);
    for node in [0, 1] {
        sim.restart(node);
        sim.join(node, [AWAY]);
    }
    assert_heals_without_keys(&mut sim);
}

#[test]
fn expiries_outlive_the_members_that_saw_them() {
    let mut sim = cluster(&Config::lan());
    // So many entries take several pages of the history.
    let keys = Vec::from_iter((0..200_u8).map(|number| [b'k', number]));
    sim.apply(&Fault::Partition(vec![AWAY]));
    for (node, ttl) in [(AWAY, None), (0, Some(SECOND))] {
        for key in &keys {
            set(&mut sim, node, key, ttl);
        }
        sim.run_for(5 * SECOND);
    }
    let newcomer = sim.add(local(3), Config::lan());
    sim.apply(&Fault::Partition(vec![AWAY]));
    sim.join(newcomer, [0]);
    sim.run_for(30 * SECOND);
    sim.leave(0);
    sim.leave(1);
    sim.run_for(30 * SECOND);
    sim.heal();
    sim.join(AWAY, [newcomer]);
    assert_heals_without_keys(&mut sim);
}

#[test]
fn expiries_do_not_displace_a_removal() {
    let mut sim = cluster(&small_history());
    write_unseen(&mut sim, KEY, None);
    set(&mut sim, 0, KEY, None);
    sim.command(0, |node, now| node.remove_key(now, Scope::Shared, KEY)).unwrap();
    sim.run_for(20 * SECOND);
    expire_many(&mut sim);
    assert_heals_without_keys(&mut sim);
}

#[test]
fn expiries_add_no_idle_traffic() {
    let idle_bytes = |keys: u16| {
        let mut sim = cluster(&Config::lan().with(|config| config.keys.grace = 10 * SECOND));
        for number in 0..keys {
            set(&mut sim, 0, &number.to_le_bytes(), Some(SECOND));
            sim.run_for(SECOND / 1_000);
        }
        sim.run_for(120 * SECOND);
        let before = sim.traffic(0);
        sim.run_for(300 * SECOND);
        (sim.traffic(0) - before).bytes()
    };
    let few = idle_bytes(1);
    let many = idle_bytes(20_000);
    assert!(many < few + few / 20, "{many} B after many expiries, and {few} B after one");
}

const OWNER: usize = 0;

/// The member that misses the first value of a node-owned key.
const LATE: usize = 1;

fn set_own(sim: &mut Sim, value: &[u8], ttl: Option<Duration>) {
    sim.command(OWNER, |node, now| node.set_key(now, Scope::Own, KEY, value, ttl)).unwrap();
    sim.run_for(SECOND / 2);
}

fn has_key(sim: &Sim, node: usize) -> bool {
    sim.node(node).keys().iter().any(|it| it.key == KEY)
}

#[test]
fn node_owned_key_stays_expired_on_a_member_that_missed_its_earlier_value() {
    let mut sim = cluster(&Config::lan());
    sim.run_for(60 * SECOND);
    sim.cut(|from, to| from == LATE || to == LATE);
    set_own(&mut sim, b"old", None);
    assert!(has_key(&sim, AWAY) && !has_key(&sim, LATE));
    sim.cut(|from, to| from == AWAY || to == AWAY);
    set_own(&mut sim, b"new", Some(10 * SECOND));
    assert!(has_key(&sim, LATE));
    sim.run_for(180 * SECOND);

    sim.crash(OWNER);
    sim.heal();
    assert_eq!(sim.run_until(60 * SECOND, |sim| has_key(sim, LATE)), None);
    assert!(!has_key(&sim, AWAY));
}

#[test]
fn node_owned_key_stays_expired_if_its_owners_earlier_value_is_delayed() {
    for (timeout, delay) in [(SECOND, 30 * SECOND), (100 * SECOND, 90 * SECOND)] {
        let mut sim = cluster(&Config::lan().with(|config| config.requests.timeout = timeout));
        sim.run_for(60 * SECOND);
        sim.set_distances(move |_, to| if to == LATE { delay } else { Duration::ZERO });
        set_own(&mut sim, b"old", None);
        assert!(!has_key(&sim, LATE));
        sim.set_distances(|_, _| Duration::ZERO);
        set_own(&mut sim, b"new", Some(SECOND));
        assert!(has_key(&sim, LATE));
        sim.run_for(SECOND);
        assert_eq!(sim.run_until(2 * delay, |sim| has_key(sim, LATE)), None);
    }
}
