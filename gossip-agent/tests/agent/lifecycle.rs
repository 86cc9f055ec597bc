//! `gossip wait` and `gossip reload`.

use std::process::{Command, Stdio};
use std::rc::Rc;

use rustix::process::Signal;
use serde_json::json;

use crate::running::{Agent, gossip, outcome, wait_for, write_settings};

#[test]
fn agent_is_ready_once_it_has_joined_and_has_the_keys() {
    let seed = Agent::start("seed", &[]);
    assert_eq!(seed.run(&["wait", "--timeout", "0"]), (0, "the agent is ready\n".into()));
    for number in 0..200 {
        let path = format!("/v1/kv/key-{number}");
        assert_eq!(seed.request("PUT", &path, &"x".repeat(4_000)).status, 204);
    }
    let address = seed.address();
    seed.signal(Signal::STOP);
    let new = Agent::start("new", &["--join", &address]);
    let answer = new.request("GET", "/v1/ready", "");
    assert_eq!(answer.status, 503);
    assert!(answer.json()["error"].as_str().unwrap().contains("no other member"), "{answer:?}");
    assert_eq!(new.get("/v1/info")["ready"], false);
    let (status, text) = new.run(&["wait", "--timeout", "200ms"]);
    assert!(
        status == 1 && text.contains("timed out waiting for the agent to be ready: "),
        "{status}: {text}"
    );

    seed.signal(Signal::CONT);
    assert_eq!(new.run(&["wait", "--json"]), (0, "{\"ready\":true}\n".into()));
    assert_eq!(new.get("/v1/kv").as_array().unwrap().len(), 200);

    assert_eq!(seed.run(&["leave"]).0, 0);
    new.until("left", 1);
    assert_eq!(new.run(&["wait", "--timeout", "0"]), (0, "the agent is ready\n".into()));
}

#[test]
fn voter_is_not_ready_before_it_votes_but_wait_succeeds_with_a_warning() {
    let seed = Agent::start("seed", &[]);
    let voter = Agent::start(
        "voter",
        &["--seat", "0/1", "--lease-duration", "1h", "--join", &seed.address()],
    );
    wait_for("the join", || {
        (voter.request("GET", "/v1/ready?voting=false", "").status == 200).then_some(())
    });
    let (status, text) = voter.run(&["wait", "--timeout", "200ms"]);
    assert!(status == 0 && text.contains("warning: the agent does not vote yet"), "{text}");
    assert_eq!(voter.request("GET", "/v1/ready?cache=1", "").status, 503);

    wait_for("the quorum diagnosis", || {
        let (_, text) = voter.run(&["lease", "job", "--timeout", "500ms", "--", "true"]);
        text.contains("a quorum needs 1 of 1 voters (seats [0] are").then_some(())
    });
}

#[test]
fn wait_outlasts_an_agent_that_has_not_started() {
    let dir = Rc::new(tempfile::tempdir().unwrap());
    let wait = |arguments: &[&str]| -> Command {
        let mut command = gossip(&["wait", "--agent"]);
        command.arg(dir.path().join("socket")).args(arguments);
        command
    };
    let mut waiting = wait(&[]).stdout(Stdio::null()).spawn().unwrap();
    let (status, text) = outcome(&mut wait(&["--timeout", "200ms"]));
    assert!(status == 3 && text.contains("cannot connect to an agent"), "{status}: {text}");
    let _agent = Agent::start_in(Rc::clone(&dir), "late", &[]);
    assert!(waiting.wait().unwrap().success());
}

#[test]
fn wait_reports_a_wrong_token_at_once() {
    let agent = Agent::start("first", &["--http", "127.0.0.1:0"]);
    let arguments = ["wait", "--timeout", "1h", "--token", "wrong", "--agent", &agent.http()];
    let (status, text) = outcome(&mut gossip(&arguments));
    assert!(status == 1 && text.contains("token"), "{status}: {text}");
}

#[test]
fn reload_prints_what_it_applied_and_what_it_could_not() {
    let dir = tempfile::tempdir().unwrap();
    let agent = Agent::start("first", &["--config", &write_settings(dir.path(), "# none")]);
    let reload = |text: &str, arguments: &[&str]| {
        write_settings(dir.path(), text);
        let outcome = agent.run(&[&["reload"], arguments].concat());
        assert!(agent.next_notification().starts_with("RELOADING=1"));
        assert!(agent.next_notification().starts_with("READY=1"));
        outcome
    };
    assert_eq!(reload("# none", &[]), (0, "nothing changed\n".into()));
    assert_eq!(reload("tags.zone = \"a\"", &[]), (0, "applied: tag zone set to a\n".into()));

    let lines = "applied: tag zone set to b\nnot applied: `max-pause` needs a restart\n";
    let text = format!("{lines}error: 1 change not applied\n");
    assert_eq!(reload("max-pause = \"9s\"\ntags.zone = \"b\"", &[]), (1, text));

    let (status, text) = reload("tags.zone = 5", &[]);
    assert!(
        status == 1 && text.contains("cannot reload the settings, so nothing changed: "),
        "{text}"
    );
    assert_eq!(agent.request("POST", "/v1/reload", "").status, 422);
    assert_eq!(agent.get("/v1/tags")["zone"], "b");

    let expected = json!({"applied": ["tag zone removed"], "not_applied": [], "warnings": []});
    assert_eq!(reload("# none", &["--json"]), (0, format!("{expected}\n")));
}

#[test]
fn copy_of_a_data_directory_draws_a_new_id_unless_it_has_a_seat() {
    let seed = Agent::start("seed", &[]);
    let address = seed.address();
    let arguments = ["--data-dir", "data", "--join", &address];
    let image = Rc::new(tempfile::tempdir().unwrap());
    let original = Agent::start_in(Rc::clone(&image), "original", &arguments);
    assert_eq!(original.run(&["wait"]).0, 0);
    let id = original.get("/v1/info")["id"].clone();
    let start_copy = |name: &str, more: &[&str]| {
        let dir = Rc::new(tempfile::tempdir().unwrap());
        std::fs::create_dir(dir.path().join("data")).unwrap();
        std::fs::copy(image.path().join("data/snapshot"), dir.path().join("data/snapshot"))
            .unwrap();
        Agent::start_in(dir, name, &[&arguments[..], more].concat())
    };

    let mut voter = start_copy("voter", &["--seat", "0/1"]);
    assert_eq!(voter.wait().code(), Some(4));
    let cause = format!("error: id conflict: the agent at {} has", original.address());
    assert!(voter.log().contains(&cause), "{}", voter.log());

    let copy = start_copy("copy", &[]);
    for agent in [&seed, &original, &copy] {
        wait_for("all three members", || {
            let (_, text) = agent.run(&["members", "--status", "live"]);
            let lists = |name| text.split_whitespace().any(|word| word == name);
            ["seed", "original", "copy"].into_iter().all(lists).then_some(())
        });
    }
    assert_eq!(original.get("/v1/info")["id"], id);
    assert_ne!(copy.get("/v1/info")["id"], id);
}
