//! No way to configure the gossip listener admits a stranger, unless the agent is `insecure`.

use std::fs::{self, File};
use std::process::Command;
use std::rc::Rc;

use tempfile::TempDir;

use crate::running::{Agent, cluster, gossip, outcome, wait_for};

const REFUSAL: &str = "refusing to accept plaintext on ";

/// Flags, environment variables as `NAME=VALUE`, and the config file.
type Setup = (&'static str, &'static str, &'static str);

/// Returns an agent's command in a directory that has the key files `keys` and `empty`.
fn command(dir: &TempDir, (flags, variables, config): Setup) -> Command {
    let key = "BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc=";
    for (file, text) in [("keys", key), ("empty", "# no key\n"), ("config", config)] {
        fs::write(dir.path().join(file), text).unwrap();
    }
    let mut command = gossip(&["agent", "--config", "config", "--cluster", &cluster()]);
    let variables = variables.split_whitespace().map(|it| it.split_once('=').unwrap());
    command.args(flags.split_whitespace()).envs(variables).current_dir(dir);
    command
}

/// Starts an agent that must exit as for invalid settings, and returns its error.
fn refusal(setup: Setup) -> String {
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("log");
    let mut command = command(&dir, setup);
    let mut agent =
        command.args(["--socket", "socket"]).stderr(File::create(&log).unwrap()).spawn().unwrap();
    let text = || fs::read_to_string(&log).unwrap();
    wait_for("a refusal or a start", || {
        (agent.try_wait().unwrap().is_some() || text().contains("is ready")).then_some(())
    });
    agent.kill().unwrap();
    assert_eq!(agent.wait().unwrap().code(), Some(2), "{setup:?}: {}", text());
    text()
}

#[test]
fn plaintext_beyond_loopback_needs_the_switch() {
    for setup in [
        ("", "", ""),
        ("--bind 0.0.0.0:0", "", ""),
        ("", "GOSSIP_BIND=0.0.0.0:0", ""),
        ("", "", "bind = '0.0.0.0:0'"),
        ("--bind 127.0.0.1:0 --advertise 192.0.2.1", "", ""),
        ("--bind 127.0.0.1:0", "GOSSIP_ADVERTISE=[2001:db8::1]", ""),
        ("--bind 127.0.0.1:0", "", "advertise = '192.0.2.1'"),
        ("--bind 0.0.0.0:0 --advertise 127.0.0.1", "", ""),
        ("--tcp", "", ""),
        ("--tcp --behind-proxy --udp receive", "", ""),
        ("--discover", "", ""),
        ("--key-file keys --seal plain", "", ""),
        ("--key-file keys --tcp", "GOSSIP_SEAL=prefer", ""),
        ("", "", "key-file = 'keys'\nseal = 'prefer'"),
        ("", "GOSSIP_KEYFILE=keys", ""),
        ("", "GOSSIP_KEY_FILE=", ""),
        ("", "", "[tags]\nkey-file = 'keys'"),
        ("", "GOSSIP_INSECURE=", "insecure = false"),
        ("", "GOSSIP_INSECURE=no", "insecure = true"),
        ("", "", "[tags]\ninsecure = 'true'"),
    ] {
        let error = refusal(setup);
        for part in [REFUSAL, "--key-file gossip.key", "--insecure"] {
            assert!(error.contains(part), "{setup:?}: {error}");
        }
        let dir = tempfile::tempdir().unwrap();
        let check = |flags: &[&str]| outcome(command(&dir, setup).arg("--check").args(flags));
        assert_eq!(check(&[]).0, 2, "{setup:?}");
        let (status, text) = check(&["--insecure"]);
        assert_eq!(status, 0, "{setup:?}: {text}");
    }
}

#[test]
fn unusable_key_setting_is_refused_despite_the_switch() {
    for (flags, config, reason) in [
        ("--insecure", "key-file = ''", "`key-file` is empty"),
        ("--insecure", "key_file = 'keys'", "did you mean `key-file`?"),
        ("--insecure --keyfile keys", "", "--key-file"),
        ("--insecure --key-file empty", "", "there is no encryption key"),
        ("--insecure --key-file missing", "", "cannot read missing"),
        ("--insecure --seal require", "", "set `key-file` as well"),
    ] {
        let error = refusal((flags, "", config));
        assert!(error.contains(reason), "{flags} {config}: {error}");
    }
}

#[test]
fn check_sees_plaintext_while_an_agent_has_the_port() {
    let running = Agent::start("first", &["--bind", "0.0.0.0:0", "--insecure"]);
    let bind = running.get("/v1/info")["bind"].take();
    let (status, text) =
        outcome(&mut gossip(&["agent", "--check", "--bind", bind.as_str().unwrap()]));
    assert!(status == 2 && text.contains(REFUSAL), "{text}");
}

#[test]
fn stranger_joins_only_an_insecure_agent_without_a_key() {
    for (setup, is_open) in [
        (("--key-file keys", "", ""), false),
        (("--tcp --udp receive", "GOSSIP_KEY_FILE=keys", ""), false),
        (("--insecure", "", "key-file = 'keys'"), false),
        (("--insecure", "", ""), true),
        (("", "GOSSIP_INSECURE=yes", ""), true),
        (("", "", "insecure = true"), true),
    ] {
        let dir = Rc::new(tempfile::tempdir().unwrap());
        let mut command = command(&dir, setup);
        let agent = Agent::spawn(dir, "first", command.args(["--bind", "0.0.0.0:0"]));
        let seed = agent.get("/v1/info")["bind"].as_str().unwrap().replace("0.0.0.0", "127.0.0.1");
        let _stranger = Agent::start("stranger", &["--join", &seed]);
        if is_open {
            agent.until("up", 2);
        } else {
            let rejected = || agent.metric("gossip_rejected_unsealed_total");
            wait_for("a rejected join", || (rejected() > 0).then_some(()));
            assert_eq!(agent.get("/v1/members").as_array().unwrap().len(), 1, "{setup:?}");
        }
    }
}
