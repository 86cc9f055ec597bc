//! The default data directory, and `ephemeral`.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;
use std::rc::Rc;

use rustix::process::Signal;
use tempfile::TempDir;

use crate::running::{Agent, cluster, gossip, host, outcome, wait_for, write_settings};

/// A home directory, and the address of the agent that runs there.
pub(crate) struct Home {
    pub(crate) dir: Rc<TempDir>,
    pub(crate) bind: String,
}

impl Home {
    pub(crate) fn new() -> Self {
        let bind = TcpListener::bind((host(), 0)).unwrap().local_addr().unwrap().to_string();
        Self { dir: Rc::new(tempfile::tempdir().unwrap()), bind }
    }

    /// Returns `gossip agent` without the tests' usual `GOSSIP_EPHEMERAL`.
    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = gossip(&["agent"]);
        command.env_remove("GOSSIP_EPHEMERAL").env("HOME", self.dir.path());
        command.env("GOSSIP_CLUSTER", cluster()).current_dir(self.dir.path());
        if !arguments.contains(&"--bind") {
            command.args(["--bind", &self.bind]);
        }
        command.args(arguments);
        command
    }

    pub(crate) fn start(&self, arguments: &[&str]) -> Agent {
        // An earlier agent may have left it.
        let _ = fs::remove_file(self.dir.path().join("manager-of-first"));
        Agent::spawn(Rc::clone(&self.dir), "first", &mut self.command(arguments))
    }
}

pub(crate) fn stop(mut agent: Agent) {
    agent.signal(Signal::TERM);
    assert!(agent.wait().success(), "{}", agent.log());
}

pub(crate) fn data_dir(agent: &Agent) -> PathBuf {
    agent.get("/v1/info")["data_dir"].as_str().expect("a data directory").into()
}

/// Returns the data directory that `--check` prints.
fn checked(command: &mut Command) -> String {
    let (status, text) = outcome(command.arg("--check"));
    assert_eq!(status, 0, "{text}");
    text.lines().find_map(|line| line.strip_prefix("data-dir   ")).unwrap().into()
}

#[test]
fn restart_keeps_id_keys_and_tags_by_default() {
    let home = Home::new();
    let planned = checked(&mut home.command(&[]));
    assert_eq!(fs::read_dir(&*home.dir).unwrap().count(), 0, "a check creates nothing");
    let agent = home.start(&["--tag=api=80"]);
    let path = data_dir(&agent);
    assert_eq!(path, planned);
    assert_eq!(path.parent().unwrap(), home.dir.path().join(".local/state/gossip"));
    for directory in path.ancestors().take(4) {
        assert_eq!(directory.metadata().unwrap().permissions().mode() & 0o777, 0o700);
    }
    agent.until_logged(&format!("the data directory is {planned}"));
    assert!(agent.run(&["info"]).1.contains(&format!("\ndata       {planned}\n")));
    let id = agent.get("/v1/info")["id"].take();
    assert_eq!(agent.run(&["kv", "set", "a", "1"]).0, 0);
    assert_eq!(agent.run(&["tags", "--remove", "api"]).0, 0);
    stop(agent);

    let agent = home.start(&["--tag=api=80"]);
    assert_eq!(agent.get("/v1/info")["id"], id);
    assert_eq!(agent.get("/v1/kv/a")["value"]["text"], "1");
    assert_eq!(agent.get("/v1/tags").get("api"), None);
    stop(agent);
    assert_eq!(home.start(&["--cluster=other"]).request("GET", "/v1/kv/a", "").status, 404);
}

#[test]
fn xdg_state_home_counts_only_if_it_is_absolute() {
    let home = Home::new();
    let state = home.dir.path().join("state");
    let usual = home.dir.path().join(".local/state");
    for (value, base) in [(state.to_str().unwrap(), &state), ("", &usual), ("state", &usual)] {
        let path = PathBuf::from(checked(home.command(&[]).env("XDG_STATE_HOME", value)));
        assert_eq!(path.parent().unwrap(), base.join("gossip"), "{value:?}");
    }
}

