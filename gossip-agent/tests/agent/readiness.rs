//! Requests to an agent that has not joined, `gossip bootstrap`, and defaults.

use std::net::UdpSocket;
use std::os::unix::net::UnixStream;
use std::{fs, thread};

use crate::running::{Agent, request};

/// Starts an agent whose only seed is a socket that never responds.
fn waiting_agent() -> (Agent, UdpSocket) {
    let seed = UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = seed.local_addr().unwrap().to_string();
    (Agent::start("new", &["--join", &address, "--profile", "local"]), seed)
}

#[test]
fn absence_is_no_answer_until_the_agent_has_joined() {
    let (agent, seed) = waiting_agent();
    let address = seed.local_addr().unwrap().to_string();
    let requests = [
        ("GET", "/v1/kv"),
        ("GET", "/v1/kv/a"),
        ("PUT", "/v1/kv/a"),
        ("DELETE", "/v1/kv/a"),
        ("GET", "/v1/kv-watch"),
        ("POST", "/v1/kv-import"),
        ("GET", "/v1/members?owners=a"),
        ("GET", "/v1/targets?tag=a"),
        ("POST", "/v1/topics/a"),
        ("POST", "/v1/topics/a?stale=true"),
        ("POST", "/v1/query"),
        ("GET", "/v1/rtt"),
        ("GET", "/v1/reachability"),
        ("GET", "/v1/members/web/why"),
        ("GET", "/v1/members/web/spread"),
        ("DELETE", "/v1/members/web"),
    ];
    thread::scope(|scope| {
        for (method, path) in requests {
            let (stream, address) = (UnixStream::connect(agent.socket()).unwrap(), &address);
            scope.spawn(move || {
                let answer = request(stream, method, path, "", "");
                let error = answer.json()["error"].as_str().unwrap().to_owned();
                let is_explained = error.contains(address) && error.contains("gossip bootstrap");
                assert!(answer.status == 503 && is_explained, "{method} {path}: {answer:?}");
            });
        }
        let (status, text) = agent.run(&["kv", "export", "-"]);
        assert!(status == 1 && text.contains("--stale"), "{text}");
    });
}

#[test]
fn stale_requests_and_own_or_present_keys_need_no_wait() {
    let (agent, _seed) = waiting_agent();
    assert_eq!(agent.run(&["kv", "set", "--own", "port", "80"]).0, 0);
    assert_eq!(agent.run(&["kv", "get", "port", "--own=new"]), (0, "80".into()));
    assert_eq!(agent.request("GET", "/v1/kv/none?owner=", "").status, 404);
    assert_eq!(agent.request("GET", "/v1/kv/none?stale=true", "").status, 404);
    assert_eq!(agent.request("GET", "/v1/kv?stale=yes", "").status, 400);
    assert_eq!(agent.get("/v1/kv?prefix=p&stale=true&limit=5").as_array().unwrap().len(), 1);
    for command in [&["kv", "export", "-", "--stale"][..], &["owners", "a", "--stale"]] {
        assert_eq!(agent.run(command).0, 0, "{command:?}");
    }
    let (status, text) = agent.run(&["members"]);
    assert!(status == 0 && text.contains("note: no other member is live"), "{text}");
}

#[test]
fn stale_export_warns_and_does_not_empty_a_backup() {
    let (agent, _seed) = waiting_agent();
    let folder = tempfile::tempdir().unwrap();
    let backup = folder.path().join("keys.json");
    let export = || agent.run(&["kv", "export", backup.to_str().unwrap(), "--stale"]);
    let (status, text) = export();
    assert!(status == 0 && text.contains("keys may be missing"), "{text}");
    fs::write(&backup, "earlier").unwrap();
    assert_eq!(export().0, 1);
    assert_eq!(fs::read_to_string(&backup).unwrap(), "earlier");
}

#[test]
fn bootstrap_makes_a_working_cluster_of_one() {
    let (agent, _seed) = waiting_agent();
    for text in ["the agent is in a cluster now", "the agent was in a cluster already"] {
        let (status, output) = agent.run(&["bootstrap"]);
        assert_eq!((status, output.trim()), (0, text));
    }
    assert_eq!(agent.run(&["wait", "--timeout", "0"]).0, 0);
    assert_eq!(agent.run(&["kv", "set", "a", "1"]).0, 0);
}

#[test]
fn failed_join_leaves_the_agent_ready() {
    let seed = UdpSocket::bind("127.0.0.1:0").unwrap();
    let agent = Agent::start("single", &["--profile", "local"]);
    assert_eq!(agent.run(&["join", &seed.local_addr().unwrap().to_string()]).0, 1);
    assert_eq!(agent.run(&["wait", "--timeout", "0"]).0, 0);
}

#[test]
fn default_of_a_separate_cluster_loses_to_an_earlier_write() {
    let [old, new] = ["old", "new"].map(|name| Agent::start(name, &[]));
    assert_eq!(old.run(&["kv", "set", "limit", "500"]).0, 0);
    for (key, value) in [("limit", "10"), ("mode", "safe"), ("mode", "ignored")] {
        assert_eq!(new.run(&["kv", "set", "--default", key, value]).0, 0);
    }
    assert_eq!(new.run(&["join", &old.address()]).0, 0);
    assert_eq!(new.run(&["wait"]).0, 0);
    let values = ["limit", "mode"].map(|key| new.run(&["kv", "get", key]).1);
    assert_eq!(values, ["500", "safe"]);
    assert_eq!(new.request("PUT", "/v1/kv/a?default=true&ttl_ms=5", "").status, 400);
}
