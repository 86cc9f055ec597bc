//! Links with limited bandwidth, path MTUs and send buffers, in both simulators.

use std::time::Duration;

use gossip_core::{Config, Order, Topic, swarm};
use gossip_sim::swarm::{Machine, SwarmSim};
use gossip_sim::{Access, Fault, Link, Network, Sim, SimConfig};

const SECOND: Duration = Duration::from_secs(1);

/// A payload that takes 0.4 s on a link of 0.1 Mbit/s, before headers.
const PAYLOAD: [u8; 5_000] = [7; 5_000];

fn slow() -> Link {
    Link::mbit(0.1).queue(10 * SECOND)
}

fn topic() -> Topic {
    Topic::new("news")
}

fn cluster(nodes: usize) -> Sim {
    let mut sim = Sim::formed_cluster(nodes, SimConfig::new(1), &Config::lan());
    (1..nodes).for_each(|node| sim.subscribe(node, topic()));
    sim.run_for(10 * SECOND);
    sim
}

fn swarm(members: usize) -> SwarmSim {
    let mut sim = SwarmSim::new(1, Network::lan(), swarm::Config::default());
    (0..members).for_each(|_| _ = sim.start(Machine::default()));
    sim.run_for(10 * SECOND);
    sim
}

/// Returns the time in which a payload of node 0 reaches all others.
fn delivery_time(sim: &mut Sim) -> Duration {
    sim.publish(0, topic(), &PAYLOAD, Order::Fifo).unwrap();
    sim.run_until(10 * SECOND, |sim| sim.check_deliveries().is_ok()).unwrap()
}

#[test]
fn payload_takes_the_time_of_the_uplink_or_the_downlink() {
    let expected = 4 * SECOND / 10..2 * SECOND;
    let ends = [Access::default().uplink(slow()), Access::default().downlink(slow())];
    for (host, access) in ends.into_iter().enumerate() {
        let mut nodes = cluster(2);
        nodes.set_access(host, access);
        let took = delivery_time(&mut nodes);
        assert!(expected.contains(&took), "{took:?} with {access:?}");

        let mut members = swarm(2);
        members.set_access(host, access);
        members.publish(0, &PAYLOAD).unwrap();
        members.run_for(5 * SECOND);
        let took = members.reach().delays[0];
        assert!(expected.contains(&took), "{took:?} in a swarm with {access:?}");
    }
}

#[test]
fn unlimited_access_only_counts_traffic() {
    let [mut plain, mut counted] = [cluster(3), cluster(3)];
    counted.set_access(0, Access::default());
    let before = counted.traffic(0);
    assert_eq!(delivery_time(&mut plain), delivery_time(&mut counted));
    assert_eq!(plain.trace(), counted.trace());

    let sent = counted.traffic(0) - before;
    let uplink = counted.access_stats(0).uplink;
    assert_eq!(uplink.packets, sent.datagrams);
    assert_eq!(uplink.bytes, sent.datagram_bytes + 28 * sent.datagrams);
}

#[test]
fn fault_limits_a_link_until_the_faults_end() {
    let mut sim = cluster(2);
    sim.schedule(SECOND, Fault::Access { node: 0, access: Access::default().uplink(slow()) });
    assert!(delivery_time(&mut sim) < SECOND / 10);
    sim.run_for(SECOND);
    assert!(delivery_time(&mut sim) > 4 * SECOND / 10);
    sim.end_faults();
    assert!(delivery_time(&mut sim) < SECOND / 10);
}

#[test]
fn competing_flow_runs_while_the_host_is_idle() {
    let mut sim = swarm(2);
    sim.set_access(1, Access::default().downlink(Link::mbit(8.0).tcp_flow(SECOND / 20)));
    sim.run_for(20 * SECOND);
    let bytes = sim.access_stats(1).downlink.tcp_bytes;
    assert!((19_000_000..20_200_000).contains(&bytes), "{bytes}");
}

#[test]
fn mtu_drops_large_datagrams_and_lets_probes_pass() {
    let mut sim = cluster(2);
    sim.set_access(1, Access::default().mtu(576));
    sim.publish(0, topic(), &PAYLOAD, Order::Fifo).unwrap();
    sim.run_for(5 * SECOND);
    assert!(sim.access_stats(1).too_large > 0 && sim.all_know_all());
}

#[test]
fn only_a_host_that_is_down_holds_the_send_buffer() {
    let access = Access::default().send_buffer(100_000);
    for (fault, holds) in [(Fault::Exit(1), false), (Fault::Crash(1), true)] {
        let mut sim = cluster(2);
        sim.set_access(0, access);
        sim.apply(&fault);
        sim.run_for(3 * SECOND);
        assert_eq!(sim.access_stats(0).held > 0, holds, "{fault:?}");
    }

    let mut sim = swarm(3);
    sim.set_access(0, access);
    sim.run_for(3 * SECOND);
    assert_eq!(sim.access_stats(0).held, 0);
    sim.crash(1);
    // An idle member may send it nothing for a `keep_alive`.
    sim.publish(0, b"hello").unwrap();
    sim.run_for(3 * SECOND);
    assert!(sim.access_stats(0).held > 0);
}
