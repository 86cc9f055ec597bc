//! `gossip reachability` and `gossip rtt`, over links that lose datagrams and with members that are no agents.

pub(crate) mod network;

use gossip_tokio::Gossip;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::running::{Agent, cluster, gossip, host, outcome};
use network::Network;

/// Runs a command against an agent, and returns its exit status and all that it printed.
fn run(agent: &Agent, arguments: &[&str]) -> (i32, String) {
    outcome(gossip(arguments).arg("--agent").arg(agent.socket()))
}

/// Returns one field of each member in the answer of the API.
fn column(reaches: &Value, field: &str) -> Value {
    reaches.as_array().unwrap().iter().map(|reach| reach[field].clone()).collect()
}

/// Starts a node of the library that joins an agent.
fn library_node(runtime: &Runtime, name: &str, seed: &Agent) -> Gossip {
    let builder = gossip_tokio::bind(format!("{}:0", host())).cluster(cluster()).name(name);
    runtime.block_on(builder.seeds([seed.address()]).start()).unwrap()
}

#[test]
fn link_without_udp_is_missing_although_relays_and_tcp_work() {
    let (network, [a, _b, _c, _d]) = Network::start(["a", "b", "c", "d"].map(|it| (it, &[][..])));
    assert_eq!(run(&a, &["reachability"]), (0, "all 4 live members reach each other\n".into()));
    network.drop_if(|datagram| datagram.is_between("b", "c"));
    let expected = "b has no link to c\n5 of 6 links work\nerror: 1 link is missing\n";
    assert_eq!(run(&a, &["reachability"]), (1, expected.into()));
    let (status, text) = run(&a, &["reachability", "--json"]);
    let printed: Value = serde_json::from_str(text.lines().next().unwrap()).unwrap();
    let unreachable = column(&printed["members"], "unreachable");
    assert_eq!((status, unreachable), (1, json!([[], ["c"], ["b"], []])));
}

#[test]
fn agent_that_is_cut_off_reaches_nobody() {
    let (network, [a, b, _c]) = Network::start(["a", "b", "c"].map(|it| (it, &[][..])));
    network.drop_if(|datagram| datagram.from == "a" || datagram.to == "a");
    // Both ask at once, before either side marks the other as dead.
    let mut at_b = gossip(&["reachability", "--agent"]);
    at_b.arg(b.socket());
    let at_b = std::thread::spawn(move || outcome(&mut at_b));
    let reaches = a.get("/v1/reachability");
    let expected = "a has no link to b and c\n1 of 3 links works\nerror: 2 links are missing\n";
    assert_eq!(at_b.join().unwrap(), (1, expected.into()));
    assert_eq!(reaches[0]["unreachable"], json!(["b", "c"]));
    assert_eq!(column(&reaches, "probing"), json!(["done", "no-report", "no-report"]));
}

#[test]
fn last_live_member_does_not_report_full_reachability() {
    let a = Agent::start("a", &[]);
    assert_eq!(run(&a, &["reachability"]), (0, "there is no other live member\n".into()));
    let b = Agent::start("b", &["--join", &a.address()]);
    a.until("up", 2);
    drop(b);
    a.until("dead", 1);
    let (status, text) = run(&a, &["reachability"]);
    assert!(status == 1 && text.starts_with("a has no link to b\n"), "{text}");
}

#[test]
fn black_hole_just_below_the_budget_is_seen_in_one_direction() {
    let key = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&key, outcome(&mut gossip(&["seal", "generate"])).1).unwrap();
    let encrypted = ["--key-file", key.path().to_str().unwrap()];
    // Without encryption, 40 bytes of the budget stay unused.
    for (options, largest) in [(&[][..], 1_160), (&encrypted[..], 1_200)] {
        let (network, [a, _b, _c]) = Network::start(["a", "b", "c"].map(|it| (it, options)));
        network.drop_if(move |it| (it.from, it.to) == ("c", "b") && it.len > largest - 3);
        let expected = "b loses full-size datagrams to or from c\n2 of 3 links work\n";
        let (status, text) = run(&a, &["reachability"]);
        assert!(status == 1 && text.starts_with(expected), "{text}");
        assert!(text.contains("`datagram-budget`"), "{text}");
    }
}

