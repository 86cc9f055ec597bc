//! Key rotation through reloads, commands and restarts.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::rc::Rc;

use gossip_tokio::{SealKey, Suite};
use rustix::process::{Signal, geteuid};
use serde_json::json;
use tempfile::TempDir;

use crate::running::{Agent, gossip, outcome, wait_for};

const FILES: [&str; 4] = ["--key-file", "keys", "--data-dir", "data"];

/// Returns the key that a letter stands for in these tests.
pub(crate) fn key(letter: char) -> SealKey {
    SealKey::new(Suite::default(), [letter as u8; 32])
}

pub(crate) fn id(letter: char) -> String {
    key(letter).id().to_string()
}

pub(crate) fn write_keys(dir: &TempDir, file: &str, letters: &str) {
    let lines = Vec::from_iter(letters.chars().map(|letter| key(letter).reveal().to_string()));
    fs::write(dir.path().join(file), lines.join("\n")).unwrap();
}

fn start(name: &str, letters: &str, arguments: &[&str]) -> Agent {
    let dir = tempfile::tempdir().unwrap();
    write_keys(&dir, "keys", letters);
    Agent::start_in(Rc::new(dir), name, arguments)
}

/// Kills an agent, and starts it again with another key file.
fn restart(mut agent: Agent, letters: &str, arguments: &[&str]) -> Agent {
    let name = agent.get("/v1/info")["name"].take();
    let name = name.as_str().unwrap();
    agent.signal(Signal::KILL);
    agent.wait();
    fs::remove_file(agent.dir.path().join(format!("manager-of-{name}"))).unwrap();
    write_keys(&agent.dir, "keys", letters);
    Agent::start_in(Rc::clone(&agent.dir), name, arguments)
}

pub(crate) fn reload(agent: &Agent, letters: &str) -> (i32, String) {
    write_keys(&agent.dir, "keys", letters);
    let result = agent.run(&["reload"]);
    // The service manager's socket holds only a few notices.
    agent.next_notification();
    agent.next_notification();
    result
}

/// Runs a subcommand of `gossip seal` that must succeed, and returns all that it printed.
pub(crate) fn seal(agent: &Agent, arguments: &[&str]) -> String {
    let (status, text) = agent.run(&[&["seal"], arguments].concat());
    assert_eq!(status, 0, "{arguments:?}: {text}");
    text
}

pub(crate) fn add(agent: &Agent, letter: char, flags: &[&str]) -> String {
    write_keys(&agent.dir, "added", &letter.to_string());
    seal(agent, &[&["add", agent.dir.path().join("added").to_str().unwrap()], flags].concat())
}

/// Returns the letters of an agent's keys, the primary key first.
fn keyring(agent: &Agent) -> String {
    let keys = agent.get("/v1/seal")["keys"].take();
    let letter = |key: &serde_json::Value| ('a'..='z').find(|it| key["id"] == id(*it)).unwrap();
    keys.as_array().unwrap().iter().map(letter).collect()
}

/// Waits until exactly these members lack the agent's newest key.
pub(crate) fn until_missing_on(agent: &Agent, names: &[&str]) {
    let missing = || agent.get("/v1/seal")["keys"][1]["missing"].take();
    wait_for("the announcements", || (missing() == json!(names)).then_some(()));
}

