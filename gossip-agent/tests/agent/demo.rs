//! The demonstration, without a terminal.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, ChildStdout, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde_json::Value;

use crate::running::gossip;

/// Waits until no other demo runs. All have one cluster name, so a reused port would merge them.
fn take_turn() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Starts the demonstration with its page at a free port, and returns its output.
fn start() -> (Child, BufReader<ChildStdout>) {
    let mut demo = gossip(&["demo", "--http", "127.0.0.1:0"]);
    let mut demo = demo.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let output = BufReader::new(demo.stdout.take().unwrap());
    (demo, output)
}

#[test]
fn demo_prints_its_times() {
    let _turn = take_turn();
    let output = gossip(&["demo", "--json"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let times: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(times["agents"], 5);
    for step in ["meet_s", "failure_noticed_s", "returned_s"] {
        assert!(times[step].as_f64().is_some_and(|time| time > 0.0), "{step}: {times}");
    }
}

#[test]
fn printed_env_var_points_commands_at_the_demo() {
    let _turn = take_turn();
    let (mut demo, output) = start();
    let mut lines = output.lines().map(Result::unwrap);
    let agent = lines
        .find_map(|line| Some(line.trim().strip_prefix("export GOSSIP_AGENT=")?.to_owned()))
        .expect("the variable");
    lines.find(|line| line.contains("formed a cluster")).expect("a cluster");
    let ask = |command| gossip(&[command]).env("GOSSIP_AGENT", &agent).output().unwrap();
    let members = String::from_utf8(ask("members").stdout).unwrap();
    assert!(members.contains("anna") && members.contains("elif"), "{members}");

    // It ends with its first agent, and says so.
    let left = ask("leave");
    assert!(left.status.success(), "{left:?}");
    let mut error = String::new();
    demo.stderr.take().unwrap().read_to_string(&mut error).unwrap();
    assert!(error.contains("anna has left"), "{error}");
    assert_eq!(demo.wait().unwrap().code(), Some(1));
}

#[test]
fn demo_ends_quietly_when_nobody_reads() {
    let _turn = take_turn();
    let (demo, output) = start();
    drop(output);
    let output = demo.wait_with_output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
}
