//! An agent in a process of its own, and requests to it.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{IpAddr, TcpStream};
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};
use std::rc::Rc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

use crate::signals;

/// Limit for each condition that a test waits for.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// A healthy lease survives a stall of 40% of its duration, which must be more than a busy machine causes.
pub(crate) const LEASE_DURATION: &str = "3s";

/// Waits until `check` returns a value.
pub(crate) fn wait_for<T>(what: &str, check: impl FnMut() -> Option<T>) -> T {
    poll(TIMEOUT, check).unwrap_or_else(|| panic!("{what} did not happen in time"))
}

/// Returns the first value of `check`, or `None` after the timeout.
fn poll<T>(timeout: Duration, mut check: impl FnMut() -> Option<T>) -> Option<T> {
    let begun = Instant::now();
    loop {
        let value = check();
        if value.is_some() || begun.elapsed() >= timeout {
            return value;
        }
        // Many checks start a process, so a long wait polls less often.
        let interval = begun.elapsed() / 10;
        std::thread::sleep(interval.clamp(Duration::from_millis(10), Duration::from_millis(200)));
    }
}

/// Returns the number of the current test, each of which has its own thread.
fn test_number() -> u16 {
    static TESTS: AtomicU16 = AtomicU16::new(1);
    thread_local!(static NUMBER: u16 = TESTS.fetch_add(1, Ordering::Relaxed));
    NUMBER.with(|number| *number)
}

/// Returns the IP address of the current test. Only Linux has a loopback address for each.
///
/// Agents keep contacting dead members, whose ports the system may give to another test.
pub(crate) fn host() -> IpAddr {
    let process = (std::process::id() % 250 + 1) as u8;
    let [high, low] = test_number().to_be_bytes();
    if cfg!(target_os = "linux") { [127, process, high, low] } else { [127, 0, 0, 1] }.into()
}

/// Returns the cluster name of the current test, which keeps clusters apart where tests share a [`host`].
pub(crate) fn cluster() -> String {
    format!("test-{}-{}", std::process::id(), test_number())
}

/// Returns a DNS name in the cluster of the current test.
pub(crate) fn dns_name(prefix: &str) -> String {
    format!("{prefix}.{}.gossip", cluster())
}

/// Returns the program without the environment variables and the signal state of the caller.
pub(crate) fn gossip(arguments: &[&str]) -> Command {
    signals::reset_for_children();
    let mut command = Command::new(env!("CARGO_BIN_EXE_gossip"));
    let path = std::env::var_os("PATH").unwrap_or_default();
    command.args(arguments).env_clear().env("PATH", path);
    // Without `HOME`, an agent would still find the caller's home directory.
    command.env("GOSSIP_EPHEMERAL", "yes");
    command
}

/// Runs a command, and returns its exit status and all that it printed.
pub(crate) fn outcome(command: &mut Command) -> (i32, String) {
    let output = command.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

/// An agent. Dropping it kills it.
pub(crate) struct Agent {
    child: Child,
    /// The socket of a service manager.
    notices: UnixDatagram,
    pub(crate) dir: Rc<TempDir>,
}

/// An answer: its status, its head and its body.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Answer {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    fn read(mut stream: impl Read) -> Self {
        let mut text = String::new();
        stream.read_to_string(&mut text).expect("an answer");
        let (head, body) = text.split_once("\r\n\r\n").expect("a head");
        let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
        Self { status: status.expect("a status"), head: head.into(), body: body.into() }
    }
}

impl Agent {
    /// Starts an agent and waits until it is ready.
    pub(crate) fn start(name: &str, arguments: &[&str]) -> Self {
        Self::start_in(Rc::new(tempfile::tempdir().unwrap()), name, arguments)
    }

    /// Starts an agent in a directory that another one may have used.
    pub(crate) fn start_in(dir: Rc<TempDir>, name: &str, arguments: &[&str]) -> Self {
        let mut command = gossip(&["agent", "--cluster", &cluster()]);
        Self::spawn(dir, name, command.args(arguments))
    }

    /// Starts an agent from a `gossip agent` command, which chooses the cluster.
    pub(crate) fn spawn(dir: Rc<TempDir>, name: &str, command: &mut Command) -> Self {
        let log = std::fs::File::create(dir.path().join("log")).unwrap();
        let manager = dir.path().join(format!("manager-of-{name}"));
        let notices = UnixDatagram::bind(&manager).unwrap();
        notices.set_read_timeout(Some(TIMEOUT)).unwrap();
        let bind =
            command.get_args().all(|it| it != "--bind").then(|| format!("--bind={}:0", host()));
        let child = command
            .args(["--name", name])
            .args(bind)
            .env("GOSSIP_PROFILE", "local")
            .arg("--socket")
            .arg(dir.path().join("socket"))
            .env("NOTIFY_SOCKET", manager)
            .current_dir(dir.path())
            .stderr(log)
            .spawn()
            .unwrap();
        let agent = Self { child, notices, dir };
        assert_eq!(agent.next_notification(), "READY=1", "{}", agent.log());
        agent
    }

