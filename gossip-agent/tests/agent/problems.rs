//! The list of current problems: each appears with its cause, and clears. The tests of disks, isolation, leases and TLS
//! cause further ones.

use std::net::{SocketAddr, UdpSocket};
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use rustix::process::Signal;
use serde_json::json;
use tokio::runtime::Runtime;

use crate::reachability::network::Network;
use crate::running::{
    Agent, LEASE_DURATION, cluster, gossip, host, outcome, wait_for, write_settings,
};

/// Starts an agent whose seed is in a settings file, which `rejoin` rewrites.
fn joiner(seed: &str, arguments: &[&str]) -> Agent {
    let dir = Rc::new(tempfile::tempdir().unwrap());
    let file = write_settings(dir.path(), &format!("join = [{seed:?}]"));
    Agent::start_in(dir, "joiner", &[&["--config", &file], arguments].concat())
}

fn rejoin(agent: &Agent, seed: &Agent) {
    write_settings(agent.dir.path(), &format!("join = [{:?}]", seed.address()));
    assert_eq!(agent.run(&["reload"]).0, 0);
}

#[test]
fn failed_seed_is_named_by_every_command() {
    let silent = UdpSocket::bind((host(), 0)).unwrap();
    let seed = silent.local_addr().unwrap().to_string();
    let agent = joiner(&seed, &["--data-dir=data"]);
    agent.until_problem("seed-failed", &format!("{seed} (no answer in time)"));
    agent.until_problem("not-ready", "no other member is live");
    let (status, text) = agent.run(&["wait", "--timeout", "0"]);
    assert!(status == 1 && text.starts_with("problem    seed-failed: "), "{text}");

    let (status, text) = agent.run(&["publish", "deploy", "v2"]);
    assert!(status == 1 && text.contains(&seed), "{text}");
    let commands: [(&[&str], &str); 4] = [
        (&["kv", "set", "a", "1", "--stale"], "set\n"),
        (&["kv", "get", "a"], "1"),
        (&["kv", "rm", "a", "--json", "--stale"], "{\"done\":true}\n"),
        (&["kv", "ls", "--stale"], "no keys found\n"),
    ];
    for (command, printed) in commands {
        assert_eq!(agent.run(command), (0, printed.into()));
    }

    let seed = Agent::start("seed", &[]);
    rejoin(&agent, &seed);
    agent.until_healthy();
    assert_eq!(agent.run(&["publish", "deploy", "v2"]), (0, "published\n".into()));
    assert_eq!(agent.run(&["wait"]), (0, "the agent is ready\n".into()));
}

#[test]
fn wrong_cluster_or_key_is_a_problem_on_both_sides() {
    let dir = Rc::new(tempfile::tempdir().unwrap());
    let keys = ["right", "wrong"].map(|name| {
        let file = dir.path().join(name);
        std::fs::write(&file, outcome(&mut gossip(&["seal", "generate"])).1).unwrap();
        format!("--key-file={}", file.display())
    });
    let other_key = Agent::start("other-key", &[&keys[1]]);
    let other_name =
        Agent::spawn(dir, "other-name", &mut gossip(&["agent", "--cluster=other", &keys[0]]));
    let seed = Agent::start("seed", &[&keys[0]]);
    let strangers = [other_key, other_name];
    let joiners = strangers.each_ref().map(|stranger| joiner(&stranger.address(), &[&keys[0]]));
    for (agent, stranger) in joiners.iter().zip(&strangers) {
        agent.until_problem("wrong-cluster", &stranger.address());
        stranger.until_problem("packets-rejected", &agent.address());
        rejoin(agent, &seed);
    }
    joiners.iter().chain(&strangers).for_each(Agent::until_healthy);
}

#[test]
fn blocked_udp_is_a_problem_although_tcp_keeps_members_up() {
    let (network, [a, _b, _c]) = Network::start(["a", "b", "c"].map(|it| (it, &[][..])));
    network.drop_if(|_| true);
    a.until_problem("udp-blocked", "responds over TCP, but not to datagrams");
    let (status, text) = a.run(&["wait"]);
    assert!(status == 0 && text.contains("problem    udp-blocked: "), "{text}");
    network.drop_if(|_| false);
    a.until_healthy();
}

#[test]
fn congestion_is_a_problem_until_the_queue_drains() {
    let (network, [a, ..]) = &Network::start(["a", "b", "c", "d"].map(|it| (it, &[][..])));
    network.set_latency(Duration::from_secs(1));
    a.until_problem("congested", "backoff level");
    network.set_latency(Duration::ZERO);
    // Slow acks can hold the backoff for two minutes, and its four levels take another to decay.
    a.until_healthy_within(Duration::from_mins(3));
}

