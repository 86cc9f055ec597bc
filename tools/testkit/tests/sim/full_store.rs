//! Shared keys can fill the store, but leave room for system keys.

use std::time::Duration;

use gossip_core::{CommandError, Config, Scope};
use gossip_sim::{Fault, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);
const SYSTEM_KEYS: [&[u8]; 3] = [b"gossip/seat", b"gossip/lease/job", b"gossip/health/web"];

fn set(sim: &mut Sim, node: usize, scope: Scope, key: &[u8]) -> Result<(), CommandError> {
    sim.command(node, |node, now| node.set_key(now, scope, key, &[7; 95], None))
}

/// Writes shared keys of 100 bytes, until there are `count` or the store refuses one. Returns their number.
fn fill(sim: &mut Sim, node: usize, count: u32) -> usize {
    let keys = (0..count).map(|number| [&[node as u8][..], &number.to_le_bytes()].concat());
    keys.take_while(|key| set(sim, node, Scope::Shared, key).is_ok()).count()
}

#[test]
fn one_writer_is_limited_only_by_the_store() {
    let config = Config::lan().with(|config| {
        config.keys.max = 5_000;
        config.keys.max_bytes_per_member = 1_024;
    });
    let mut sim = Sim::formed_cluster(2, SimConfig::new(1), &config);
    assert_eq!(fill(&mut sim, 0, u32::MAX), 5_000);
    sim.run_for(30 * SECOND);
    assert_eq!(sim.node(1).keys().iter().count(), 5_000);
}

#[test]
fn full_store_accepts_system_keys() {
    let limits: [fn(&mut Config); 2] = [|it| it.keys.max = 80, |it| it.keys.max_bytes = 8_000];
    // The two sides of a partition reach the limit, use up the headroom, or exceed it.
    for (limit, per_side) in limits.into_iter().flat_map(|it| [(it, 40), (it, 45), (it, 60)]) {
        let mut sim = Sim::formed_cluster(4, SimConfig::new(1), &Config::lan().with(limit));
        sim.apply(&Fault::Partition(vec![0, 1]));
        fill(&mut sim, 0, per_side);
        fill(&mut sim, 2, per_side);
        sim.run_for(SECOND);
        sim.heal();
        sim.run_for(30 * SECOND);
        assert_eq!(set(&mut sim, 0, Scope::Own, b"other"), Err(CommandError::StoreFull));
        assert_eq!(set(&mut sim, 0, Scope::Shared, SYSTEM_KEYS[0]), Err(CommandError::StoreFull));

        for node in 0..4 {
            for key in SYSTEM_KEYS {
                set(&mut sim, node, Scope::Own, key).unwrap();
            }
        }
        sim.run_for(5 * SECOND);
        let counts = [0, 1, 2, 3].map(|node| sim.node(node).keys().with_prefix(b"gossip/").count());
        assert_eq!(counts, [12; 4], "{per_side} per side");
    }
}

#[test]
fn full_store_fetches_the_system_keys_that_it_has_missed() {
    let config = Config::lan().with(|config| config.keys.max = 80);
    let mut sim = Sim::formed_cluster(4, SimConfig::new(1), &config);
    sim.apply(&Fault::Partition(vec![0, 1]));
    fill(&mut sim, 0, 45);
    fill(&mut sim, 2, 45);
    sim.heal();
    sim.run_for(30 * SECOND);
    sim.apply(&Fault::Partition(vec![0, 1]));
    set(&mut sim, 0, Scope::Own, SYSTEM_KEYS[0]).unwrap();
    sim.run_for(30 * SECOND);
    sim.heal();
    sim.run_for(60 * SECOND);
    assert!(sim.present().all(|node| sim.node(node).keys().iter().count() == 91));
}

#[test]
fn import_may_use_the_headroom_but_no_more() {
    let config = Config::lan().with(|config| config.keys.max = 80);
    let mut sim = Sim::formed_cluster(2, SimConfig::new(1), &config);
    let keys = Vec::from_iter((0..=90_u8).map(|number| [b'k', number]));
    let writes = keys.iter().map(|key| (&key[..], &b""[..]));
    let refused = sim.node(0).keys().check_import(writes).unwrap_err();
    assert_eq!((refused.key, refused.limit.unwrap().setting), (&keys[90][..], "keys.max"));

    let mut import = |key: &[u8]| sim.command(0, |node, now| node.import_key(now, key, b"", None));
    for key in &keys[..90] {
        import(key).unwrap();
    }
    assert_eq!(import(&keys[90]), Err(CommandError::StoreFull));
    sim.run_for(30 * SECOND);
    let peer = sim.node(1).keys();
    assert!(peer.iter().count() == 90 && peer.is_caught_up());
}
