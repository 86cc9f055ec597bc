//! Shields child processes from the signal state that the tests inherit.
//!
//! `nohup` ignores SIGHUP, and a script's `&` ignores SIGINT and SIGQUIT. `gossip lease` passes that on to its
//! command, as any wrapper should.

use std::process::Command;
use std::sync::{Arc, Once};

use nix::sys::signal::SigSet;
use signal_hook::consts::{
    SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGTSTP, SIGTTIN, SIGTTOU, SIGUSR1, SIGUSR2,
};

/// The signals that the tests rely on.
const SIGNALS: [i32; 9] =
    [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGTSTP, SIGTTIN, SIGTTOU, SIGUSR1, SIGUSR2];

/// Makes the children of this thread start with no signal ignored or blocked.
pub(crate) fn reset_for_children() {
    static HANDLERS: Once = Once::new();
    SigSet::empty().thread_set_mask().unwrap();
    HANDLERS.call_once(|| {
        // This process still survives the signal, but `exec` resets a handler to the default action.
        for signal in SIGNALS.into_iter().filter(|signal| is_ignored(*signal)) {
            signal_hook::flag::register(signal, Arc::default()).unwrap();
        }
    });
}

/// Asks a shell, which cannot trap a signal that was ignored when it started.
fn is_ignored(signal: i32) -> bool {
    let script = format!("trap 'exit 1' {signal}; kill -{signal} $$; exit 0");
    Command::new("sh").args(["-c", &script]).status().unwrap().success()
}
