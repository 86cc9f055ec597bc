//! Replicated keys: the status of their owners, their TTLs, and conditional writes.

mod backup;

use serde_json::{Value, json};

use crate::running::{Agent, gossip, http, wait_for};

/// Runs a `gossip kv` command that succeeds. Returns its standard output and its standard error.
fn kv(agent: &Agent, arguments: &[&str]) -> [String; 2] {
    let output = gossip(&["kv"]).args(arguments).env("GOSSIP_AGENT", agent.socket()).output();
    let output = output.unwrap();
    assert!(output.status.success(), "{output:?}");
    [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
}

/// Returns a key as the list, its own route and a new watch show it. It must be the only key with its prefix.
fn views(agent: &Agent, key: &str, query: &str) -> [Value; 3] {
    [
        agent.get(&format!("/v1/kv?prefix={key}"))[0].take(),
        agent.get(&format!("/v1/kv/{key}{query}")),
        agent.follow("GET", &format!("/v1/kv-watch?prefix={key}"), "").next().unwrap(),
    ]
}

#[test]
fn key_of_dead_owner_is_marked() {
    let reader = Agent::start("reader", &[]);
    let server = Agent::start("server", &["--join", &reader.address()]);
    kv(&server, &["set", "--own", "db", "port 5432"]);
    wait_for("the key", || (reader.get("/v1/kv") != json!([])).then_some(()));
    let statuses = || views(&reader, "db", "?owner=server").map(|key| key["owner_status"].clone());
    assert_eq!(statuses(), ["up"; 3]);
    assert_eq!(kv(&reader, &["ls"])[0], "KEY  OWNER   VALUE\ndb   server  port 5432\n");
    assert_eq!(kv(&reader, &["get", "db", "--own=server"]), ["port 5432", ""]);

    drop(server);
    reader.until("dead", 1);
    assert_eq!(statuses(), ["dead"; 3]);
    let table = "KEY  OWNER         VALUE\ndb   server(dead)  port 5432\n";
    assert_eq!(kv(&reader, &["ls"])[0], table);
    let note = "note: the owner of this key, server, is not live: its status is dead\n";
    assert_eq!(kv(&reader, &["get", "db", "--own=server"]), ["port 5432", note]);
}

#[test]
fn key_shows_its_remaining_ttl() {
    let agent = Agent::start("first", &[]);
    for (scope, query) in [(&["--own"][..], "?owner="), (&[], "")] {
        kv(&agent, &[&["set", "a", "1", "--ttl", "1h"], scope].concat());
        let ttls = || views(&agent, "a", query).map(|key| key["ttl_ms"].as_u64());
        let before = ttls().map(Option::unwrap);
        assert!(before.iter().all(|ttl| (3_000_000..=3_600_000).contains(ttl)), "{before:?}");
        wait_for("a shorter TTL", || (ttls()[0].unwrap() < before[0]).then_some(()));
        let table = &kv(&agent, &["ls"])[0];
        let columns: Vec<_> = table.lines().map(|line| line.split_whitespace().count()).collect();
        assert_eq!(columns, [3, 3], "scripts get no further column: {table}");

        kv(&agent, &[&["set", "a", "2"], scope].concat());
        assert_eq!(ttls(), [None; 3]);
        kv(&agent, &[&["rm", "a"], scope].concat());
    }
}

#[test]
fn conditional_write_is_refused() {
    let agent = Agent::start("first", &["--http", "127.0.0.1:0", "--insecure"]);
    kv(&agent, &["set", "a", "1"]);
    let date = "If-Unmodified-Since: Thu, 01 Jan 1970 00:00:00 GMT";
    for header in ["If-None-Match: *", "If-Match: \"7\"", date] {
        let headers = format!("{header}\r\n");
        for method in ["PUT", "DELETE"] {
            let answer = http(&agent.http(), method, "/v1/kv/a", &headers);
            assert_eq!(answer.status, 400, "{method} with {header}");
            assert!(answer.body.contains("conditional writes are not supported"), "{answer:?}");
        }
        let read = http(&agent.http(), "GET", "/v1/kv/a", &headers);
        assert_eq!(read.json(), json!({"key": {"text": "a"}, "value": {"text": "1"}}));
    }
}

#[test]
fn json_output_escapes_terminal_controls() {
    let agent = Agent::start("first", &[]);
    let value = "a\u{9b}b\u{202e}";
    assert_eq!(agent.run(&["kv", "set", "key", value]).0, 0);
    for command in [["kv", "get", "key", "--json"].as_slice(), &["kv", "export", "-"]] {
        let (_, output) = agent.run(command);
        assert!(output.contains(r"a\u009bb\u202e"), "{output:?}");
    }
}
