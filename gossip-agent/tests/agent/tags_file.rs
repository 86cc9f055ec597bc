//! Tag changes that outlast a restart.

use std::fs;
use std::rc::Rc;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::running::{Agent, gossip, outcome, wait_for, write_settings};

const SETTINGS: &str = "tags-file = 'tags.json'\n[tags]\napi = '80'\nzone = 'a'\n";

fn start(file: Option<&str>, arguments: &[&str]) -> Agent {
    let dir = Rc::new(tempfile::tempdir().unwrap());
    write_settings(dir.path(), SETTINGS);
    if let Some(text) = file {
        fs::write(dir.path().join("tags.json"), text).unwrap();
    }
    Agent::start_in(dir, "first", &[&["--config=gossip.toml"], arguments].concat())
}

fn crash_and_restart(mut agent: Agent, name: &str, arguments: &[&str]) -> Agent {
    agent.signal(Signal::KILL);
    agent.wait();
    Agent::start_in(Rc::clone(&agent.dir), name, &[&["--config=gossip.toml"], arguments].concat())
}

fn advertised(agent: &Agent) -> Value {
    agent.get("/v1/members")[0]["tags"].take()
}

#[test]
fn drained_member_is_never_advertised_after_a_restart() {
    let agent = start(None, &[]);
    assert_eq!(agent.run(&["tags", "zone=b", "--remove", "api"]).0, 0);
    assert_eq!(agent.file("tags.json"), include_str!("../stored/tags.json"));

    let peer = Agent::start("peer", &[]);
    let mut events = peer.follow("GET", "/v1/events", "");
    write_settings(agent.dir.path(), &format!("{SETTINGS}rack = '7'"));
    let agent = crash_and_restart(agent, "second", &["--join", &peer.address()]);
    let expected = json!({"name": "second", "rack": "7", "zone": "b"});
    assert_eq!(events.next().unwrap()["member"]["tags"], expected, "in its first record");
    assert_eq!(advertised(&agent), expected);

    assert_eq!(agent.run(&["tags", "api=80"]).0, 0);
    assert_eq!(agent.file("tags.json"), "{\n  \"zone\": \"b\"\n}\n");
}

#[test]
fn reload_keeps_saved_changes_and_saves_no_configured_tag() {
    let agent = start(Some(include_str!("../stored/tags.json")), &[]);
    write_settings(agent.dir.path(), &format!("{}rack = '7'", SETTINGS.replace("80", "81")));
    let (status, text) = agent.run(&["reload"]);
    assert!(status == 1 && text.contains("tag api is overridden by tags.json"), "{text}");
    assert!(text.contains("applied: tag rack set to 7\n") && !text.contains("zone"), "{text}");
    assert_eq!(advertised(&agent), json!({"name": "first", "rack": "7", "zone": "b"}));
    assert_eq!(agent.run(&["tags", "api=81"]).0, 0);
    assert_eq!(agent.file("tags.json"), "{\n  \"zone\": \"b\"\n}\n");

    // The file no longer overrides the tag, so a rollback of the settings applies.
    write_settings(agent.dir.path(), &format!("{SETTINGS}rack = '7'"));
    assert_eq!(agent.run(&["reload"]), (0, "applied: tag api set to 80\n".into()));
}

#[test]
fn reload_keeps_a_drain_that_could_not_be_saved() {
    let agent = start(None, &["--tags-file=missing/tags.json"]);
    assert_eq!(agent.run(&["tags", "--remove", "api"]).0, 1);
    write_settings(agent.dir.path(), &SETTINGS.replace("80", "81"));
    assert_eq!(agent.run(&["reload"]).0, 1);
    assert_eq!(advertised(&agent)["api"], Value::Null);
}

