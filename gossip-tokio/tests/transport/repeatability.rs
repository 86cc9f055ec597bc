//! Runs with one seed give the same events at the same virtual times.

use std::fmt::Debug;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{env, fs};

use gossip_tokio::seal::{SealKey, Suite};
use gossip_tokio::testing::Network;
use gossip_tokio::{Builder, Gossip, Scope};
use tokio::time::{Instant, sleep};

use crate::converge;
use crate::nodes::{address, node};

const SECOND: Duration = Duration::from_secs(1);

/// What all nodes observe, in order.
#[derive(Clone)]
struct Trace {
    begin: Instant,
    lines: Arc<Mutex<Vec<String>>>,
}

impl Trace {
    fn record(&self, node: &Gossip, what: impl Debug) {
        let line = format!("{:?} {} {what:?}", self.begin.elapsed(), node.id());
        self.lines.lock().unwrap().push(line);
    }

    async fn start(&self, builder: Builder) -> Gossip {
        let node = builder.start().await.unwrap();
        tokio::spawn(self.clone().observe(node.clone()));
        tokio::spawn(self.clone().compete(node.clone()));
        node
    }

    async fn observe(self, node: Gossip) {
        let mut events = node.events();
        let mut messages = node.topic("news").subscribe();
        let mut calls = node.questions("get");
        let mut traffic = node.watch(|node| node.stats().traffic);
        loop {
            tokio::select! {
                biased;
                Some(update) = events.next() => self.record(&node, update),
                Some(message) = messages.next() => self.record(&node, message),
                Some(call) = calls.next() => self.record(&node, ("answer", call.answer("value"))),
                true = traffic.changed() => self.record(&node, traffic.get()),
                else => return,
            }
        }
    }

    async fn compete(self, node: Gossip) {
        while let Ok(lease) = node.lease("job").acquire().await {
            self.record(&node, ("acquired", lease.term()));
            lease.lost().await;
            self.record(&node, ("lost", lease.loss()));
        }
    }

    /// Uses each protocol from each node, and lets the effects spread.
    async fn work(&self, nodes: &[Gossip]) {
        for node in nodes {
            // These writes tie, so the writer ids decide.
            node.keys().set(Scope::Shared, "winner", node.id().to_string()).unwrap();
            node.keys().set_for(Scope::Own, "brief", "1", 5 * SECOND).unwrap();
            self.record(node, node.topic("news").try_publish("hello"));
        }
        for (node, peer) in nodes.iter().zip(&nodes[1..]) {
            self.record(node, node.call(peer.id(), "get", vec![0; 20_000], SECOND).await);
            self.record(node, node.send_reliable(peer.id(), "entry", SECOND).await);
        }
        sleep(20 * SECOND).await;
        nodes.iter().for_each(|node| self.record(node, node.keys().all()));
    }
}

/// Nodes 1 to 3 are voters, and node 2 has files.
fn configure(network: &Network, number: u8, is_encrypted: bool, folder: &Path) -> Builder {
    let mut builder = node(network, number);
    if is_encrypted {
        builder = builder.key_ring(SealKey::new(Suite::default(), [1; 32]));
    }
    if number <= 3 {
        builder = builder.seat(usize::from(number) - 1, 3);
    }
    if number == 2 {
        builder = builder.snapshot(folder.join("snapshot")).keys_file(folder.join("keys"));
    }
    builder
}

/// Takes five nodes through partitions, restarts and leaves. Odd seeds use encryption.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn run(seed: u64) -> String {
    let folder = tempfile::tempdir().unwrap();
    let network = Network::new(seed);
    let trace = Trace { begin: Instant::now(), lines: Arc::default() };
    let start = |number| trace.start(configure(&network, number, seed % 2 == 1, folder.path()));
    let mut nodes = Vec::new();
    for number in 1..=5 {
        nodes.push(start(number).await);
    }
    converge(&nodes).await;
    trace.work(&nodes).await;

    network.partition([address(1), address(4)]);
    network.partition([address(5)]);
    trace.work(&nodes).await;
    network.heal();
    trace.work(&nodes).await;

    tokio::join!(nodes[1].shutdown(), nodes[3].shutdown());
    nodes[1] = start(2).await;
    nodes[3] = start(4).await;
    trace.work(&nodes).await;
    for node in &nodes {
        node.leave().await;
        trace.record(node, "stopped");
    }
    trace.lines.lock().unwrap().join("\n")
}

#[track_caller]
fn assert_same(seed: u64, one: &str, other: &str) {
    assert_eq!(one.lines().zip(other.lines()).find(|(a, b)| a != b), None, "seed {seed}");
    assert_eq!(one.len(), other.len(), "seed {seed}");
}

#[test]
fn equal_rng_seeds_repeat_a_run_and_others_differ() {
    let mut timings = Vec::new();
    for seed in 0..2 {
        let trace = run(seed);
        for expected in ["Failed", "Isolated", "Message", "answer", "acquired", "lost", "Left"] {
            assert!(trace.contains(expected), "seed {seed} lacks {expected}");
        }
        assert_same(seed, &trace, &run(seed));
        let timing: String = trace.lines().filter_map(|line| line.split(' ').next()).collect();
        assert!(!timings.contains(&timing), "seed {seed}");
        timings.push(timing);
    }
}

#[test]
fn another_process_repeats_the_run() {
    const OUTPUT: &str = "GOSSIP_TEST_TRACE";
    const SEED: u64 = 7;
    let trace = run(SEED);
    if let Some(path) = env::var_os(OUTPUT) {
        return fs::write(path, trace).unwrap();
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut child = Command::new(env::current_exe().unwrap());
    let output =
        child.arg("another_process_repeats_the_run").env(OUTPUT, file.path()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert_same(SEED, &trace, &fs::read_to_string(file).unwrap());
}
