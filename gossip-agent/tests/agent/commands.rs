//! The commands, against real agents.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::{Duration, Instant};

use etherparse::PacketBuilder;
use pcap_file::pcap::{PcapPacket, PcapWriter};
use serde_json::Value;

use crate::running::{Agent, TIMEOUT, gossip};

impl Agent {
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = gossip(arguments);
        command.env("GOSSIP_AGENT", self.socket());
        command
    }

    fn output(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().unwrap()
    }

    /// Runs a command that succeeds, and returns what it prints.
    fn text(&self, arguments: &[&str]) -> String {
        let output = self.output(arguments);
        let fault = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{arguments:?}: {fault}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn json(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.text(&[arguments, &["--json"]].concat())).unwrap()
    }

    /// Runs a command that fails, and returns its exit code and the fault.
    fn run_failing(&self, arguments: &[&str]) -> (i32, String) {
        run_failing(&self.output(arguments))
    }

    /// Begins a command that prints a JSON object per line.
    fn stream(&self, arguments: &[&str]) -> Stream {
        let mut command = self.command(arguments);
        let mut process = command.arg("--json").stdout(Stdio::piped()).spawn().unwrap();
        let output = BufReader::new(process.stdout.take().unwrap());
        let (sender, lines) = channel();
        thread::spawn(move || output.lines().try_for_each(|line| sender.send(line.unwrap())));
        Stream { process, lines }
    }

    /// Waits until this many members are up.
    fn wait_for_members(&self, members: usize) {
        let lists = self.stream(&["members", "--status", "up", "--watch"]);
        lists.until(|list| list["members"].as_array().unwrap().len() == members);
    }
}

/// A command that goes on until it is killed.
struct Stream {
    process: Child,
    lines: Receiver<String>,
}

