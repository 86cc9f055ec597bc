//! An agent that reaches none of its peers.

use rustix::process::Signal;
use serde_json::Value;

use crate::running::{Agent, gossip, outcome, wait_for, write_settings};

/// Returns an isolated agent, and its two peers, which are stopped.
fn isolated(arguments: &[&str]) -> (Agent, [Agent; 2]) {
    let survivor = Agent::start("survivor", arguments);
    let peers = ["a", "b"].map(|name| Agent::start(name, &["--join", &survivor.address()]));
    survivor.until("up", 3);
    assert_eq!(survivor.run(&["force-leave", "a"]).0, 1);
    peers.iter().for_each(|peer| peer.signal(Signal::STOP));
    survivor.until_logged("forget them or set an isolation timeout");
    (survivor, peers)
}

fn until_logged_changes(agent: &Agent, change: &str, count: usize) {
    let field = format!("change=\"{change}\"");
    wait_for(&field, || (agent.log().matches(&field).count() == count).then_some(()));
}

#[test]
fn presumed_deaths_are_explained_and_undone() {
    let (survivor, peers) = isolated(&["--isolation-timeout", "1s"]);
    survivor.until("dead", 2);
    until_logged_changes(&survivor, "failed", 2);
    assert_eq!(survivor.get("/v1/members/a/why")["presumed"], true);
    assert!(survivor.run(&["why", "a"]).1.contains("presumed dead"));
    assert!(survivor.run(&["info"]).1.contains("\nstate      isolated"));
    assert_eq!(survivor.get("/v1/ready")["ready"], true);
    survivor.until_problem("isolated", "no other member responds");
    survivor.until_problem("degraded", "local health score");

    peers.iter().for_each(|peer| peer.signal(Signal::CONT));
    survivor.until("up", 3);
    until_logged_changes(&survivor, "up", 4);
    survivor.until_healthy();
}

#[test]
fn isolated_agent_reports_isolation_and_forgets_a_live_peer() {
    let (survivor, peers) = isolated(&[]);
    let output = gossip(&["members", "--agent"]).arg(survivor.socket()).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout).lines().count(), 4);
    assert!(output.stderr.starts_with(b"note: this agent is isolated"));
    let list: Value = serde_json::from_str(&survivor.run(&["members", "--json"]).1).unwrap();
    assert!(list["isolated"] == true && list["backoff_level"] == 0, "{list}");

    let output = gossip(&["force-leave", "a", "--agent"]).arg(survivor.socket()).output().unwrap();
    assert!(output.status.success());
    assert!(output.stdout.starts_with(b"removed a from the cluster\nnote: this agent is isolated"));
    assert!(output.stderr.is_empty());
    assert_eq!(survivor.run(&["force-leave", "survivor"]).0, 1);
    assert_eq!(survivor.get("/v1/members").as_array().unwrap().len(), 2);
    peers.iter().for_each(|peer| peer.signal(Signal::CONT));
    survivor.until("up", 3);
}

#[test]
fn export_fails_as_soon_as_no_peer_responds() {
    let agent = Agent::start("backup", &["--max-pause", "1m"]);
    let peer = Agent::start("peer", &["--join", &agent.address()]);
    let silent = Agent::start("silent", &["--join", &agent.address()]);
    agent.until("up", 3);
    silent.signal(Signal::STOP);
    assert_eq!(agent.get("/v1/rtt?first=true").as_array().unwrap().len(), 1);
    assert_eq!(agent.run(&["kv", "export", "-"]).0, 0);
    peer.signal(Signal::STOP);
    let (status, text) = agent.run(&["kv", "export", "-"]);
    assert!(status == 1 && text.contains("no other member responds"), "{text}");
    assert_eq!(agent.run(&["kv", "export", "-", "--stale"]).0, 0);
}

#[test]
fn why_names_the_outcome_of_the_connection() {
    let observer = Agent::start("observer", &["--max-pause", "1m"]);
    let peer = Agent::start("peer", &["--join", &observer.address()]);
    observer.until("up", 2);
    let why = || observer.request("GET", "/v1/members/peer/why", "").json();
    peer.signal(Signal::STOP);
    wait_for("the acceptance", || (why()["connection"] == "accepted").then_some(()));
    assert_eq!(why()["presumed"], false);
    assert!(observer.run(&["why", "peer"]).1.contains("connection accepted"));
}

#[test]
fn detector_settings_are_checked_and_need_a_restart() {
    let mut check = gossip(&["agent", "--check", "--bind", "127.0.0.1:0"]);
    check.env("GOSSIP_ISOLATION_TIMEOUT", "45s").env("GOSSIP_CONNECTION_EVIDENCE", "no");
    let (_, text) = outcome(&mut check);
    assert!(text.contains("\nisolation-timeout 45s\nconnection-evidence no\n"), "{text}");
    let (code, text) = outcome(check.args(["--isolation-timeout", "0"]));
    let timeout = text.lines().find(|line| line.starts_with("isolation-timeout"));
    assert!(code == 0 && timeout.is_none_or(|line| !line.ends_with('s')), "{text}");

    let dir = tempfile::tempdir().unwrap();
    let agent = Agent::start("first", &["--config", &write_settings(dir.path(), "# none")]);
    write_settings(dir.path(), "isolation-timeout = \"9s\"\nconnection-evidence = false");
    let (_, text) = agent.run(&["reload"]);
    assert!(text.contains("`isolation-timeout` needs a restart"), "{text}");
    assert!(text.contains("`connection-evidence` needs a restart"), "{text}");
}
