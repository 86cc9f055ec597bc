//! Hosts that take time for each datagram.

use std::time::Duration;

use gossip_core::{Config, Delivery, Event, MessageEvent};
use gossip_sim::{Latency, Network, Sim, SimConfig};

const MILLI: Duration = Duration::from_millis(1);

/// Returns two nodes that know each other. Three datagrams can wait for each.
fn pair() -> Sim {
    let network = Network { latency: Latency::Constant(MILLI), ..Network::lan() };
    let setup = SimConfig { backlog: 3, ..SimConfig::new(1).network(network) };
    let mut sim = Sim::formed_cluster(2, setup, &Config::lan());
    sim.run_for(Duration::from_millis(5_300));
    sim.record(|logged| matches!(logged.event, Event::Message(MessageEvent::Received { .. })));
    sim
}

/// Sends these many payloads at once. Returns after how many milliseconds each is reported.
fn delays(sim: &mut Sim, payloads: u8) -> Vec<u128> {
    let begin = sim.now();
    send(sim, payloads);
    sim.run_for(100 * MILLI);
    sim.log().iter().map(|logged| logged.at.saturating_duration_since(begin).as_millis()).collect()
}

fn send(sim: &mut Sim, payloads: u8) {
    let to = sim.id(1);
    for number in 0..payloads {
        sim.command(0, |node, now| node.send(now, to, &[number], Delivery::Datagram)).unwrap();
    }
}

#[test]
fn busy_host_sends_datagrams_sequentially() {
    let mut sim = pair();
    sim.set_datagram_time(0, 2 * MILLI);
    assert_eq!(delays(&mut sim, 6), [3, 5, 7, 9, 11, 13]);
}

#[test]
fn datagrams_wait_for_a_busy_host_and_are_lost_beyond_its_backlog() {
    let mut sim = pair();
    sim.set_datagram_time(1, 2 * MILLI);
    let lost = sim.lost();
    assert_eq!(delays(&mut sim, 6), [1, 3, 5, 7]);
    assert_eq!(sim.lost() - lost, 2);
}

#[test]
fn datagrams_queued_during_a_pause_are_read_sequentially() {
    let mut sim = pair();
    sim.set_datagram_time(1, 2 * MILLI);
    sim.pause(1);
    send(&mut sim, 3);
    sim.run_for(10 * MILLI);
    sim.resume(1);
    assert_eq!(delays(&mut sim, 0), [0, 2, 4]);
}