#[test]
fn agent_without_a_writable_directory_does_not_start() {
    let home = Home::new();
    let file = home.dir.path().join("file");
    fs::write(&file, "").unwrap();
    for (value, problem) in [(file.to_str().unwrap(), "file/.local"), ("relative", "no home")] {
        for last in ["--socket=socket", "--check"] {
            let (status, text) = outcome(home.command(&[last]).env("HOME", value));
            assert!(status != 0 && text.contains(problem), "{text}");
            assert!(text.contains("--data-dir") && text.contains("--ephemeral"), "{text}");
        }
        assert_eq!(checked(home.command(&["--ephemeral"]).env("HOME", value)), "-");
    }
}

#[test]
fn ephemeral_and_port_zero_turn_off_only_the_default() {
    let home = Home::new();
    let default = checked(&mut home.command(&[]));
    for (flags, variable, file, expected) in [
        ("--ephemeral", "", "", "-"),
        ("", "yes", "", "-"),
        ("", "", "ephemeral = true", "-"),
        ("", "no", "ephemeral = true", &default),
        ("--ephemeral=no", "yes", "", &default),
        ("", "", "data-dir = ''", &default),
        ("--bind 127.0.0.1:0", "", "", "-"),
        ("--bind localhost:00 --ephemeral=no", "", "", "-"),
        ("--bind 0.0.0.0:0 --interface 127.0.0.1/32", "", "", "-"),
        ("--bind 127.0.0.1:0 --data-dir data", "", "", "data"),
        ("--ephemeral", "yes", "data-dir = 'data'", "data"),
    ] {
        let mut command = home.command(&Vec::from_iter(flags.split_whitespace()));
        command.args(["--config", &write_settings(home.dir.path(), file)]);
        let path = checked(command.env("GOSSIP_EPHEMERAL", variable));
        assert_eq!(path, expected, "{flags} {variable} {file}");
    }
    let agent = home.start(&["--ephemeral"]);
    assert_eq!(agent.run(&["tags", "zone=a"]).0, 0);
    agent.until_logged("the agent is ephemeral");
    assert_eq!(agent.get("/v1/info").get("data_dir"), None);
    assert!(!home.dir.path().join(".local").exists());
}

#[test]
fn reload_keeps_the_directory() {
    let home = Home::new();
    let agent = home.start(&["--config", &write_settings(home.dir.path(), "")]);
    assert_eq!(agent.run(&["tags", "zone=b"]).0, 0);
    for (file, setting) in [("ephemeral = true", "ephemeral"), ("data-dir = 'data'", "data-dir")] {
        write_settings(home.dir.path(), file);
        let outcome = agent.reload();
        assert!(
            outcome.ends_with(&format!("not changed: `{setting}` needs a restart")),
            "{outcome}"
        );
        assert_eq!(agent.get("/v1/tags")["zone"], "b");
    }
}

#[test]
fn next_agent_starts_while_a_handler_of_the_last_one_runs() {
    let home = Home::new();
    let handler = "member-up=touch begun; until [ -e done ]; do sleep 0.05; done";
    let mut first = home.start(&["--handler", handler]);
    let _peer = Agent::start("peer", &["--join", &first.address()]);
    wait_for("the handler", || home.dir.path().join("begun").exists().then_some(()));
    assert_eq!(first.run(&["leave"]).0, 0);
    let second = Agent::spawn(Rc::clone(&home.dir), "second", &mut home.command(&[]));
    assert_eq!(second.run(&["info"]).0, 0);
    fs::write(home.dir.path().join("done"), "").unwrap();
    first.wait();
}

#[test]
fn saved_tags_that_exceed_the_limit_are_named() {
    let home = Home::new();
    let agent = home.start(&[]);
    assert_eq!(agent.run(&["tags", &format!("saved={}", "x".repeat(400))]).0, 0);
    let file = data_dir(&agent).join("tags.json");
    stop(agent);
    let tag = format!("--tag=configured={}", "x".repeat(150));
    let (status, text) = outcome(&mut home.command(&[&tag, "--check"]));
    assert!(status == 2 && text.contains(file.to_str().unwrap()), "{text}");
}