#[test]
fn reload_keeps_the_health_check_of_a_tag_that_the_file_keeps() {
    let agent = start(Some(r#"{"api": "81"}"#), &[]);
    write_settings(agent.dir.path(), &format!("health = ['api=exec:false']\n{SETTINGS}"));
    assert_eq!(agent.run(&["reload"]).0, 0);
    agent.until_problem("check-failing", "`api`");

    write_settings(agent.dir.path(), &SETTINGS.replace("api = '80'", ""));
    let (status, text) = agent.run(&["reload"]);
    assert!(status == 1 && text.contains("health check of api kept"), "{text}");
    assert_eq!(advertised(&agent)["api"], Value::Null);

    assert_eq!(agent.run(&["tags", "--remove", "api"]).0, 0);
    assert_eq!(agent.run(&["reload"]), (0, "applied: health check of api removed\n".into()));
}

#[test]
fn health_check_finds_its_tag_in_the_file() {
    let agent = start(
        Some(r#"{"api": null, "db": "1"}"#),
        &["--health=api=exec:true", "--health=db=exec:true"],
    );
    agent.until_logged("ready for commands");
    assert!(!agent.log().contains("no tag to withdraw"), "{}", agent.log());
}

#[cfg(target_os = "linux")]
#[test]
fn mount_point_is_written_in_place_for_tags_and_for_an_export() {
    let dir = Rc::new(tempfile::tempdir().unwrap());
    for file in ["outside.json", "tags.json"] {
        fs::write(dir.path().join(file), "").unwrap();
    }
    let mount = |script: &str| {
        let mut command = std::process::Command::new("unshare");
        let script = format!("mount --bind outside.json tags.json && {script}");
        command.args(["--map-root-user", "--mount", "sh", "-c", &script]).current_dir(dir.path());
        command
    };
    if !mount("true").status().is_ok_and(|status| status.success()) {
        return eprintln!("SKIPPED: cannot mount a file");
    }
    let mut command = mount(r#"exec "$0" agent --tags-file=tags.json "$@""#);
    let agent = Agent::spawn(Rc::clone(&dir), "first", command.arg(env!("CARGO_BIN_EXE_gossip")));
    assert_eq!(agent.run(&["tags", "zone=a-long-name"]).0, 0);
    assert_eq!(agent.run(&["tags", "zone=b"]).0, 0);
    let saved = "{\n  \"zone\": \"b\"\n}\n";
    assert_eq!(agent.file("outside.json"), saved);

    let mut export = mount(r#"exec "$0" kv export tags.json --agent=socket"#);
    let (status, text) = outcome(export.arg(env!("CARGO_BIN_EXE_gossip")));
    assert_eq!(status, 0, "{text}");
    assert!(agent.file("outside.json").contains("gossip-kv/1"));
}

#[test]
fn serf_file_is_read_however_it_was_saved() {
    let serf = include_str!("../stored/tags-of-serf.json");
    let from_windows = format!("\u{feff}{}\r\n", serf.replace('\n', "\r\n"));
    let with_name = serf.replace('{', "{\"name\": \"other\",");
    for text in [serf, &from_windows, &with_name] {
        let tags = advertised(&start(Some(text), &[]));
        let note = "a<b, \"ü\"";
        assert_eq!(
            tags,
            json!({"api": "80", "name": "first", "note": note, "role": "web", "zone": "a"})
        );
    }
    assert_eq!(advertised(&start(Some("\n"), &[]))["api"], "80");
}

#[test]
fn withdrawal_by_a_health_check_is_not_saved() {
    let agent = start(None, &["--health=api=exec:false"]);
    agent.until_problem("check-failing", "`api`");
    assert_eq!(agent.run(&["tags", "zone=b"]).0, 0);
    let agent = crash_and_restart(agent, "second", &["--health=api=exec:true"]);
    let expected = json!({"api": "80", "name": "second", "zone": "b"});
    wait_for("the tag", || (advertised(&agent) == expected).then_some(()));
}

#[test]
fn unsaved_change_applies_and_is_a_problem_until_it_is_saved() {
    let agent = start(None, &["--tags-file=missing/tags.json"]);
    let (status, text) = agent.run(&["tags", "--remove", "api"]);
    assert!(status == 1 && text.contains("cannot be saved to missing/tags.json"), "{text}");
    assert_eq!(advertised(&agent)["api"], Value::Null);
    agent.until_problem("file-unwritable", "missing/tags.json");

    fs::create_dir(agent.dir.path().join("missing")).unwrap();
    assert_eq!(agent.run(&["tags"]).0, 0);
    assert_eq!(agent.file("missing/tags.json"), "", "reading never writes");
    assert_eq!(agent.run(&["reload"]), (0, "applied: tags saved\n".into()));
    assert!(agent.file("missing/tags.json").contains("null"));
    agent.until_healthy();
}

#[test]
fn invalid_file_prevents_the_start_and_is_kept() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let too_large = json!({"a": "x".repeat(600)}).to_string();
    for (text, error) in [
        ("{\"api\": nu", "invalid `tags-file`"),
        ("{\"api\": 80}", "expected a JSON object of strings"),
        (&too_large, "invalid `tags`"),
    ] {
        fs::write(&file, text).unwrap();
        let mut check = gossip(&["agent", "--check", "--bind=127.0.0.1:0", "--tags-file"]);
        let (status, printed) = outcome(check.arg(file.path()));
        assert!(status == 2 && printed.contains(error), "{printed}");
        assert_eq!(fs::read_to_string(&file).unwrap(), text);
    }
}

#[test]
fn changes_live_in_the_data_directory_unless_a_file_is_named() {
    let named = start(None, &["--data-dir=data"]);
    assert_eq!(named.run(&["tags", "zone=b"]).0, 0);
    assert_eq!(named.file("data/tags.json"), "");

    write_settings(named.dir.path(), "data-dir = 'data'\n[tags]\napi = '80'\nzone = 'a'\n");
    let agent = crash_and_restart(named, "second", &[]);
    assert_eq!(agent.run(&["tags", "zone=b", "--remove", "api"]).0, 0);
    assert_eq!(agent.file("data/tags.json"), include_str!("../stored/tags.json"));
    let agent = crash_and_restart(agent, "third", &[]);
    assert_eq!(advertised(&agent), json!({"name": "third", "zone": "b"}));
    agent.until_logged("data/tags.json overrides the configured tag api");
}

#[test]
fn drain_outlasts_settings_that_lack_the_tag() {
    let agent = start(Some(r#"{"db":null}"#), &[]);
    assert_eq!(agent.run(&["tags"]).0, 0);
    assert_eq!(agent.file("tags.json"), r#"{"db":null}"#);
    assert_eq!(agent.run(&["tags", "canary=yes", "--remove", "db"]).0, 0);
    assert_eq!(agent.run(&["tags", "--remove", "canary"]).0, 0);
    assert_eq!(agent.file("tags.json"), "{\n  \"db\": null\n}\n");
    let agent = crash_and_restart(agent, "second", &["--tag=db=1"]);
    assert_eq!(advertised(&agent)["db"], Value::Null);
}

#[test]
fn reload_applies_an_edit_that_an_earlier_command_keeps() {
    let agent = start(Some(r#"{"api": null, "role": "web"}"#), &[]);
    fs::write(agent.dir.path().join("tags.json"), r#"{"role": "db", "zone": null}"#).unwrap();
    assert_eq!(agent.run(&["tags", "canary=yes"]).0, 0);
    assert_eq!(advertised(&agent)["role"], "web");
    let (status, text) = agent.run(&["reload"]);
    assert!(status == 0 && text.contains("applied: tag role set to db\n"), "{text}");
    let expected = json!({"api": "80", "canary": "yes", "name": "first", "role": "db"});
    assert_eq!(advertised(&agent), expected);
}

#[test]
fn invalid_edit_fails_the_reload_and_is_never_overwritten() {
    let agent = start(Some(r#"{"api": null}"#), &[]);
    let too_large = json!({"a": "x".repeat(600)}).to_string();
    for (edit, error) in [(&*too_large, "512"), ("{\"api\": nu", "so nothing changed")] {
        fs::write(agent.dir.path().join("tags.json"), edit).unwrap();
        let (status, text) = agent.run(&["reload"]);
        assert!(status == 1 && text.contains(error), "{text}");
        assert_eq!(advertised(&agent), json!({"name": "first", "zone": "a"}));
    }
    assert_eq!(agent.run(&["tags", "zone=b"]).0, 1);
    assert_eq!(agent.file("tags.json"), "{\"api\": nu");
}

#[test]
fn without_a_file_a_change_lasts_until_the_settings_change_that_tag() {
    let dir = tempfile::tempdir().unwrap();
    let config = write_settings(dir.path(), "[tags]\napi = '80'\nzone = 'a'\n");
    let agent = Agent::start("first", &["--config", &config]);
    assert_eq!(agent.run(&["tags", "zone=b", "--remove", "api"]).0, 0);
    write_settings(dir.path(), "[tags]\napi = '81'\nzone = 'a'\n");
    assert_eq!(agent.run(&["reload"]), (0, "applied: tag api set to 81\n".into()));
    assert_eq!(advertised(&agent), json!({"api": "81", "name": "first", "zone": "b"}));
}

#[test]
fn missing_directory_is_reported_before_the_first_change() {
    let dir = tempfile::tempdir().unwrap();
    let check = |option| {
        let mut command = gossip(&["agent", "--check", "--bind=127.0.0.1:0", option]);
        outcome(command.current_dir(dir.path())).1.contains("the directory of `tags-file`")
    };
    assert!(check("--tags-file=missing/tags.json"));
    assert!(!check("--tags-file=tags.json"));
    assert!(!check("--data-dir=missing"));
}