impl Stream {
    /// Reads lines until one meets the condition, and returns their number.
    fn until(&self, condition: impl Fn(&Value) -> bool) -> usize {
        let end = Instant::now() + TIMEOUT;
        let mut last = String::new();
        for number in 1.. {
            let left = end.saturating_duration_since(Instant::now());
            let Ok(line) = self.lines.recv_timeout(left) else {
                panic!("the last line was {last}")
            };
            let value = serde_json::from_str(&line).unwrap();
            if condition(&value) {
                return number;
            }
            last = line;
        }
        unreachable!("the time ends first")
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn run_failing(output: &Output) -> (i32, String) {
    assert!(output.stdout.is_empty(), "{output:?}");
    let text = String::from_utf8(output.stderr.clone()).unwrap();
    assert_eq!(text.lines().count(), 1, "a fault is one line: {text}");
    (output.status.code().unwrap(), text)
}

#[test]
fn members_are_listed_filtered_and_explained() {
    let alice = Agent::start("alice", &["--tag", "zone=a"]);
    let bob = Agent::start("bob", &["--tag", "zone=b", "--join", &alice.address()]);
    bob.wait_for_members(2);
    alice.wait_for_members(2);
    let table = alice.text(&["members"]);
    assert!(table.contains("alice *") && table.contains("zone=b"), "{table}");
    let found = alice.json(&["members", "--tag", "zone=b", "--name", "bo"]);
    assert_eq!(found["members"].as_array().unwrap().len(), 1);
    assert_eq!(found["members"][0]["name"], "bob");
    assert_eq!(alice.json(&["info"])["members"]["up"], 2);
    let (code, text) = alice.run_failing(&["why", "\u{1b}[2Jcarol"]);
    assert_eq!((code, text.contains("named \\u{1b}[2Jcarol")), (1, true), "{text}");
    assert_eq!(alice.text(&["why", "bob"]), "bob is up: no member suspects it\n");
    let why = alice.json(&["why", "bob"]);
    assert_eq!(why["member"]["name"], "bob");
    assert_eq!((&why["accusers"], &why["suspected_s"]), (&Value::Array(Vec::new()), &0.0.into()));
    assert_eq!(alice.json(&["rtt", "bob"])["members"][0]["name"], "bob");
    assert_eq!(alice.run_failing(&["rtt", "carol"]).0, 1);
    let events = alice.stream(&["events", "--last", "100"]);
    events.until(|event| event["member"]["name"] == "bob");
    let dead = alice.stream(&["members", "--watch", "--status", "failed"]);
    dead.until(|list| list["members"] == Value::Array(Vec::new()));
    alice.text(&["kv", "set", "a", "1"]);
    drop(bob);
    assert_eq!(dead.until(|list| list["members"][0]["name"] == "bob"), 1, "an empty list again");
    assert!(alice.text(&["why", "bob"]).contains("bob is dead"));
    alice.text(&["forget", "bob"]);
}

#[test]
fn keys_and_messages_reach_other_agents() {
    let alice = Agent::start("alice", &[]);
    let bob = Agent::start("bob", &["--join", &alice.address()]);
    bob.wait_for_members(2);
    alice.wait_for_members(2);
    bob.text(&["wait"]);
    let mut changes = bob.stream(&["kv", "watch", "service/"]);
    changes.until(|change| change["change"] == "ready");
    let mut set = alice.command(&["kv", "set", "service/web", "-"]);
    let mut set = set.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    set.stdin.take().unwrap().write_all(b"up\xff").unwrap();
    assert!(set.wait().unwrap().success());
    changes.until(|change| change["key"]["text"] == "service/web");
    assert_eq!(bob.output(&["kv", "get", "service/web"]).stdout, b"up\xff");
    bob.text(&["kv", "rm", "service/web"]);
    assert_eq!(bob.run_failing(&["kv", "get", "service/web"]).0, 1);

    let mut large = alice.command(&["kv", "set", "large", "-"]);
    let mut large = large.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let written = large.stdin.take().unwrap().write_all(&vec![0; 8 << 20]);
    assert!(written.is_err(), "the command stops reading at the limit");
    let (code, text) = run_failing(&large.wait_with_output().unwrap());
    assert_eq!((code, text.contains("larger than the limit")), (1, true), "{text}");

    alice.text(&["kv", "set", "--own", "port", "80"]);
    changes = bob.stream(&["kv", "watch", "port"]);
    changes.until(|change| change["key"]["text"] == "port");
    assert_eq!(bob.text(&["kv", "get", "port", "--own=alice"]), "80");
}

#[test]
fn message_is_empty_by_default() {
    let alice = Agent::start("alice", &[]);
    let messages = alice.stream(&["subscribe", "deploy"]);
    // `subscribe` prints nothing when it is ready, so publish until it receives.
    let begun = Instant::now();
    let message: Value = loop {
        alice.text(&["publish", "deploy"]);
        if let Ok(line) = messages.lines.try_recv() {
            break serde_json::from_str(&line).unwrap();
        }
        assert!(begun.elapsed() < TIMEOUT, "no message arrives");
    };
    assert_eq!(message["payload"]["text"], "");
    alice.text(&["publish", "deploy", ""]);
}

#[test]
fn tag_changes_are_applied_or_refused() {
    let alice = Agent::start("alice", &["--tag", "zone=a"]);
    alice.text(&["tags", "role=db", "--remove", "zone"]);
    let tags = alice.json(&["tags"]);
    assert_eq!((&tags["role"], &tags["zone"]), (&"db".into(), &Value::Null));
    assert_eq!(alice.run_failing(&["tags", "role"]).0, 2);
    alice.text(&["leave"]);
    assert_eq!(alice.run_failing(&["info"]).0, 3);
}

#[test]
fn event_says_which_tags_changed() {
    let alice = Agent::start("alice", &["--tag", "zone=a", "--tag", "port=80"]);
    let bob = Agent::start("bob", &["--join", &alice.address()]);
    bob.wait_for_members(2);
    alice.text(&["tags", "role=db", "port=81", "--remove", "zone"]);
    let text =
        r#"alice changed tag port from "80" to "81", set tag role="db" and removed tag zone"#;
    for agent in [&alice, &bob] {
        let events = agent.stream(&["events", "--last", "100"]);
        events.until(|event| event["text"] == text && event["member"]["tags"]["role"] == "db");
    }
}

#[test]
fn members_are_filtered_by_tag_key_and_by_being_live() {
    let alice = Agent::start("alice", &["--tag", "api="]);
    let bob = Agent::start("bob", &["--tag", "db=1", "--join", &alice.address()]);
    alice.wait_for_members(2);
    let names = |options: &[&str]| -> String {
        let list = alice.json(&[&["members"], options].concat());
        list["members"].as_array().unwrap().iter().map(|it| it["name"].as_str().unwrap()).collect()
    };
    assert_eq!([names(&["--tag", "api"]), names(&["--tag", "db"])], ["alice", "bob"]);
    assert_eq!([names(&["--tag", "db="]), names(&["--tag", "db", "--tag", "api"])], ["", ""]);
    assert_eq!(alice.run_failing(&["members", "--tag", ""]).0, 2);
    assert_eq!(names(&["--status", "live"]), "alicebob");
    bob.text(&["leave"]);
    let left = alice.stream(&["members", "--watch", "--status", "left"]);
    left.until(|list| list["members"][0]["name"] == "bob");
    assert_eq!(names(&["--status", "live"]), "alice");
    assert_eq!(names(&["--status", "live,left"]), "alicebob");
}

#[test]
fn members_with_the_same_name_are_distinguished_by_id() {
    let alice = Agent::start("twin", &[]);
    let other = Agent::start("twin", &["--join", &alice.address()]);
    alice.wait_for_members(2);
    let (code, text) = alice.run_failing(&["kv", "get", "port", "--own=twin"]);
    let id = other.json(&["info"])["id"].as_str().unwrap().to_owned();
    assert!(alice.text(&["members"]).contains(&format!("twin ({}) ", &id[..8])));
    assert!(code == 1 && text.contains(&id[..8]), "{text}");
    let (code, text) = alice.run_failing(&["kv", "get", "port", &format!("--own={}", &id[..8])]);
    assert!(code == 1 && text.contains("no key port"), "{text}");
}

#[test]
fn query_prints_answers_and_a_summary() {
    let alice = Agent::start("alice", &["--handler", "query:greet=echo hello"]);
    let output = alice.output(&["query", "greet"]);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "alice hello\n");
    assert!(String::from_utf8_lossy(&output.stderr).starts_with("1 responded"), "{output:?}");
}

#[test]
fn query_without_handlers_is_refused() {
    let alice = Agent::start("alice", &[]);
    let output = alice.output(&["query", "uptime", "--timeout", "100ms"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).contains("--handler"), "{output:?}");
}

#[test]
fn env_vars_select_the_agent() {
    let alice = Agent::start("alice", &[]);
    let mut info = alice.command(&["info"]);
    let output = info.env("GOSSIP_AGENT", "").env("GOSSIP_SOCKET", alice.socket()).output();
    assert!(output.as_ref().unwrap().status.success(), "{output:?}");
}

#[test]
fn missing_agent_gets_advice_and_its_own_exit_code() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("none.sock");
    let output = gossip(&["members", "--agent"]).arg(&socket).output().unwrap();
    let (code, text) = run_failing(&output);
    assert_eq!(code, 3);
    assert!(text.contains("none.sock") && text.contains("gossip agent"), "{text}");
}

