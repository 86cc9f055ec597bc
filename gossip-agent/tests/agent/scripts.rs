//! The processes of handlers and `exec` checks.

use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::Value;

use crate::running::{Agent, wait_for};

/// A check timeout that lets a script start its processes first, even on a busy machine.
const SETUP_TIMEOUT: &str = "8s";

/// Starts an agent whose check runs once.
fn with_check(command: &str, timeout: &str, arguments: &[&str]) -> Agent {
    let check = format!("api=exec:{command}");
    let common = ["--health", &check, "--health-timeout", timeout, "--health-interval", "10m"];
    Agent::start("first", &[&common, arguments].concat())
}

fn with_handler(command: &str) -> Agent {
    Agent::start("first", &["--handler", &format!("query:q={command}")])
}

fn query(agent: &Agent) -> Value {
    agent.follow("POST", "/v1/query", r#"{"name":"q","payload":"{}"}"#).next().unwrap()
}

/// Waits for the process id that a script writes to a file.
fn pid(agent: &Agent, file: &str) -> Pid {
    wait_for(file, || Pid::from_raw(agent.file(file).trim().parse().ok()?))
}

fn is_running(id: Pid) -> bool {
    test_kill_process(id).is_ok()
}

fn until_gone(id: Pid) {
    wait_for("the end of the process", || (!is_running(id)).then_some(()));
}

#[test]
fn command_gets_input_and_env_vars_except_notify_socket() {
    let agent = with_handler("echo $GOSSIP_EVENT $NOTIFY_SOCKET; cat");
    assert_eq!(query(&agent)["payload"]["text"], "query:q\n{}");
}

#[test]
fn handler_failure_has_a_reason() {
    for (command, reason) in [
        ("yes", "failed: killed for writing more than 64 KiB"),
        ("yes >&2", "failed: killed for writing more than 64 KiB"),
        ("echo no disk >&2; exit 3", "failed: exit status: 3: no disk"),
        ("kill -9 $$", "failed: signal: 9 (SIGKILL)"),
        ("kill -9 $PPID", "its watchdog process has exited"),
        ("printf 'x\\r2026 all is well' >&2; exit 1", "all is well"),
    ] {
        let agent = with_handler(command);
        query(&agent);
        let line = agent.until_logged("`query:q` failed");
        assert!(line.ends_with(reason) && !line.contains('\r'), "{line}");
    }
}

#[test]
fn check_failure_has_a_reason() {
    for (command, timeout, reason) in [
        ("sleep 60 & sleep 60", "200ms", "killed after a timeout of 200ms"),
        ("exec >&- 2>&-; sleep 60", "200ms", "killed after a timeout of 200ms"),
        ("yes", "200ms", "killed after a timeout of 200ms"),
        // Excess output is rate limited.
        ("head -c 50000000 /dev/zero", "1s", "killed after a timeout of 1s"),
        ("seq 100000; echo no disk; exit 3", "20s", "no disk (exit status: 3)"),
        ("fi", "20s", "fi"),
    ] {
        let line = with_check(command, timeout, &[]).until_logged("is failing");
        assert!(line.split_once("withdrawn").unwrap().1.contains(reason), "{line}");
    }
}

#[test]
fn long_output_fails_only_a_query() {
    let agent =
        with_check("seq 100000", "20s", &["--handler", "topic:t=seq 100000 && echo $$ > done"]);
    agent.until_logged("is passing");
    agent.request("POST", "/v1/topics/t", "");
    pid(&agent, "done");
}

#[test]
fn signal_to_parent_reaches_agent() {
    let agent = with_handler("kill -HUP $PPID");
    query(&agent);
    assert!(agent.next_notification().starts_with("RELOADING=1"));
}

#[test]
fn run_is_stopped_if_agent_is_killed() {
    let script = "trap 'echo $$ > cleaned' TERM; sleep 60 & echo $$ > shell; wait; exec sleep 60";
    let agent = with_check(script, "1m", &[]);
    let shell = pid(&agent, "shell");
    agent.signal(Signal::KILL);
    pid(&agent, "cleaned");
    until_gone(shell);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs a subreaper")]
fn timeout_stops_all_descendants_and_nothing_else() {
    let stubborn =
        "trap \"echo bye; echo TERM > signals\" TERM; echo $$ > orphan; sleep 60; sleep 60";
    let check = format!("(setsid env -i sh -c '{stubborn}' &); sleep 60");
    let handler = "query:q=sleep 60 > /dev/null 2>&1 & echo $! > unrelated";
    let agent = with_check(&check, SETUP_TIMEOUT, &["--handler", handler]);
    query(&agent);
    agent.until_logged("killed after a timeout");
    assert_eq!(agent.file("signals"), "TERM\n");
    assert!(!is_running(pid(&agent, "orphan")));
    kill_process(pid(&agent, "unrelated"), Signal::KILL).expect("it is still running");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs setsid(1)")]
fn daemon_survives_even_if_it_keeps_the_output_open() {
    let agent = with_check(
        "setsid sleep 60 & echo $! > daemon; sleep 60 & echo $! > child",
        SETUP_TIMEOUT,
        &[],
    );
    agent.until_logged("killed after a timeout");
    assert!(!is_running(pid(&agent, "child")));
    kill_process(pid(&agent, "daemon"), Signal::KILL).expect("it is still running");
}

/// A child from before an `exec` stands in for the orphans of process 1, which would need privileges.
#[test]
fn agent_reaps_children_that_it_did_not_start() {
    let script = r#"sleep 60 & echo $! > child; echo $$ > inner
        exec "$0" agent --cluster reaper --bind 127.0.0.1:0 --socket inner.sock"#;
    let outer =
        with_check(&format!("sh -c '{script}' '{}'", env!("CARGO_BIN_EXE_gossip")), "1m", &[]);
    wait_for("the inner agent", || outer.dir.path().join("inner.sock").exists().then_some(()));
    let child = pid(&outer, "child");
    kill_process(child, Signal::KILL).unwrap();
    until_gone(child);
    assert!(is_running(pid(&outer, "inner")));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs setsid(1)")]
fn daemon_survives_the_agent() {
    let script = "trap '' TERM; echo $$ > shell; mkfifo go
        setsid sh -c 'echo $$ > daemon; read line <> go; echo $$ > survived'; exit";
    for signal in [Signal::TERM, Signal::KILL] {
        let agent = with_check(script, "1m", &[]);
        pid(&agent, "daemon");
        agent.signal(signal);
        until_gone(pid(&agent, "shell"));
        assert!(is_running(pid(&agent, "daemon")));
        std::fs::write(agent.dir.path().join("go"), "\n").unwrap();
        pid(&agent, "survived");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs a subreaper")]
fn watchdog_exits_with_its_run_and_leaves_background_processes() {
    let script = "echo $PPID > watchdog; cat /proc/$PPID/comm
        sleep 600 > /dev/null 2>&1 & echo $! > child";
    let agent = with_handler(script);
    assert_eq!(query(&agent)["payload"]["text"], "job-watchdog\n");
    until_gone(pid(&agent, "watchdog"));
    kill_process(pid(&agent, "child"), Signal::KILL).expect("it is still running");
}

#[test]
#[cfg(all(target_os = "linux", not(target_feature = "crt-static")))]
fn handler_runs_if_agent_was_started_through_the_dynamic_loader() {
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
    let loader = maps.split_whitespace().find(|word| word.contains("/ld-")).unwrap();
    let mut command = std::process::Command::new(loader);
    command.args(["--library-path", "", env!("CARGO_BIN_EXE_gossip"), "agent"]);
    command.args(["--cluster", &crate::running::cluster(), "--handler", "query:q=echo ok"]);
    let agent = Agent::spawn(tempfile::tempdir().unwrap().into(), "first", &mut command);
    assert_eq!(query(&agent)["payload"]["text"], "ok\n");
}
