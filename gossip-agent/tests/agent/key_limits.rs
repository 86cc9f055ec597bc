//! The settings for the limits of the key-value store.

use std::rc::Rc;

use rustix::process::Signal;

use crate::running::{Agent, gossip, outcome, write_settings};

#[test]
fn key_limits_are_checked() {
    let mut check = gossip(&["agent", "--check", "--bind", "127.0.0.1:0"]);
    let (_, text) = outcome(check.env("GOSSIP_KEYS_MAX_PER_MEMBER", "8192"));
    assert!(text.contains("\nkeys-max-per-member 8192\n"), "{text}");
    let (code, text) = outcome(check.args(["--keys-max-per-member", "0"]));
    let error = "invalid `keys-max-per-member`: 0 is out of range; expected 1 to 1048576";
    assert!(code == 2 && text.contains(error), "{text}");
}

#[test]
fn key_limit_applies_until_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_settings(dir.path(), "keys-max-per-member = 1");
    let agent = Agent::start("first", &["--config", &file]);
    assert_eq!(agent.run(&["kv", "set", "a", "1", "--own"]).0, 0);
    write_settings(dir.path(), "keys-max-per-member = 2");
    let (_, text) = agent.run(&["reload"]);
    assert!(text.contains("`keys-max-per-member` needs a restart"), "{text}");
    let (_, text) = agent.run(&["kv", "set", "b", "1", "--own"]);
    assert!(text.contains("key limit reached"), "{text}");
}

fn set_keys(agent: &Agent, count: usize, len: usize) {
    for key in 0..count {
        assert_eq!(agent.request("PUT", &format!("/v1/kv/{key}"), &"x".repeat(len)).status, 204);
    }
}

fn key_count(agent: &Agent) -> usize {
    agent.get("/v1/kv").as_array().unwrap().len()
}

fn restart(mut agent: Agent, name: &str, arguments: &[&str]) -> Agent {
    agent.signal(Signal::TERM);
    agent.wait();
    Agent::start_in(Rc::clone(&agent.dir), name, &[&["--data-dir", "data"], arguments].concat())
}

#[test]
fn keys_return_when_a_lowered_limit_is_raised() {
    for (len, limits, setting) in [
        (1, &["--keys-max=50"][..], "`keys.max`"),
        (1, &["--keys-max=0"], "`keys.max`"),
        (20_000, &["--keys-max=10", "--keys-max-bytes=50000"], "`keys.max_bytes`"),
    ] {
        let mut agent = Agent::start("first", &["--data-dir", "data"]);
        set_keys(&agent, 100, len);
        for name in ["lowered", "still-lowered"] {
            agent = restart(agent, name, limits);
            let log = agent.log();
            assert!(log.contains(setting) && !log.contains("damaged"), "{log}");
            agent.until_problem("keys-refused", setting);
            assert_eq!(agent.run(&["kv", "export", "-"]).0, 1, "a backup would be incomplete");
        }
        assert_eq!(key_count(&restart(agent, "raised", &[])), 100, "{limits:?}");
    }
}

#[test]
fn discarding_the_overflow_ends_the_problem() {
    let agent = Agent::start("first", &["--data-dir", "data"]);
    set_keys(&agent, 100, 1);
    let agent = restart(agent, "lowered", &["--keys-max=50"]);
    agent.until_problem("keys-refused", "delete `keys.overflow*`, and restart");
    std::fs::remove_file(agent.dir.path().join("data/keys.overflow")).unwrap();
    restart(agent, "discarded", &["--keys-max=50"]).until_healthy();
}

#[test]
fn agent_with_a_lowered_limit_warns_and_removes_no_keys_from_the_cluster() {
    let agent = Agent::start("first", &["--data-dir", "data"]);
    set_keys(&agent, 100, 1);
    let peers = ["second", "third"].map(|name| Agent::start(name, &["--join", &agent.address()]));
    assert!(peers.iter().all(|peer| peer.run(&["wait"]).0 == 0));
    let seed = peers[0].address();

    let agent = restart(agent, "lowered", &["--keys-max=50", "--join", &seed]);
    agent.until_logged("refusing shared keys: raise `keys.max`");
    agent.until_logged("store is full");
    let (_, text) = agent.run(&["wait", "--timeout", "0"]);
    assert!(text.contains("refuses keys"), "{text}");

    // Only the history now decides whether the missing keys count as removed.
    std::fs::remove_file(agent.dir.path().join("data/keys.overflow")).unwrap();
    let agent = restart(agent, "raised", &["--join", &seed]);
    assert_eq!(agent.run(&["wait"]).0, 0);
    assert_eq!([&agent, &peers[0], &peers[1]].map(key_count), [100; 3]);
}

#[test]
fn refused_write_names_the_remedy() {
    let agent = Agent::start("first", &["--keys-max=0", "--keys-max-value=1"]);
    let (_, text) = agent.run(&["kv", "set", "a", "1"]);
    assert!(text.contains("raise the limit"), "{text}");
    let answer = agent.request("PUT", "/v1/kv/a", "12");
    assert!(answer.status == 413 && answer.body.contains("`keys.max_value`"), "{answer:?}");
}
