//! `gossip lease`. The commands detect an overlap themselves: they and their children share a file lock.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixListener;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::rc::Rc;

use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::Value;
use tempfile::TempDir;

use crate::running::{Agent, LEASE_DURATION, gossip, wait_for};

/// Only SIGKILL to the whole job ends this. On Linux, that includes an orphan in another session.
const STUBBORN: &str = if cfg!(target_os = "linux") {
    "trap '' TERM; (setsid env -i sleep 60 &); sleep 60 & started; wait"
} else {
    "trap '' TERM; sleep 60 & started; wait"
};

/// It notes the signal that ends it.
const OBEDIENT: &str =
    "for s in TERM HUP; do trap \"echo $s >> signals; exit 7\" $s; done; sleep 60 & started; wait";

/// Starts a process in another session.
const DAEMON: &str = "mkfifo up; setsid sh -c 'echo $$ > up; exec sleep 60' & cat up > daemon";

/// Starts a process in another process group.
const STEP: &str = "mkfifo up; timeout 60 sh -c 'echo $$ > up; exec sleep 60' & cat up > step";

/// What each script begins with.
const PRELUDE: &str = "exec 9>> lock; flock -n 9 || touch overlap
started() { echo $GOSSIP_LEASE_TERM >> terms; }";

/// The directory in which the commands of one lease run.
struct Job(TempDir);

/// A running `gossip lease`. Dropping it kills it.
struct Cli(Child);

impl Job {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn queue(&self, agent: &Agent, script: &str) -> Cli {
        let script = format!("{PRELUDE}\n{script}");
        let mut command = lease(agent, &["job", "--", "sh", "-c", &script]);
        self.spawn(&mut command)
    }

    fn spawn(&self, command: &mut Command) -> Cli {
        let errors = File::options().create(true).append(true).open(self.0.path().join("errors"));
        Cli(command.current_dir(self.0.path()).stderr(errors.unwrap()).spawn().unwrap())
    }

    fn until_written(&self, name: &str, text: &str) {
        wait_for(text, || self.file(name).contains(text).then_some(()));
    }

    /// Waits until this many commands have started, and checks that they took turns.
    fn until_started(&self, count: usize) {
        let terms = wait_for("the start", || {
            let terms: Vec<u64> = self.file("terms").lines().flat_map(str::parse).collect();
            (terms.len() >= count).then_some(terms)
        });
        assert!(terms.is_sorted_by(|a, b| a < b), "{terms:?}");
        assert!(!self.0.path().join("overlap").exists(), "command {count} met an earlier one");
    }

    /// Kills the process whose id is in a file, and returns whether it was still running.
    fn kill(&self, name: &str) -> bool {
        kill_process(self.pid(name), Signal::KILL).is_ok()
    }

    fn pid(&self, name: &str) -> Pid {
        Pid::from_raw(self.file(name).trim().parse().unwrap()).unwrap()
    }

    fn file(&self, name: &str) -> String {
        std::fs::read_to_string(self.0.path().join(name)).unwrap_or_default()
    }
}

impl Cli {
    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }

    fn wait(&mut self) -> ExitStatus {
        wait_for("the end of the CLI", || self.0.try_wait().unwrap())
    }

    fn watchdog(&self) -> Pid {
        let children = format!("/proc/{0}/task/{0}/children", self.0.id());
        let children = std::fs::read_to_string(children).unwrap();
        let is_watchdog = |id: &&str| {
            let command = std::fs::read(Path::new("/proc").join(id).join("cmdline"));
            command.is_ok_and(|command| command.starts_with(b"job-watchdog"))
        };
        let id = children.split_whitespace().find(is_watchdog).unwrap();
        Pid::from_raw(id.parse().unwrap()).unwrap()
    }
}

