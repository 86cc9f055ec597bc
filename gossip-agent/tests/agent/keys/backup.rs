//! `gossip kv export` and `gossip kv import`.

use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixListener;
use std::process::Stdio;

use base64ct::{Base64, Encoding};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::kv;
use crate::running::{Agent, gossip, outcome, wait_for};

/// A file in the first version of the format, which every later release must import.
const STORED: &str = include_str!("../../stored/keys-export-1.json");

const HOUR_MS: u64 = 3_600_000;

fn entry(key: &str, value: &str) -> Value {
    json!({"key": {"text": key}, "value": {"text": value}})
}

fn file_of(keys: &[Value]) -> String {
    json!({"format": "gossip-kv/1", "keys": keys}).to_string()
}

/// Imports a file with this content. Returns the exit status and all that the command printed.
fn import(agent: &Agent, content: impl AsRef<[u8]>) -> (i32, String) {
    let path = agent.dir.path().join("import.json");
    std::fs::write(&path, content).unwrap();
    agent.run(&["kv", "import", path.to_str().unwrap()])
}

/// Returns an agent's keys, with their TTLs rounded up to hours.
fn keys(agent: &Agent) -> Vec<Value> {
    let mut keys: Vec<Value> = serde_json::from_value(agent.get("/v1/kv")).unwrap();
    for ttl in keys.iter_mut().filter_map(|key| key.get_mut("ttl_ms")) {
        *ttl = ttl.as_u64().unwrap().next_multiple_of(HOUR_MS).into();
    }
    keys
}

#[test]
fn ten_thousand_keys_are_restored_into_a_new_cluster() {
    let numbered = |number: u16| {
        let mut key = entry(&format!("key/{number:05}"), &number.to_string());
        if number.is_multiple_of(2) {
            let [high, low] = number.to_be_bytes();
            key["value"] = json!({"base64": Base64::encode_string(&[0xff, high, low])});
        }
        if number.is_multiple_of(3) {
            key["ttl_ms"] = ((1 + u64::from(number)) * HOUR_MS).into();
        }
        key
    };
    let expected: Vec<_> = (0..10_000).map(numbered).collect();
    let old = Agent::start("old", &[]);
    assert_eq!(import(&old, file_of(&expected)).0, 0);
    let path = old.dir.path().join("export.json");
    assert_eq!(kv(&old, &["export", path.to_str().unwrap()]), ["keys exported: 10000\n", ""]);

    let first = Agent::start("first", &[]);
    let second = Agent::start("second", &["--join", &first.address()]);
    assert_eq!(second.run(&["wait"]).0, 0);
    let [result, progress] = kv(&first, &["import", path.to_str().unwrap()]);
    assert_eq!(result, "keys imported: 10000\n");
    assert_eq!(progress.lines().count(), 10, "{progress}");
    assert!(progress.ends_with("imported 9000 of 10000\n"), "{progress}");
    let restored = wait_for("all keys", || Some(keys(&second)).filter(|it| it.len() == 10_000));
    for (restored, expected) in restored.iter().zip(&expected) {
        assert_eq!(restored, expected);
    }
    let newcomer = Agent::start("newcomer", &["--join", &first.address()]);
    assert_eq!(newcomer.run(&["wait"]).0, 0);
    for agent in [first, second, newcomer] {
        assert_eq!(agent.metric("gossip_dropped_events_total"), 0, "a burst of keys is no loss");
    }
}

#[test]
fn export_of_an_overfull_cluster_is_restored_beside_system_keys() {
    let limit = "--keys-max=80";
    let start_with = |name, numbers: std::ops::Range<u8>| {
        let agent = Agent::start(name, &[limit]);
        let entries = Vec::from_iter(numbers.map(|number| entry(&format!("key/{number}"), "")));
        assert_eq!(import(&agent, file_of(&entries)).0, 0);
        agent
    };
    // Two clusters merge, as after a partition, and use up the headroom.
    let old = start_with("old", 0..45);
    let other = start_with("other", 45..90);
    assert_eq!(other.run(&["join", &old.address()]).0, 0);
    wait_for("all keys", || (keys(&old).len() == 90).then_some(()));
    let [file, _] = kv(&old, &["export", "-"]);

    let first = Agent::start("first", &[limit, "--seat", "0/3"]);
    let second = Agent::start("second", &[limit, "--seat", "1/3", "--join", &first.address()]);
    wait_for("both seats", || (keys(&first).len() == 2).then_some(()));
    let (status, text) = import(&first, file);
    assert_eq!(status, 0, "{text}");
    let third = Agent::start("third", &[limit, "--seat", "2/3", "--join", &first.address()]);
    for agent in [&first, &second, &third] {
        wait_for("all keys and seats", || (keys(agent).len() == 93).then_some(()));
        assert_eq!(agent.metric("gossip_keys_usage_percent"), 112);
    }
}