#[test]
fn each_agent_is_probed_at_its_own_budget() {
    let budget = |bytes| ["--datagram-budget", bytes];
    let (small, large) = (budget("400"), budget("9000"));
    let (network, [a, _b, _c]) = Network::start([("a", &small), ("b", &small), ("c", &large)]);
    assert_eq!(run(&a, &["reachability"]).0, 0);
    network.drop_if(|datagram| datagram.len > 1_500);
    let (_, text) = run(&a, &["reachability"]);
    assert!(text.starts_with("c loses full-size datagrams to or from a and b\n1 of 3"), "{text}");
}

#[test]
fn packet_loss_is_not_a_missing_link() {
    let (network, [a, _b, _c]) = Network::start(["a", "b", "c"].map(|it| (it, &[][..])));
    let mut sent = std::collections::HashMap::new();
    network.drop_if(move |datagram| {
        let count = sent.entry((datagram.from, datagram.to, datagram.len > 1_000)).or_insert(0);
        *count += 1;
        *count <= 3
    });
    assert_eq!(run(&a, &["reachability"]), (0, "all 3 live members reach each other\n".into()));
}

#[test]
fn concurrent_requests_share_a_run() {
    let (network, [a, b, _c]) = Network::start(["a", "b", "c"].map(|it| (it, &[][..])));
    // Each run then lasts for the timeout of a probe, so the reports of six in a row would come too late.
    network.drop_if(|datagram| datagram.len > 1_000);
    let commands = [&a, &b].repeat(3).into_iter().map(|agent| {
        let mut command = gossip(&["reachability", "--agent"]);
        command.arg(agent.socket());
        std::thread::spawn(move || outcome(&mut command))
    });
    for command in commands.collect::<Vec<_>>() {
        let (_, text) = command.join().unwrap();
        assert!(text.contains("from c\n0 of 3 links work\n"), "{text}");
    }
}

#[test]
fn links_over_streams_are_probed() {
    let a = Agent::start("a", &["--tcp", "--datagram-budget", "400"]);
    let b = Agent::start("b", &["--tcp", "--join", &a.address()]);
    a.until("up", 2);
    assert_eq!(run(&b, &["reachability"]), (0, "all 2 live members reach each other\n".into()));
}

#[test]
fn library_node_is_probed_and_does_not_probe() {
    let (runtime, agent) = (Runtime::new().unwrap(), Agent::start("agent", &[]));
    let _first = library_node(&runtime, "first", &agent);
    agent.until("up", 2);
    assert!(agent.get("/v1/rtt")[0]["rtt_ms"].is_f64());
    let expected = "first did not probe (not an agent)\nall 2 live members reach each other\n";
    assert_eq!(run(&agent, &["reachability"]), (0, expected.into()));
    assert_eq!(column(&agent.get("/v1/reachability"), "answered"), json!([true, true]));
    let _second = library_node(&runtime, "second", &agent);
    agent.until("up", 3);
    let expected =
        "first and second did not probe (not an agent)\n2 of 3 links work, 1 not probed\n";
    assert_eq!(run(&agent, &["reachability"]), (0, expected.into()));
}

/// Agents of two releases must agree on these names.
#[test]
fn agent_responds_to_diagnostic_queries() {
    let (runtime, agent) = (Runtime::new().unwrap(), Agent::start("agent", &[]));
    let node = library_node(&runtime, "node", &agent);
    agent.until("up", 2);
    runtime.block_on(node.until(|node| node.live_peer_count() == 1));
    for topic in ["gossip-agent/ping", "gossip-agent/lost"] {
        let mut answers = node.query(topic).random(1).ask().unwrap();
        assert_eq!(runtime.block_on(answers.next()).unwrap().1, b"");
    }
}
