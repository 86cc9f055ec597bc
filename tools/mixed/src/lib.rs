//! Clusters and swarms during a rolling upgrade, mixing the current core with the last release.

#![cfg(test)]

mod cluster;
mod swarm;

use std::time::Duration;

use cluster::{Cluster, Events, Release, Streams, current, light, old};

const OLD: Release = old::node;
const CURRENT: Release = current::node;

#[test]
fn both_versions_accept_each_others_signatures() {
    let ttls = [None, Some(Duration::from_secs(8)), Some(Duration::from_hours(60 * 24))];
    let mut cluster = Cluster::of(&[OLD, CURRENT, OLD, CURRENT]);
    let keys = |ttl: usize| (0..4).map(move |node| format!("{node} {ttl}"));
    for (index, &ttl) in ttls.iter().enumerate() {
        for (node, key) in cluster.nodes.iter_mut().zip(keys(index)) {
            node.write(cluster.now, false, &key, Some(b"up"), ttl);
        }
    }
    // Newcomers get the keys by anti-entropy, also from members that do not own them.
    cluster.run_for(1_000);
    cluster.add(CURRENT);
    cluster.add(OLD);
    cluster.run_for(4_000);
    let shown = |cluster: &Cluster, ttl| {
        let held = keys(ttl)
            .flat_map(|key| cluster.nodes.iter().map(move |node| node.get(&key).is_some()));
        held.filter(|is_held| *is_held).count()
    };
    assert_eq!([0, 1, 2].map(|ttl| shown(&cluster, ttl)), [24; 3]);
    for (node, key) in cluster.nodes.iter_mut().zip(keys(0)) {
        node.write(cluster.now, false, &key, None, None);
    }
    cluster.run_for(5_000);
    assert_eq!([0, 1, 2].map(|ttl| shown(&cluster, ttl)), [0, 0, 24]);
    cluster.cut_off = vec![5];
    cluster.run_for(10_000);
    for node in &cluster.nodes[..5] {
        assert_eq!((node.live_peers(), node.refused_signatures()), (4, 0));
        assert_eq!(node.fingerprints(), cluster.nodes[0].fingerprints());
    }
}

#[test]
fn nothing_is_lost_beside_members_without_keys_and_topics() {
    // Each kind of node is the seed once.
    for (seed, full) in [(OLD, 5), (CURRENT, 5), (light, 4)] {
        let mut cluster = Cluster::of(&[seed, light, light, light, OLD, OLD, CURRENT, CURRENT]);
        for node in 4..8 {
            cluster.nodes[node].write(cluster.now, true, &node.to_string(), Some(b"1"), None);
            cluster.nodes[node].publish_hello(cluster.now);
        }
        cluster.run_for(20_000);
        for key in (4..8).map(|node| node.to_string()) {
            assert_eq!(cluster.nodes.iter().filter_map(|node| node.get(&key)).count(), full);
        }
        assert_eq!(cluster.events, Events { messages: 4 * full, gaps: 0, suspicions: 0 });
        for node in &cluster.nodes {
            assert_eq!((node.live_peers(), node.refused_signatures()), (7, 0));
            assert_eq!(node.fingerprints().0, cluster.nodes[0].fingerprints().0);
        }
    }
}

/// Returns the mean milliseconds until all of 100 members, which alternate between two releases, have a new tag.
fn tag_change_millis(releases: [Release; 2]) -> u64 {
    const CHANGES: u8 = 40;
    let mut cluster = Cluster::of(&releases.repeat(50));
    let mut total = 0;
    for writer in 0..CHANGES {
        let began = cluster.now;
        cluster.nodes[usize::from(writer)].set_tags(began, &[writer]);
        while !cluster.nodes.iter().all(|node| node.knows_tags(&[writer])) {
            assert!(cluster.now < began + 5_000);
            cluster.run_for(1);
        }
        total += cluster.now - began;
        cluster.run_for(1_000);
    }
    total / u64::from(CHANGES)
}

