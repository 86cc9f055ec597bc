//! The core's `log` feature: it explains failures, is silent otherwise, and reveals no data.

use std::cell::RefCell;
use std::time::Duration;

use gossip_core::{
    Config, Epoch, Event, Instant, KeyRing, Local, Node, NodeId, Order, Scope, Topic,
};
use gossip_sim::{App, Cx, Network, Sim, SimConfig};
use log::{Level, LevelFilter, Log, Metadata, Record};

use crate::seal::{self, seconds};

thread_local! {
    /// The lines of this thread's simulation, if a test captures them.
    static LINES: RefCell<Option<Vec<(Level, String)>>> = const { RefCell::new(None) };
}

struct Capture;

impl Log for Capture {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &Record<'_>) {
        LINES.with_borrow_mut(|lines| {
            if let Some(lines) = lines {
                lines.push((record.level(), record.args().to_string()));
            }
        });
    }

    fn flush(&self) {}
}

/// Returns the lines that `run` logs at this level or a more severe one.
fn capture(level: Level, run: impl FnOnce()) -> Vec<String> {
    // Another test may have installed it.
    _ = log::set_logger(&Capture);
    log::set_max_level(LevelFilter::Trace);
    LINES.set(Some(Vec::new()));
    run();
    let lines = LINES.take().unwrap().into_iter();
    lines.filter(|line| line.0 <= level).map(|line| line.1).collect()
}

#[track_caller]
fn assert_in_order(lines: &[String], expected: &[&str]) {
    let mut rest = lines.iter();
    for text in expected {
        assert!(rest.any(|line| line.contains(text)), "no {text:?} in\n{}", lines.join("\n"));
    }
}

fn cluster(nodes: usize) -> Sim {
    Sim::formed_cluster(nodes, SimConfig::new(1), &Config::lan())
}

#[test]
fn idle_cluster_logs_only_routine_steps() {
    let mut sim = cluster(5);
    sim.run_for(seconds(10));
    assert_eq!(capture(Level::Debug, || sim.run_for(seconds(60))), [""; 0]);
    let lines = capture(Level::Trace, || sim.run_for(seconds(5)));
    assert_in_order(&lines, &["probing 00000002", "ack from 00000002 after"]);
}

#[test]
fn crash_is_logged_from_the_failed_probe_to_the_death() {
    let mut sim = cluster(5);
    let lines = capture(Level::Debug, || _ = sim.crash_and_watch(4, seconds(30)));
    assert_in_order(
        &lines,
        &[
            "no ack from 00000005; local probe failed",
            "suspecting 00000005",
            "announcing the suspicion of 00000005",
            "member 00000005 at 4 has status suspect",
            "marking 00000005 as dead",
            "member 00000005 at 4 has status dead",
        ],
    );
}

#[test]
fn failed_join_is_logged_on_both_sides() {
    let lines = capture(Level::Debug, || {
        let start = |address: u8, cluster| {
            let local = Local::new(NodeId::from_u128(address.into()), Epoch::default(), address);
            Node::new(Instant::ORIGIN, local.cluster(cluster), Config::lan(), [address; 32])
                .unwrap()
        };
        let mut seed = start(1, "orders");
        let mut joiner = start(2, "odrers");
        joiner.set_seeds(Instant::ORIGIN, [1]);
        let now = Instant::ORIGIN + seconds(5);
        let mut buf = [0; 1_500];
        let mut join = joiner.poll_transmit(now, &mut buf).unwrap().bytes.to_vec();
        seed.handle_datagram(now, &2, &mut join).unwrap_err();
        joiner.handle_timeout(now);
    });
    let expected = [
        "00000002: starting as incarnation",
        "00000001: rejecting a datagram from 2: packet from another cluster",
        "00000002: retrying seed 1",
    ];
    assert_in_order(&lines, &expected);
}

