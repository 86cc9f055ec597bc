//! The failover times and the traffic of leases, with five candidates, three voters and a duration of 4 s.

use gossip_lab::scenario::Conditions;
use gossip_lab::scenario::lease::Lease;

#[test]
fn failover_is_fast_and_holder_survives_restarts_and_loss() {
    let lease = Lease { runs: 0, samples: 5, conditions: Conditions::lan(0.0) };
    let (outcome, _) = lease.run(1, 1, || ()).unwrap();
    let figure = |name: &str| outcome.figures[name].as_f64().unwrap();
    for (name, limit) in [
        ("crash_s_max", 5.0),
        ("cut_s_max", 5.0),
        ("drop_s_max", 1.5),
        ("leave_s_max", 1.5),
        ("minority_s_max", 4.0),
        ("lost_by_restarts", 0.0),
        ("lost_by_loss", 0.0),
        ("bytes_per_node_s", 300.0),
        ("holder_bytes_per_s", 300.0),
    ] {
        assert!(figure(name) <= limit, "{name} is {}", figure(name));
    }
    assert!(figure("lost_before_s_min") > 0.0);
}
