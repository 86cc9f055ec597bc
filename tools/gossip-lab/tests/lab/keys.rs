//! Writes, replication and removal of keys in small clusters.

use gossip_lab::scenario::{Conditions, Scenario, state::State, store::Store, zombie::Zombie};

use crate::figure;

#[test]
fn writes_have_low_staleness_and_traffic() {
    let conditions = Conditions::lan(0.05);
    let scenario = Scenario::State(State { nodes: 100, updates: 10, keys: 2, conditions });
    let outcome = scenario.run(1).unwrap();
    let at_most = |name, limit| assert!(figure(&outcome, name) <= limit, "{:?}", outcome.figures);
    at_most("staleness_s_median", 0.03);
    at_most("staleness_s_p99", 0.15);
    at_most("staleness_s_max", 1.0);
    at_most("bytes_per_node_s", 6_000.0);
    // Two datagrams, each with a four-byte checksum.
    at_most("idle_bytes_per_node_s", 56.0 + 2.0 * 4.0);
}

#[test]
fn joiner_replicates_a_large_store_without_missing_probes() {
    let scenario = Scenario::Store(Store { keys: 20_000, conditions: Conditions::lan(0.0) });
    let outcome = scenario.run(1).unwrap();
    assert!(figure(&outcome, "joined_s") <= 2.0, "{:?}", outcome.figures);
    for name in ["deaths", "missed_probes"] {
        assert_eq!(figure(&outcome, name), 0.0, "{:?}", outcome.figures);
    }
}

#[test]
fn removed_key_never_returns_and_dead_owner_keeps_its_keys() {
    for seed in 1..=4 {
        let conditions = Conditions::lan(0.1);
        let scenario = Scenario::Zombie(Zombie { replicas: 12, grace: 60, conditions });
        let outcome = scenario.run(seed).unwrap();
        let figures = &outcome.figures;
        assert!(figure(&outcome, "gone_s_after_delete") <= 65.0, "{figures:?}");
        for name in ["returns", "owner_keys_left_after_forget", "records_left"] {
            assert_eq!(figure(&outcome, name), 0.0, "{figures:?}");
        }
        assert_eq!(figure(&outcome, "owner_keys_kept_percent"), 100.0, "{figures:?}");
    }
}
