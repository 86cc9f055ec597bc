//! A successful change of a shared key survives a crash.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::mpsc;
use std::thread;

use rustix::process::Signal;

use crate::running::{Agent, TIMEOUT, gossip, outcome};

const CLIENTS: usize = 4;

/// The size of a value. About every thirtieth write then begins a checkpoint.
const VALUE_LEN: usize = 40_000;

fn start(data: &Path) -> Agent {
    Agent::start("anna", &["--data-dir", data.to_str().unwrap()])
}

/// Returns the value of a key after its change with this number. Every third change is a removal.
fn value(change: usize) -> Option<String> {
    (!change.is_multiple_of(3)).then(|| format!("{change:0VALUE_LEN$}"))
}

/// Makes a change, and returns whether the agent has acknowledged it before it died.
fn is_acknowledged(socket: &Path, key: usize, change: usize) -> bool {
    let method = if value(change).is_some() { "PUT" } else { "DELETE" };
    let body = value(change).unwrap_or_default();
    let head = format!(
        "{method} /v1/kv/{key} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}",
        body.len()
    );
    let mut status = [0; 12];
    let answered = UnixStream::connect(socket).and_then(|mut stream| {
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes())?;
        stream.read_exact(&mut status)
    });
    assert!(answered.is_err() || &status == b"HTTP/1.1 204", "{}", status.escape_ascii());
    answered.is_ok()
}

/// Kills an agent repeatedly while clients write, each to its own key. Returns how many kills hit a checkpoint.
fn kill_during_writes(kills: usize) -> usize {
    let data = tempfile::tempdir().unwrap();
    // The number of each client's last acknowledged change.
    let mut changes = [0; CLIENTS];
    let mut interrupted_checkpoints = 0;
    for kill in 0..=kills {
        let mut agent = start(data.path());
        assert!(!data.path().join("keys.unused").exists(), "{}", agent.log());
        for (key, change) in changes.iter_mut().enumerate() {
            let found = agent.request("GET", &format!("/v1/kv/{key}"), "").json();
            let found = found["value"]["text"].as_str().map(String::from);
            // The change that was in progress may have taken effect.
            *change += usize::from(found == value(*change + 1));
            assert!(found == value(*change), "kill {kill} has lost change {change} of key {key}");
        }
        let socket = &agent.socket();
        let (acknowledge, acknowledged) = mpsc::channel();
        thread::scope(|scope| {
            for (key, change) in changes.iter_mut().enumerate() {
                let acknowledge = acknowledge.clone();
                scope.spawn(move || {
                    while is_acknowledged(socket, key, *change + 1) {
                        *change += 1;
                        acknowledge.send(()).unwrap();
                    }
                });
            }
            let is_in_checkpoint = || data.path().join("keys.new").exists();
            // Every other kill waits for a checkpoint, and the rest fall after a varying number of writes.
            let count = if kill % 2 == 0 { 1 + kill * 7 % 50 } else { 200 };
            let is_live = (0..count)
                .take_while(|_| !is_in_checkpoint())
                .all(|_| acknowledged.recv_timeout(TIMEOUT).is_ok());
            agent.signal(Signal::KILL);
            agent.wait();
            assert!(is_live, "{}", agent.log());
            interrupted_checkpoints += usize::from(is_in_checkpoint());
        });
    }
    interrupted_checkpoints
}

#[test]
fn acknowledged_changes_survive_kills() {
    kill_during_writes(10);
}

#[test]
#[ignore = "takes minutes"]
fn acknowledged_changes_survive_500_kills() {
    let interrupted_checkpoints = kill_during_writes(500);
    println!("{interrupted_checkpoints} kills interrupted a checkpoint");
    assert!(interrupted_checkpoints >= 25);
}

#[test]
fn ephemeral_agent_acknowledges_what_a_peer_has_and_reports_a_loss_at_leave() {
    let anna = Agent::start("anna", &[]);
    let mut ben = Agent::start("ben", &["--join", &anna.address()]);
    assert_eq!(ben.run(&["wait"]).0, 0);
    assert_eq!(anna.request("PUT", "/v1/kv/order", "paid").status, 204);
    assert_eq!(ben.get("/v1/kv/order")["value"]["text"], "paid");
    assert_eq!(anna.run(&["leave"]).0, 0, "the peer has the keys");

    let (code, text) = ben.run(&["leave"]);
    assert!(code == 1 && text.contains("shared keys may be lost"), "{text}");
    ben.wait();
}

#[test]
fn lone_ephemeral_agent_loses_nothing_by_a_removal() {
    let mut agent = Agent::start("anna", &[]);
    for command in [&["kv", "set", "a", "1"][..], &["kv", "rm", "a"], &["leave"]] {
        assert_eq!(agent.run(command).0, 0, "{command:?}");
    }
    agent.wait();
}

#[test]
fn data_directory_of_another_cluster_fails_the_start_and_stays() {
    let data = tempfile::tempdir().unwrap();
    let mut agent = start(data.path());
    assert_eq!(agent.run(&["kv", "set", "order", "paid"]).0, 0);
    assert_eq!(agent.run(&["leave"]).0, 0, "the disk has the keys");
    agent.wait();
    let files = || ["keys", "snapshot"].map(|name| std::fs::read(data.path().join(name)).unwrap());
    let before = files();

    for check in [&[][..], &["--check"]] {
        let mut command =
            gossip(&["agent", "--cluster", "other", "--bind", "127.0.0.1:0", "--socket"]);
        command.arg(agent.socket()).arg("--data-dir").arg(data.path()).args(check);
        let (code, text) = outcome(&mut command);
        assert!(code == 2 && text.contains("belongs to the cluster \"test-"), "{text}");
    }
    assert_eq!(files(), before);
}
