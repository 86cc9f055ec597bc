//! The routes of leases, as a program in another language uses them.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::running::{Agent, LEASE_DURATION, http, wait_for};

const ONLY_SEAT: [&str; 4] = ["--seat", "0/1", "--lease-duration", LEASE_DURATION];

/// Acquires a lease. Returns the grant, and the path that renews and releases it.
fn acquire(agent: &Agent, name: &str) -> (Value, String) {
    let grant = agent.request("POST", &format!("/v1/leases/{name}"), "").json();
    let path = format!("/v1/leases/{name}?id={}", grant["id"].as_str().unwrap());
    (grant, path)
}

/// Renews a lease, and returns the client's deadline.
fn renew(agent: &Agent, path: &str) -> Instant {
    let asked = Instant::now();
    let grant = agent.request("PUT", path, "").json();
    asked + Duration::from_millis(grant["remaining_ms"].as_u64().unwrap())
}

#[test]
fn lease_passes_on_after_release_or_last_promise() {
    let agent = Agent::start("first", &ONLY_SEAT);
    let (first, path) = acquire(&agent, "jobs/a%20b");
    let holder = agent.get("/v1/leases/jobs%2Fa%20b");
    assert_eq!((holder["name"].as_str(), &holder["term"]), (Some("first"), &first["term"]));
    assert_eq!(agent.request("POST", "/v1/leases/jobs/a%20b?wait_ms=1", "").status, 409);
    assert_eq!(agent.request("DELETE", "/v1/leases/jobs/a%20b?id=0", "").status, 404);

    let deadline = renew(&agent, &path);
    let (second, second_path) = acquire(&agent, "jobs/a%20b");
    assert!(Instant::now() > deadline);
    assert!(second["term"].as_u64() > first["term"].as_u64());
    assert_eq!(agent.request("PUT", &path, "").status, 404);

    assert_eq!(agent.request("DELETE", &second_path, "").status, 204);
    assert_eq!(agent.request("GET", "/v1/leases/jobs/a%20b", "").status, 404);
}

#[test]
fn agent_leaves_only_after_its_promises() {
    let mut agent = Agent::start("first", &ONLY_SEAT);
    let (_, path) = acquire(&agent, "job");
    let deadline = renew(&agent, &path);
    agent.signal(Signal::TERM);
    wait_for("the refusal", || (agent.request("PUT", &path, "").status == 503).then_some(()));
    assert_eq!(agent.request("POST", "/v1/leases/other", "").status, 503);
    assert!(agent.wait().success());
    assert!(Instant::now() > deadline);
}

#[test]
fn invalid_requests_are_refused() {
    let agent = Agent::start("first", &["--http", "127.0.0.1:0"]);
    for method in ["GET", "POST", "PUT", "DELETE"] {
        assert_eq!(http(&agent.http(), method, "/v1/leases/job", "").status, 401, "{method}");
    }
    for (method, path, text) in [
        ("POST", "a".repeat(129).as_str(), "1 to 128 bytes"),
        ("POST", "job?wait_ms=0", "1 to 50000"),
        ("POST", "job?wait_ms=50001", "1 to 50000"),
        ("PUT", "job", "missing field `id`"),
    ] {
        let answer = agent.request(method, &format!("/v1/leases/{path}"), "");
        assert!(answer.status == 400 && answer.body.contains(text), "{answer:?}");
    }
}

#[test]
fn missing_holder_is_explained_by_the_seats() {
    let reason = |agent: &Agent| agent.request("GET", "/v1/leases/job", "").body;
    assert!(reason(&Agent::start("none", &[])).contains("no member is a voter"));
    let first = Agent::start("first", &["--seat", "0/3"]);
    assert!(reason(&first).contains("needs 2 of 3 voters"));
    let _second = Agent::start("second", &["--seat", "0/3", "--join", &first.address()]);
    wait_for("the conflict", || reason(&first).contains("conflicts with seat 0/3").then_some(()));
    first.until_problem("seat-conflict", "seat 0/3 of second");
}

#[test]
fn holders_voters_and_the_quorum_are_listed() {
    let first = Agent::start("first", &["--seat", "0/3", "--lease-duration", LEASE_DURATION]);
    let voter = |name, seat| {
        let options = ["--seat", seat, "--lease-duration", LEASE_DURATION];
        Agent::start(name, &[&options[..], &["--join", &first.address()]].concat())
    };
    let second = voter("second", "1/3");
    let term = second.request("POST", "/v1/leases/jobs/a%0A", "").json()["term"].take();
    let list =
        wait_for("the holder", || Some(first.run(&["lease"]).1).filter(|it| it.contains("TERM")));
    let holders = format!("LEASE     HOLDER  TERM\njobs/a\\n  second  {term}\n");
    let voters = "SEAT  VOTER   STATUS\n0/3   first   up\n1/3   second  up\n";
    assert_eq!(
        list,
        format!("{holders}\n{voters}\na quorum needs 2 of 3 voters, and is available\n")
    );
    first.until_healthy();

    drop(second);
    first.until_problem("no-quorum", "needs 2 of 3 voters (live voters: 1)");
    let list = first.get("/v1/leases");
    assert_eq!((&list["holders"], &list["voters"][1]["status"]), (&json!({}), &json!("dead")));
    assert!(first.run(&["lease"]).1.ends_with("(live voters: 1)\n"));
    let _third = voter("third", "2/3");
    first.until_healthy();
}

#[test]
fn missing_name_is_an_error_before_a_command() {
    let agent = Agent::start("first", &[]);
    assert_eq!(agent.run(&["lease", "--", "true"]).0, 2);
    assert_eq!(agent.run(&["lease", "--"]).0, 2);
    let (status, text) = agent.run(&["lease"]);
    assert!(status == 0 && text.starts_with("no lease is held\n\nno member is a voter"), "{text}");
}