impl Drop for Cli {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn lease(agent: &Agent, arguments: &[&str]) -> Command {
    let mut command = gossip(&["lease"]);
    command.args(arguments).env("GOSSIP_AGENT", agent.socket()).stdin(Stdio::null());
    command
}

fn only_seat() -> Agent {
    Agent::start("first", &["--seat", "0/1", "--lease-duration", LEASE_DURATION])
}

/// These cases share an agent, because a seat is silent for its first duration.
#[test]
fn healthy_lease_leaves_command_alone() {
    let agent = only_seat();
    passes_on_name_and_status(&agent);
    forwards_signals(&agent);
    passes_on_ignored_signal(&agent);
    forwards_user_signals_to_command_alone(&agent);
    shows_holder_and_times_out(&agent);
    if cfg!(target_os = "linux") {
        lends_terminal(&agent);
        starts_shell_job_in_foreground(&agent);
        continues_in_background(&agent);
        spares_daemon_unless_signaled(&agent);
        stops_step_of_interrupted_command(&agent);
        forgets_handled_signal(&agent);
        reaps_watchdog(&agent);
        inherits_job_but_spares_other_children(&agent);
    }
}

fn passes_on_name_and_status(agent: &Agent) {
    let name = "../a b?$(x)%2F#ü";
    let output = lease(agent, &[name, "--", "printenv", "GOSSIP_LEASE_NAME"]).output().unwrap();
    assert_eq!(String::from_utf8(output.stdout).unwrap(), format!("{name}\n"));
    let code = |arguments: &[&str]| lease(agent, arguments).output().unwrap().status.code();
    assert_eq!(code(&["job", "--", "sh", "-c", "exit 42"]), Some(42));
    assert_eq!(code(&["job", "--", "sh", "-c", "kill -9 $$"]), Some(137));
    assert_eq!(code(&["job", "--", "/"]), Some(126));
    assert_eq!(code(&["job", "--", "/nothing; true"]), Some(127));
    assert_eq!(code(&["", "--", "true"]), Some(2));
}

fn forwards_signals(agent: &Agent) {
    let job = Job::new();
    for (count, signal) in [(1, Signal::TERM), (2, Signal::HUP)] {
        let mut cli = job.queue(agent, OBEDIENT);
        job.until_started(count);
        cli.signal(signal);
        assert_eq!(cli.wait().code(), Some(7));
    }
    assert_eq!(job.file("signals"), "TERM\nHUP\n");
    let mut cli = job.queue(agent, "started; exec sleep 60");
    job.until_started(3);
    cli.signal(Signal::INT);
    assert_eq!(cli.wait().signal(), Some(Signal::INT.as_raw()));
}

fn passes_on_ignored_signal(agent: &Agent) {
    let wrapper = r#"trap '' HUP; exec "$0" lease job -- sh -c 'kill -HUP $$; exit 42'"#;
    let mut command = Command::new("sh");
    command.args(["-c", wrapper, env!("CARGO_BIN_EXE_gossip")]).stdin(Stdio::null());
    assert_eq!(command.env("GOSSIP_AGENT", agent.socket()).status().unwrap().code(), Some(42));
}

fn forwards_user_signals_to_command_alone(agent: &Agent) {
    let job = Job::new();
    for (count, signal) in [(1, Signal::USR1), (2, Signal::USR2)] {
        let script = "sleep 60 & trap 'kill $!; wait $!; exit $?' USR1 USR2; started; wait";
        let mut cli = job.queue(agent, script);
        job.until_started(count);
        cli.signal(signal);
        assert_eq!(cli.wait().code(), Some(143), "the child lived until the trap");
    }
}

fn spares_daemon_unless_signaled(agent: &Agent) {
    for (end, survives) in
        [("exit", true), ("exit 130", true), ("kill -9 $$", true), ("kill $PPID; wait", false)]
    {
        let job = Job::new();
        job.queue(agent, &format!("{DAEMON}; {end}")).wait();
        assert_eq!(job.kill("daemon"), survives, "{end}");
    }
    // A step under timeout(1) is no daemon.
    let job = Job::new();
    job.queue(agent, "started; timeout 60 sh -c \"kill -9 $$; exec sleep 60\"; exit").wait();
    job.queue(agent, "started").wait();
    job.until_started(2);
}

fn stops_step_of_interrupted_command(agent: &Agent) {
    for (end, code, survives) in [
        ("exit 1", 1, true),
        ("trap 'exit 130' INT; kill -INT 0", 130, false),
        ("exit 143", 143, false),
        ("trap 'exit 1' HUP; kill -HUP $PPID; wait", 1, false),
    ] {
        let job = Job::new();
        assert_eq!(job.queue(agent, &format!("{STEP}; {end}")).wait().code(), Some(code));
        assert_eq!(job.kill("step"), survives, "{end}");
    }
}

fn forgets_handled_signal(agent: &Agent) {
    for signal in [Signal::INT, Signal::QUIT] {
        let job = Job::new();
        let script = format!(
            "{DAEMON}; trap 'handled=1' INT QUIT; started; until [ $handled ]; do :; done
            (while kill -0 $$; do :; done; seq 1000000 | tail -1 > output) &"
        );
        let mut cli = job.queue(agent, &script);
        job.until_started(1);
        cli.signal(signal);
        assert!(cli.wait().success());
        assert!(job.kill("daemon"));
        assert_eq!(job.file("output"), "1000000\n");
    }
}

/// The daemon keeps the watchdog from exiting by itself.
fn reaps_watchdog(agent: &Agent) {
    let job = Job::new();
    let mut cli = job.queue(agent, &format!("{DAEMON}; echo $PPID > watchdog"));
    // Polling would give process 1 the time to reap an orphan.
    assert!(cli.0.wait().unwrap().success());
    let has_watchdog = test_kill_process(job.pid("watchdog")).is_ok();
    assert!(job.kill("daemon"));
    assert!(!has_watchdog);
}

fn inherits_job_but_spares_other_children(agent: &Agent) {
    let job = Job::new();
    let wrapper = r#"sleep 60 & echo $! > bystander; exec "$0" lease job -- sh -c "$1""#;
    let script = format!("{STEP}; kill -9 $PPID; wait");
    let mut command = Command::new("sh");
    command.args(["-c", wrapper, env!("CARGO_BIN_EXE_gossip"), &script]);
    assert_eq!(job.spawn(command.env("GOSSIP_AGENT", agent.socket())).wait().code(), Some(125));
    assert!(!job.kill("step"));
    assert!(job.kill("bystander"));
}

fn shows_holder_and_times_out(agent: &Agent) {
    assert_eq!(lease(agent, &["job"]).output().unwrap().status.code(), Some(1));
    let job = Job::new();
    let mut cli = job.queue(agent, OBEDIENT);
    job.until_started(1);
    let holder = lease(agent, &["job", "--json"]).output().unwrap().stdout;
    let holder: Value = serde_json::from_slice(&holder).unwrap();
    assert_eq!(holder["name"], "first");
    assert_eq!(holder["term"].to_string(), job.file("terms").trim());
    let text = String::from_utf8(lease(agent, &["job"]).output().unwrap().stdout).unwrap();
    assert!(text.starts_with("holder first (") && text.ends_with(&job.file("terms")), "{text}");
    let late = lease(agent, &["job", "--timeout", "50ms", "--", "echo"]).output().unwrap();
    assert_eq!((late.status.code(), late.stdout.len()), (Some(124), 0));
    assert!(String::from_utf8(late.stderr).unwrap().contains("first holds it"));
    assert_eq!(lease(agent, &["job", "--"]).output().unwrap().status.code(), Some(2));
    cli.signal(Signal::TERM);
    cli.wait();
}

/// The command reads a line from a terminal, and the calling shell the next one.
fn lends_terminal(agent: &Agent) {
    let script =
        r#""$GOSSIP" lease job -- sh -c 'read a; echo $a > lines'; read b; echo $b >> lines"#;
    assert_eq!(lines_read_from_terminal(agent, script), "one\ntwo\n");
}

/// A command that ignores SIGTTIN cannot read in the background.
fn starts_shell_job_in_foreground(agent: &Agent) {
    let script = r#"exec "$GOSSIP" lease job -- sh -c 'trap "" TTIN; read a; echo $a > lines'"#;
    assert_eq!(lines_read_from_terminal(agent, script), "one\n");
}

fn continues_in_background(agent: &Agent) {
    let script = r#"set -m; "$GOSSIP" lease job -- sh -c 'kill -TSTP 0; echo done >> lines'
        read a; echo $a > lines; bg; wait"#;
    assert_eq!(lines_read_from_terminal(agent, script), "one\ndone\n");
}

fn lines_read_from_terminal(agent: &Agent, script: &str) -> String {
    let job = Job::new();
    let mut command = Command::new("script");
    command.args(["-qec", script, "/dev/null"]).current_dir(job.0.path());
    command.env("GOSSIP", env!("CARGO_BIN_EXE_gossip")).env("GOSSIP_AGENT", agent.socket());
    command.env("SHELL", "/bin/sh").stdin(Stdio::piped()).stdout(Stdio::null());
    let mut shell = Cli(command.spawn().unwrap());
    shell.0.stdin.as_ref().unwrap().write_all(b"one\ntwo\n").unwrap();
    assert!(shell.wait().success());
    job.file("lines")
}

#[test]
fn children_get_a_grace_period_and_more_time_after_a_signal() {
    let agent = only_seat();
    let job = Job::new();
    let mut signaled =
        job.queue(&agent, "mkfifo go; (trap '' TERM; started; cat go > flushed); exit");
    job.until_started(1);
    signaled.signal(Signal::TERM);

    // This takes longer than the grace period, and than a lease duration.
    let script = "(while kill -0 $$; do :; done; seq 100000 > output) & sleep 60 & exit 3";
    let mut exited = job.spawn(&mut lease(&agent, &["other", "--", "sh", "-c", script]));
    assert_eq!(exited.wait().code(), Some(3));
    assert!(job.file("output").ends_with("100000\n"));
    let name = if cfg!(target_os = "linux") { "sleep (" } else { "process group" };
    job.until_written("errors", &format!("warning: stopping {name}"));

    job.until_written("errors", "waiting up to 90s for ");
    assert_eq!(signaled.0.try_wait().unwrap(), None);
    std::fs::write(job.0.path().join("go"), "all").unwrap();
    assert_eq!(signaled.wait().code(), Some(143));
    assert_eq!(job.file("flushed"), "all");
    assert_eq!(job.file("errors").matches("warning").count(), 1);
}

#[test]
fn command_and_children_end_whatever_happens_to_cli() {
    let (agent, job) = (only_seat(), Job::new());
    let _left_child_behind = job.queue(&agent, "trap '' TERM; sleep 60 & started");
    job.until_started(1);

    let killed = job.queue(&agent, STUBBORN);
    job.until_started(2);
    killed.signal(Signal::KILL);

    let mut stopped = job.queue(&agent, STUBBORN);
    job.until_started(3);
    stopped.signal(Signal::STOP);

    let mut unguarded = job.queue(&agent, STUBBORN);
    job.until_started(4);
    if cfg!(target_os = "linux") {
        kill_process(unguarded.watchdog(), Signal::KILL).unwrap();
        assert_eq!(unguarded.wait().code(), Some(125));
    }
    stopped.signal(Signal::CONT);
    assert_eq!(stopped.wait().code(), Some(125));
    job.until_written("errors", "this process was suspended");
    drop(unguarded);
    let _last = job.queue(&agent, "started");
    job.until_started(5);
}

#[test]
fn command_ends_whatever_happens_to_agent() {
    let seat = only_seat();
    let start =
        |name| Agent::start(name, &["--join", &seat.address(), "--lease-duration", LEASE_DURATION]);
    let (agents, job) = (["stopped", "killed", "leaving"].map(start), Job::new());
    let signals = [Signal::STOP, Signal::KILL, Signal::TERM];
    let mut cli = job.queue(&agents[0], STUBBORN);
    job.until_started(1);
    for (index, (agent, signal)) in agents.iter().zip(signals).enumerate() {
        let next = job.queue(agents.get(index + 1).unwrap_or(&seat), STUBBORN);
        agent.signal(signal);
        job.until_started(index + 2);
        assert_eq!(cli.wait().code(), Some(125), "{signal:?}");
        cli = next;
    }
    job.until_written("errors", "the agent is not responding");
}

#[test]
fn holder_without_majority_gets_sigterm_first() {
    let seat = only_seat();
    let agent =
        Agent::start("second", &["--join", &seat.address(), "--lease-duration", LEASE_DURATION]);
    let job = Job::new();
    let mut cli = job.queue(&agent, OBEDIENT);
    job.until_started(1);
    if cfg!(target_os = "linux") {
        kill_process(cli.watchdog(), Signal::STOP).unwrap();
    }
    seat.signal(Signal::STOP);
    assert_eq!(cli.wait().code(), Some(125));
    assert_eq!(job.file("signals"), "TERM\n");
    job.until_written("errors", "no quorum of voters");
    let metrics = agent.request("GET", "/metrics", "").body;
    assert!(metrics.contains("\ngossip_client_leases_lost_total 1\n"), "{metrics}");
}

/// An agent loses a lease early when its wall clock jumps, so a mock stands in for it.
#[test]
fn early_loss_stops_command_with_the_agents_reason() {
    let job = Job::new();
    let (socket, started) = (job.0.path().join("socket"), job.0.path().join("started"));
    let listener = UnixListener::bind(&socket).unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let (status, body) = if started.exists() {
                ("409 Conflict", r#"{"error":"the clock stepped"}"#)
            } else {
                ("200 OK", r#"{"id":"1","term":1,"remaining_ms":3000,"duration_ms":4000}"#)
            };
            let _ = write!(stream, "HTTP/1.1 {status}\r\nConnection: close\r\n\r\n{body}");
        }
    });
    let script = "trap 'echo TERM >> signals' TERM; sleep 60 & > started; wait; sleep 60";
    let mut command = gossip(&["lease", "job", "--", "sh", "-c", script]);
    assert_eq!(job.spawn(command.env("GOSSIP_AGENT", socket)).wait().code(), Some(125));
    assert_eq!(job.file("signals"), "TERM\n");
    job.until_written("errors", "is ending: the clock stepped");
}

#[test]
fn standby_outlasts_restart_of_its_agent() {
    let standbys = [Signal::TERM, Signal::KILL].map(|signal| {
        let agent = Agent::start("first", &[]);
        let job = Job::new();
        (signal, job.queue(&agent, "started"), agent, job)
    });
    for (signal, mut cli, mut agent, job) in standbys {
        job.until_written("errors", "waiting for the lease");
        agent.signal(signal);
        agent.wait();
        assert_eq!(job.queue(&agent, "started").wait().code(), Some(3));
        let voter = ["--seat", "0/1", "--lease-duration", LEASE_DURATION];
        let _restarted = Agent::start_in(Rc::clone(&agent.dir), "second", &voter);
        assert!(cli.wait().success());
    }
}
