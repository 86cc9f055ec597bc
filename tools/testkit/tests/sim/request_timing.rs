//! Reliable delivery takes as long as it does over TCP.

use std::time::Duration;

use gossip_core::{Config, Delivery, Event, MessageEvent};
use gossip_sim::{Fault, Latency, Network, Sim, SimConfig};

const ONE_WAY: Duration = Duration::from_millis(10);
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the time after which a payload of this size is acknowledged, or fails.
fn send(bytes: usize, disturb: impl FnOnce(&mut Sim)) -> (Duration, Event<u32>) {
    let network = Network { latency: Latency::Constant(ONE_WAY), ..Network::lan() };
    let mut sim = Sim::formed_cluster(4, SimConfig::new(1).network(network), &Config::lan());
    sim.run_for(Duration::from_secs(5));
    sim.record(|logged| {
        matches!(
            logged.event,
            Event::Message(MessageEvent::Delivered { .. })
                | Event::Message(MessageEvent::Failed { .. })
        )
    });
    disturb(&mut sim);
    let to = sim.id(2);
    let payload = vec![0; bytes];
    sim.command(1, |node, now| node.send(now, to, &payload, Delivery::Request)).unwrap();
    let took = sim.run_until(Duration::from_secs(60), |sim| !sim.log().is_empty());
    (took.expect("an outcome"), sim.take_log().remove(0).event)
}

#[test]
fn handshake_and_exchange_take_one_rtt_each() {
    let (took, event) = send(100, |_| ());
    assert!(matches!(event, Event::Message(MessageEvent::Delivered { .. })));
    assert_eq!(took, 4 * ONE_WAY);
}

#[test]
fn payload_above_the_initial_window_takes_more_rtts() {
    // 72 segments: 10, 20, 40 and 2.
    let (took, _) = send(100_000, |_| ());
    assert_eq!(took, 10 * ONE_WAY);
}

#[test]
fn lost_segment_is_retransmitted_after_200_ms() {
    let (took, event) = send(100, |sim| {
        // No packet reaches the other node until the first and the second SYN are lost.
        let all_but_that = |from, to| (from, to) == (1, 2);
        sim.cut(all_but_that);
        let to = sim.id(2);
        let ignored = b"";
        sim.command(1, |node, now| node.send(now, to, ignored, Delivery::Request)).unwrap();
        sim.run_for(Duration::from_millis(400));
        sim.heal();
        // The third SYN leaves after 600 ms.
        let took = sim.run_until(Duration::from_secs(5), |sim| !sim.log().is_empty());
        assert_eq!(took, Some(Duration::from_millis(200) + 4 * ONE_WAY));
        sim.take_log();
        sim.run_for(IDLE_TIMEOUT);
    });
    assert_eq!(
        (took, matches!(event, Event::Message(MessageEvent::Delivered { .. }))),
        (4 * ONE_WAY, true)
    );
}

#[test]
fn exited_process_refuses_a_connection_and_a_crashed_host_times_out() {
    let (took, event) = send(100, |sim| {
        sim.exit(2);
        let to = sim.id(2);
        let failures = |sim: &Sim| sim.node(1).stats().traffic.requests_failed;
        let before = failures(sim);
        sim.command(1, |node, now| node.send(now, to, b"", Delivery::Request)).unwrap();
        assert_eq!(sim.run_until(4 * ONE_WAY, |sim| failures(sim) > before), Some(2 * ONE_WAY));
    });
    assert!(matches!(event, Event::Message(MessageEvent::Failed { .. })));
    assert!(took < Config::lan().requests.timeout / 2, "the retries end at the member's death");

    let (took, event) = send(100, |sim| sim.crash(2));
    assert!(matches!(event, Event::Message(MessageEvent::Failed { .. })));
    assert_eq!(took, Config::lan().requests.timeout, "the member's death may be refuted");
}

#[test]
fn request_to_an_unreachable_live_member_times_out() {
    let (took, _) = send(100, |sim| sim.cut(|from, to| (from, to) == (1, 2)));
    assert_eq!(took, Config::lan().requests.timeout);
}

#[test]
fn reused_connection_saves_the_handshake() {
    let (took, _) = send(100, |sim| {
        let to = sim.id(2);
        sim.command(1, |node, now| node.send(now, to, b"", Delivery::Request)).unwrap();
        sim.run_for(IDLE_TIMEOUT);
        sim.take_log();
    });
    assert_eq!(took, 2 * ONE_WAY);
}

#[test]
fn stalled_server_responds_only_after_it_resumes() {
    let (took, event) = send(100, |sim| sim.stall(2));
    assert!(matches!(event, Event::Message(MessageEvent::Failed { .. })), "{took:?}");
    let stall = Duration::from_millis(500);
    let (took, event) = send(100, |sim| {
        sim.stall(2);
        sim.schedule(stall, Fault::Resume(2));
    });
    assert!(matches!(event, Event::Message(MessageEvent::Delivered { .. })));
    assert!(took > stall, "{took:?}");
}