/// The example in the testing recipe.
#[test]
fn gap_is_logged_with_its_cause() {
    let topic = Topic::new("jobs");
    let mut sim = cluster(4);
    sim.subscribe(3, topic);
    let lines = capture(Level::Debug, || {
        sim.cut(|from, to| from == 3 || to == 3);
        sim.publish(0, topic, b"resize", Order::Fifo).unwrap();
        sim.run_for(seconds(60));
        sim.heal();
        sim.run_for(seconds(10));
    });
    assert_in_order(
        &lines,
        &[
            "00000004: isolated",
            "00000004: a peer responds again",
            "00000004: giving up packets 1 to 1 of publisher 00000001: Expired",
            "00000004: gap from 1 to 1 in the messages of 00000001",
        ],
    );
}

#[test]
fn backoff_is_logged_when_it_starts_and_ends() {
    let mut sim = cluster(8);
    let lines = capture(Level::Debug, || {
        sim.set_network(Network::lan().loss(0.7));
        sim.run_for(seconds(30));
        sim.set_network(Network::lan());
        sim.run_for(seconds(120));
    });
    let expected = ["timed out spuriously", "backoff factor changes from 1 to 2", "from 16 to 1"];
    assert_in_order(&lines, &expected);
}

#[test]
fn key_sync_of_a_joiner_is_logged() {
    let mut sim = Sim::cluster(2, SimConfig::new(1), &Config::lan());
    sim.command(0, |node, now| node.set_key(now, Scope::Shared, b"mode", b"on", None)).unwrap();
    sim.bootstrap(0);
    let lines = capture(Level::Debug, || {
        sim.join(1, [0]);
        sim.run_for(seconds(10));
    });
    assert_in_order(
        &lines,
        &[
            "00000002: member 00000001 is ready",
            "00000002: keys from seed 00000001 have arrived",
            "00000002: ready",
        ],
    );
}

struct Idle;

impl App for Idle {
    fn on_event(&mut self, _: &mut Cx<'_>, _: &Event<u32>) {}
}

#[test]
fn lease_is_logged_from_the_first_request_to_its_loss() {
    let mut sim = Sim::with_apps(3, SimConfig::new(1), &Config::lan(), |_| Idle);
    sim.join_all(Duration::ZERO);
    sim.set_seats(0..3);
    sim.run_for(seconds(1));
    let lines = capture(Level::Debug, || {
        sim.call(0, |_: &mut Idle, cx| cx.acquire_lease("jani\ntor")).unwrap();
        sim.run_for(seconds(10));
        sim.crash(1);
        sim.crash(2);
        sim.run_for(seconds(10));
    });
    assert_in_order(
        &lines,
        &[
            "this voter abstains until 4.000 s",
            r#"00000001: acquired lease "jani\ntor" with token"#,
            "missed the quorum: 1 of 3 voters answered",
            r#"00000001: lost lease "jani\ntor""#,
        ],
    );
}

#[test]
fn log_reveals_no_encryption_key_or_application_data() {
    const BYTE: u8 = b'Z';
    let secret = [BYTE; 8];
    let topic = Topic::new("jobs");
    let key = seal::key(BYTE);
    let lines = capture(Level::Trace, || {
        let mut sim = seal::cluster(5, 1, &KeyRing::from(key.clone()));
        sim.subscribe(4, topic);
        for loss in [0.0, 0.7, 1.0, 0.0] {
            sim.set_network(Network::lan().loss(loss));
            sim.command(0, |node, now| {
                node.set_meta(now, &secret).unwrap();
                node.set_key(now, Scope::Shared, &secret, &secret, None).unwrap();
            });
            sim.publish(0, topic, &secret, Order::Fifo).unwrap();
            sim.run_for(seconds(60));
        }
    });
    assert_in_order(&lines, &["has status suspect", "gap from"]);
    let revealed = key.reveal().to_string();
    // As text, in hexadecimal, as a list of numbers, and in Base64.
    for form in ["ZZZZ", "5a5a5a5a", "90, 90, 90", "WlpaWlpa", &revealed] {
        assert_eq!(lines.iter().find(|line| line.contains(form)), None);
    }
}