#[test]
fn unreachable_address_is_a_problem_until_its_port_is_forwarded() {
    let seed = Agent::start("seed", &[]);
    let public = UdpSocket::bind((host(), 0)).unwrap();
    let advertised = public.local_addr().unwrap().to_string();
    let agent = joiner(&seed.address(), &["--advertise", &advertised]);
    agent.until_problem("unreachable-address", &advertised);

    let private: SocketAddr = agent.get("/v1/info")["bind"].as_str().unwrap().parse().unwrap();
    let peer: SocketAddr = seed.address().parse().unwrap();
    std::thread::spawn(move || {
        let mut buffer = [0; 2_048];
        while let Ok((len, from)) = public.recv_from(&mut buffer) {
            // Either agent may be gone.
            let _ = public.send_to(&buffer[..len], if from == private { peer } else { private });
        }
    });
    agent.until_healthy();
    seed.until("up", 2);
}

#[test]
fn refused_keys_are_a_problem_until_they_fit() {
    // Without a data directory, the writer would wait for its only peer, which refuses the keys.
    let writer = Agent::start("writer", &["--data-dir=data"]);
    let small = joiner(&writer.address(), &["--keys-max-bytes=50000", "--keys-max-value=30000"]);
    small.until_healthy();
    for key in 0..4 {
        assert_eq!(
            writer.request("PUT", &format!("/v1/kv/{key}"), &"x".repeat(25_000)).status,
            204
        );
    }
    small.until_problem("keys-refused", "`keys.max_bytes`");
    let (status, text) = small.run(&["kv", "export", "-"]);
    assert!(status == 1 && text.contains("has all keys"), "a backup would be incomplete: {text}");
    for key in 1..4 {
        assert_eq!(writer.request("DELETE", &format!("/v1/kv/{key}"), "").status, 204);
    }
    small.until_healthy();
}

#[test]
fn lagging_subscriber_warns_and_counts() {
    let agent = Agent::start("first", &[]);
    let mut updates = agent.follow("GET", "/v1/topics/news", "");
    let message = "x".repeat(500_000);
    let mut published = 0;
    while agent.metric("gossip_dropped_messages_total") < 3 {
        assert_eq!(agent.request("POST", "/v1/topics/news", &message).status, 200);
        published += 1;
        assert!(published < 1_000, "nothing is counted");
    }
    agent.until_problem("data-dropped", "a topic subscriber reads too slowly");
    let received = updates.by_ref().take_while(|update| update["kind"] == "message").count();
    assert_eq!(published - received as u64, agent.metric("gossip_dropped_messages_total"));
    assert!(agent.until_logged("reads too slowly").contains("WARN"));
    agent.until_healthy();
    assert_eq!(agent.log().matches("reads too slowly").count(), 1);
}

#[test]
fn lagging_event_reader_warns_and_counts() {
    let agent = Agent::start("first", &[]);
    let mut events = agent.follow("GET", "/v1/events", "");
    // These exceed the reader's queue and its socket buffers together.
    let key = "k".repeat(255);
    for value in 0..3_000 {
        agent.request("PUT", &format!("/v1/kv/{key}"), &value.to_string());
    }
    events.find(|event| event["kind"] == "lagged").unwrap();
    assert!(agent.metric("gossip_client_events_dropped_total") > 0);
    agent.until_problem("data-dropped", "a client of `/v1/events` is too slow");
    assert!(agent.until_logged("is too slow").contains("WARN"));
}

#[test]
fn queries_that_expire_before_a_slow_handler_warn_and_count() {
    let agent =
        Agent::start("first", &["--handler=query:slow=until test -e go; do sleep 0.1; done"]);
    let question = json!({"name": "slow", "timeout_ms": 500}).to_string();
    // The handler takes four queries at a time.
    let queries = [(); 6].map(|()| agent.follow("POST", "/v1/query", &question));
    for mut answers in queries {
        assert_eq!(answers.next().unwrap()["kind"], "end");
    }
    std::fs::write(agent.dir.path().join("go"), "").unwrap();
    agent.until_problem("data-dropped", "dropped queries because their handler is too slow");
    assert_eq!(agent.metric("gossip_dropped_queries_total"), 2);
    assert!(agent.until_logged("dropped queries").contains("WARN"));
}

#[test]
fn failing_check_is_a_problem() {
    let check = ["--tag=api=1", "--health=api=exec:test -e ok", "--health-interval=100ms"];
    let agent = Agent::start("first", &check);
    agent.until_problem("check-failing", "`api`");
    std::fs::write(agent.dir.path().join("ok"), "").unwrap();
    agent.until_healthy();

    std::fs::remove_file(agent.dir.path().join("ok")).unwrap();
    agent.until_problem("check-failing", "`api`");
    assert_eq!(agent.run(&["tags", "--remove", "api"]).0, 0);
    agent.until_healthy();
}

#[test]
fn loss_of_the_only_peer_is_a_problem_until_it_is_forgotten() {
    let agent = Agent::start("first", &[]);
    let peer = Agent::start("peer", &["--join", &agent.address()]);
    agent.until("up", 2);
    drop(peer);
    agent.until_problem("isolated", "no other member responds");
    assert_eq!(agent.run(&["forget", "peer"]).0, 0);
    wait_for("its end", || (!agent.run(&["info"]).1.contains("isolated")).then_some(()));
}

