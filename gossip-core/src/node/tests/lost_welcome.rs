//! A newcomer that misses its welcome, and with it the cluster's hybrid clock.

use super::cluster::Cluster;
use super::*;
use crate::Scope;
use crate::wire::kind::WELCOME;
use crate::wire::{frames, open};

const DAY: u64 = 86_400_000;

/// Sets the wall clock of a node to some milliseconds `ahead` of the true time.
fn set_wall_clock(node: &mut Node<u32>, now: Instant, ahead: u64) {
    node.set_wall_clock(now, 20_000 * DAY + now.as_micros() / 1_000 + ahead);
}

#[test]
fn write_of_a_newcomer_without_a_welcome_wins_after_a_clock_was_ahead() {
    let mut cluster = Cluster::of(1, |_, local| local);
    let member = &mut cluster.nodes[0];
    set_wall_clock(member, cluster.now, DAY);
    member.set_key(cluster.now, Scope::Shared, b"mode", b"old", None).unwrap();
    set_wall_clock(member, cluster.now, 0);
    // The first pings after a clock step all carry the clock, so they go to another member.
    cluster.nodes.push(node(1, datagrams_only()));
    cluster.nodes[1].join(cluster.now, [0]);
    set_wall_clock(&mut cluster.nodes[1], cluster.now, 0);
    cluster.run_for(40_000);

    let mut newcomer = node(2, datagrams_only());
    set_wall_clock(&mut newcomer, cluster.now, 0);
    newcomer.set_key(cluster.now, Scope::Shared, b"mode", b"new", None).unwrap();
    newcomer.join(cluster.now, [0]);
    let mark = newcomer.membership.state.transport.mark;
    cluster.nodes.push(newcomer);
    cluster.run_along(10_000, &mut |_, _, bytes| {
        let (_, messages) = open(bytes, mark).unwrap();
        let is_welcome = frames(messages).any(|frame| matches!(frame, Ok((WELCOME, _))));
        if is_welcome {
            bytes.clear();
        }
        !is_welcome
    });
    for node in &cluster.nodes {
        assert_eq!(node.keys().get_shared(b"mode").unwrap().value, b"new");
    }
}
