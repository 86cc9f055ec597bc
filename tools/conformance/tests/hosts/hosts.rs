//! The real world: processes in network namespaces, joined by a bridge.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};
use std::{env, thread};

use gossip_core::Status;
use testkit::namespace::Namespace;

use crate::node::{self, HOST, START};
use crate::world::{Cut, NODES, Views, World, all_see, pairs};

/// An observer, and a subject's status in its view. `None` means that the observer's process has exited.
type StatusReport = (usize, Option<(usize, Status)>);

/// Five hosts, and the bridge between them.
pub(crate) struct Hosts {
    switch: Namespace,
    hosts: Vec<Host>,
    reports: Receiver<StatusReport>,
    views: [[Option<Status>; NODES]; NODES],
    deaths: BTreeSet<(usize, usize)>,
}

/// A process in a namespace. Both end when this is dropped.
pub(crate) struct Host {
    pub(crate) namespace: Namespace,
    process: Child,
    input: ChildStdin,
}

impl Host {
    /// Returns a host without interfaces, and its output.
    pub(crate) fn spawn(number: usize) -> (Self, ChildStdout) {
        let namespace = Namespace::new().unwrap();
        let mut command = namespace.command(env::current_exe().expect("this program has a path"));
        command.env(HOST, number.to_string()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn().expect("it starts");
        let input = process.stdin.take().expect("it is piped");
        let output = process.stdout.take().expect("it is piped");
        (Self { namespace, process, input }, output)
    }

    /// Runs each line as a command in the host's namespace.
    pub(crate) fn run(&self, lines: &str) {
        for line in lines.lines() {
            self.namespace.run(line).unwrap();
        }
    }

    /// Sends a line to [`node::run`].
    pub(crate) fn send_command(&mut self, line: &str) {
        writeln!(self.input, "{line}").expect("the host runs");
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Hosts {
    /// Starts the hosts. Their nodes join at the same time.
    pub(crate) fn new() -> Self {
        let switch = Namespace::new().unwrap();
        switch.run("ip link add name bridge0 up type bridge").unwrap();
        let (sender, reports) = channel();
        let mut hosts = Vec::new();
        for number in 0..NODES {
            let (host, output) = Host::spawn(number);
            switch.connect(&format!("port{number}"), &host.namespace, "eth0").unwrap();
            switch.run(&format!("ip link set port{number} master bridge0")).unwrap();
            host.run(&format!("ip address add {}/24 dev eth0", node::address(number)));
            hosts.push(host);
            let sender = sender.clone();
            thread::spawn(move || listen(number, output, &sender));
        }
        for host in &mut hosts {
            host.send_command(START);
        }
        Self { switch, hosts, reports, views: [[None; NODES]; NODES], deaths: BTreeSet::new() }
    }

    fn record(&mut self, (observer, report): StatusReport) {
        let (subject, status) = report.unwrap_or_else(|| panic!("host {observer} has ended"));
        self.views[observer][subject] = Some(status);
        if status == Status::Dead {
            self.deaths.insert((observer, subject));
        }
    }
}

/// Forwards the reports of a host's node.
fn listen(observer: usize, output: ChildStdout, reports: &Sender<StatusReport>) {
    // A send fails only after the scenario has ended.
    for line in BufReader::new(output).lines().map_while(Result::ok) {
        let _ = reports.send((observer, Some(parse(&line))));
    }
    let _ = reports.send((observer, None));
}

fn parse(line: &str) -> (usize, Status) {
    const ALL: [Status; 5] =
        [Status::Up, Status::Leaving, Status::Suspect, Status::Dead, Status::Left];
    let known = |(id, status): (&str, &str)| {
        let subject = (0..NODES).find(|&number| node::id(number).to_string() == id)?;
        Some((subject, ALL.into_iter().find(|known| format!("{known:?}") == status)?))
    };
    line.split_once(' ').and_then(known).unwrap_or_else(|| panic!("a host says `{line}`"))
}

impl World for Hosts {
    fn cut(&mut self, cut: Cut) {
        // `nft` applies all rules of one command atomically.
        let mut rules = String::from(
            "table bridge cuts { chain forward { type filter hook forward priority 0; }; }; \
             flush chain bridge cuts forward",
        );
        for (from, to) in pairs().filter(|&(from, to)| cut(from, to)) {
            rules +=
                &format!("; add rule bridge cuts forward iifname port{from} oifname port{to} drop");
        }
        self.switch.run(&format!("nft {rules}")).unwrap();
    }

    fn set_link(&mut self, node: usize, up: bool) {
        let state = if up { "up" } else { "down" };
        self.hosts[node].run(&format!("ip link set eth0 {state}"));
    }

    fn sees(&self, observer: usize, subject: usize) -> Option<Status> {
        self.views[observer][subject]
    }

    fn deaths(&self) -> BTreeSet<(usize, usize)> {
        self.deaths.clone()
    }

    fn run_until(&mut self, limit: Duration, expected: Views<'_>) -> Option<Duration> {
        let begin = Instant::now();
        loop {
            if all_see(|observer, subject| self.sees(observer, subject), expected) {
                return Some(begin.elapsed());
            }
            match self.reports.recv_timeout(limit.saturating_sub(begin.elapsed())) {
                Ok(report) => self.record(report),
                Err(RecvTimeoutError::Timeout) => return None,
                Err(RecvTimeoutError::Disconnected) => panic!("all hosts have ended"),
            }
        }
    }
}
