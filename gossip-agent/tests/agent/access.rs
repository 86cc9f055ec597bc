//! The rules of the HTTP interface and of the socket.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::rc::Rc;

use rustix::process::Signal;

use crate::running::{Agent, gossip, http, outcome, wait_for, write_settings};

const HTTP: [&str; 2] = ["--http", "127.0.0.1:0"];

fn start_with_token(token: &str, arguments: &[&str]) -> Agent {
    let mut command = gossip(&["agent"]);
    command.args(HTTP).args(arguments).env("GOSSIP_TOKEN", token);
    Agent::spawn(Rc::new(tempfile::tempdir().unwrap()), "first", &mut command)
}

/// Returns the line that a command prints.
fn printed(agent: &Agent, arguments: &[&str]) -> String {
    let (status, text) = agent.run(arguments);
    assert_eq!(status, 0, "{text}");
    text.trim_end().into()
}

fn status(agent: &Agent, method: &str, path: &str, token: &str) -> u16 {
    http(&agent.http(), method, path, &format!("Authorization: Bearer {token}\r\n")).status
}

fn mode(file: &Path) -> u32 {
    file.metadata().unwrap().permissions().mode() & 0o777
}

#[test]
fn token_is_required_once_set() {
    let agent = start_with_token("secret", &["--insecure"]);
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
fn generated_token_is_private_and_survives_a_restart() {
    let arguments = [&HTTP[..], &["--data-dir", "data", "--log-level", "trace"]].concat();
    let mut agent = Agent::start("first", &arguments);
    assert_eq!(http(&agent.http(), "GET", "/v1/http", "").status, 401);
    let token = printed(&agent, &["token"]);
    assert_eq!(status(&agent, "GET", "/v1/info", &token), 200);
    assert_eq!(printed(&agent, &["ui"]), format!("http://{}/#token={token}", agent.http()));
    assert_eq!(mode(&agent.dir.path().join("data/token")), 0o600);
    assert!(!agent.log().contains(&token));

    agent.signal(Signal::KILL);
    agent.wait();
    let restarted = Agent::start_in(Rc::clone(&agent.dir), "second", &arguments);
    assert_eq!(status(&restarted, "GET", "/v1/info", &token), 200);
    assert_eq!(status(&Agent::start("other", &HTTP), "GET", "/v1/info", &token), 401);
}

#[test]
fn monitoring_token_opens_only_its_routes() {
    let agent = Agent::start("first", &HTTP);
    let token = printed(&agent, &["token", "--monitoring"]);
    let mut opened = Vec::new();
    for (path, operations) in agent.get("/v1/openapi.json")["paths"].as_object().unwrap() {
        for method in operations.as_object().unwrap().keys() {
            let method = method.to_uppercase();
            if status(&agent, &method, &path.replace(['{', '}'], ""), &token) != 401 {
                opened.push(format!("{method} {path}"));
            }
        }
    }
    opened.sort();
    assert_eq!(opened, ["GET /metrics", "GET /v1/ready", "GET /v1/targets"]);
    assert_eq!(status(&agent, "GET", "/metrics", &token), 200);
}

#[test]
fn cli_needs_no_token_for_an_agent_whose_socket_it_can_open() {
    let agent = Agent::start("first", &HTTP);
    let other = Agent::start("other", &HTTP);
    let over_http =
        |arguments: &[&str]| outcome(gossip(arguments).args(["--agent", &agent.http()]));
    assert_eq!(over_http(&["kv", "set", "a", "1"]).0, 0);
    assert_eq!(printed(&agent, &["kv", "get", "a"]), "1");
    let by_name = agent.http().replace("127.0.0.1", "localhost");
    assert_eq!(outcome(&mut gossip(&["info", "--agent", &by_name])).0, 0);

    // As through a tunnel, the path in the response now leads to a different agent.
    fs::rename(other.socket(), agent.socket()).unwrap();
    let (status, text) = over_http(&["info"]);
    assert!(status == 1 && text.contains("missing token"), "{status}: {text}");
}

#[test]
fn address_beyond_loopback_gets_a_token_despite_insecure() {
    let agent = Agent::start("first", &["--http", "0.0.0.0:0", "--insecure"]);
    let address = agent.http().replace("0.0.0.0", "127.0.0.1");
    let refusal = http(&address, "GET", "/v1/info", "");
    assert!(refusal.status == 401 && !refusal.head.contains("socket"), "{refusal:?}");
    assert!(printed(&agent, &["ui"]).starts_with(&format!("http://{address}/#token=")));
    let mut info = gossip(&["info", "--agent", &address]);
    assert_eq!(outcome(info.env("GOSSIP_SOCKET", agent.socket())).0, 0);
}

#[test]
fn token_comes_from_a_file_and_its_flag_needs_insecure() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("token");
    fs::write(&file, "\u{feff}secret\r\n").unwrap();
    let config = write_settings(dir.path(), &format!("token-file = {file:?}"));
    let agent = Agent::start("first", &[&HTTP[..], &["--config", &config]].concat());
    assert_eq!(status(&agent, "GET", "/v1/info", "secret"), 200);

    let check = |arguments: &[&str]| {
        outcome(gossip(&["agent", "--check", "--bind", "127.0.0.1:0"]).args(arguments))
    };
    let (status, text) = check(&["--token", "271828"]);
    assert!(status == 2 && text.contains("--token-file") && !text.contains("271828"), "{text}");
    let mut flagged = gossip(&["agent", "--insecure", "--token", "271828"]);
    flagged.args(HTTP).env("GOSSIP_TOKEN_FILE", &file);
    let flagged = Agent::spawn(Rc::new(tempfile::tempdir().unwrap()), "flagged", &mut flagged);
    assert_eq!(printed(&flagged, &["token"]), "271828");
    fs::write(&file, "\n").unwrap();
    let (status, text) = check(&["--config", &config, "--insecure"]);
    assert!(status == 2 && text.contains("is empty"), "{text}");
}

