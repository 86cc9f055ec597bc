//! The rules of the HTTP interface and of the socket.

use std::os::unix::fs::PermissionsExt;
use std::rc::Rc;

use rustix::process::Signal;

use crate::running::{Agent, gossip, http, wait_for};

#[test]
fn token_is_required_once_set() {
    let agent = Agent::start("first", &["--http", "127.0.0.1:0", "--token", "secret"]);
    let address = agent.http();
    let status = |headers| http(&address, "GET", "/v1/info", headers).status;
    assert_eq!(status("Authorization: Bearer secret\r\n"), 200);
    assert_eq!(status("Host: agent.example\r\nAuthorization: Bearer secret\r\n"), 200);
    assert_eq!(status("Authorization: bearer secret\r\n"), 200);
    let refusal = http(&address, "GET", "/v1/info", "");
    assert!(refusal.head.to_lowercase().contains("www-authenticate: bearer"), "{refusal:?}");
    for wrong in ["", "Authorization: Bearer secre\r\n", "Authorization: secret\r\n"] {
        assert_eq!(status(wrong), 401, "{wrong}");
    }
    assert_eq!(agent.request("GET", "/v1/info", "").status, 200, "the socket needs none");
}

#[test]
fn non_ascii_token_locks_http_with_warning() {
    let agent = Agent::start("first", &["--http", "127.0.0.1:0", "--token", "schlüssel"]);
    wait_for("the warning", || agent.log().contains("not printable ASCII").then_some(()));
    for headers in ["", "Authorization: Bearer \r\n", "Authorization: Bearer schlüssel\r\n"] {
        assert_eq!(http(&agent.http(), "GET", "/v1/info", headers).status, 401, "{headers}");
    }
    assert_eq!(agent.request("GET", "/v1/info", "").status, 200, "the socket needs none");
}

#[test]
fn cross_origin_requests_are_rejected() {
    let agent = Agent::start("first", &["--http", "127.0.0.1:0"]);
    let address = agent.http();
    let status = |headers: &str| http(&address, "POST", "/v1/topics/a", headers).status;
    assert_eq!(status(""), 200);
    assert_eq!(status(&format!("Host: {address}\r\nOrigin: http://{address}\r\n")), 200);
    assert_eq!(status(&format!("Host: {address}\r\nOrigin: http://evil.example\r\n")), 403);
    assert_eq!(status("Host: evil.example\r\n"), 403);
}

#[test]
fn non_loopback_address_needs_token() {
    let dir = tempfile::tempdir().unwrap();
    let socket = dir.path().join("socket");
    let arguments = ["agent", "--bind", "127.0.0.1:0", "--http", "0.0.0.0:0", "--socket"];
    let output = gossip(&arguments).arg(&socket).output().unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success() && error.contains("set --token"), "{error}");
    assert!(!socket.exists());
}

#[test]
fn socket_is_private_and_replaced_if_stale() {
    let mut first = Agent::start("first", &[]);
    let socket = first.socket();
    assert_eq!(socket.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let arguments = ["agent", "--bind", "127.0.0.1:0", "--socket"];
    let output = gossip(&arguments).arg(&socket).output().unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success() && error.contains("another agent is listening"), "{error}");
    first.signal(Signal::KILL);
    first.wait();
    assert!(socket.exists());
    let second = Agent::start_in(Rc::clone(&first.dir), "second", &[]);
    assert_eq!(second.get("/v1/info")["name"], "second");
}
