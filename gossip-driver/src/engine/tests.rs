//! Nodes of the driver in virtual time, without an adapter.

mod alias;
mod barrier;
mod conflicts;
mod connections;
mod files;
mod guarantees;
mod isolation;
mod keys;
mod leases;
mod payloads;
mod queries;
mod ready;
mod seeded;
mod topics;
mod watch;

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::thread;
use std::time::Duration;

use gossip_core::events::JoinError;
use gossip_core::{Delivery, Request, Scope};
use socket2::{Domain, Socket, Type};

use super::driven::Driven;
use super::*;
use crate::keys::KeyChange;
use crate::testing::listener::Listener;
use crate::testing::logged::{capture_logs, with_log};
use crate::testing::paused;
use crate::{Builder, Gossip, Options, Prepared, Update, Warning, frame};

/// The step of the virtual time.
const STEP: Duration = Duration::from_millis(100);

/// The address of the seed. No node of another test listens there.
const SEED: &str = "127.0.0.1:1";

/// Starts a node that others reach at this address.
fn start(
    address: &str,
    set: impl FnOnce(Builder<Options>) -> Builder<Options>,
) -> (SocketAddr, Prepared) {
    let builder = paused::builder().cluster("orders").insecure();
    let prepared = set(builder.advertise(address)).start().prepare().wait().unwrap();
    (address.parse().unwrap(), prepared)
}

/// Lets this time pass on all nodes. Carries their datagrams and requests.
fn run(nodes: &[(SocketAddr, Prepared)], time: Duration) {
    run_with(nodes, time, deliver_output);
}

/// Lets this time pass on all nodes, and carries their output with `deliver`.
fn run_with(
    nodes: &[(SocketAddr, Prepared)],
    time: Duration,
    deliver: fn(SocketAddr, &Engine, &[(SocketAddr, Prepared)]) -> bool,
) {
    let mut passed = Duration::ZERO;
    while passed < time {
        passed += STEP;
        for (_, node) in nodes {
            node.guard.engine().link.clock.advance(STEP);
            node.guard.engine().handle_timeout();
        }
        while nodes.iter().any(|(from, node)| deliver(*from, node.guard.engine(), nodes)) {}
    }
}

/// Carries what one node sends. Returns whether there was anything.
fn deliver_output(from: SocketAddr, engine: &Engine, nodes: &[(SocketAddr, Prepared)]) -> bool {
    deliver_datagrams(from, engine, nodes) | deliver_requests(from, engine, nodes)
}

fn engine_at(nodes: &[(SocketAddr, Prepared)], to: SocketAddr) -> Option<&Arc<Engine>> {
    nodes.iter().find(|(address, _)| *address == to).map(|(_, node)| node.guard.engine())
}

fn deliver_datagrams(from: SocketAddr, engine: &Engine, nodes: &[(SocketAddr, Prepared)]) -> bool {
    let mut any = false;
    let mut buf = [0; Engine::MAX_DATAGRAM];
    while let Some(transmit) = engine.poll_transmit(&mut buf) {
        any = true;
        let mut bytes = transmit.bytes.to_vec();
        if let Some(receiver) = engine_at(nodes, transmit.to) {
            receiver.handle_datagram(from, &mut bytes);
        }
    }
    any
}

/// Takes the node's next request, which a [`Dialer`](crate::adapter::Dialer) would make.
fn poll_request(engine: &Engine, frame: &mut Vec<u8>) -> Option<Request<SocketAddr>> {
    engine.shared.lock().node.poll_request(engine.now(), frame)
}

fn deliver_requests(from: SocketAddr, engine: &Engine, nodes: &[(SocketAddr, Prepared)]) -> bool {
    let mut any = false;
    let mut frame = Vec::new();
    while let Some(request) = poll_request(engine, &mut frame) {
        any = true;
        let receiver = engine_at(nodes, request.to);
        match receiver.and_then(|receiver| receiver.handle_request(from, &mut frame)) {
            Some(mut reply) => engine.handle_reply(&request, &mut reply),
            None => engine.handle_request_failed(&request, None, &"nobody is there"),
        }
    }
    any
}

type Nodes = Vec<(SocketAddr, Prepared)>;

