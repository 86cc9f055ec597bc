//! A keys file without a history loses no key, and undoes no removal that the cluster's history has recorded.

use std::time::Duration;

use gossip_core::{Config, Scope};
use gossip_sim::{Sim, SimConfig};

const MINUTE: Duration = Duration::from_secs(60);

/// Restores a file without a history. Each letter is a key, which has the same version in all files.
fn restore(sim: &mut Sim, node: usize, keys: &str) {
    let entry = |key: u8| {
        let head = [255, 0, 1];
        let writer = [7; 4];
        let stamp = u64::from(key).to_le_bytes();
        let record = [&head[..], &writer, &stamp, &[1, key], &[1, b'1']].concat();
        [&(record.len() as u32).to_le_bytes()[..], &record].concat()
    };
    let file = Vec::from_iter(keys.bytes().flat_map(entry));
    let restored = sim.command(node, |node, now| node.restore_shared_keys(now, &file, MINUTE));
    assert_eq!(restored, Ok(keys.len()));
}

#[test]
fn keys_reach_the_cluster_unless_it_has_removed_them() {
    let config = Config::lan().with(|config| config.keys.grace = MINUTE);
    let mut sim = Sim::cluster(3, SimConfig::new(1), &config);
    restore(&mut sim, 0, "ab");
    sim.join(1, [0]);
    sim.run_for(MINUTE);
    assert_eq!(sim.command(1, |node, now| node.remove_key(now, Scope::Shared, b"b")), Ok(true));
    sim.run_for(3 * MINUTE);
    assert_eq!(sim.node(0).keys().records(), 1, "the tombstone has expired");

    restore(&mut sim, 2, "abc");
    sim.join(2, [0]);
    sim.run_for(MINUTE);
    for node in 0..3 {
        let keys = Vec::from_iter(sim.node(node).keys().iter().map(|value| value.key));
        assert_eq!(keys, [b"a", b"c"], "node {node}");
    }
}