#[test]
fn keys_is_an_alias_of_seal() {
    let alice = Agent::start("alice", &[]);
    let seal = alice.text(&["seal", "list"]);
    assert!(seal.contains("`gossip seal generate`"), "{seal}");
    assert_eq!(alice.text(&["keys", "list"]), seal);
}

#[test]
fn closed_pipe_ends_quietly() {
    let alice = Agent::start("alice", &[]);
    // No event comes, and no message.
    for arguments in [&["man"][..], &["events"], &["subscribe", "deploy"], &["kv", "watch"]] {
        let mut command = alice.command(arguments);
        let mut command = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        drop(command.stdout.take());
        let output = command.wait_with_output().unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{arguments:?}: {output:?}");
    }
}

#[test]
fn join_prints_progress_immediately() {
    let alice = Agent::start("alice", &[]);
    let bob = Agent::start("bob", &[]);
    let output = alice.output(&["join", &bob.address()]);
    let begins = format!("contacting {}; ", bob.address());
    assert!(String::from_utf8_lossy(&output.stderr).starts_with(&begins), "{output:?}");
    assert!(output.status.success());
}

#[test]
fn decode_explains_capture_and_counts_skipped_packets() {
    let mut capture = PcapWriter::new(Vec::new()).unwrap();
    let mut ping = vec![0x10, 1, 2, 3, 4, 5, 6, 7, 8];
    ping.extend([0; 4]); // no message follows the envelope, and the check is not verified
    for payload in [&ping[..], b"something else"] {
        let mut bytes = [0; 100];
        let packet = PacketBuilder::ethernet2([0; 6], [0; 6]).ipv4([10, 0, 0, 1], [10, 0, 0, 2], 9);
        let len = packet.udp(7946, 7947).write_to_slice(&mut bytes, payload).unwrap();
        let packet = PcapPacket::new(Duration::from_secs(1), len as u32, &bytes[..len]).unwrap();
        capture.write_packet(&packet).unwrap();
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), capture.into_inner()).unwrap();
    let decode = |options: &[&str]| {
        let output = gossip(&["decode"]).arg(file.path()).args(options).output();
        let output = output.unwrap();
        assert!(output.status.success(), "{output:?}");
        [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap())
    };
    let [text, account] = decode(&[]);
    let begins =
        "1970-01-01T00:00:01.000000Z  10.0.0.1:7946 > 10.0.0.2:7947\ndatagram of 13 bytes\n";
    assert!(text.starts_with(begins), "{text}");
    let skipped = "packets skipped: 1 UDP, from other clusters or applications\n";
    assert_eq!(account, format!("datagrams decoded: 1\n{skipped}"));
    let [json, _] = decode(&["--json"]);
    assert!(json.ends_with("{\"explained\":1,\"skipped\":{\"foreign\":1}}\n"), "{json}");
}