#[test]
fn stored_file_is_imported_however_it_was_saved() {
    let expected = [
        entry("%2F", ""),
        entry(".", "two\r\nlines\0"),
        entry("..", "Zürich"),
        json!({"key": {"text": "a//b"}, "value": {"base64": "/wAB"}, "ttl_ms": 90 * 24 * HOUR_MS}),
        json!({"key": {"base64": "//4="}, "value": {"text": "a binary key"}}),
    ];
    for content in [
        Vec::from(STORED),
        STORED.replace('\n', "\r\n").into(),
        format!("\u{feff}{STORED}").into(),
        format!("\u{feff}{STORED}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        format!("\n{}", STORED.replace('\n', "\n \n")).into(),
    ] {
        let agent = Agent::start("first", &[]);
        assert_eq!(import(&agent, &content).0, 0, "{}", content.escape_ascii());
        assert_eq!(keys(&agent), expected);
    }
}

#[test]
fn export_can_be_piped_into_an_import() {
    let [source, target] = ["source", "target"].map(|name| Agent::start(name, &[]));
    assert_eq!(import(&source, STORED).0, 0);
    // JSON needs six bytes for each of these.
    assert_eq!(source.request("PUT", "/v1/kv/large", &"\0".repeat(1_040_000)).status, 204);

    let mut export = gossip(&["kv", "export", "-", "--json", "--agent"]);
    let mut export = export.arg(source.socket()).stdout(Stdio::piped()).spawn().unwrap();
    let mut import = gossip(&["kv", "import", "-", "--json", "--agent"]);
    let output = import.arg(target.socket()).stdin(export.stdout.take().unwrap()).output().unwrap();
    assert!(export.wait().unwrap().success());
    assert_eq!(output.stdout, b"{\"done\":true}\n", "{output:?}");
    assert!(keys(&target) == keys(&source));
}

#[test]
fn export_has_only_the_shared_keys_with_the_prefix() {
    let agent = Agent::start("first", &[]);
    kv(&agent, &["set", "a&/shared", "1"]);
    kv(&agent, &["set", "a&/own", "2", "--own"]);
    kv(&agent, &["set", "a/other", "3"]);
    let [file, _] = kv(&agent, &["export", "-", "--prefix", "a&/"]);
    let file: Value = serde_json::from_str(&file).unwrap();
    assert_eq!(file.to_string(), file_of(&[entry("a&/shared", "1")]));

    let [empty, _] = kv(&agent, &["export", "-", "--prefix", "none"]);
    assert_eq!(import(&agent, empty), (0, "keys imported: 0\n".into()));
}

#[test]
fn truncated_file_changes_nothing() {
    let agent = Agent::start("first", &[]);
    for (end, _) in STORED.trim_end().match_indices('\n') {
        let (status, text) = import(&agent, &STORED[..=end]);
        assert!(status == 2 && text.contains("it is truncated"), "{status}: {text}");
    }
    assert_eq!(agent.get("/v1/kv"), json!([]));
}

#[test]
fn invalid_file_changes_nothing() {
    let agent = Agent::start("first", &["--keys-max-value=20"]);
    let last_key = |key: &str| STORED.replace(r#""base64": "//4=""#, key).into_bytes();
    let latin1 = STORED.chars().map(|c| c as u8).collect();
    for (content, expected_status, error) in [
        (latin1, 2, "in UTF-8"),
        (br#"{"format": "gossip-kv/2", "keys": 7}"#.into(), 2, "unknown variant `gossip-kv/2`"),
        (br#"{"keys": []}"#.into(), 2, "missing field `format`"),
        (STORED.replace("ttl_ms", "ttl").into(), 2, "at line 35"),
        (STORED.repeat(2).into(), 2, "trailing characters at line 47"),
        (STORED.replace("7776000000", "0").into(), 1, "a ttl_ms of 0"),
        (STORED.replace("/wAB", "/wA?").into(), 1, "invalid base64 that begins with `/wA?`"),
        (STORED.replace("a binary key", &"x".repeat(21)).into(), 1, "`keys.max_value`"),
        (last_key(r#""base64": "Li4=""#), 1, "the key `..` appears twice"),
        (last_key(&format!(r#""text": "{}""#, "z".repeat(256))), 1, "key `zzz"),
        (last_key(r#""text": "\u0000seal""#), 1, "reserved"),
    ] {
        let (status, text) = import(&agent, content);
        assert!(status == expected_status && text.contains(error), "{error}: {status}: {text}");
    }
    let (status, text) = agent.run(&["kv", "import", "/dev/zero"]);
    assert!(status == 2 && text.contains("not a valid export"), "{status}: {text}");
    assert_eq!(agent.get("/v1/kv"), json!([]));
}

#[test]
fn import_beyond_a_limit_changes_nothing() {
    // With the headroom, the second limit is 1,199 bytes.
    let value = "x".repeat(399);
    for (limit, setting) in
        [("--keys-max=2", "`keys.max`"), ("--keys-max-bytes=1066", "`keys.max_bytes`")]
    {
        let agent = Agent::start("first", &[limit]);
        kv(&agent, &["set", "z", &value]);
        let (status, text) = import(&agent, file_of(&[entry("a", &value), entry("b", &value)]));
        assert!(status == 1 && text.contains(setting), "{status}: {text}");
        assert_eq!(keys(&agent), [entry("z", &value)]);
    }
}

#[test]
fn import_needs_room_only_for_its_result() {
    let agent = Agent::start("first", &["--keys-max=3", "--keys-max-bytes=889"]);
    kv(&agent, &["set", "removed", "1"]);
    kv(&agent, &["rm", "removed"]);
    kv(&agent, &["set", "kept", "1"]);
    kv(&agent, &["set", "z", &"x".repeat(800), "--ttl", "1h"]);
    // The first key fits only after the second has shrunk, and then fills the store and its headroom.
    let large = entry("a", &"x".repeat(992));
    for _ in 0..2 {
        let (status, text) = import(&agent, file_of(&[large.clone(), entry("z", "1")]));
        assert_eq!(status, 0, "{text}");
        assert_eq!(keys(&agent), [large.clone(), entry("kept", "1"), entry("z", "1")]);
    }
}

#[test]
fn agent_that_is_not_ready_is_refused() {
    let seed = Agent::start("seed", &[]);
    let address = seed.address();
    seed.signal(Signal::STOP);
    let new = Agent::start("new", &["--join", &address]);
    let path = new.dir.path().join("export.json");
    std::fs::write(&path, STORED).unwrap();
    for command in ["export", "import"] {
        let (status, text) = new.run(&["kv", command, path.to_str().unwrap()]);
        assert!(
            status == 1 && text.contains("the agent is not ready: no other member"),
            "{status}: {text}"
        );
    }
    assert_eq!(new.file("export.json"), STORED);
    assert_eq!(new.get("/v1/kv?stale=true"), json!([]));
}

/// Runs a command on a copy of the stored file, against a mock agent that is ready and otherwise sends one response.
/// Returns the exit status and all that the command printed.
fn run_against_mock(command: &str, body: &'static str) -> (i32, String) {
    let dir = tempfile::tempdir().unwrap();
    let [socket, file] = ["socket", "export.json"].map(|name| dir.path().join(name));
    std::fs::write(&file, STORED).unwrap();
    let listener = UnixListener::bind(&socket).unwrap();
    let info = Agent::start("real", &[]).get("/v1/info").to_string();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = BufReader::new(stream.unwrap());
            let mut request = String::new();
            stream.read_line(&mut request).unwrap();
            let is_probe = request.contains("/v1/ready") || request.contains("/v1/info");
            let body = if is_probe { &info } else { body };
            let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
            stream.get_mut().write_all((head + body).as_bytes()).unwrap();
            // Closing with unread bytes could discard the response.
            std::thread::spawn(move || stream.read_to_end(&mut Vec::new()));
        }
    });
    let outcome = outcome(gossip(&["kv", command]).arg(&file).arg("--agent").arg(socket));
    assert_eq!(std::fs::read_to_string(file).unwrap(), STORED);
    outcome
}

#[test]
fn interrupted_export_keeps_the_previous_file() {
    let key = "data: {\"change\":\"set\",\"key\":{\"text\":\"a\"},\"value\":{\"text\":\"1\"}}\n\n";
    let (status, text) = run_against_mock("export", key);
    assert!(status == 3 && text.contains("closed the connection"), "{status}: {text}");
}

#[test]
fn interrupted_import_says_to_run_it_again() {
    let (status, text) = run_against_mock("import", "data: {\"imported\":0}\n\n");
    assert!(status == 3 && text.contains("safe to run it again"), "{status}: {text}");
}

#[test]
fn export_to_standard_output_keeps_what_a_shell_appends_to() {
    let agent = Agent::start("first", &[]);
    let log = agent.dir.path().join("appended");
    let link = agent.dir.path().join("link");
    std::os::unix::fs::symlink("/dev/stdout", &link).unwrap();
    for path in ["-", "/dev/stdout", "/dev/fd/1", link.to_str().unwrap()] {
        std::fs::write(&log, "earlier\n").unwrap();
        let stdout = std::fs::File::options().append(true).open(&log).unwrap();
        let mut export = gossip(&["kv", "export", path, "--agent"]);
        assert!(export.arg(agent.socket()).stdout(stdout).status().unwrap().success());
        assert!(agent.file("appended").starts_with("earlier\n{"), "{path}");
    }
}
