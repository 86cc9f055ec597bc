//! What the gate demands of a report: only the known checks fail, and every check applies often enough.

use super::Report;

/// The checks that the product still breaks in the gate's runs.
pub(super) const FAILING: &[&str] = &[
    "members/false-death-on-busy-streams",
    "keys/ready-while-tags-change",
    "keys/expiry-uncovers",
    "keys/expiry-after-slow-transfer",
    "calls/starvation",
];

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
            match (self.tolerated.contains(&name), failures) {
                (false, 1..) => problems.push(format!("{name} fails in {failures} of the runs")),
                (true, 0) => problems.push(format!("{name} holds, so remove it from {}", file!())),
                _ => {}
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
    fn problems(tolerated: &'static [&str], last: Result<Verdict, String>) -> Vec<String> {
        let checks = Check::of(Subject::All).filter(|it| it.name == NAME).collect();
        let mut runs: Vec<(u64, Verdicts)> = (1..10).map(|seed| (seed, Ok(vec![Ok(1)]))).collect();
        runs.push((10, last.map(|verdict| vec![verdict])));
        Report { subject: Subject::All, checks, tolerated, runs }.gate_problems()
    }

    #[test]
    fn check_must_fail_exactly_if_it_is_listed() {
        let broken = || Ok(Err("broken".into()));
        assert_eq!(problems(&[], Ok(Ok(1))), [""; 0]);
        assert_eq!(problems(&[NAME], broken()), [""; 0]);
        assert_eq!(problems(&[], broken()), ["leases/token fails in 1 of the runs"]);
        assert!(problems(&[NAME], Ok(Ok(1)))[0].starts_with("leases/token holds"));
    }

    #[test]
    fn check_must_apply_in_ten_runs() {
        assert_eq!(problems(&[], Ok(Ok(0))), ["leases/token applies in 9 runs, and needs 10"]);
    }

    #[test]
    fn panic_is_never_tolerated() {
        assert_eq!(problems(&[NAME], Err("planted".into()))[0], "seed 10 panics");
    }

    #[test]
    fn failing_checks_exist() {
        for name in FAILING {
            assert!(Check::of(Subject::All).any(|it| it.name == *name), "{name}");
        }
    }
}
