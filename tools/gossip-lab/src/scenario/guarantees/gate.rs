//! What the gate demands of a report: only the known checks fail, and every check applies often enough.

use super::Report;

/// The checks that the product still breaks, each with the number of the gate's runs in which it may fail.
pub(super) const FAILING: &[(&str, usize)] = &[("keys/expiry-after-slow-transfer", 6)];

/// The runs in which each check must apply.
const MIN_APPLIED: usize = 10;

impl Report {
    /// Returns one line for each reason to fail the gate.
    #[must_use]
    pub fn gate_problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        for (seed, verdicts) in &self.runs {
            if verdicts.is_err() {
                problems.push(format!("seed {seed} panics"));
            }
        }
        for (check, coverage) in self.coverage() {
            let name = check.name;
            let failures = coverage.failures;
            let tolerated = self.tolerated_failures(check);
            if failures > tolerated {
                problems.push(format!("{name} fails in {failures} of the runs"));
            } else if failures == 0 && tolerated > 0 {
                problems.push(format!("{name} holds, so remove it from {}", file!()));
            }
            if coverage.applied < MIN_APPLIED {
                let applied = coverage.applied;
                problems.push(format!("{name} applies in {applied} runs, and needs {MIN_APPLIED}"));
            }
        }
        problems
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::guarantees::check::Verdict;
    use crate::scenario::guarantees::{Check, Subject, Verdicts};

    const NAME: &str = "leases/token";

    /// Returns the problems of nine runs in which a check holds, and one more.
    fn problems(tolerated: &'static [(&str, usize)], last: Result<Verdict, String>) -> Vec<String> {
        let checks = Check::of(Subject::All).filter(|it| it.name == NAME).collect();
        let mut runs: Vec<(u64, Verdicts)> = (1..10).map(|seed| (seed, Ok(vec![Ok(1)]))).collect();
        runs.push((10, last.map(|verdict| vec![verdict])));
        Report { subject: Subject::All, checks, tolerated, runs }.gate_problems()
    }

    #[test]
    fn check_must_fail_exactly_if_it_is_listed() {
        let broken = || Ok(Err("broken".into()));
        assert_eq!(problems(&[], Ok(Ok(1))), [""; 0]);
        assert_eq!(problems(&[(NAME, 1)], broken()), [""; 0]);
        assert_eq!(problems(&[], broken()), ["leases/token fails in 1 of the runs"]);
        assert!(problems(&[(NAME, 1)], Ok(Ok(1)))[0].starts_with("leases/token holds"));
    }

    #[test]
    fn listed_check_must_not_fail_more_often() {
        let checks = Check::of(Subject::All).filter(|it| it.name == NAME).collect();
        let runs = (1..=10).map(|seed| (seed, Ok(vec![Err("broken".into())]))).collect();
        let report = Report { subject: Subject::All, checks, tolerated: &[(NAME, 9)], runs };
        assert_eq!(report.gate_problems(), ["leases/token fails in 10 of the runs"]);
        assert_eq!(report.summarize(false).unwrap().1.map(|failure| failure.seed), Some(1));
    }

    #[test]
    fn check_must_apply_in_ten_runs() {
        assert_eq!(problems(&[], Ok(Ok(0))), ["leases/token applies in 9 runs, and needs 10"]);
    }

    #[test]
    fn panic_is_never_tolerated() {
        assert_eq!(problems(&[(NAME, 1)], Err("planted".into()))[0], "seed 10 panics");
    }

    #[test]
    fn failing_checks_exist() {
        for (name, _) in FAILING {
            assert!(Check::of(Subject::All).any(|it| it.name == *name), "{name}");
        }
    }
}
