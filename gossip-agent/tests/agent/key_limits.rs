//! The settings for the limits of the key-value store.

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
    assert_eq!(agent.run(&["kv", "set", "a", "1"]).0, 0);
    write_settings(dir.path(), "keys-max-per-member = 2");
    let (_, text) = agent.run(&["reload"]);
    assert!(text.contains("`keys-max-per-member` needs a restart"), "{text}");
    let (_, text) = agent.run(&["kv", "set", "b", "1"]);
    assert!(text.contains("key limit reached"), "{text}");
}