    /// Returns the next notice to the service manager.
    pub(crate) fn next_notification(&self) -> String {
        let mut notice = [0; 256];
        let len = self.notices.recv(&mut notice).expect("a notice");
        String::from_utf8_lossy(&notice[..len]).trim().into()
    }

    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).unwrap()
    }

    pub(crate) fn file(&self, name: &str) -> String {
        std::fs::read_to_string(self.dir.path().join(name)).unwrap_or_default()
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.dir.path().join("socket")
    }

    /// Returns the address of the HTTP interface.
    pub(crate) fn http(&self) -> String {
        wait_for("the line in the log", || {
            let log = self.log();
            let (_, address) = log.split_once("interface is http://")?;
            Some(address.split_once('\n')?.0.into())
        })
    }

    pub(crate) fn address(&self) -> String {
        self.get("/v1/info")["address"].as_str().unwrap().into()
    }

    /// Runs a command against this agent, and returns its exit status and all that it printed.
    pub(crate) fn run(&self, arguments: &[&str]) -> (i32, String) {
        outcome(gossip(arguments).env("GOSSIP_AGENT", self.socket()))
    }

    pub(crate) fn request(&self, method: &str, path: &str, body: &str) -> Answer {
        request(UnixStream::connect(self.socket()).unwrap(), method, path, "", body)
    }

    pub(crate) fn post_with(&self, path: &str, headers: &str, body: &str) -> Answer {
        request(UnixStream::connect(self.socket()).unwrap(), "POST", path, headers, body)
    }

    pub(crate) fn get(&self, path: &str) -> Value {
        let answer = self.request("GET", path, "");
        assert_eq!(answer.status, 200, "{answer:?}");
        answer.json()
    }

    /// Follows a stream: the iterator yields the objects as they come.
    pub(crate) fn follow(
        &self,
        method: &str,
        path: &str,
        body: &str,
    ) -> impl Iterator<Item = Value> + use<> {
        let mut stream = UnixStream::connect(self.socket()).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        send(&mut stream, method, path, "", body);
        let mut lines = BufReader::new(stream).lines().map(|line| line.expect("the next line"));
        lines.find(String::is_empty).expect("a head");
        lines.filter_map(|line| serde_json::from_str(line.strip_prefix("data: ")?).ok())
    }

    /// Waits until the agent knows this number of members with a status.
    pub(crate) fn until(&self, status: &str, count: u64) {
        let members = || self.get("/v1/info")["members"][status].as_u64();
        wait_for("the change of members", || (members() == Some(count)).then_some(()));
    }

    /// Waits for a problem whose cause contains a text, until the API, the CLI and the metrics all show it.
    pub(crate) fn until_problem(&self, code: &str, cause: &str) {
        wait_for(&format!("the problem {code} with {cause:?}"), || {
            let problems = self.get("/v1/info")["problems"].take();
            let problem = problems.as_array()?.iter().find(|problem| problem["code"] == code)?;
            problem["cause"].as_str().filter(|text| text.contains(cause))?;
            let next_step = format!("\nnext step  {}\n", problem["action"].as_str()?);
            let (_, info) = self.run(&["info"]);
            let metrics = self.request("GET", "/metrics", "").body;
            let is_shown = info.contains(&format!("\nproblem    {code}: "))
                && info.contains(&next_step)
                && !info.contains("health     good")
                && metrics.contains(&format!("\ngossip_problem{{code=\"{code}\"}} 1\n"));
            is_shown.then_some(())
        });
    }

    /// Waits until the agent has no problem.
    pub(crate) fn until_healthy(&self) {
        self.until_healthy_within(TIMEOUT);
    }

    /// Waits until the agent has no problem, for one that takes longer than [`TIMEOUT`] to clear.
    pub(crate) fn until_healthy_within(&self, timeout: Duration) {
        let mut info = String::new();
        let outcome = poll(timeout, || {
            info = self.run(&["info"]).1;
            let is_healthy = info.contains("\nhealth     good\n")
                && !self.request("GET", "/metrics", "").body.contains("\ngossip_problem{");
            is_healthy.then_some(())
        });
        assert!(outcome.is_some(), "problems remain:\n{info}\n{}", self.log());
    }

    /// Returns the value of a metric without labels.
    pub(crate) fn metric(&self, name: &str) -> u64 {
        let metrics = self.request("GET", "/metrics", "").body;
        let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        value.expect("the metric").parse().unwrap()
    }

    /// Waits for a line of the log that contains a text, and returns it.
    pub(crate) fn until_logged(&self, text: &str) -> String {
        wait_for(text, || self.log().lines().find(|line| line.contains(text)).map(Into::into))
    }

    /// Makes the agent reload its settings, and returns what it reports to the service manager.
    pub(crate) fn reload(&self) -> String {
        self.signal(Signal::HUP);
        assert!(self.next_notification().starts_with("RELOADING=1"));
        self.next_notification()
    }

    pub(crate) fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).unwrap();
    }

    pub(crate) fn wait(&mut self) -> ExitStatus {
        wait_for("the end", || self.child.try_wait().unwrap())
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Sends a request to the HTTP interface at an address.
pub(crate) fn http(address: &str, method: &str, path: &str, headers: &str) -> Answer {
    request(TcpStream::connect(address).unwrap(), method, path, headers, "")
}

pub(crate) fn request(
    mut stream: impl Read + Write,
    method: &str,
    path: &str,
    headers: &str,
    body: &str,
) -> Answer {
    send(&mut stream, method, path, headers, body);
    Answer::read(stream)
}

fn send(stream: &mut impl Write, method: &str, path: &str, headers: &str, body: &str) {
    let host = if headers.contains("Host:") { "" } else { "Host: localhost\r\n" };
    let length = body.len();
    let head = format!("{method} {path} HTTP/1.1\r\n{host}{headers}Connection: close\r\n");
    let sent = write!(stream, "{head}Content-Length: {length}\r\n\r\n{body}");
    // The agent may refuse a large body before it has read all.
    drop(sent);
}

/// Writes a file of settings and returns its path.
pub(crate) fn write_settings(directory: &Path, text: &str) -> String {
    let path = directory.join("gossip.toml");
    std::fs::write(&path, text).unwrap();
    path.to_str().unwrap().into()
}
