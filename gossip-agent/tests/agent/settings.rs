//! Settings from flags, environment variables and the file, and their reload.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;

use rustix::process::Signal;
use serde_json::json;

use crate::running::{Agent, gossip, outcome, wait_for, write_settings};

const KEYS: [&str; 2] = [
    "q1k0cXQbQ8yXr0o4y4mZV1xqF0mJm0e9M6p0xX2m3bA=",
    "BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc=",
];

#[test]
fn errors_name_file_line_and_field() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_settings(dir.path(), "name = \"a\"\nlog-level = 5\n");
    let output = gossip(&["agent", "--config", &file]).output().unwrap();
    assert!(!output.status.success());
    let fault = "line 2: `log-level`: invalid type: integer, expected a string with quotes";
    assert_eq!(String::from_utf8(output.stderr).unwrap(), format!("error: {file}, {fault}\n"));
}

#[test]
fn flags_override_env_vars_which_override_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_settings(dir.path(), "bind = \"file:\"\n");
    let run = |arguments: &[&str], variable| {
        let mut command = gossip(&["agent", "--config", &file, "--socket"]);
        command.arg(dir.path().join("socket")).args(arguments).envs(variable);
        String::from_utf8(command.output().unwrap().stderr).unwrap()
    };
    let variable = Some(("GOSSIP_BIND", "variable:"));
    assert!(run(&[], None::<(&str, &str)>).contains("`file:`"));
    assert!(run(&[], variable).contains("`variable:`"));
    assert!(run(&["--bind", "flag:"], variable).contains("`flag:`"));
}

#[test]
fn empty_env_vars_count_as_unset() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_settings(dir.path(), "bind = \"file:\"\n");
    let help = String::from_utf8(gossip(&["agent", "--help"]).output().unwrap().stdout).unwrap();
    let variables = help.split("[env: ").skip(1).filter_map(|rest| rest.split(['=', ']']).next());
    let variables: Vec<_> = variables.map(|variable| (variable, "")).collect();
    assert!(variables.len() > 15, "{variables:?}");
    let mut command = gossip(&["agent", "--config", &file, "--socket"]);
    command.arg(dir.path().join("socket")).envs(variables).env("HOME", dir.path());
    let output = command.env("GOSSIP_JOIN", " 127.0.0.1, ").output().unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(error.contains("invalid `bind`: invalid address `file:`"), "{error}");
    assert_eq!(output.status.code(), Some(2));
}

#[test]
fn env_vars_are_trimmed_and_flags_are_not() {
    let dir = tempfile::tempdir().unwrap();
    let check = |arguments: &[&str]| {
        let mut command = gossip(&["agent", "--check", "--bind", "127.0.0.1:0"]);
        command.args(arguments).current_dir(dir.path()).envs([
            ("GOSSIP_CLUSTER", "orders\r"),
            ("GOSSIP_NAME", " anna "),
            ("GOSSIP_DATA_DIR", "data\r"),
            ("GOSSIP_PROFILE", "wan\r"),
            ("GOSSIP_JOIN", "127.0.0.1:1,127.0.0.1:2\r"),
        ]);
        outcome(&mut command).1
    };
    let text = check(&[]);
    for end in [" orders\n", "name=anna\n", " data\n", ":1, 127.0.0.1:2\n"] {
        assert!(text.contains(end), "{end:?} is missing: {text:?}");
    }
    std::fs::create_dir(dir.path().join("data\r")).unwrap();
    let text = check(&["--cluster", "orders "]);
    for end in [" orders \n", " data\n", "which is part of the name\n"] {
        assert!(text.contains(end), "{end:?} is missing: {text:?}");
    }
}

#[test]
fn check_prints_settings_or_their_error() {
    let dir = tempfile::tempdir().unwrap();
    let keys = dir.path().join("keys");
    std::fs::write(&keys, format!("\u{feff}{}\n", KEYS[0])).unwrap();
    std::fs::set_permissions(&keys, Permissions::from_mode(0o644)).unwrap();
    let agent = Agent::start("first", &[]);
    let check = |text: &str| {
        let file = write_settings(dir.path(), text);
        let bind = agent.address();
        outcome(&mut gossip(&["agent", "--check", "--bind", &bind, "--config", &file]))
    };
    let (status, text) = check(&format!("key-file = {keys:?}\nhttp = \"127.0.0.1\"\n"));
    assert_eq!(status, 0, "{text}");
    for line in ["seal       require", "the key file is world-readable"] {
        assert!(text.contains(line), "{line} is missing: {text}");
    }
    assert!(!text.contains(KEYS[0]), "{text}");
    for (text, fault) in [
        (
            "join = [\"127.0.0.1\", \"b:99999\"]\n",
            "error: invalid `join`: invalid address `b:99999`",
        ),
        (
            "http = \"http://me:secret@127.0.0.1\"\n",
            "error: invalid `http`: expected HOST:PORT, without",
        ),
        (&format!("[tags]\na = \"{}\"\n", "x".repeat(600)), "512"),
    ] {
        let (status, text) = check(text);
        assert!(status == 2 && text.contains(fault), "{status}: {text}");
    }
}

