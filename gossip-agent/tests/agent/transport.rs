//! The transport settings, and clusters over plain TCP.

use std::net::UdpSocket;

use serde_json::json;

use crate::running::{Agent, gossip, outcome, write_settings};

fn check(arguments: &[&str]) -> (i32, String) {
    outcome(gossip(&["agent", "--check", "--bind", "127.0.0.1:0"]).args(arguments))
}

#[test]
fn cluster_over_tcp_needs_no_udp() {
    let first = Agent::start("first", &["--tcp", "--behind-proxy"]);
    let second = Agent::start("second", &["--tcp", "--join", &first.address()]);
    second.until("up", 2);
    first.until_logged("the transport is TCP streams behind a proxy");
    UdpSocket::bind(first.address()).expect("the agent has no UDP socket");
    let (_, info) = outcome(gossip(&["info", "--agent"]).arg(first.socket()));
    assert!(info.contains("\nnetwork    TCP streams behind a proxy, udp off\n"), "{info}");
    assert!(info.contains("\nencryption off\n"), "{info}");
}

#[test]
fn adjacent_migration_steps_form_a_cluster() {
    let steps: [&[&str]; 4] =
        [&[], &["--tcp", "--udp=send"], &["--tcp", "--udp=receive"], &["--tcp", "--udp=off"]];
    for pair in steps.windows(2) {
        let old = Agent::start("old", pair[0]);
        let new = Agent::start("new", &[pair[1], &["--join", &old.address()]].concat());
        old.until("up", 2);
        new.until("up", 2);
    }
}

#[test]
fn settings_come_from_flags_env_vars_and_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_settings(dir.path(), "tcp = true\nudp = \"send\"\nbehind-proxy = true\n");
    let (_, text) = check(&["--config", &file]);
    assert!(text.contains("\ntransport  TCP streams behind a proxy, udp send\n"), "{text}");
    let mut command = gossip(&["agent", "--check", "--bind", "127.0.0.1:0", "--config", &file]);
    let (_, text) = outcome(command.arg("--behind-proxy=no").env("GOSSIP_UDP", "receive"));
    assert!(text.contains("\ntransport  TCP streams, udp receive\n"), "{text}");
}

#[test]
fn incomplete_settings_are_refused() {
    for (arguments, error) in [
        (&["--udp=off"][..], "`udp` has no effect without streams"),
        (&["--behind-proxy"], "`behind-proxy` has no effect without streams"),
        (&["--tls-cert=a", "--tls-key=a"], "incomplete: set `tls-ca`, `tls-name` as well"),
        (&["--tcp", "--tls-name=a"], "incomplete: set `tls-ca`, `tls-cert`, `tls-key` as well"),
    ] {
        let (status, text) = check(arguments);
        assert!(status == 2 && text.contains(error), "{status}: {text}");
    }
}

#[test]
#[cfg(not(feature = "tls"))]
fn build_without_tls_refuses_its_settings() {
    let (status, text) = check(&["--tls-ca=a", "--tls-cert=a", "--tls-key=a", "--tls-name=a"]);
    assert!(status == 2 && text.contains("this build has no TLS"), "{status}: {text}");
}

#[test]
fn new_transport_needs_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_settings(dir.path(), "tcp = true\nudp = \"send\"\n");
    let agent = Agent::start("first", &["--config", &file]);
    for (text, refusal) in [
        (
            "tcp = true\nbehind-proxy = true\n",
            "`udp` needs a restart; `behind-proxy` needs a restart",
        ),
        ("", "`tcp` needs a restart"),
    ] {
        write_settings(dir.path(), text);
        let outcome = agent.reload();
        assert!(outcome.ends_with(&format!("not changed: {refusal}")), "{outcome}");
    }
    let transport = json!({"protocol": "tcp", "udp": "send", "behind_proxy": false});
    assert_eq!(agent.get("/v1/info")["transport"], transport);
}