#[test]
fn members_are_chosen_by_key_and_by_distance() {
    let start = |name, zone: &str, role: &str, seeds: &[&str]| {
        let tags = [format!("zone={zone}"), format!("role={role}")];
        Agent::start(name, &[&["--tag", &tags[0], "--tag", &tags[1]], seeds].concat())
    };
    let a = start("a", "eu/1", "web & more", &[]);
    let others = [("b", "eu/1"), ("c", "us/1"), ("d", "eu/2")]
        .map(|(name, zone)| start(name, zone, "cache=1", &["--join", &a.address()]));
    others.iter().chain([&a]).for_each(|agent| agent.wait_for_members(4));
    let names = |agent: &Agent, arguments: &[&str]| -> String {
        let list = agent.json(arguments);
        list["members"].as_array().unwrap().iter().map(|it| it["name"].as_str().unwrap()).collect()
    };
    assert_eq!(names(&a, &["nearest"]), "abdc");
    assert_eq!(names(&a, &["nearest", "--tag", "role=cache=1", "--count", "2"]), "bd");
    assert_eq!(names(&others[1], &["owners", "a/b?c", "--tag", "role=web & more"]), "a");
    for key in ["1", "2", "3", "4"] {
        let arguments = ["owners", key, "--count", "3", "--apart", "zone", "--weight", "size"];
        let owners = names(&a, &arguments);
        assert!(owners.len() == 3 && owners.contains('c') && owners.contains('d'), "{owners}");
        assert_eq!(names(&others[2], &arguments), owners);
    }
    let begun = Instant::now();
    while !a.output(&["rtt", "c", "d"]).status.success() {
        assert!(begun.elapsed() < TIMEOUT, "{:?}", a.run_failing(&["rtt", "c", "d"]));
    }
    assert!(a.text(&["rtt", "c", "d"]).ends_with("s between c and d\n"));
    assert!(a.run_failing(&["rtt", "c", "e"]).1.contains("no live member is named e"));
    assert_eq!(a.run_failing(&["owners", "1", "--tag", "role=none"]).0, 1);
    let notes = a.output(&["owners", "1", "--apart", "zoen", "--weight", "zone"]).stderr;
    let notes = String::from_utf8(notes).unwrap();
    assert!(notes.contains("the tag `zoen`") && notes.contains("is not a valid weight"), "{notes}");
    assert!(a.run_failing(&["nearest", "--tag", "=cache"]).1.contains("KEY=VALUE"));
}