#[test]
fn tag_change_takes_at_most_twice_as_long_during_an_upgrade() {
    let before = tag_change_millis([OLD; 2]);
    let during = tag_change_millis([OLD, CURRENT]);
    println!("{before} ms before, {during} ms during");
    assert!(during <= 2 * before);
}

#[test]
fn old_members_relay_which_protocols_a_member_lacks() {
    let mut cluster = Cluster::of(&[OLD, light]);
    // The newcomer can only have the record from the release.
    cluster.cut_off = vec![1];
    cluster.add(CURRENT);
    cluster.run_for(500);
    let members = cluster.current(2).0.members();
    let mut protocols: Vec<_> =
        members.map(|member| (*member.address(), member.has_keys(), member.has_topics())).collect();
    protocols.sort_unstable();
    assert_eq!(protocols, [(0, true, true), (1, false, false), (2, true, true)]);
    assert_eq!(cluster.nodes[2].refused_signatures(), 0);
}

#[test]
fn reliable_send_is_retried() {
    use present::events::ConnectionOutcome;
    use present::{Delivery, Event, MessageEvent};

    for release in [OLD, CURRENT] {
        let mut cluster = Cluster::with_streams(&[release, CURRENT], Streams::Open);
        let (sender, now) = cluster.current(1);
        let to = sender.members().find(|member| *member.address() == 0).unwrap().id();
        let largest = vec![7; sender.max_payload(Delivery::Request).unwrap()];
        let sends = [ConnectionOutcome::Accepted, ConnectionOutcome::Refused].map(|outcome| {
            let id = sender.send(now, to, &largest, Delivery::Request).unwrap();
            let request = sender.poll_request(now, &mut Vec::new()).unwrap();
            sender.handle_connection(now, request.id, outcome);
            sender.handle_request_failed(now, request.id);
            id
        });
        cluster.now += 25;
        let (sender, now) = cluster.current(1);
        sender.handle_timeout(now);
        cluster.send_requests(1);
        let events = Vec::from_iter(std::iter::from_fn(|| cluster.current(1).0.poll_event()));
        let is_delivered = |id| events.contains(&Event::Message(MessageEvent::Delivered { id }));
        assert_eq!(sends.map(is_delivered), [true; 2]);
    }
}

#[test]
fn old_member_accepts_a_holder_key_beyond_the_quota() {
    const KEY: &str = "gossip/lease/job";
    let mut cluster = Cluster::of(&[OLD, CURRENT]);
    let (node, now) = cluster.current(1);
    let mut set = |key: &str| node.set_key(now, present::Scope::Own, key.as_bytes(), b"1", None);
    assert!((0..2_000).any(|key| set(&key.to_string()).is_err()));
    set(KEY).unwrap();
    cluster.run_for(20_000);
    assert_eq!(cluster.nodes[0].fingerprints(), cluster.nodes[1].fingerprints());
}

#[test]
fn old_members_verify_and_relay_batched_messages() {
    let mut cluster = Cluster::of(&[CURRENT, OLD, OLD, OLD, OLD, OLD, CURRENT, CURRENT]);
    cluster.first_uplink = Some(2);
    let (node, now) = cluster.current(0);
    for _ in 0..500 {
        let topic = present::Topic::new("news");
        node.publish(now, topic, &[7; 900], present::Order::Fifo).unwrap();
    }
    // Five direct copies of each would take 1,250 ms.
    cluster.run_for(700);
    assert_eq!(cluster.events, Events { messages: 8 * 500, gaps: 0, suspicions: 0 });
    assert!(cluster.nodes.iter().all(|node| node.refused_signatures() == 0));
}

