//! Backoff after socket errors.

use std::time::{Duration, Instant};

/// Exponential backoff after socket errors, from 1 ms to 100 ms.
///
/// It keeps a persistent error from making a loop spin, while a transient error costs little.
#[derive(Debug)]
pub struct Backoff {
    next: Duration,
    until: Option<Instant>,
}

impl Backoff {
    const MIN: Duration = Duration::from_millis(1);
    const MAX: Duration = Duration::from_millis(100);

    /// Creates a backoff with no pause in effect.
    #[must_use]
    pub const fn new() -> Self {
        Self { next: Self::MIN, until: None }
    }

    /// Records an error and returns how long to pause.
    pub fn failed(&mut self) -> Duration {
        self.failed_at(Instant::now())
    }

    /// Like [`failed`](Self::failed), but with the runtime's time.
    pub(crate) fn failed_at(&mut self, now: Instant) -> Duration {
        let pause = self.next;
        self.next = (pause * 2).min(Self::MAX);
        self.until = Some(now + pause);
        pause
    }

    /// Returns when the current pause ends, or `None` if there is none.
    #[must_use]
    pub fn until(&self) -> Option<Instant> {
        self.until_after(Instant::now())
    }

    /// Returns the end of the current pause, if it lasts beyond `now`.
    pub(crate) fn until_after(&self, now: Instant) -> Option<Instant> {
        self.until.filter(|until| *until > now)
    }

    /// Records a success, which resets the backoff.
    pub fn worked(&mut self) {
        *self = Self::new();
    }
}

impl Default for Backoff {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_until_success() {
        let mut backoff = Backoff::new();
        let millis: Vec<_> = (0..9).map(|_| backoff.failed().as_millis()).collect();
        assert_eq!(millis, [1, 2, 4, 8, 16, 32, 64, 100, 100]);
        assert!(backoff.until().is_some());
        backoff.worked();
        assert_eq!(backoff.until(), None);
        assert_eq!(backoff.failed().as_millis(), 1);
    }
}
