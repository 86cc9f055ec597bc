//! Whether a command exited because it was asked to.
//!
//! The forwarded signals alone do not show that: Ctrl-C bypasses the supervisor, and a program may handle a signal and
//! carry on, as a JVM does with SIGQUIT.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::Signal;

/// The signals that can ask a program to exit.
pub(super) const SIGNALS: [Signal; 4] = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM];

/// Time after a forwarded signal in which any failure counts as its result.
const REACTION_TIME: Duration = Duration::from_secs(5);

/// Returns whether one of [`SIGNALS`] ended a command, given the time since the last one was forwarded.
pub(super) fn explains(status: ExitStatus, since_signal: Option<Duration>) -> bool {
    // By convention, a program that catches a fatal signal exits with 128 plus its number.
    let cause = status.signal().or(status.code().map(|code| code - 128));
    let follows_signal = since_signal.is_some_and(|time| time < REACTION_TIME);
    SIGNALS.iter().any(|signal| cause == Some(signal.as_raw()))
        || (follows_signal && !status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signal_explains_only_a_prompt_failure() {
        let exit = |code: i32| ExitStatus::from_raw(code << 8);
        assert!(explains(exit(1), Some(Duration::ZERO)));
        assert!(!explains(exit(1), Some(REACTION_TIME)));
        assert!(!explains(exit(0), Some(Duration::ZERO)));
    }
}
