//! Handlers, and the node beside them.

use std::rc::Rc;

use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use serde_json::Value;

use crate::running::{Agent, host, wait_for, write_settings};

#[test]
fn handlers_run_for_events_messages_and_queries() {
    let first = Agent::start(
        "first",
        &[
            "--handler",
            "member-up=echo $GOSSIP_MEMBER_NAME $GOSSIP_TAG_ZONE >> up",
            "--handler",
            "*=cat >> all",
            "--handler",
            "topic:deploy=cat > deployed",
            "--handler",
            "query:greet=echo $GOSSIP_EVENT from $GOSSIP_MEMBER_NAME; cat",
            "--handler",
            "member-forgotten=echo $GOSSIP_MEMBER_NAME $GOSSIP_TAG_ZONE > forgotten",
        ],
    );
    let second = Agent::start("second", &["--tag", "zone=b", "--join", &first.address()]);
    wait_for("the handler of the event", || (first.file("up") == "second b\n").then_some(()));
    wait_for("the handler of all", || first.file("all").contains("member-up").then_some(()));
    second.until("up", 2);
    second.request("POST", "/v1/topics/deploy", "v2");
    wait_for("the handler of the topic", || (first.file("deployed") == "v2\n").then_some(()));
    let question = r#"{"name":"greet","payload":"hi"}"#;
    let answers: Vec<Value> = second.follow("POST", "/v1/query", question).collect();
    assert_eq!(answers[0]["payload"]["text"], "query:greet from second\nhi");
    assert_eq!([&answers[1]["answered"], &answers[1]["declined"]], [1, 1]);

    second.signal(Signal::KILL);
    first.until("dead", 1);
    let age = |agent: &Agent| agent.get("/v1/members?status=dead")[0]["since_s"].as_f64();
    let before = age(&first);
    let third = Agent::start("third", &["--join", &first.address()]);
    third.until("dead", 1);
    assert!(age(&third) > before, "a newcomer knows how long the member has been dead");
    assert_eq!(first.request("DELETE", "/v1/members/second", "").status, 204);
    wait_for("the forgotten member", || (first.file("forgotten") == "second b\n").then_some(()));
}

