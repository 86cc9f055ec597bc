//! Signals that end a process. A node runs in a process of its own: this program again.

use std::env;
use std::io::{BufRead as _, BufReader};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use gossip_core::{Config, Status};
use gossip_driver::Gossip;
use nix::sys::signal::SigSet;
use rustix::process::{Pid, Signal, getpid, kill_process};
use signal_hook::flag::register_conditional_default;
use signal_hook::iterator::Signals;

use crate::adapter::{id, probeless_config};
use crate::wait::{done, sees};
use crate::{Adapter, Scenario};

/// Environment variable of the child process: the seed of its node.
const SEED: &str = "GOSSIP_SIGNALS_SEED";

/// Environment variable of the child process: the group of its adapter.
const GROUP: &str = "GOSSIP_SIGNALS_GROUP";

/// Values of [`SEED`] for a process that outlives its node: how it handles SIGTERM.
const NO_HANDLER: &str = "no handler";
const EXITS: &str = "handler, but exits";
const EARLY_HANDLER: &str = "handler before the node";
const LATE_HANDLER: &str = "handler after the node";

/// All scenarios by name.
pub(crate) const ALL: &[(&str, Scenario)] = &[
    ("node_leaves_on_sigterm", node_leaves_on_sigterm),
    ("node_leaves_on_ctrl_c", node_leaves_on_ctrl_c),
    ("second_signal_stops_leaving_node", second_signal_stops_leaving_node),
    ("stopped_node_waits_for_no_signal", stopped_node_waits_for_no_signal),
    #[cfg(target_os = "linux")]
    ("signal_ends_process_of_stopped_node", signal_ends_process_of_stopped_node),
    ("signal_ends_process_that_asks_for_it", signal_ends_process_that_asks_for_it),
    ("own_handler_keeps_process_running", own_handler_keeps_process_running),
];

/// Runs the child's node if this process is the child. Returns whether it was.
pub(crate) fn run_other(adapter: Adapter) -> bool {
    if env::var(GROUP).as_deref() != Ok(adapter.group) {
        return false;
    }
    let seed = env::var(SEED);
    match seed.as_deref() {
        Err(_) => return false,
        Ok(mode @ (NO_HANDLER | EXITS | EARLY_HANDLER | LATE_HANDLER)) => {
            run_after_node(adapter, mode);
        }
        Ok(seed) => run_node(adapter, seed),
    }
    true
}

/// Returns a configuration with which leaving takes an hour unless a member acknowledges it.
fn slow_leave_config() -> Config {
    let mut config = probeless_config();
    config.leave_timeout = Duration::from_hours(1);
    config
}

/// Runs a node until a signal ends it.
fn run_node(adapter: Adapter, seed: &str) {
    let node = adapter.node(2).config(slow_leave_config()).start().expect("a node starts");
    let stopped = node.leave_on_signal().expect("the system allows handlers");
    let outcomes = done(node.join([seed]));
    assert!(outcomes[0].result.is_ok(), "{outcomes:?}");
    println!("here");
    stopped.wait();
}

/// Keeps running after its node has stopped, until a signal ends the process.
fn run_after_node(adapter: Adapter, mode: &str) {
    let handle = || Signals::new([Signal::TERM.as_raw()]).expect("the system allows handlers");
    let early = [EARLY_HANDLER, EXITS].contains(&mode).then(handle);
    let node = adapter.node(2).start().expect("a node starts");
    drop(node.leave_on_signal().expect("the system allows handlers"));
    let late = (mode == LATE_HANDLER).then(handle);
    if [LATE_HANDLER, EXITS].contains(&mode) {
        Gossip::set_exit_on_signal(mode == EXITS);
    }
    done(node.shutdown());
    println!("here");
    if let Some(mut signals) = early.or(late)
        && mode != EXITS
    {
        signals.forever().next();
        // One thread handles the signals in turn, so a node leaves at a second one only if the first has not ended
        // the process.
        let node = adapter.node(2).start().expect("a node starts");
        let stopped = node.leave_on_signal().expect("the system allows handlers");
        kill_process(getpid(), Signal::TERM).expect("it runs");
        return stopped.wait();
    }
    loop {
        std::thread::park();
    }
}

