//! Checks the files in `packaging/` against a running agent.

use std::collections::BTreeSet;
use std::path::Path;

use gossip_core::lease::Leases;
use serde_json::Value;

use crate::running::{Agent, gossip, outcome, write_settings};

/// Returns the metric names that appear in `text`.
fn metrics(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("gossip_")).collect()
}

#[test]
fn dashboard_and_alerts_name_real_metrics() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let dashboard =
        std::fs::read_to_string(root.join("gossip-agent/packaging/grafana.json")).unwrap();
    assert!(serde_json::from_str::<Value>(&dashboard).unwrap()["panels"].is_array());
    let page = std::fs::read_to_string(root.join("docs/agent/monitoring.md")).unwrap();
    let alerts: String = page.lines().filter(|line| line.starts_with("| `")).collect();
    let answer = Agent::start("first", &[]).request("GET", "/metrics", "").body;
    for text in [&dashboard, &alerts] {
        let named = metrics(text);
        assert!(named.len() > 4, "{named:?}");
        let unknown: Vec<_> = named.difference(&metrics(&answer)).copied().collect();
        assert!(unknown.is_empty(), "{unknown:?}");
    }
}

#[test]
fn reload_command_of_the_unit_fails_on_an_invalid_file() {
    let unit = include_str!("../../packaging/systemd/gossip.service");
    let command = unit.lines().find_map(|line| line.strip_prefix("ExecReload=/usr/bin/gossip "));
    let dir = tempfile::tempdir().unwrap();
    let agent = Agent::start("first", &["--config", &write_settings(dir.path(), "")]);
    let reload = || outcome(gossip(&[command.unwrap()]).env("GOSSIP_SOCKET", agent.socket())).0;
    assert_eq!(reload(), 0);
    write_settings(dir.path(), "=");
    assert_eq!(reload(), 1);
}

#[test]
fn readiness_probe_waits_until_a_new_voter_votes() {
    let manifest = include_str!("../../packaging/kubernetes.yaml");
    let number_after = |prefix| -> u64 {
        let (_, rest) = manifest.split_once(prefix).unwrap();
        rest.split_once(|c: char| !c.is_ascii_digit()).unwrap().0.parse().unwrap()
    };
    let wait = number_after("wait, --timeout, ");
    assert!(wait > Leases::DURATION.as_secs());
    assert!(number_after("timeoutSeconds: ") > wait);
}
