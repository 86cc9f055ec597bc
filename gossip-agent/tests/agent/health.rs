//! Health checks of services, as another agent sees them.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Sender, channel};

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::dns::ask_by_udp;
use crate::running::{Agent, dns_name, gossip, host, outcome, wait_for, write_settings};

/// An agent with checks, and another that looks for its service `api`.
struct Pair {
    server: Agent,
    client: Agent,
}

impl Pair {
    fn start(arguments: &[&str]) -> Self {
        let client = Agent::start("client", &[]);
        let common = ["--join", &client.address(), "--health-interval", "20ms"];
        let server = Agent::start("server", &[&common, arguments].concat());
        client.until("up", 2);
        Self { server, client }
    }

    fn with_check(probe: &str) -> Self {
        Self::start(&["--tag", "api=8080", "--health", &format!("api={probe}")])
    }

    /// Waits until both agents list the service, or until neither does.
    fn until_listed(&self, is_listed: bool) {
        for agent in [&self.server, &self.client] {
            for path in ["/v1/targets?tag=api", "/v1/members?tag=api=8080"] {
                wait_for(path, || ((agent.get(path) != json!([])) == is_listed).then_some(()));
            }
        }
    }

    fn until_passing(&self) {
        self.until_listed(true);
        let reasons = || self.client.get("/v1/kv?prefix=gossip/health/");
        wait_for("the end of the reason", || (reasons() == json!([])).then_some(()));
    }

    /// Waits until the check fails for this reason, and the client knows that it fails.
    fn until_failing(&self, reason: &str) {
        let is_reason = |text: &Value| text.as_str().is_some_and(|text| text.contains(reason));
        wait_for(reason, || {
            is_reason(&self.server.get("/v1/info")["checks"][0]["reason"]).then_some(())
        });
        self.until_listed(false);
        let key = || self.client.get("/v1/kv?prefix=gossip/health/api")[0]["value"]["text"].clone();
        wait_for("the reason at the client", || key().is_string().then_some(()));
    }
}

/// Serves HTTP with the response that was sent last. An empty one means no answer, and a chunked one never ends.
/// Returns the URL.
fn serve_http() -> (String, Sender<&'static str>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, responses) = channel();
    std::thread::spawn(move || {
        let mut response = "HTTP/1.1 204 No Content\r\n\r\n";
        for mut stream in listener.incoming().flatten() {
            response = responses.try_iter().last().unwrap_or(response);
            let mut lines =
                BufReader::new(stream.try_clone().unwrap()).lines().map_while(Result::ok);
            let head: Vec<_> = lines.by_ref().take_while(|line| !line.is_empty()).collect();
            if head.starts_with(&[
                "GET /healthz?key=secret HTTP/1.1".into(),
                format!("Host: {address}"),
            ]) {
                let _ = stream.write_all(response.as_bytes());
            }
            if response.is_empty() || response.contains("chunked") {
                lines.for_each(drop);
            }
        }
    });
    (format!("http://{address}/healthz?key=secret"), sender)
}

#[test]
fn tcp_check_withdraws_the_tag_while_the_port_is_closed() {
    let listener = TcpListener::bind((host(), 0)).unwrap();
    let address = listener.local_addr().unwrap();
    let pair = Pair::with_check(&format!("tcp:{address}"));
    pair.until_passing();
    assert!(pair.server.run(&["info"]).1.contains("\ncheck      api has been passing for "));

    let mut events = pair.server.follow("GET", "/v1/events", "");
    drop(listener);
    pair.until_failing(&format!("cannot connect to {address}: Connection refused"));
    let warning = events.find(|event| event["kind"] == "warning").unwrap();
    assert!(warning["text"].as_str().unwrap().starts_with("the health check of `api` is failing"));
    assert!(pair.server.run(&["info"]).1.contains("\ncheck      api has been failing for "));
    assert!(
        pair.server
            .request("GET", "/metrics", "")
            .body
            .contains("\ngossip_health_checks_failing 1")
    );
    let note = "note: the tag api is withdrawn while its health check is failing\n";
    assert_eq!(pair.server.run(&["tags"]), (0, format!("api=8080\nname=server\n{note}")));

    let _listener = TcpListener::bind(address).unwrap();
    pair.until_passing();
}

#[test]
fn http_check_needs_a_status_below_400_in_time() {
    let (url, respond) = serve_http();
    let check = format!("api={url}");
    let pair = Pair::start(&["--tag", "api=8080", "--health", &check, "--health-timeout", "300ms"]);
    pair.until_passing();
    for (response, reason) in [
        ("HTTP/1.1 503 Unavailable\r\nContent-Length: 2\r\n\r\nno", "/healthz returned 503"),
        ("SSH-2.0-OpenSSH\r\n", "sent no HTTP response"),
        ("", "did not respond within 300ms"),
    ] {
        respond.send(response).unwrap();
        pair.until_failing(reason);
    }
    respond.send("HTTP/1.0 302 Found\r\n\r\nelsewhere").unwrap();
    pair.until_passing();
    respond.send("HTTP/1.1 500 Error\r\nTransfer-Encoding: chunked\r\n\r\n").unwrap();
    pair.until_failing("returned 500");
    respond.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n").unwrap();
    pair.until_passing();
    assert!(!pair.server.log().contains("secret"));
}