/// Starts this many nodes, and lets them join.
fn cluster(count: u8, config: &Config) -> Nodes {
    let node = |number: u8| match number {
        1 => start(SEED, |builder| builder.config(config.clone())),
        _ => start(&format!("127.0.0.{number}:7946"), |builder| {
            builder.config(config.clone()).seeds([SEED])
        }),
    };
    let nodes: Nodes = (1..=count).map(node).collect();
    run(&nodes, Duration::from_secs(5));
    let peers = usize::from(count) - 1;
    assert!(nodes.iter().all(|(_, node)| node.handle.live_peer_count() == peers));
    nodes
}

/// Returns a configuration whose event queue holds 8 KiB of messages.
fn with_short_queue() -> Config {
    Config::lan().with(|config| {
        config.queues.max_events = 16;
        config.requests.max_frame = 4_096;
        config.broadcast.max_payload = 1_024;
        config.broadcast.window_bytes = 8_192;
    })
}

/// Returns a configuration with which an isolated node presumes its peers dead.
fn with_isolation_timeout() -> Config {
    Config::lan().with(|config| config.detector.isolation_timeout = Some(Duration::from_secs(30)))
}

fn gossip(nodes: &[(SocketAddr, Prepared)], index: usize) -> &Gossip {
    &nodes[index].1.handle
}

/// Checks that a node finds a seed that starts this late, and warns of its absence once.
fn finds_late_seed(
    delay: Duration,
    set: impl FnOnce(Builder<Options>) -> Builder<Options>,
    then: impl FnOnce(&Gossip),
) {
    let mut nodes = vec![start("127.0.0.2:7946", set)];
    let mut events = nodes[0].1.handle.events();
    then(&nodes[0].1.handle);
    run(&nodes, delay);
    nodes.push(start(SEED, |builder| builder));
    nodes[1].1.guard.engine().link.clock.advance_wall_clock(delay);
    let interval = Config::lan().detector.probe_interval;
    run(&nodes, 2 * interval);
    let live = nodes.iter().map(|(_, node)| node.handle.live_peer_count());
    assert_eq!(live.collect::<Vec<_>>(), [1, 1], "{delay:?}");
    let updates = std::iter::from_fn(|| events.try_next());
    let warnings: Vec<_> = updates.filter(|it| matches!(it, Update::Warning(_))).collect();
    let seeds = vec![(SEED.parse().unwrap(), JoinError::NoAnswer)];
    assert_eq!(warnings, [Update::Warning(Warning::NoSeed { seeds })], "{delay:?}");
}

const DELAYS: [Duration; 3] =
    [Duration::from_secs(30), Duration::from_mins(5), Duration::from_hours(1)];

#[test]
fn batch_of_the_largest_datagrams_fits_the_queue_of_a_stream() {
    let config = Config::lan().with(|config| config.datagram_budget = 65_000);
    let nodes = [
        start(SEED, |builder| builder.config(config.clone())),
        start("127.0.0.2:7946", |builder| builder.config(config.clone()).seeds([SEED])),
    ];
    run(&nodes, Duration::from_secs(2));
    let [(_, sender), (_, receiver)] = &nodes;
    for _ in 0..20 {
        sender.handle.send(receiver.handle.id(), &[0; 60_000], Delivery::Datagram).unwrap();
    }
    let engine = sender.guard.engine();
    assert!(crate::streams::Streams::new(engine).send(drop), "the others wait in the node");
    let stats = engine.streams.stats();
    assert!((60_000..65_000).contains(&stats.queued_bytes), "{stats:?}");
}

#[test]
fn displaced_connections_must_close_before_more_are_accepted() {
    let (_, Prepared { guard, .. }) = start("127.0.0.2:7946", |builder| builder);
    let (engine, stranger) = (guard.engine(), "10.0.0.1:1".parse().unwrap());
    let accept = || engine.waiting_until().is_none().then(|| engine.admit(stranger));
    let mut open: Vec<_> = std::iter::from_fn(accept).take(1_000).collect();
    assert_eq!(open.len(), 256 + 64);
    assert_eq!(open.remove(0).received(0, &[]), Err(crate::adapter::Closed::Displaced));
    assert!(accept().is_some());
}

#[test]
fn configured_seed_that_starts_late_is_found() {
    for delay in DELAYS {
        finds_late_seed(delay, |builder| builder.seeds([SEED]), |_| ());
    }
}

#[test]
fn joined_seed_that_starts_late_is_found() {
    for delay in DELAYS {
        finds_late_seed(delay, |builder| builder, |gossip| drop(gossip.join([SEED])));
    }
}

