//! An agent that reaches none of its peers.

use crate::running::{Agent, gossip, outcome, write_settings};

#[test]
fn detector_settings_are_checked_and_need_a_restart() {
    let mut check = gossip(&["agent", "--check", "--bind", "127.0.0.1:0"]);
    check.env("GOSSIP_ISOLATION_TIMEOUT", "45s").env("GOSSIP_CONNECTION_EVIDENCE", "no");
    let (_, text) = outcome(&mut check);
    assert!(text.contains("\nisolation-timeout 45s\nconnection-evidence no\n"), "{text}");

    let dir = tempfile::tempdir().unwrap();
    let agent = Agent::start("first", &["--config", &write_settings(dir.path(), "# none")]);
    write_settings(dir.path(), "isolation-timeout = \"9s\"\nconnection-evidence = false");
    let (_, text) = agent.run(&["reload"]);
    assert!(text.contains("`isolation-timeout` needs a restart"), "{text}");
    assert!(text.contains("`connection-evidence` needs a restart"), "{text}");
}