/// Starts the child process, with a node that knows this one.
fn start(adapter: Adapter, seed: &Gossip) -> Child {
    start_with(adapter, &seed.local_addr().to_string())
}

fn start_with(adapter: Adapter, seed: &str) -> Child {
    reset_signals_for_children();
    let this = env::current_exe().expect("this program has a path");
    let mut command = Command::new(this);
    command.env(GROUP, adapter.group).env(SEED, seed).stdout(Stdio::piped());
    let mut child = command.spawn().expect("it runs already");
    let mut lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
    let line = lines.next().expect("it says that it is there").expect("as text");
    assert_eq!(line, "here");
    child
}

/// Keeps the children of this thread from inheriting blocked signals, or an ignored SIGTERM.
fn reset_signals_for_children() {
    SigSet::empty().thread_set_mask().expect("the mask is valid");
    // `exec` resets a handler to the default action.
    register_conditional_default(Signal::TERM.as_raw(), Arc::new(true.into()))
        .expect("the system allows handlers");
}

fn send(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).expect("it runs");
}

/// Waits until the process has ended, which must not be by the signal.
fn ends(mut child: Child) {
    let status = child.wait().expect("it is ours");
    assert!(status.success(), "{status}");
}

fn node_leaves_on(adapter: Adapter, signal: Signal) {
    let node = adapter.node(1).start().unwrap();
    let child = start(adapter, &node);
    sees(&node, id(2), Status::Up);
    send(&child, signal);
    sees(&node, id(2), Status::Left);
    ends(child);
}

fn node_leaves_on_sigterm(adapter: Adapter) {
    node_leaves_on(adapter, Signal::TERM);
}

fn node_leaves_on_ctrl_c(adapter: Adapter) {
    node_leaves_on(adapter, Signal::INT);
}

fn second_signal_stops_leaving_node(adapter: Adapter) {
    let node = adapter.node(1).config(probeless_config()).start().unwrap();
    let child = start(adapter, &node);
    // No member acknowledges that it leaves.
    done(node.shutdown());
    send(&child, Signal::TERM);
    send(&child, Signal::INT);
    ends(child);
}

/// Sends SIGTERM to a process whose node has stopped. Returns how it ends.
fn terminate(adapter: Adapter, mode: &str) -> ExitStatus {
    let mut child = start_with(adapter, mode);
    send(&child, Signal::TERM);
    child.wait().expect("it is ours")
}

#[cfg(target_os = "linux")]
fn signal_ends_process_of_stopped_node(adapter: Adapter) {
    assert_eq!(terminate(adapter, NO_HANDLER).signal(), Some(Signal::TERM.as_raw()));
}

fn signal_ends_process_that_asks_for_it(adapter: Adapter) {
    assert_eq!(terminate(adapter, EXITS).signal(), Some(Signal::TERM.as_raw()));
}

fn own_handler_keeps_process_running(adapter: Adapter) {
    for mode in [EARLY_HANDLER, LATE_HANDLER] {
        let status = terminate(adapter, mode);
        assert!(status.success(), "{mode}: {status}");
    }
}

fn stopped_node_waits_for_no_signal(adapter: Adapter) {
    let node = adapter.node(1).start().unwrap();
    let [first, second] = [(); 2].map(|()| node.leave_on_signal().unwrap());
    done(node.shutdown());
    done(first);
    done(second);
    done(node.leave_on_signal().unwrap());

    // Waiting for signals does not keep the node running.
    let node = adapter.node(1).start().unwrap();
    let stopped = node.leave_on_signal().unwrap();
    drop(node);
    done(stopped);
}