#[test]
fn late_seed_of_another_cluster_is_reported() {
    // It keeps the port from other tests, and does not listen yet.
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
    let seed = socket.local_addr().unwrap().as_socket().unwrap();
    let nodes = [start("127.0.0.2:7946", |builder| builder.seeds([seed]))];
    let mut events = nodes[0].1.handle.events();
    run(&nodes, Duration::from_secs(30));

    socket.listen(8).unwrap();
    let listener = TcpListener::from(socket);
    let refusing = thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut prefix = [0; frame::PREFIX];
        stream.read_exact(&mut prefix).unwrap();
        stream.read_exact(&mut vec![0; u32::from_be_bytes(prefix) as usize]).unwrap();
        stream.write_all(&frame::REFUSAL).unwrap();
    });
    run(&nodes, Duration::from_secs(60));
    refusing.join().unwrap();
    for error in [JoinError::NoAnswer, JoinError::OtherCluster] {
        let expected = Update::Warning(Warning::NoSeed { seeds: vec![(seed, error)] });
        let mut updates = std::iter::from_fn(|| events.wait_timeout(Duration::from_secs(60)));
        assert!(updates.any(|update| update == expected), "{error}");
    }
}

/// Returns the wall clock in the stamp of a shared key that this node sets now, in milliseconds.
fn stamped(node: &Prepared, key: &str) -> u64 {
    let keys = node.handle.keys();
    keys.set(Scope::Shared, key, "").unwrap();
    keys.get_shared(key).unwrap().version >> 16
}

#[test]
fn timestamps_follow_a_wall_clock_step() {
    let nodes = [start("127.0.0.2:7946", |builder| builder)];
    let node = &nodes[0].1;
    let clock = &node.guard.engine().link.clock;
    let before = clock.wall().unwrap();
    assert!(stamped(node, "before").abs_diff(before) < 60_000);
    let hour = Duration::from_hours(1);
    clock.advance_wall_clock(hour);
    assert!(stamped(node, "after") >= before + hour.as_millis() as u64);
}

#[test]
fn stopped_node_refuses_keys_and_ends_watches() {
    let nodes = [start("127.0.0.2:7946", |builder| builder)];
    let gossip = nodes[0].1.handle.clone();
    gossip.keys().set_for(Scope::Own, "a", "1", Duration::from_secs(5)).unwrap();
    let error = gossip.keys().set(Scope::Own, "", "1").unwrap_err();
    assert_eq!(
        error.to_string(),
        "a key must have 1 to 255 bytes, and without streams at most `datagram_budget` minus 106"
    );
    let mut watch = gossip.keys().watch("");
    assert!(matches!(watch.wait(), Some(KeyChange::Set(set)) if set.value == b"1"));
    assert_eq!(watch.wait(), Some(KeyChange::Ready));
    assert_eq!(watch.wait_timeout(Duration::ZERO), None);
    run(&nodes, Duration::from_secs(6));
    let (owner, key) = (Some(gossip.id()), b"a".to_vec());
    assert_eq!(watch.try_next(), Some(KeyChange::Removed { owner, key }), "its time has ended");
    drop(nodes);
    gossip.shutdown().wait();
    assert_eq!(watch.iter().count(), 0);
    assert_eq!(gossip.keys().remove(Scope::Own, "a"), Err(CommandError::Stopped));
}

/// A name whose lookup fails without a query.
const NAME: &str = "seed\0.invalid:1";

#[test]
fn node_converges_after_its_seeds_resolve() {
    let nodes = [start(SEED, |builder| builder), start("127.0.0.2:7946", |b| b.seeds([NAME]))];
    let (_, node) = &nodes[1];
    assert!(!node.handle.is_settled(), "the name is being resolved");
    node.guard.engine().seed_resolved(NAME, Ok(vec![SEED.parse().unwrap()]));
    assert!(!node.handle.is_settled(), "the seed has not answered");
    run(&nodes, Duration::from_secs(60));
    assert!(node.handle.is_settled());
    assert_eq!(node.handle.live_peer_count(), 1);
}

