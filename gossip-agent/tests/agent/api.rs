//! The control API on its socket.

use std::collections::BTreeSet;
use std::fs::File;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::running::{Agent, cluster, gossip, http, outcome, wait_for};

/// Starts two agents that know each other.
fn pair() -> [Agent; 2] {
    let first = Agent::start("first", &["--tag", "zone=a"]);
    let second = Agent::start("second", &["--join", &first.address()]);
    first.until("up", 2);
    second.until("up", 2);
    [first, second]
}

#[test]
fn agents_share_members_tags_and_keys() {
    let [first, second] = pair();
    let info = first.get("/v1/info");
    assert_eq!([&info["name"], &info["cluster"], &info["seal"]], ["first", &cluster(), "plain"]);
    let change = r#"{"set":{"rack":"7"},"remove":["zone"]}"#;
    let tags = first.request("PATCH", "/v1/tags", change).json();
    assert_eq!(tags, json!({"name": "first", "rack": "7"}));
    wait_for("the update of the tag", || {
        let members = second.get("/v1/members");
        let names = [&members[0]["name"], &members[1]["name"]];
        assert_eq!(names, ["second", "first"], "the agent itself comes first");
        (members[1]["tags"] == tags).then_some(())
    });
    assert_eq!(first.request("PUT", "/v1/kv/service/web", "10.0.0.1").status, 204);
    assert_eq!(first.request("PUT", "/v1/kv/port?own=true", "80").status, 204);
    let keys = wait_for("the update of the keys", || {
        let keys = second.get("/v1/kv");
        (keys.as_array().unwrap().len() == 2).then_some(keys)
    });
    let (key, value) = (json!({"text": "port"}), json!({"text": "80"}));
    let port = json!({"key": key, "value": value, "owner": info["id"], "owner_name": "first", "owner_status": "up"});
    assert_eq!(keys[0], port);
    assert_eq!(second.get("/v1/kv?limit=1"), json!([port]));
    assert_eq!(second.get("/v1/kv/port?owner=first"), port);
    assert_eq!(second.get("/v1/kv/service%2Fweb")["value"], json!({"text": "10.0.0.1"}));
    assert_eq!(second.request("DELETE", "/v1/kv/service/web", "").status, 204);
    assert_eq!(second.request("DELETE", "/v1/kv/service/web", "").status, 404);
}

