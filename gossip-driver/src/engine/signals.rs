//! Leaves the cluster on SIGTERM or SIGINT.

use std::io;
use std::os::raw::c_int;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use signal_hook::low_level::emulate_default_handler;

use super::Engine;
use crate::resolver::spawn_thread;
use crate::shared::DriverState;

/// Name of the thread that waits for signals.
const THREAD_NAME: &str = "gossip-signals";

/// Time for other handlers before a signal ends a process without a node that would leave.
const EXIT_GRACE_PERIOD: Duration = Duration::from_secs(1);

/// The nodes that leave on a signal, or `None` before the first one registers. From then on a thread waits for the
/// signals, which no longer terminate the process by default.
static NODES: Mutex<Option<Vec<Weak<Engine>>>> = Mutex::new(None);

/// Whether a signal ends the process once all those nodes have stopped, if the application has said so.
pub(crate) static EXITS: Mutex<Option<bool>> = Mutex::new(None);

impl Engine {
    /// Leaves at the first signal, and stops at the second one. A second call changes nothing.
    pub(crate) fn leave_on_signal(self: &Arc<Self>) -> io::Result<()> {
        let mut nodes = NODES.lock();
        if nodes.is_none() {
            // Read this first, because the next line installs handlers.
            let handled = handled_signals().unwrap_or(u64::MAX);
            let signals = system::signals()?;
            let was_default = move |signal: c_int| (handled >> (signal - 1)) & 1 == 0;
            spawn_thread(THREAD_NAME, move || {
                signals.for_each(|signal| on_signal(signal, was_default(signal)));
            })?;
        }
        let nodes = nodes.get_or_insert_default();
        let node = Arc::downgrade(self);
        nodes.retain(|known| known.strong_count() > 0 && !known.ptr_eq(&node));
        nodes.push(node);
        Ok(())
    }

    /// Leaves on the first signal and stops on the second. Returns whether the node was running.
    fn end_on_signal(&self) -> bool {
        if self.shared.view(|state| state.driver == DriverState::Stopped) {
            return false;
        }
        if self.is_signalled.swap(true, Ordering::Relaxed) {
            self.shared.stop();
        } else {
            self.leave();
        }
        true
    }
}

/// Ends the nodes. If none runs, the signal has the effect that it had before this module took it.
fn on_signal(signal: c_int, was_default: bool) {
    let nodes = NODES.lock().clone().unwrap_or_default();
    let ended = nodes.iter().filter_map(Weak::upgrade).filter(|node| node.end_on_signal()).count();
    let exits = || EXITS.lock().unwrap_or(was_default);
    if ended == 0 && exits() {
        thread::sleep(EXIT_GRACE_PERIOD);
        // This fails only for an unknown signal.
        let _ = emulate_default_handler(signal);
    }
}

/// Returns the signals that the process catches or ignores, with signal 1 in the lowest bit. Only Linux reports them
/// without unsafe code: see proc_pid_status(5).
fn handled_signals() -> Option<u64> {
    // The name of the program in it need not be UTF-8.
    let status = std::fs::read("/proc/self/status").ok()?;
    let status = String::from_utf8_lossy(&status);
    let mask = |name| {
        let digits = status.lines().find_map(|line| line.strip_prefix(name))?;
        u128::from_str_radix(digits.trim(), 16).ok()
    };
    Some((mask("SigCgt:")? | mask("SigIgn:")?) as u64)
}

#[cfg(unix)]
mod system {
    use std::io;
    use std::os::raw::c_int;

    use signal_hook::consts::{SIGINT, SIGTERM};
    use signal_hook::iterator::Signals;

    /// Returns the signals that ask a process to end, as they come.
    pub(super) fn signals() -> io::Result<impl Iterator<Item = c_int> + Send> {
        let mut signals = Signals::new([SIGTERM, SIGINT])?;
        Ok(std::iter::from_fn(move || signals.forever().next()))
    }
}

/// These systems run handlers on their own threads, and offer no way to block until a signal arrives.
#[cfg(not(unix))]
mod system {
    use std::io;
    use std::os::raw::c_int;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::thread;
    use std::time::Duration;

    use signal_hook::consts::{SIGINT, SIGTERM};
    use signal_hook::flag;

    /// Time between two checks for a signal.
    const POLL_INTERVAL: Duration = Duration::from_millis(100);

    /// Returns the signals that ask a process to end, as they come.
    pub(super) fn signals() -> io::Result<impl Iterator<Item = c_int> + Send> {
        let last = Arc::new(AtomicUsize::new(0));
        for signal in [SIGTERM, SIGINT] {
            flag::register_usize(signal, Arc::clone(&last), signal as usize)?;
        }
        Ok(std::iter::from_fn(move || {
            loop {
                match last.swap(0, Ordering::AcqRel) {
                    0 => thread::sleep(POLL_INTERVAL),
                    signal => return Some(signal as c_int),
                }
            }
        }))
    }
}