#[test]
fn commands_survive_a_reload_and_a_restart() {
    let agent = start("first", "a", &FILES);
    assert!(!add(&agent, 'b', &[]).contains("temporary"));
    seal(&agent, &["promote", &id('b')]);
    let agent = restart(agent, "a", &FILES);
    assert_eq!(keyring(&agent), "ba");
    let saved = agent.dir.path().join("data/keyring");
    assert_eq!(saved.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert!(!agent.file("data/keyring").contains(&key('a').reveal().to_string()));

    seal(&agent, &["remove", &id('a')]);
    let (status, text) = reload(&agent, "a");
    assert!(status == 0 && text.contains("in the key file, but was removed"), "{text}");
    assert!(text.contains("installed, but not in the key file"), "{text}");
    assert_eq!(keyring(&agent), "b");
    let agent = restart(agent, "a", &FILES);
    assert_eq!(keyring(&agent), "b");

    // An outdated file that is rolled out later does not bring the key back either.
    let agent = restart(restart(agent, "b", &FILES), "ab", &FILES);
    assert_eq!(keyring(&agent), "b");
    add(&agent, 'a', &[]);
    assert_eq!(keyring(&restart(agent, "ab", &FILES)), "ba");
}

#[test]
fn key_that_the_file_drops_is_retired_even_if_a_command_added_it() {
    let changes: [fn(Agent, &str) -> Agent; 2] = [
        |agent, letters| restart(agent, letters, &FILES),
        |agent, letters| {
            assert_eq!(reload(&agent, letters).0, 0);
            agent
        },
    ];
    for change in changes {
        let agent = start("first", "a", &FILES);
        add(&agent, 'b', &[]);
        add(&agent, 'c', &[]);
        seal(&agent, &["promote", &id('b')]);
        let agent = change(change(agent, "dab"), "d");
        assert_eq!(keyring(&agent), "dc");
        let agent = restart(agent, "d", &FILES);
        assert_eq!(keyring(&agent), "dc");
        let agent = change(agent, "a");
        assert_eq!(keyring(&agent), "ac", "the file can take a mistake back");
        agent.until_logged("was retired, and is accepted again");
        let agent = change(agent, "d");
        seal(&agent, &["remove", &id('a')]);
        let agent = change(agent, "ad");
        assert_eq!(keyring(&agent), "dc", "a command makes it final");
        assert_eq!(keyring(&change(agent, "e")), "e", "a new file replaces the keyring");
    }
}

#[test]
fn first_key_file_replaces_a_key_that_it_listed_unread() {
    let agent = start("first", "", &FILES[2..]);
    add(&agent, 'a', &[]);
    seal(&agent, &["mode", "require"]);
    assert_eq!(keyring(&restart(agent, "b", &FILES)), "b");
}

#[test]
fn change_without_a_data_directory_is_called_temporary() {
    let agent = start("first", "a", &FILES[..2]);
    for text in [add(&agent, 'b', &[]), seal(&agent, &["remove", &id('b'), "--json"])] {
        assert!(text.contains("the change is temporary"), "{text}");
    }
}

#[test]
fn mode_and_key_from_commands_keep_a_restarted_agent_encrypted() {
    let exposed = ["--data-dir", "data", "--bind", "0.0.0.0:0"];
    let agent = start("first", "", &[&exposed[..], &["--insecure"]].concat());
    add(&agent, 'a', &[]);
    seal(&agent, &["mode", "require"]);
    let agent = restart(agent, "", &exposed);
    assert_eq!((&*keyring(&agent), &agent.get("/v1/seal")["mode"]), ("a", &json!("require")));
    let agent = restart(agent, "a", &[&FILES[..], &["--seal", "prefer"]].concat());
    assert_eq!(agent.get("/v1/seal")["mode"], "prefer", "a changed setting wins");
}

#[test]
fn unusable_saved_keyring_stops_the_start() {
    let agent = start("first", "ab", &FILES);
    seal(&agent, &["remove", &id('b')]);
    let check = || {
        let mut command = gossip(&["agent", "--check", "--bind", "127.0.0.1:0"]);
        outcome(command.args(FILES).current_dir(&*agent.dir))
    };
    for (status, text) in [reload(&agent, "b"), check()] {
        assert!(status != 0 && text.contains("has removed every key in the key file"), "{text}");
    }
    assert_eq!(keyring(&agent), "a");
    add(&agent, 'c', &[]);
    write_keys(&agent.dir, "keys", "adefghij");
    let (status, text) = check();
    assert!(status == 2 && text.contains("shorten the key file"), "{text}");
    fs::write(agent.dir.path().join("data/keyring"), "").unwrap();
    let (status, text) = check();
    assert!(status == 2 && text.contains("keyring is damaged"), "{text}");
}

#[test]
fn unsaved_change_fails_and_a_reload_saves_it() {
    let agent = start("first", "ab", &FILES);
    let saved = agent.dir.path().join("data/keyring");
    fs::remove_file(&saved).unwrap();
    fs::create_dir(&saved).unwrap();
    let (status, text) = agent.run(&["seal", "remove", &id('b')]);
    assert!(status == 1 && text.contains("cannot be saved"), "{text}");
    agent.until_problem("file-unwritable", "the keyring has changed");
    fs::remove_dir(&saved).unwrap();
    let (status, text) = reload(&agent, "ab");
    assert!(status == 0 && text.contains("applied: keyring saved\n"), "{text}");
    assert_eq!(keyring(&restart(agent, "ab", &FILES)), "a");
}

#[test]
fn reload_that_would_cut_off_a_member_fails_until_it_has_the_key() {
    let first = start("first", "a", &FILES);
    let second = start("second", "a", &[&FILES[..], &["--join", &first.address()]].concat());
    first.until("up", 2);
    let (status, text) = reload(&first, "b");
    assert!(status == 1 && text.contains("the live member second"), "{text}");
    assert_eq!(keyring(&first), "ab");
    assert_eq!(reload(&first, "a").0, 0);
    assert_eq!(keyring(&first), "a", "the key of a failed reload leaves with the file");

    assert_eq!(reload(&first, "b").0, 1);
    assert_eq!(reload(&second, "ab").0, 0);
    until_missing_on(&first, &[]);
    assert_eq!(reload(&first, "b").0, 0);
    assert_eq!(keyring(&first), "b");
    let straggler = json!([{"id": id('a'), "accepted_by": ["second"]}]);
    assert_eq!(first.get("/v1/seal")["peer_keys"], straggler);
    let list = seal(&first, &["list"]);
    assert!(list.lines().any(|it| it.starts_with(&id('a')) && it.ends_with("second")), "{list}");

    wait_for("the last step", || (reload(&second, "b").0 == 0).then_some(()));
    wait_for("the rotation's end", || (!seal(&first, &["list"]).contains(&id('a'))).then_some(()));
}

#[test]
fn wrong_key_file_that_a_reload_refuses_loses_no_saved_key() {
    let first = start("first", "a", &FILES);
    add(&first, 'b', &[]);
    seal(&first, &["promote", &id('b')]);
    seal(&first, &["remove", &id('a')]);
    add(&first, 'c', &[]);
    let _second = start("second", "b", &["--key-file", "keys", "--join", &first.address()]);
    first.until("up", 2);
    for _ in 0..2 {
        let (status, text) = reload(&first, "x");
        assert!(status == 1 && text.contains(&format!("{} not retired yet", id('b'))), "{text}");
    }
    assert_eq!(keyring(&restart(first, "a", &FILES)), "bc");
}

#[test]
fn start_without_the_key_file_neither_loses_nor_promotes_a_key() {
    for (primary, expected) in [('a', "abc"), ('b', "bac"), ('c', "cab")] {
        let agent = start("first", "ab", &FILES);
        add(&agent, 'c', &[]);
        seal(&agent, &["promote", &id(primary)]);
        let agent = restart(agent, "ab", &FILES[2..]);
        assert_eq!(keyring(&agent), "c");
        assert_eq!(keyring(&restart(agent, "ab", &FILES)), expected);
    }
}

#[test]
fn check_skips_a_saved_keyring_that_the_user_cannot_read() {
    const NOBODY: u32 = 65_534;
    let dir = tempfile::tempdir().unwrap();
    write_keys(&dir, "keys", "a");
    fs::create_dir(dir.path().join("data")).unwrap();
    fs::write(dir.path().join("data/keyring"), "").unwrap();
    for (name, mode) in [(".", 0o755), ("keys", 0o644), ("data/keyring", 0)] {
        fs::set_permissions(dir.path().join(name), fs::Permissions::from_mode(mode)).unwrap();
    }
    // Another user may have no access to the build directory.
    let program = dir.path().join("gossip");
    assert_eq!(outcome(Command::new("cp").arg(env!("CARGO_BIN_EXE_gossip")).arg(&program)).0, 0);
    let mut check = Command::new(program);
    check.args(["agent", "--check", "--bind", "127.0.0.1:0"]).args(FILES);
    if geteuid().is_root() {
        check.uid(NOBODY);
    }
    let (status, text) = outcome(check.env_clear().current_dir(&dir));
    assert!(status == 0 && text.contains("keyring was not checked"), "{text}");
}

#[test]
fn forced_rotation_excludes_a_running_member() {
    let trusted = start("trusted", "a", &[&FILES[..], &["--isolation-timeout", "1s"]].concat());
    let address = trusted.address();
    let stolen = start("stolen", "a", &["--key-file", "keys", "--learn-keys", "--join", &address]);
    trusted.until("up", 2);
    assert_eq!(reload(&trusted, "ab").0, 0);
    until_missing_on(&trusted, &["stolen"]);
    for step in [["promote", &id('b')], ["remove", &id('a')]] {
        let (status, text) = trusted.run(&["seal", step[0], step[1]]);
        assert!(status == 1 && text.ends_with("only to exclude the others (--force)\n"), "{text}");
        seal(&trusted, &[step[0], step[1], "--force"]);
    }
    trusted.until("dead", 1);
    let trusted = restart(trusted, "ab", &[&FILES[..], &["--bind", &address]].concat());
    let rejected = || trusted.metric("gossip_rejected_unknown_key_total");
    wait_for("a rejected packet", || (rejected() > 0).then_some(()));
    assert_eq!(trusted.get("/v1/info")["members"]["up"], 1);
    assert_eq!(keyring(&stolen), "a");
}

#[test]
fn learned_key_is_saved_and_not_learned_again_once_retired() {
    let teacher = start("teacher", "a", &FILES);
    let seed = teacher.address();
    let learner = [&FILES[..], &["--learn-keys", "--join", &seed]].concat();
    let pupil = start("pupil", "a", &learner);
    pupil.until("up", 2);
    add(&teacher, 'b', &["--shareable"]);
    wait_for("the saved key", || pupil.file("data/keyring").contains("shareable").then_some(()));
    seal(&teacher, &["promote", &id('b'), "--force"]);

    assert_eq!(reload(&pupil, "ab").0, 0);
    let pupil = restart(pupil, "a", &learner);
    // The teacher sends its primary key in the same packets as this one.
    add(&teacher, 'c', &["--shareable"]);
    wait_for("the next key", || keyring(&pupil).contains('c').then_some(()));
    assert_eq!(keyring(&pupil), "ac");
}

#[test]
fn keyring_file_of_serf_is_read() {
    let dir = tempfile::tempdir().unwrap();
    let keys = ['b', 'a'].map(|letter| key(letter).reveal().to_string());
    fs::write(dir.path().join("keys"), format!("{:#}", json!(keys))).unwrap();
    assert_eq!(keyring(&Agent::start_in(Rc::new(dir), "first", &FILES)), "ba");
}