#[test]
fn streams_deliver_messages_keys_and_responses() {
    let [first, second] = pair();
    let mut messages = second.follow("GET", "/v1/topics/deploy", "");
    assert_eq!(first.request("POST", "/v1/topics/deploy", "v2").status, 200);
    let message = messages.next().unwrap();
    assert_eq!([&message["kind"], &message["payload"]["text"]], ["message", "v2"]);

    let mut events = second.follow("GET", "/v1/events", "");
    first.request("PATCH", "/v1/tags", r#"{"set":{"name":"1st"}}"#);
    events.find(|event| event["kind"] == "member-updated").unwrap();
    first.request("POST", "/v1/topics/deploy", "v3");
    assert_eq!(messages.next().unwrap()["name"], "1st");
    first.request("PATCH", "/v1/tags", r#"{"set":{"name":"first"}}"#);

    let mut changes = second.follow("GET", "/v1/kv-watch?prefix=a", "");
    assert_eq!(changes.next().unwrap(), json!({"change": "ready"}));
    first.request("PUT", "/v1/kv/a", "1");
    assert_eq!(changes.next().unwrap()["value"], json!({"text": "1"}));

    let answers: Vec<Value> = first.follow("POST", "/v1/query", r#"{"name":"x"}"#).collect();
    assert_eq!([&answers[0]["kind"], &answers[0]["declined"]], [&json!("end"), &json!(2)]);
    let trips = first.get("/v1/rtt");
    assert!(trips[0]["name"] == "second" && trips[0]["rtt_ms"].as_f64().unwrap() > 0.0, "{trips}");
    assert_eq!(first.get("/v1/members")[1]["rtt_ms"].as_f64().map(|rtt| rtt > 0.0), Some(true));
    let reaches = first.get("/v1/reachability");
    for (reach, name) in reaches.as_array().unwrap().iter().zip(["first", "second"]) {
        let expected = [&json!(name), &json!(true), &json!([])];
        assert_eq!([&reach["name"], &reach["answered"], &reach["unreachable"]], expected);
    }
}

#[test]
fn large_messages_wait_for_a_reader() {
    let [first, second] = pair();
    let mut messages = second.follow("GET", "/v1/topics/images", "");
    let image = |number: u8| String::from(char::from(b'a' + number)).repeat(1 << 20);
    for number in 0..12 {
        wait_for("room to publish", || {
            let status = first.request("POST", "/v1/topics/images", &image(number)).status;
            assert!([200, 503].contains(&status));
            (status == 200).then_some(())
        });
    }
    for number in 0..12 {
        let message = messages.next().expect("a message");
        assert_eq!(message["payload"]["text"], image(number));
    }
}

#[test]
fn slow_reader_gets_a_lag_event() {
    let agent = Agent::start("first", &[]);
    let mut events = agent.follow("GET", "/v1/events", "");
    let key = format!("/v1/kv/{}", "a".repeat(250));
    for value in 0..3_000 {
        assert_eq!(agent.request("PUT", &key, &value.to_string()).status, 204);
    }
    let lagged = events.find(|event| event["kind"] == "lagged").unwrap();
    assert!(lagged["text"].as_str().unwrap().ends_with("events lost: fetch the member list again"));
}

#[test]
fn failure_is_explained_and_forgotten() {
    let [first, second] = pair();
    let mut events = first.follow("GET", "/v1/events", "");
    second.signal(Signal::KILL);
    let failed = events.find(|event| event["kind"] == "member-failed").unwrap();
    assert_eq!(failed["member"]["name"], "second");
    assert!(failed["text"].as_str().unwrap().starts_with("second failed and is dead"));
    assert!(first.log().contains("name=\"second\""), "{}", first.log());
    let why = first.get("/v1/members/second/why");
    assert_eq!([&why["accusers"], &why["member"]["status"]], [&json!(["first"]), &json!("dead")]);
    assert!(why["suspected_s"].as_f64() > why["declared_s"].as_f64(), "{why}");
    let _again = Agent::start("second", &["--join", &first.address()]);
    first.until("up", 2);
    assert_eq!(first.request("DELETE", "/v1/members/second", "").status, 204, "the dead one");
    let forgotten = events.find(|event| event["kind"] == "member-forgotten").unwrap();
    assert_eq!(forgotten["text"], "second is forgotten");
    assert_eq!(first.get("/v1/members").as_array().unwrap().len(), 2);
}

#[test]
fn propagation_time_is_measured() {
    let [first, second] = pair();
    let third = Agent::start("third", &["--join", &first.address()]);
    [&first, &second, &third].into_iter().for_each(|agent| agent.until("up", 3));
    third.signal(Signal::KILL);
    [&first, &second].into_iter().for_each(|agent| agent.until("dead", 1));
    assert_eq!(first.get("/v1/members?status=dead").as_array().unwrap().len(), 1);
    let spread = wait_for("the update of the death", || {
        let spread = first.get("/v1/members/third/spread");
        (spread["known"] == 2).then_some(spread)
    });
    assert_eq!([&spread["member"]["status"], &spread["asked"]], [&json!("dead"), &json!(2)]);

    assert_eq!(second.request("PATCH", "/v1/tags", r#"{"set":{"a":"b"}}"#).status, 200);
    let known = || first.get("/v1/members/second/spread")["known"].as_u64();
    wait_for("the update of the tag", || (known() == Some(1)).then_some(()));
}

#[test]
fn agent_leaves_on_request_and_on_signal() {
    let [first, mut second] = pair();
    let events = second.follow("GET", "/v1/events", "");
    assert_eq!(second.request("POST", "/v1/leave", "").status, 204);
    assert!(second.wait().success());
    assert!(!second.socket().exists());
    assert_eq!(events.last().unwrap()["text"], "this node has left the cluster");
    first.until("left", 1);
    let mut third = Agent::start("third", &["--join", &first.address()]);
    first.until("up", 2);
    third.signal(Signal::TERM);
    assert!(third.wait().success());
    first.until("left", 2);
}

#[test]
fn invalid_requests_get_advice() {
    let agent = Agent::start("first", &[]);
    let long = "a".repeat(300);
    let large = "a".repeat((1 << 20) + 1);
    for (method, path, body, status, advice) in [
        ("GET", "/v1/nothing", "", 404, "openapi.json"),
        ("GET", "/v1/leave", "", 405, "openapi.json"),
        ("GET", "/v1/members/nobody/why", "", 404, "gossip members"),
        ("GET", "/v1/members/first/why", "", 404, "no member suspects it"),
        ("DELETE", "/v1/members/first", "", 409, "stop it first"),
        ("POST", "/v1/join", "{}", 400, "missing field `seeds`"),
        ("POST", "/v1/join", r#"{"seeds":[]}"#, 400, "at least one seed"),
        ("PATCH", "/v1/tags", "zone=a", 400, "invalid request body"),
        ("PATCH", "/v1/tags", r#"{"remove":["name"]}"#, 400, "set another name"),
        ("PATCH", "/v1/tags", r#"{"set":{"name":""}}"#, 400, "set another name"),
        ("PATCH", "/v1/tags", r#"{"add":{"zone":"a"}}"#, 400, "unknown field `add`"),
        ("POST", "/v1/join", "\u{feff}{}", 400, "missing field `seeds`"),
        ("POST", "/v1/query", r#"{"name":"a","tag":{}}"#, 400, "unknown field `tag`"),
        ("GET", "/v1/kv/a", "", 404, "gossip kv ls"),
        ("GET", "/v1/kv?prefx=a", "", 400, "unknown field `prefx`"),
        ("GET", "/v1/members?state=dead", "", 400, "unknown field `state`"),
        ("GET", "/v1/members?status=up,failed", "", 400, "up, leaving, suspect, dead, left"),
        ("PUT", "/v1/kv/a?ttl_ms=soon", "", 400, "ttl_ms"),
        ("GET", "/v1/members?apart=zone", "", 400, "require `owners`"),
        ("GET", "/v1/members?owners=a&count=-1", "", 400, "` for `count`"),
        ("GET", "/v1/members?owners=a&owners=b", "", 400, "duplicate field"),
        ("GET", "/v1/members?owners=a&nearest=true", "", 400, "cannot be combined"),
        ("GET", "/v1/members?tag=", "", 400, "KEY or KEY=VALUE"),
        ("GET", "/v1/members?from=nobody", "", 404, "no member is named"),
        ("PUT", &format!("/v1/kv/{long}"), "1", 400, "1 to 255 bytes"),
        ("PUT", "/v1/kv/a", &large, 413, "limit"),
        ("POST", "/v1/query", r#"{"name":"a","timeout_ms":0}"#, 400, "1 to 600000"),
        ("POST", "/v1/query", r#"{"name":"a","members":["zoe"]}"#, 404, "gossip members"),
        ("POST", "/v1/seal/keys", r#"{"key":"secret"}"#, 400, "32 bytes in base64"),
        ("DELETE", "/v1/seal/keys/00000000", "", 404, "gossip seal list"),
        ("PUT", "/v1/seal/mode", r#"{"mode":"require"}"#, 409, "add one first"),
    ] {
        let answer = agent.request(method, path, body);
        let error = answer.json()["error"].as_str().unwrap().to_string();
        assert!(
            answer.status == status && error.contains(advice),
            "{method} {path:.30}: {answer:?}"
        );
    }
}

#[test]
fn refused_write_names_its_limit() {
    let agent = Agent::start("first", &[]);
    let mut answers = (0..).map(|key| agent.request("PUT", &format!("/v1/kv/{key}?own=true"), ""));
    let refusal = answers.find(|answer| answer.status != 204).unwrap();
    let text = "key limit reached: this member owns 1,024 keys (`keys.max_per_member`): remove some keys, or raise the \
         limit on all agents";
    assert_eq!((refusal.status, refusal.json()), (507, json!({"error": text})));
}

#[test]
fn refused_query_names_its_limit() {
    let [first, second] = pair();
    second.signal(Signal::STOP);
    let query = r#"{"name":"x","timeout_ms":60000}"#;
    // The second agent may decline some queries before the signal has stopped it.
    let _open: Vec<_> = (0..128).map(|_| first.follow("POST", "/v1/query", query)).collect();
    let refusal = first.request("POST", "/v1/query", query);
    let text =
        "query limit reached: this agent has 64 open queries: try again when one has finished";
    assert_eq!((refusal.status, refusal.json()), (503, json!({"error": text})));
}

#[test]
fn cache_busting_parameter_is_ignored() {
    let agent = Agent::start("first", &[]);
    let mut events = agent.follow("GET", "/v1/events?_=1700000000", "");
    agent.request("PUT", "/v1/kv/a", "1");
    assert!(events.any(|event| event["kind"] == "key"));
    for path in ["/metrics", "/v1/info", "/v1/tags", "/v1/rtt", "/v1/reachability", "/v1/seal"] {
        assert_eq!(agent.request("GET", &format!("{path}?_=1700000000"), "").status, 200, "{path}");
    }
}

#[test]
fn metrics_have_the_format_that_the_client_accepts() {
    let agent = Agent::start("a\"b", &["--http", "127.0.0.1:0", "--insecure"]);
    let open_metrics = "Accept: application/openmetrics-text\r\n";
    for (accept, format, info, is_open) in [
        ("", "text/plain; version=0.0.4", "gossip_node_info gauge", false),
        (open_metrics, "application/openmetrics-text", "gossip_node info", true),
    ] {
        let answer = http(&agent.http(), "GET", "/metrics", accept);
        assert!(answer.head.contains(format), "{}", answer.head);
        for text in [
            "\ngossip_members{status=\"up\"} 1\n",
            "\ngossip_backoff_level 0\n",
            "\ngossip_messages_sent_total{kind=\"detector_ping\"} 0\n",
            "\ngossip_traffic_datagram_sent_bytes_total 0\n",
            " Counter of the traffic subsystem: datagram bytes sent.\n",
            "\ngossip_node_info{id=",
            r#",name="a\"b","#,
        ] {
            assert!(answer.body.contains(text), "{text} is missing: {}", answer.body);
        }
        let uptime = answer.body.lines().find_map(|it| it.strip_prefix("gossip_uptime_seconds "));
        assert!(uptime.unwrap().contains('.'), "{uptime:?}");
        for unit in ["gossip_traffic_datagram_sent_bytes bytes", "gossip_uptime_seconds seconds"] {
            assert_eq!(answer.body.contains(&format!("\n# UNIT {unit}\n")), is_open, "{unit}");
        }
        assert_eq!(answer.body.ends_with("# EOF\n"), is_open);
        let types = answer.body.lines().filter_map(|line| line.strip_prefix("# TYPE "));
        let types: Vec<_> = types.collect();
        let suffix = if is_open { "" } else { "_total" };
        let counter = format!("gossip_traffic_datagram_sent_bytes{suffix} counter");
        assert!(types.contains(&info) && types.contains(&&*counter), "{types:?}");
        assert_eq!(types.iter().collect::<BTreeSet<_>>().len(), types.len(), "one comes twice");
    }
}

#[test]
fn members_are_filtered_by_several_statuses_and_by_tag_keys() {
    let first = Agent::start("first", &["--tag", "api=80"]);
    let _second = Agent::start("second", &["--tag", "db=", "--join", &first.address()]);
    let third = Agent::start("third", &["--tag", "api=81", "--join", &first.address()]);
    first.until("up", 3);
    third.signal(Signal::TERM);
    first.until("left", 1);
    for (query, expected) in [
        ("status=live", &["first", "second"][..]),
        ("status=up,suspect", &["first", "second"]),
        ("status=dead&status=left", &["third"]),
        ("status=left,live", &["first", "second", "third"]),
        ("tag=api", &["first", "third"]),
        ("tag=api&status=live", &["first"]),
        ("tag=db", &["second"]),
        ("tag=api=", &[]),
    ] {
        let members = first.get(&format!("/v1/members?{query}"));
        let names = Vec::from_iter(members.as_array().unwrap().iter().map(|it| &it["name"]));
        assert_eq!(names, expected, "{query}");
    }
    for command in [&["members", "--status", "live"][..], &["nearest"], &["owners", "job"]] {
        let mut command = gossip(command);
        let (status, text) = outcome(command.args(["--tag", "db", "--agent"]).arg(first.socket()));
        assert!(status == 0 && text.contains("second") && !text.contains("first"), "{text}");
    }
}

#[test]
fn invalid_seeds_get_advice() {
    let agent = Agent::start("first", &["--join", "[::1]:1"]);
    assert!(agent.until_logged("cannot resolve seed `[::1]:1`").contains("--bind '[::]'"));
    let outcomes =
        agent.request("POST", "/v1/join", r#"{"seeds":["[::1]:2","127.0.0.010"]}"#).json();
    for (index, advice) in ["--bind '[::]'", "without leading zeros"].into_iter().enumerate() {
        assert!(outcomes[index]["error"].as_str().unwrap().contains(advice), "{outcomes}");
    }
    for flag in ["--bind", "--advertise", "--join", "--http", "--dns"] {
        let mut check = gossip(&["agent", "--check", flag, "127.0.0.010"]);
        let (status, text) = outcome(check.env("GOSSIP_BIND", "127.0.0.1:0"));
        assert!(status == 2 && text.contains("without leading zeros"), "{flag}: {text}");
    }
}

#[test]
fn streams_may_dial_a_seed_of_the_other_ip_version() {
    let agent = Agent::start("first", &["--tcp", "--join", "[::1]:1"]);
    agent.until_logged("cannot join through these seeds");
    assert!(!agent.log().contains("--bind"), "{}", agent.log());
}

#[test]
fn endless_input_is_refused_with_the_limit() {
    let agent = Agent::start("first", &[]);
    for (command, expected) in
        [("kv set k -", 1), ("publish t -", 1), ("query q -", 1), ("seal add -", 2)]
    {
        let mut command = gossip(&Vec::from_iter(command.split(' ')));
        command.arg("--agent").arg(agent.socket()).stdin(File::open("/dev/zero").unwrap());
        let (status, text) = outcome(&mut command);
        assert!(
            status == expected && text.contains("limit of 1048576 bytes"),
            "{command:?}: {text}"
        );
    }
}