#[test]
fn unresolved_name_counts_as_silent_seed() {
    let nodes = [start("127.0.0.2:7946", |builder| builder.seeds([NAME]))];
    let (_, node) = &nodes[0];
    node.guard.engine().seed_resolved(NAME, Err(std::io::Error::other("no such name")));
    let timeout = Config::lan().join.timeout;
    run(&nodes, timeout - 2 * STEP);
    assert!(!node.handle.is_settled());
    run(&nodes, 3 * STEP);
    assert!(node.handle.is_settled(), "it is alone");
}

#[test]
fn stopped_node_is_not_converged() {
    let (_, Prepared { handle, guard, .. }) = start("127.0.0.2:7946", |builder| builder);
    assert!(handle.is_settled(), "it is alone");
    drop(guard);
    assert_eq!(handle.settled().wait_timeout(Duration::from_secs(60)), Some(false));
}

#[test]
fn inputs_do_not_wake_shutdown_waiters() {
    let nodes = [start("127.0.0.2:7946", |builder| builder)];
    let engine = Arc::clone(nodes[0].1.guard.engine());
    assert!(!engine.shared.stopped.is_notified_by(|| run(&nodes, Duration::from_secs(5))));
    assert!(engine.shared.stopped.is_notified_by(|| {
        drop(nodes);
        engine.stopped().wait();
    }));
}

#[test]
fn task_panic_is_not_logged_as_a_driver_panic() {
    let (_, Prepared { guard, .. }) = start("127.0.0.2:7946", |builder| builder);
    let engine = Arc::clone(guard.engine());
    let mut driver = Arc::clone(&engine.link).watch_driver(async {
        let _guard = guard;
        std::future::pending::<()>().await;
    });
    let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
    assert!(driver.as_mut().poll(&mut cx).is_pending());
    let (_, lines) = capture_logs(|| {
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            let _runtime = driver;
            panic!("a test of the application fails");
        }))
    });
    assert_eq!(lines, []);
}

#[test]
fn panic_of_driver_is_logged_as_error() {
    let (_, Prepared { handle, guard, .. }) = start("127.0.0.2:7946", |builder| builder);
    let (_, lines) = capture_logs(|| {
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            let _guard = guard;
            panic!("the driver's own panic");
        }))
    });
    assert_eq!(
        lines,
        [(tracing::Level::ERROR, "the thread that drives the node has panicked".to_owned())]
    );
    assert_eq!(handle.settled().wait_timeout(Duration::from_secs(60)), Some(false));
}

#[test]
fn closure_may_read_any_node() {
    let one = start("127.0.0.2:7946", |builder| builder).1.handle;
    let other = start("127.0.0.3:7946", |builder| builder).1.handle;
    let inner = one.clone();
    let count = one.read(|_| inner.live_peer_count() + other.live_peer_count());
    assert_eq!(count, 0);
}

#[test]
#[should_panic(expected = "must not modify its own node")]
fn closure_that_modifies_its_node_panics() {
    let (_, Prepared { handle, .. }) = start("127.0.0.2:7946", |builder| builder);
    let inner = handle.clone();
    handle.until(move |_| inner.set_tag("zone", "a").is_ok()).wait();
}

#[test]
fn closures_of_two_nodes_never_wait_for_each_other() {
    let nodes =
        ["127.0.0.2:7946", "127.0.0.3:7946"].map(|address| start(address, |builder| builder));
    let [one, other] = nodes.each_ref().map(|(_, node)| node.handle.clone());
    let watches = [(&one, &other), (&other, &one)].map(|(here, there)| {
        let there = there.clone();
        let mut both = here.watch(move |node| (node.local().clone(), there.local()));
        thread::spawn(move || while both.wait() {})
    });
    let change = |node: &Gossip| {
        (0..1_000).for_each(|step: u32| node.set_tag("step", &step.to_string()).unwrap());
    };
    thread::scope(|scope| [&one, &other].map(|node| drop(scope.spawn(|| change(node)))));
    drop(nodes);
    watches.into_iter().for_each(|watch| watch.join().unwrap());
}

#[test]
fn log_subscriber_may_modify_the_node() {
    let (_, Prepared { handle, guard: _guard, .. }) = start("127.0.0.2:7946", |builder| builder);
    let node = handle.clone();
    let log = Listener(tracing::Level::DEBUG, move |_: &tracing::Event<'_>| {
        node.set_tag("logged", "yes").unwrap();
    });
    with_log(log, || {
        handle.keys().set(Scope::Own, "a", "1").unwrap();
    });
    assert_eq!(handle.local().tag("logged"), Some("yes"));
}