#[test]
fn invalid_handler_is_refused_without_its_command() {
    let (status, text) =
        outcome(&mut gossip(&["agent", "--check", "--handler", "member-fail=echo SECRET"]));
    assert_eq!(status, 2);
    assert!(text.starts_with("error: invalid handler: unknown event `member-fail`"), "{text}");
    assert!(!text.contains("SECRET"), "{text}");
}

#[test]
fn datagram_budget_out_of_range_is_refused() {
    for bytes in ["255", "65001"] {
        let mut command = gossip(&["agent", "--check"]);
        let output = command.env("GOSSIP_DATAGRAM_BUDGET", bytes).output().unwrap();
        let fault = format!("{bytes} is out of range; expected 256 to 65,000 bytes");
        let error = String::from_utf8(output.stderr).unwrap();
        assert_eq!(error, format!("error: invalid `datagram-budget`: {fault}\n"));
        assert_eq!(output.status.code(), Some(2));
    }
}

#[test]
fn new_datagram_budget_needs_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_settings(dir.path(), "datagram-budget = 1000\n");
    let agent = Agent::start("first", &["--config", &file]);
    write_settings(dir.path(), "datagram-budget = 900\n");
    agent.signal(Signal::HUP);
    let refusal = "`datagram-budget` needs a restart";
    wait_for("the reload", || agent.log().contains(refusal).then_some(()));
}

#[test]
fn invalid_seat_or_lease_duration_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    for (setting, variable, value, fault) in [
        ("seat", "GOSSIP_SEAT", "3/3", "such as 0/3"),
        ("seat", "GOSSIP_SEAT", "1", "such as 0/3"),
        ("lease-duration", "GOSSIP_LEASE_DURATION", "4", "unit"),
        ("lease-duration", "GOSSIP_LEASE_DURATION", "2h", "must be 100 ms to 1 h"),
    ] {
        let file = write_settings(dir.path(), &format!("{setting} = {value:?}\n"));
        let check = || gossip(&["agent", "--check", "--bind", "127.0.0.1:0"]);
        for output in [
            check().args([&format!("--{setting}"), value]).output(),
            check().env(variable, value).output(),
            check().args(["--config", &file]).output(),
        ] {
            let output = output.unwrap();
            let error = String::from_utf8(output.stderr).unwrap();
            assert!(error.contains(setting) && error.contains(fault), "{error}");
            assert_eq!(output.status.code(), Some(2));
        }
    }
}

#[test]
fn seat_is_shown_and_needs_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_settings(dir.path(), "seat = \"1/3\"\n");
    let agent = Agent::start("first", &["--config", &file]);
    write_settings(dir.path(), "seat = \"2/3\"\nlease-duration = \"5s\"\n");
    agent.signal(Signal::HUP);
    let refusal = "`seat` needs a restart; `lease-duration` needs a restart";
    wait_for("the reload", || agent.log().contains(refusal).then_some(()));
    assert_eq!(agent.get("/v1/info")["seat"], "1/3");
    let info = gossip(&["info", "--agent"]).arg(agent.socket()).output().unwrap();
    assert!(String::from_utf8(info.stdout).unwrap().contains("\nseat       1/3\n"));
}

#[test]
fn tag_named_like_setting_gets_warning() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_settings(dir.path(), "[tags]\nhttp = \"8080\"\n");
    let agent = Agent::start("first", &["--config", &file]);
    assert_eq!(agent.get("/v1/tags")["http"], "8080");

    write_settings(dir.path(), "tags = { http = \"8080\", dns = \"53\" }\n");
    agent.signal(Signal::HUP);
    wait_for("the reload", || agent.log().contains("tag dns set to 53").then_some(()));
    for warning in ["`http` is a tag", "`dns` is a tag"] {
        assert_eq!(agent.log().matches(warning).count(), 1, "{}", agent.log());
    }
}

#[test]
fn data_directory_keeps_id_for_one_agent() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let arguments = ["--data-dir", data.to_str().unwrap()];
    let mut first = Agent::start("first", &arguments);
    assert_eq!(data.metadata().unwrap().permissions().mode() & 0o777, 0o700);
    let id = first.get("/v1/info")["id"].clone();
    first.request("PUT", "/v1/kv/a", "1");

    let mut second = gossip(&["agent", "--bind", "127.0.0.1:0", "--socket"]);
    let output = second.arg(dir.path().join("socket")).args(arguments).output().unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success() && error.contains("another agent is using it"), "{error}");

    // Some programs send a signal to a process, and to its group.
    first.signal(Signal::TERM);
    first.signal(Signal::INT);
    assert_eq!(first.next_notification(), "STOPPING=1");
    assert!(first.wait().success());
    assert!(!first.log().contains("stopping without a graceful leave"));
    let again = Agent::start("first", &arguments);
    assert_eq!(again.get("/v1/info")["id"], id);
    assert_eq!(again.get("/v1/kv/a")["value"]["text"], "1");
}