#[test]
fn handler_gets_exact_payload_length() {
    let script = "echo $GOSSIP_PAYLOAD_BYTES; cat";
    let topic = format!("topic:t=({script}) >> ran");
    let (query, serf) = (format!("query:plain={script}"), format!("serf:query:serf={script}"));
    let arguments = ["--handler", &topic, "--handler", &query, "--handler", &serf];
    let agent = Agent::start("first", &arguments);
    for message in ["v1", "v1\n", "", "é"] {
        assert_eq!(agent.request("POST", "/v1/topics/t", message).status, 200);
    }
    wait_for("the last message", || agent.file("ran").ends_with("é\n").then_some(()));
    assert_eq!(agent.file("ran"), "2\nv1\n3\nv1\n0\n2\né\n");
    for (name, output) in [("plain", "2\nhi"), ("serf", "2\nhi\n")] {
        let query = format!(r#"{{"name":"{name}","payload":"hi"}}"#);
        let answer = agent.follow("POST", "/v1/query", &query).next().unwrap();
        assert_eq!(answer["payload"]["text"], output);
    }
}

#[test]
fn star_is_a_literal_name_with_warning() {
    let agent =
        Agent::start("first", &["--handler", "topic:*=cat >> ran", "--handler", "query:*=echo hi"]);
    for warning in ["`topic:*` is not a wildcard", "`query:*` is not a wildcard"] {
        wait_for(warning, || agent.log().contains(warning).then_some(()));
    }
    agent.request("POST", "/v1/topics/other", "a");
    agent.request("POST", "/v1/topics/*", "b");
    wait_for("the handler", || (agent.file("ran") == "b\n").then_some(()));
    let answer = agent.follow("POST", "/v1/query", r#"{"name":"*"}"#).next().unwrap();
    assert_eq!(answer["payload"]["text"], "hi\n");
}

#[test]
fn serf_handler_gets_serf_input() {
    let script = r#"echo $SERF_EVENT $SERF_USER_EVENT $SERF_SELF_NAME $SERF_TAG_ZONE >> logged
        while read line; do echo "$line" >> logged; done"#;
    let handler = format!("serf:member-join,member-update,user:deploy={script}");
    let first = Agent::start("first", &["--tag", "zone=a", "--handler", &handler]);
    let wait_for_log =
        |text: &str| wait_for(text, || first.file("logged").ends_with(text).then_some(()));
    wait_for_log(&format!("member-join first a\nfirst\t{}\t\tzone=a\n", host()));
    let second = Agent::start("second", &["--tag", "role=db", "--join", &first.address()]);
    wait_for_log(&format!("member-join first a\nsecond\t{}\tdb\trole=db\n", host()));
    second.until("up", 2);
    second.request("POST", "/v1/topics/deploy", "v2");
    wait_for_log("user deploy first a\nv2\n");
    first.request("PATCH", "/v1/tags", r#"{"set":{"zone":"b"}}"#);
    wait_for_log(&format!("member-update first b\nfirst\t{}\t\tzone=b\n", host()));
}

/// Waits until the file `heard`, to which the agent's handlers append, ends with a text.
fn until_heard(agent: &Agent, text: &str) {
    wait_for(text, || agent.file("heard").ends_with(text).then_some(()));
}

#[test]
fn serf_handler_sees_one_member_per_name_at_a_time() {
    let handler = "serf:*=echo $SERF_EVENT $(cut -f1,3) >> heard";
    let first = Agent::start("first", &["--handler", handler]);
    let [crashed, leaving, last] = [2, 3, 4].map(|members| {
        let role = format!("role={members}");
        let web = Agent::start("web", &["--tag", &role, "--join", &first.address()]);
        first.until("up", members);
        web
    });
    let crashed_id = crashed.get("/v1/info")["id"].as_str().unwrap().to_owned();
    leaving.signal(Signal::TERM);
    first.until("left", 1);
    crashed.signal(Signal::KILL);
    first.until("dead", 1);
    assert_eq!(first.request("DELETE", &format!("/v1/members/{crashed_id}"), "").status, 204);
    last.request("PATCH", "/v1/tags", r#"{"set":{"a":"b"}}"#);
    until_heard(&first, "member-update web 4\n");
    last.signal(Signal::TERM);
    until_heard(&first, "member-leave web 4\n");
    let all = [
        "member-join first",
        "member-join web 2",
        "member-failed web 2",
        "member-join web 4",
        "member-update web 4",
        "member-leave web 4",
    ];
    assert_eq!(Vec::from_iter(first.file("heard").lines()), all);
}

#[test]
fn serf_handler_sees_failure_between_joins_of_a_restarted_member() {
    let first = Agent::start("first", &["--handler", "serf:*=echo $SERF_EVENT >> heard"]);
    let crashed = Agent::start("web", &["--join", &first.address()]);
    let address = crashed.address();
    first.until("up", 2);
    drop(crashed);
    let restarted = Agent::start("web", &["--bind", &address, "--join", &first.address()]);
    first.until("dead", 1);
    restarted.signal(Signal::TERM);
    until_heard(&first, "member-leave\n");
    let all = ["member-join", "member-join", "member-failed", "member-join", "member-leave"];
    assert_eq!(Vec::from_iter(first.file("heard").lines()), all);
}

#[test]
fn slow_departure_delays_only_that_members_return() {
    let up = "echo up $GOSSIP_MEMBER_NAME >> heard";
    let left = "mkfifo go; echo leaving >> heard; cat go >> heard";
    let same_id = ["--data-dir", "data"].as_slice();
    for (on_up, on_left, identity) in [
        ("member-up", "member-left", same_id),
        ("member-up", "member-left", &[]),
        ("serf:member-join", "serf:member-leave", same_id),
        ("serf:member-join", "member-left", &[]),
    ] {
        let handlers = [format!("--handler={on_up}={up}"), format!("--handler={on_left}={left}")];
        let first = Agent::start("first", &[&handlers[0], &handlers[1]]);
        let seed = first.address();
        let arguments = [&["--join", &seed], identity].concat();
        let mut web = Agent::start("web", &arguments);
        until_heard(&first, "up web\n");
        web.signal(Signal::TERM);
        web.wait();
        until_heard(&first, "leaving\n");
        std::fs::remove_file(web.dir.path().join("manager-of-web")).unwrap();
        let _restarted = Agent::start_in(Rc::clone(&web.dir), "web", &arguments);
        first.until("up", 2);
        let _unrelated = Agent::start("db", &["--join", &seed]);
        until_heard(&first, "up db\n");
        std::fs::write(first.dir.path().join("go"), "left\n").unwrap();
        assert!(first.file("heard").contains("leaving\nup db\n"), "{}", first.file("heard"));
        until_heard(&first, "up web\nleaving\nup db\nleft\nup web\n");
    }
}

#[test]
fn restarted_member_is_up_after_its_failure_was_handled() {
    let up = "member-up=echo up $GOSSIP_MEMBER_NAME >> heard";
    let failed = "member-failed=mkfifo go; echo failing >> heard; cat go >> heard";
    let first = Agent::start("first", &["--handler", up, "--handler", failed]);
    let heard = |text| until_heard(&first, text);
    let start =
        |name, bind: &str| Agent::start(name, &["--bind", bind, "--join", &first.address()]);
    let any_port = format!("{}:0", host());
    let crashed = start("web", &any_port);
    let address = crashed.address();
    heard("up web\n");
    drop(crashed);
    let _restarted = start("web", &address);
    heard("failing\n");
    let _unrelated = start("db", &any_port);
    heard("up db\n");
    std::fs::write(first.dir.path().join("go"), "failed\n").unwrap();
    heard("up web\n");
    assert_eq!(first.file("heard"), "up web\nfailing\nup db\nfailed\nup web\n");
}

#[test]
fn serf_query_handler_answers_with_both_outputs_or_not_at_all() {
    let script = "echo 1; echo 2 >&2; echo 3";
    let (serf, plain) = (format!("serf:query:serf={script}"), format!("query:plain={script}"));
    let handlers = [&serf, &plain, "serf:query:silent=true", "query:empty=true"];
    let agent = Agent::start("first", &handlers.map(|handler| ["--handler", handler]).concat());
    let query = |name| {
        let query = format!(r#"{{"name":"{name}"}}"#);
        agent.follow("POST", "/v1/query", &query).next().unwrap()
    };
    for (name, answer) in [("serf", "1\n2\n3\n"), ("plain", "1\n3\n"), ("empty", "")] {
        assert_eq!(query(name)["payload"]["text"], answer);
    }
    assert_eq!(query("silent")["declined"], 1);
}

#[test]
fn handler_gets_original_open_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    // Below the hard limit, so that the agent raises it.
    let soft = limit.current.unwrap().min(limit.maximum.map_or(u64::MAX, |hard| hard - 1));
    setrlimit(Resource::Nofile, Rlimit { current: Some(soft), ..limit }).unwrap();
    let agent = Agent::start("first", &["--handler", "query:limit=ulimit -S -n"]);
    let answer = agent.follow("POST", "/v1/query", r#"{"name":"limit"}"#).next().unwrap();
    assert_eq!(answer["payload"]["text"], format!("{soft}\n"));
}

#[test]
fn reloaded_handler_keeps_its_queue_and_finishes_before_exit() {
    let dir = Rc::new(tempfile::tempdir().unwrap());
    let settings = |mark: &str| {
        let wait = "until [ -e go ]; do sleep 0.05; done";
        write_settings(
            dir.path(),
            &format!("handlers = ['topic:t={wait}; echo {mark} $(cat) >> ran']"),
        )
    };
    let file = settings("old");
    let mut agent = Agent::start_in(Rc::clone(&dir), "first", &["--config", &file]);
    for message in ["a", "b", "c"] {
        assert_eq!(agent.request("POST", "/v1/topics/t", message).status, 200);
    }
    settings("new");
    agent.signal(Signal::HUP);
    wait_for("the reload", || agent.log().contains("reloaded the settings").then_some(()));
    agent.signal(Signal::TERM);
    wait_for("the agent", || agent.log().contains("waiting for handlers").then_some(()));
    std::fs::write(dir.path().join("go"), "").unwrap();
    assert!(agent.wait().success());
    assert_eq!(agent.file("ran"), "old a\nnew b\nnew c\n");
}

#[test]
fn late_reader_gets_the_event_history() {
    let first = Agent::start("first", &[]);
    let second = Agent::start("second", &["--join", &first.address()]);
    first.until("up", 2);
    second.request("PUT", "/v1/kv/a", "1");
    wait_for("the key", || (first.request("GET", "/v1/kv/a", "").status == 200).then_some(()));
    let kinds = |path| first.follow("GET", path, "").map(|event| event["kind"].clone());
    let mut all = kinds("/v1/events?last=100");
    assert_eq!(all.next().unwrap(), "member-up");
    assert_eq!(all.next().unwrap(), "key");
    let mut last = kinds("/v1/events?last=1");
    assert_eq!(last.next().unwrap(), "key");
    second.request("PATCH", "/v1/tags", r#"{"set":{"a":"b"}}"#);
    for mut events in [all, last] {
        assert_eq!(events.next().unwrap(), "member-updated");
    }
    let answer = first.request("GET", "/v1/events?last=101", "");
    assert!(answer.status == 400 && answer.body.contains("0 to 100"), "{answer:?}");
}

#[test]
fn bad_handlers_do_not_disturb_node() {
    let bad = ["--handler", "query:slow=sleep 60", "--handler", "query:big=yes", "--handler"];
    let first = Agent::start("first", &[&bad[..], &["query:crash=kill -SEGV $$"]].concat());
    let second = Agent::start("second", &["--join", &first.address()]);
    first.until("up", 2);
    let pings = || {
        let metrics = first.request("GET", "/metrics", "").body;
        let ping = "gossip_messages_sent_total{kind=\"detector_ping\"} ";
        let line = metrics.lines().find_map(|line| line.strip_prefix(ping)).unwrap();
        line.parse::<u64>().unwrap()
    };
    let before = pings();
    for _ in 0..8 {
        let question = r#"{"name":"slow","timeout_ms":10}"#;
        assert!(second.follow("POST", "/v1/query", question).count() > 0);
    }
    for name in ["big", "crash"] {
        let question = format!(r#"{{"name":"{name}"}}"#);
        let end = second.follow("POST", "/v1/query", &question).last().unwrap();
        assert_eq!(end["declined"], 2, "{end}");
        let handler = format!("the handler `query:{name}`");
        let failed = |line: &str| line.contains(&handler) && line.contains("failed");
        wait_for("the line in the log", || first.log().lines().any(failed).then_some(()));
    }
    wait_for("further probes", || (pings() > before + 5).then_some(()));
    for agent in [&first, &second] {
        assert!(!agent.log().contains("suspected"), "{}", agent.log());
    }
}

#[test]
fn handler_is_warned_of_a_keys_file_that_cannot_be_written() {
    let agent =
        Agent::start("first", &["--data-dir", "data", "--handler", "warning=cat >> warnings"]);
    let data = agent.socket().with_file_name("data");
    std::fs::rename(&data, data.with_file_name("moved")).unwrap();
    assert_eq!(agent.request("PUT", "/v1/kv/a", "1").status, 507);
    let text = "cannot write the keys file";
    wait_for("the handler", || agent.file("warnings").contains(text).then_some(()));
    assert_eq!(agent.log().matches(text).count(), 1, "{}", agent.log());
}