#[cfg(target_os = "linux")]
#[test]
fn outdated_member_is_a_problem_until_it_is_upgraded() {
    use testkit::forge::{Forge, Record, put_varint};

    // The forged member never responds, and must stay live all the same.
    let agent = Agent::start("first", &["--max-pause=2m", "--connection-evidence=no"]);
    let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = socket.local_addr().unwrap();
    let mut encoded = vec![0, 127, 0, 0, 1];
    put_varint(&mut encoded, address.port().into());
    let forge = Forge::new(&cluster());
    let announce = |epoch, minor_version| {
        let mut record = Record::new(gossip_tokio::NodeId::from_u128(7), 0);
        record.point.epoch = epoch;
        record.versions = [0, minor_version];
        let mut messages = Vec::new();
        record.put_at(&encoded, &mut messages);
        socket
            .send_to(&forge.datagram(forge.short(record.id), &messages), agent.address())
            .unwrap();
    };
    announce(1, 3);
    agent.until_problem("outdated-member", &format!("{address} runs a release older than 0.1.4"));
    let reachability = agent.get("/v1/reachability").to_string();
    assert!(reachability.contains(r#""probing":"older-version""#), "{reachability}");
    announce(2, 3);
    announce(3, 4);
    wait_for("its end", || (!agent.run(&["info"]).1.contains("outdated-member")).then_some(()));
    let (_, members) = agent.run(&["members"]);
    assert!(members.contains(&address.to_string()) && !members.contains("dead"), "{members}");
    agent.until_logged("older than 0.1.4");
    assert_eq!(agent.log().matches("older than 0.1.4").count(), 1);
}

#[test]
fn skewed_clock_is_a_problem_until_its_member_leaves() {
    let agent = Agent::start("first", &[]);
    let runtime = Runtime::new().unwrap();
    let builder = gossip_tokio::bind(format!("{}:0", host())).cluster(cluster()).name("early");
    let builder = builder.wall_clock(SystemTime::now() + Duration::from_mins(10));
    let node = runtime.block_on(builder.seeds([agent.address()]).start()).unwrap();
    agent.until_problem("clock-skew", "s ahead");
    runtime.block_on(node.leave());
    agent.until_healthy();
}

#[cfg(target_os = "linux")]
#[test]
fn too_many_open_files_is_a_problem_until_the_limit_is_raised() {
    use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

    let agent = Agent::start("first", &[]);
    let info = agent.get("/v1/info");
    let pid = Pid::from_raw(info["pid"].as_i64().unwrap() as i32);
    let none = Rlimit { current: Some(0), ..getrlimit(Resource::Nofile) };
    let before = prlimit(pid, Resource::Nofile, none).unwrap();
    let _waiting = std::net::TcpStream::connect(info["address"].as_str().unwrap()).unwrap();
    agent.until_logged("too many open files");
    prlimit(pid, Resource::Nofile, before).unwrap();
    agent.until_problem("out-of-files", "too many open files");
    agent.until_healthy();
}

#[test]
fn rolling_restart_leaves_no_problem() {
    let start = |dir, ordinal: usize, generation: u8, seeds: &[&str]| {
        let seat = format!("--seat={ordinal}/3");
        let options = [&seat, "--lease-duration", LEASE_DURATION, "--data-dir=data"];
        let handler = ["--handler=topic:news=cat"];
        let name = format!("voter-{ordinal}-{generation}");
        Agent::start_in(dir, &name, &[&options[..], &handler, seeds].concat())
    };
    let new_dir = || Rc::new(tempfile::tempdir().unwrap());
    let mut agents = vec![start(new_dir(), 0, 0, &[])];
    let seed = agents[0].address();
    agents.extend([1, 2].map(|ordinal| start(new_dir(), ordinal, 0, &["--join", &seed])));
    agents.iter().for_each(Agent::until_healthy);
    for (ordinal, agent) in agents.iter_mut().enumerate() {
        assert_eq!(agent.run(&["publish", "news", "restarting"]).0, 0);
        let bind = agent.address();
        agent.signal(Signal::TERM);
        agent.wait();
        *agent = start(Rc::clone(&agent.dir), ordinal, 1, &["--join", &seed, "--bind", &bind]);
        assert_eq!(agent.run(&["wait"]).0, 0);
    }
    for agent in &agents {
        // A busy machine may raise the local health score. No other problem may appear, even briefly.
        wait_for("the end of the test's own load", || {
            let problems = agent.get("/v1/info")["problems"].take();
            let mut codes = problems.as_array().unwrap().iter().map(|problem| &problem["code"]);
            assert!(codes.all(|code| code == "degraded"), "{problems}");
            (problems == json!([])).then_some(())
        });
    }
}
