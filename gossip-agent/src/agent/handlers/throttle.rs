//! The rate limit for warnings about lost events and messages.

use std::time::Duration;

use tokio::time::Instant;

/// Minimum time between two warnings.
const INTERVAL: Duration = Duration::from_secs(60);

/// The time of the last warning.
#[derive(Default)]
pub(super) struct Throttle(Option<Instant>);

impl Throttle {
    /// Returns whether to log a warning now.
    pub(super) fn admit(&mut self) -> bool {
        let is_due = self.0.is_none_or(|last| last.elapsed() >= INTERVAL);
        if is_due {
            self.0 = Some(Instant::now());
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn one_warning_is_admitted_per_interval() {
        let mut throttle = Throttle::default();
        for is_admitted in [true, false, true, false] {
            assert_eq!(throttle.admit(), is_admitted);
            tokio::time::advance(INTERVAL / 2).await;
        }
    }
}
