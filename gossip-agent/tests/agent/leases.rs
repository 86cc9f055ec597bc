//! The routes of leases, as a program in another language uses them.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::Value;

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
fn wrong_requests_are_refused() {
    let agent = Agent::start("first", &["--http", "127.0.0.1:0", "--token", "secret"]);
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
}