#[test]
fn sighup_reloads_settings() {
    let dir = tempfile::tempdir().unwrap();
    let keys = dir.path().join("keys");
    std::fs::write(&keys, KEYS[0]).unwrap();
    let text = format!("key-file = {keys:?}\nhandlers = [\"topic:a=cat > old\"]\n");
    let file = write_settings(dir.path(), &format!("{text}[tags]\nrack = \"7\"\nzone = \"a\"\n"));
    let agent = Agent::start("first", &["--config", &file]);
    let old = agent.get("/v1/seal");
    assert_eq!([&old["mode"], &old["keys"][0]["primary"]], [&json!("require"), &json!(true)]);

    std::fs::write(&keys, format!("{}\n{}\n", KEYS[1], KEYS[0])).unwrap();
    let text = text.replace("> old", "> new") + "log-level = \"debug\"\ntoken = \"x\"\n";
    write_settings(dir.path(), &format!("{text}[tags]\nrack = \"8\"\n"));
    agent.signal(Signal::HUP);
    assert!(agent.next_notification().starts_with("RELOADING=1\nMONOTONIC_USEC="));
    assert!(
        agent.next_notification().starts_with("READY=1\nSTATUS=reloaded the settings; changed: ")
    );
    assert_eq!(agent.get("/v1/tags"), json!({"name": "first", "rack": "8"}));
    let new = agent.get("/v1/seal");
    assert_eq!(new["keys"][1]["id"], old["keys"][0]["id"], "the new key is the primary one");
    agent.request("POST", "/v1/topics/a", "x");
    wait_for("the new handler", || (agent.file("new") == "x\n").then_some(()));
    assert_eq!(agent.file("old"), "");
    for change in ["`token` needs a restart", "tag zone removed", "log level set to debug"] {
        wait_for(change, || agent.log().contains(change).then_some(()));
    }

    write_settings(dir.path(), "tags = 5");
    agent.signal(Signal::HUP);
    wait_for("the fault", || agent.log().contains("cannot reload the settings").then_some(()));
    assert_eq!(agent.get("/v1/tags")["rack"], "8");
}

#[test]
fn reload_retries_refused_settings() {
    let dir = tempfile::tempdir().unwrap();
    let keys = dir.path().join("keys");
    std::fs::write(&keys, KEYS[0]).unwrap();
    let file = write_settings(dir.path(), "");
    let first = Agent::start("first", &["--config", &file]);
    let second = Agent::start("second", &["--join", &first.address()]);
    first.until("up", 2);
    let reload = |text: &str| {
        write_settings(dir.path(), text);
        first.reload()
    };
    let with_key = format!("key-file = {keys:?}\n");
    let long = format!("{with_key}[tags]\nzone = \"b\"\nbig = \"{}\"\n", "x".repeat(600));
    let outcome = reload(&long);
    assert!(outcome.contains("; not changed: tags: "), "{outcome}");
    assert_eq!(first.get("/v1/seal")["mode"], "plain", "the other member does not seal");

    second.signal(Signal::TERM);
    first.until("left", 1);
    let outcome = reload(&format!("{with_key}[tags]\nzone = \"b\"\n"));
    assert!(outcome.ends_with("changed: tag zone set to b; `seal` set to require"), "{outcome}");
    let outcome = reload("learn-keys = true\n[tags]\nzone = \"b\"\n");
    for setting in ["key-file", "learn-keys"] {
        assert!(outcome.contains(&format!("`{setting}` needs a restart")), "{outcome}");
    }
}

#[test]
fn check_and_the_reload_log_escape_tags() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_settings(dir.path(), "");
    let agent = Agent::start("a", &["--config", &file]);
    write_settings(dir.path(), "[tags]\nzone = \"a\\nb\\u202ec\"\n");
    let escaped = r"a\nb\u{202e}c";
    let (_, table) = outcome(&mut gossip(&["agent", "--check", "--insecure", "--config", &file]));
    assert!(table.contains(escaped), "{table}");
    agent.reload();
    let line = agent.until_logged("tag zone set to");
    assert!(line.contains(escaped), "{line}");
}

#[test]
fn variable_with_quotes_is_reported_without_its_value() {
    let check = |name, value| {
        outcome(gossip(&["agent", "--check", "--bind", "127.0.0.1:0"]).env(name, value)).1
    };
    for (name, value) in [
        ("GOSSIP_CLUSTER", "\"orders\""),
        ("GOSSIP_TAGS", "'role=web,zone=a'\r"),
        ("GOSSIP_TOKEN", "\"271828\""),
        // These two also cause an error.
        ("GOSSIP_INSECURE", "\"yes\""),
        ("GOSSIP_KEY_FILE", "\"keys\""),
    ] {
        let text = check(name, value);
        assert!(
            text.contains(&format!("the quotes around {name} are part of its value")),
            "{text}"
        );
        assert!(!text.contains("271828"), "{text}");
    }
    for (name, value) in [("GOSSIP_CLUSTER", "o'rders'"), ("GOSSIP_AGENT", "\"unused\"")] {
        assert!(!check(name, value).contains("quotes"), "{name}");
    }
}
