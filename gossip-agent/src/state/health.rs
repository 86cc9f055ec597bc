//! The state of a health check, debounced so that a single outlier does not change it.

use std::time::Instant;

use crate::api_types::{CheckStatus, HealthCheck};

/// Number of consecutive results that change the status.
const THRESHOLD: u8 = 2;

/// The debounced result of a health check.
pub(crate) struct CheckState {
    /// The effective result. The first run sets it immediately.
    outcome: Option<Result<(), String>>,
    since: Instant,
    /// Number of consecutive results that contradict the outcome.
    streak: u8,
    /// Whether the tag is withheld until the first result.
    withholds_while_pending: bool,
}

impl CheckState {
    pub(crate) fn pending(withholds: bool) -> Self {
        Self { outcome: None, since: Instant::now(), streak: 0, withholds_while_pending: withholds }
    }

    /// Counts a result. Returns whether it has changed the status.
    pub(crate) fn record(&mut self, result: Result<(), String>) -> bool {
        let agrees = self.outcome.as_ref().is_some_and(|it| it.is_ok() == result.is_ok());
        self.streak = if agrees { 0 } else { self.streak + 1 };
        let changes = self.outcome.is_none() || self.streak == THRESHOLD;
        if changes {
            self.since = Instant::now();
            self.streak = 0;
        }
        if agrees || changes {
            self.outcome = Some(result);
        }
        changes
    }

    /// Returns the latest reason of a failing check.
    pub(crate) fn failure(&self) -> Option<&str> {
        self.outcome.as_ref()?.as_ref().err().map(String::as_str)
    }

    /// Returns whether the members must not see the tag.
    pub(crate) fn withholds_tag(&self) -> bool {
        self.outcome.as_ref().map_or(self.withholds_while_pending, Result::is_err)
    }

    pub(crate) fn describe(&self, tag: &str) -> HealthCheck {
        let status = match self.outcome {
            None => CheckStatus::Pending,
            Some(Ok(())) => CheckStatus::Passing,
            Some(Err(_)) => CheckStatus::Failing,
        };
        let since_s = self.since.elapsed().as_secs_f64();
        HealthCheck { tag: tag.into(), status, since_s, reason: self.failure().map(Into::into) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns after each result, `+` or a letter as the reason, the reason that counts or `+`.
    fn outcomes(results: &str) -> String {
        let mut state = CheckState::pending(true);
        let record = |result: char| {
            state.record(if result == '+' { Ok(()) } else { Err(result.into()) });
            assert_eq!(state.withholds_tag(), state.failure().is_some());
            state.failure().unwrap_or("+").to_owned()
        };
        results.chars().map(record).collect()
    }

    #[test]
    fn status_changes_on_the_first_result_and_then_after_two_in_a_row() {
        assert_eq!(outcomes("+a+b+cde+f++g"), "++++++deeff++");
        assert_eq!(outcomes("a++"), "aa+");
    }
}