#[test]
fn handlers_and_checks_do_not_inherit_the_token() {
    let scripts = ["--handler", "query:env=env", "--health", "api=exec:env > new; mv new check"];
    let agent = start_with_token("271828", &scripts);
    let check = wait_for("the check", || Some(agent.file("check")).filter(|it| !it.is_empty()));
    for variables in [printed(&agent, &["query", "env"]), check] {
        assert!(
            variables.contains("GOSSIP_PROFILE") && !variables.contains("271828"),
            "{variables}"
        );
    }
}

#[test]
fn file_that_receives_a_secret_becomes_private() {
    let agent = Agent::start("first", &HTTP);
    let path = agent.dir.path().join("output");
    for arguments in [&["seal", "generate"][..], &["token"], &["ui"]] {
        let file = File::create(&path).unwrap();
        file.set_permissions(PermissionsExt::from_mode(0o664)).unwrap();
        let mut command = gossip(arguments);
        assert!(
            command.env("GOSSIP_AGENT", agent.socket()).stdout(file).status().unwrap().success()
        );
        assert_eq!(mode(&path), 0o600, "{arguments:?}");
    }
}

#[test]
fn non_ascii_token_locks_http_with_warning() {
    let agent = start_with_token("schlüssel", &[]);
    wait_for("the warning", || agent.log().contains("not printable ASCII").then_some(()));
    for headers in ["", "Authorization: Bearer \r\n", "Authorization: Bearer schlüssel\r\n"] {
        assert_eq!(http(&agent.http(), "GET", "/v1/info", headers).status, 401, "{headers}");
    }
    assert_eq!(agent.request("GET", "/v1/info", "").status, 200, "the socket needs none");
}

#[test]
fn cross_origin_requests_are_rejected_without_a_token() {
    let agent = Agent::start("first", &["--http", "127.0.0.1:0", "--insecure"]);
    let address = agent.http();
    let status = |headers: &str| http(&address, "POST", "/v1/topics/a", headers).status;
    assert_eq!(status(""), 200);
    assert_eq!(status(&format!("Host: {address}\r\nOrigin: http://{address}\r\n")), 200);
    assert_eq!(status(&format!("Host: {address}\r\nOrigin: http://evil.example\r\n")), 403);
    assert_eq!(status("Host: evil.example\r\n"), 403);
    assert_eq!(agent.run(&["token"]).0, 1);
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