#[test]
fn service_is_never_advertised_before_its_check_has_passed() {
    let client = Agent::start("client", &[]);
    let mut events = client.follow("GET", "/v1/events", "");
    let check =
        ["--tag", "api=8080", "--health", "api=exec:test -e up || ! printf 'starting\\n\\n'"];
    let server = Agent::start("server", &[&check[..], &["--join", &client.address()]].concat());
    let up = events.find(|event| event["kind"] == "member-up").unwrap();
    assert_eq!(up["member"]["tags"], json!({"name": "server"}));
    let pair = Pair { server, client };
    pair.until_failing("starting (exit status: 1)");

    // The API changes a withheld tag, and cannot take the room that it needs.
    let (filler, value) = ("x".repeat(300), "8".repeat(300));
    assert_eq!(pair.server.run(&["tags", &format!("api={value}")]).0, 0);
    assert_eq!(pair.server.run(&["tags", &format!("filler={filler}")]).0, 1);
    assert_eq!(pair.server.run(&["tags", "api=8080", "zone=a"]).0, 0);
    let updated = events.find(|event| event["kind"] == "member-updated").unwrap();
    assert_eq!(updated["member"]["tags"], json!({"name": "server", "zone": "a"}));

    std::fs::write(pair.server.dir.path().join("up"), "").unwrap();
    pair.until_passing();
}

/// A node announces no new tags while it is cut off. Its own clients must not depend on that.
#[test]
fn isolated_agent_follows_its_own_checks() {
    let check = ["--tag", "api=8080", "--health", "api=exec:! test -e down"];
    let Pair { server, client } = Pair::start(&[&check[..], &["--dns", "127.0.0.1:0"]].concat());
    let others = ["a", "b"].map(|name| Agent::start(name, &["--join", &client.address()]));
    server.until("up", 4);
    let line = server.until_logged("the DNS server is listening on ");
    let dns = line.rsplit(' ').next().unwrap();
    let until_listed = |is_listed: bool| {
        let listings = || {
            let has = |path| server.get(path) != json!([]);
            [
                has("/v1/targets?tag=api"),
                has("/v1/members?tag=api"),
                server.get("/v1/members")[0]["tags"]["api"].is_string(),
                !ask_by_udp(dns, &dns_name("api.tag")).1.is_empty(),
            ]
        };
        wait_for("the listings", || (listings() == [is_listed; 4]).then_some(()));
    };
    until_listed(true);
    others.iter().chain([&client]).for_each(|agent| agent.signal(Signal::STOP));
    wait_for("the isolation", || (server.get("/v1/info")["isolated"] == true).then_some(()));

    let down = server.dir.path().join("down");
    std::fs::write(&down, "").unwrap();
    until_listed(false);
    std::fs::remove_file(&down).unwrap();
    until_listed(true);
}

#[test]
fn reload_adds_changes_and_removes_checks() {
    let dir = tempfile::tempdir().unwrap();
    let settings =
        |health: &str| write_settings(dir.path(), &format!("{health}\ntags.api = \"8080\""));
    let pair = Pair::start(&["--config", &settings("")]);
    let reload = |health| {
        settings(health);
        pair.server.reload()
    };
    assert!(reload("health.api = \"exec:sleep 60\"").ends_with("health check of api set (exec)"));
    assert_eq!(pair.server.get("/v1/info")["checks"][0]["status"], "pending");
    assert_ne!(pair.server.get("/v1/targets?tag=api"), json!([]), "a new check causes no outage");
    reload("health.api = \"exec:sleep 60\"\nhealth-timeout = \"50ms\"");
    pair.until_failing("timeout of 50ms");
    let too_long = format!("health-timeout = \"50ms\"\ntags.big = \"{}\"", "x".repeat(600));
    write_settings(dir.path(), &too_long);
    assert!(
        pair.server.reload().ends_with("health check of api kept, because its tag was not removed")
    );
    pair.until_failing("timeout of 50ms");
    assert!(reload("health-timeout = \"50ms\"").ends_with("health check of api removed"));
    pair.until_passing();
    assert_eq!(pair.server.get("/v1/info")["checks"], Value::Null);
}

#[test]
fn tags_with_checks_count_towards_the_limit_at_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let tag = format!("api={}", "8".repeat(600));
    let arguments = ["--bind", "127.0.0.1:0", "--tag", &tag, "--health", "api=exec:true"];
    let mut command = gossip(&["agent", "--socket"]);
    let (status, text) = outcome(command.arg(dir.path().join("socket")).args(arguments));
    assert!(status == 2 && text.contains("invalid `tags`"), "{status}: {text}");
}

#[test]
fn check_without_its_tag_gets_a_warning() {
    let arguments = ["agent", "--check", "--bind", "127.0.0.1:0", "--health", "apii=tcp:db:80"];
    let (status, text) = outcome(&mut gossip(&arguments));
    assert_eq!(status, 0, "{text}");
    assert!(
        text.contains("health     apii (tcp)\n") && text.contains("`apii` has no tag"),
        "{text}"
    );
}
