//! Detects a signal that was sent to both the CLI and its watchdog, as by a service manager.

use std::time::{Duration, Instant};

use rustix::process::Signal;

/// Longest time between the two copies of a signal.
const WINDOW: Duration = Duration::from_millis(500);

/// The process that received a signal.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Recipient {
    Cli,
    Watchdog,
}

/// The recently forwarded signals.
#[derive(Default)]
pub(super) struct Duplicates(Vec<(Signal, Recipient, Instant)>);

impl Duplicates {
    /// Returns whether to forward a signal. Repeating one to the same process is deliberate.
    pub(super) fn admit(&mut self, signal: Signal, recipient: Recipient, now: Instant) -> bool {
        self.0.retain(|&(.., at)| now - at < WINDOW);
        let is_copy = self.0.iter().any(|&(earlier, to, _)| earlier == signal && to != recipient);
        if !is_copy {
            self.0.push((signal, recipient, now));
        }
        !is_copy
    }
}

#[cfg(test)]
mod tests {
    use super::Recipient::{Cli, Watchdog};
    use super::*;

    #[test]
    fn signal_sent_to_both_cli_and_watchdog_is_forwarded_once() {
        for (first, second) in [(Cli, Watchdog), (Watchdog, Cli)] {
            let now = Instant::now();
            let mut duplicates = Duplicates::default();
            assert!(duplicates.admit(Signal::TERM, first, now));
            assert!(duplicates.admit(Signal::HUP, second, now));
            assert!(!duplicates.admit(Signal::TERM, second, now));
            assert!(duplicates.admit(Signal::TERM, first, now));
            assert!(duplicates.admit(Signal::TERM, second, now + WINDOW));
        }
    }
}
