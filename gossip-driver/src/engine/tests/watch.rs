//! The timer of watches.

use super::*;

#[test]
fn only_an_input_under_a_watch_sets_a_timer_and_only_once() {
    let nodes = cluster(1, &Config::lan());
    let engine = nodes[0].1.guard.engine();
    let deadline = || engine.shared.lock().revisions.deadline();
    let burst = || (0..3).for_each(|_| engine.handle_datagram(nodes[0].0, &mut []));
    burst();
    assert_eq!(deadline(), None);

    let _watch = gossip(&nodes, 0).watch(|_| ());
    burst();
    assert_eq!(deadline(), Some(engine.now() + STEP));
    run(&nodes, STEP);
    assert_eq!(deadline(), None);
}
