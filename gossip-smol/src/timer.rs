//! The timer that wakes the driver for deadlines.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use async_io::Timer;

/// A timer is not postponed by less than this. The deadlines of a busy node move often, and each move is a system call.
const MAX_EARLY: Duration = Duration::from_millis(50);

/// A timer that fires once, by the time of its last setting.
pub(crate) struct DeadlineTimer {
    timer: Timer,
    /// The time, unless the timer has fired.
    set_to: Option<Instant>,
}

impl DeadlineTimer {
    /// Creates a timer that is not set.
    pub(crate) fn new() -> Self {
        Self { timer: Timer::never(), set_to: None }
    }

    pub(crate) fn set(&mut self, at: Instant) {
        if self.set_to.is_none_or(|set_to| at < set_to || set_to + MAX_EARLY < at) {
            self.set_to = Some(at);
            self.timer.set_at(at);
        }
    }

    /// Returns `Ready` when the timer fires, which may be too early.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let fired = Pin::new(&mut self.timer).poll(cx).map(drop);
        if fired.is_ready() {
            self.set_to = None;
        }
        fired
    }
}