#[test]
fn large_values_replicate_between_releases() {
    let value: Vec<u8> = (0..200_000_u32).map(|byte| (byte % 251) as u8).collect();
    let ttl = Some(Duration::from_hours(60 * 24));
    for streams in [Streams::Open, Streams::Rejected] {
        for (writer, reader) in [(OLD, CURRENT), (CURRENT, OLD)] {
            // More readers than a sender serves at a time.
            let mut releases = [reader; 7];
            releases[0] = writer;
            let mut cluster = Cluster::with_streams(&releases, streams);
            cluster.nodes[0].write(cluster.now, false, "own", Some(&value), ttl);
            cluster.nodes[0].write(cluster.now, true, "shared", Some(&value), None);
            cluster.run_for(10_000);
            cluster.add(writer);
            cluster.run_for(10_000);
            for node in &cluster.nodes {
                assert!(
                    ["own", "shared"].iter().all(|key| node.get(key) == Some(&value)),
                    "{streams:?}"
                );
                assert_eq!(node.refused_signatures(), 0);
            }
        }
    }
}

/// Lets the first three nodes write 200 keys a second until a condition holds for node 3.
#[track_caller]
fn write_until(cluster: &mut Cluster, millis: u64, holds: impl Fn(&present::Node<u32>) -> bool) {
    for step in 0..millis / 5 {
        let writer = step as usize % 3;
        let value = cluster.now.to_le_bytes();
        let key = format!("counter {writer}");
        cluster.nodes[writer].write(cluster.now, step.is_multiple_of(2), &key, Some(&value), None);
        cluster.run_for(5);
        if holds(cluster.current(3).0) {
            return;
        }
    }
    panic!("not within {millis} ms");
}

#[test]
fn keys_converge_among_busy_peers_that_are_all_old() {
    let mut cluster = Cluster::of(&[OLD; 3]);
    for key in 0..300 {
        cluster.nodes[0].write(cluster.now, true, &key.to_string(), Some(b"1"), None);
    }
    cluster.add(CURRENT);
    write_until(&mut cluster, 5_000, |node| {
        node.live_peer_count() == 3 && node.keys().is_settled() && node.keys().is_caught_up()
    });
    assert!((0..300).all(|key| cluster.nodes[3].get(&key.to_string()).is_some()));

    let write_while_isolated = |cluster: &mut Cluster, key| {
        cluster.cut_off = vec![3];
        cluster.nodes[3].write(cluster.now, true, key, Some(b"1"), None);
        cluster.run_for(700);
        cluster.cut_off.clear();
    };
    write_while_isolated(&mut cluster, "before the barrier");
    let (node, now) = cluster.current(3);
    let barrier = node.keys_barrier(now);
    write_until(&mut cluster, 2_000, |node| node.keys().has_passed(barrier));
    assert!(cluster.nodes.iter().all(|node| node.get("before the barrier").is_some()));

    write_while_isolated(&mut cluster, "before leaving");
    let (node, now) = cluster.current(3);
    node.leave(now);
    write_until(&mut cluster, 2_000, present::Node::is_stopped);
    assert!(cluster.nodes[..3].iter().any(|node| node.get("before leaving").is_some()));
}

#[test]
fn old_members_verify_what_a_newcomer_publishes_while_it_joins() {
    // The newcomer meets a current member first.
    let mut cluster = Cluster::of(&[CURRENT, OLD, OLD]);
    cluster.add(CURRENT);
    for _ in 0..1_000 {
        cluster.nodes[3].publish_hello(cluster.now);
        cluster.run_for(1);
    }
    cluster.run_for(20_000);
    assert_eq!(cluster.events, Events { messages: 4 * 1_000, gaps: 0, suspicions: 0 });
    assert!(cluster.nodes.iter().all(|node| node.refused_signatures() == 0));
}

#[test]
fn old_member_that_joins_late_gets_the_messages_from_then_on() {
    let mut cluster = Cluster::of(&[CURRENT; 3]);
    cluster.nodes[1].publish_hello(cluster.now);
    cluster.run_for(5_000);
    cluster.add(OLD);
    cluster.run_for(5_000);
    cluster.nodes[1].publish_hello(cluster.now);
    cluster.run_for(10_000);
    assert_eq!(cluster.events, Events { messages: 3 + 4, gaps: 0, suspicions: 0 });
}
