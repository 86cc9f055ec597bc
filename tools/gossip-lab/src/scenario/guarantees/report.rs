//! The results of many runs: their failures, the first one shrunk, and how often each check applied.

use comfy_table::{CellAlignment, Table, presets};
use serde::Serialize;
use serde_json::{Map, Value};

use super::plan::{Plan, shrink};
use super::{Check, Subject, Verdicts, evaluate};
use crate::scenario::soak::Failure;
use crate::scenario::{Curve, Error, Outcome};

/// The results of all runs.
pub struct Report {
    pub(super) subject: Subject,
    pub(super) checks: Vec<&'static Check>,
    /// The checks whose failures are reported, but are no error up to a number of runs.
    pub(super) tolerated: &'static [(&'static str, usize)],
    /// By seed.
    pub(super) runs: Vec<(u64, Verdicts)>,
}

/// How often one check applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Coverage {
    /// The runs in which it examined at least one case.
    pub applied: usize,
    /// The cases in the runs in which it held, such as messages or pairs of members.
    pub cases: usize,
    /// The runs in which it did not hold.
    pub failures: usize,
}

/// A broken check in one run, or a panic.
struct Finding<'r> {
    seed: u64,
    check: Option<&'static Check>,
    violation: &'r str,
}

#[derive(Serialize)]
struct Figures {
    runs: usize,
    /// The runs that broke a check or panicked.
    failures: usize,
}

impl Report {
    fn findings(&self) -> Vec<Finding<'_>> {
        let mut findings = Vec::new();
        for &(seed, ref verdicts) in &self.runs {
            if let Err(panic) = verdicts {
                findings.push(Finding { seed, check: None, violation: panic });
            }
            for (&check, verdict) in self.checks.iter().zip(verdicts.iter().flatten()) {
                if let Err(violation) = verdict {
                    findings.push(Finding { seed, check: Some(check), violation });
                }
            }
        }
        findings
    }

    /// Returns the number of runs in which a check may fail.
    pub(super) fn tolerated_failures(&self, check: &Check) -> usize {
        self.tolerated.iter().find(|(name, _)| *name == check.name).map_or(0, |(_, runs)| *runs)
    }

    /// Returns the first panic, or finding of a check that fails more often than it may.
    fn first_error(&self) -> Option<Finding<'_>> {
        let is_tolerated = |check: &Check| {
            self.coverage().any(|(known, coverage)| {
                known.name == check.name && coverage.failures <= self.tolerated_failures(check)
            })
        };
        self.findings().into_iter().find(|it| !it.check.is_some_and(is_tolerated))
    }

    /// Iterates over one line for each check that a run broke, and for each panic.
    pub fn failures(&self) -> impl Iterator<Item = String> {
        self.findings().into_iter().map(|it| format!("seed {}: {}", it.seed, it.line()))
    }

    /// Iterates over the checks and how often each applied.
    pub fn coverage(&self) -> impl Iterator<Item = (&'static Check, Coverage)> {
        self.checks.iter().enumerate().map(|(index, &check)| {
            let mut coverage = Coverage::default();
            for verdicts in self.runs.iter().filter_map(|(_, verdicts)| verdicts.as_ref().ok()) {
                let verdict = &verdicts[index];
                coverage.applied += usize::from(*verdict != Ok(0));
                coverage.cases += verdict.as_ref().unwrap_or(&0);
                coverage.failures += usize::from(verdict.is_err());
            }
            (check, coverage)
        })
    }

    /// Formats the coverage as a table.
    #[must_use]
    pub fn coverage_table(&self) -> String {
        let mut table = Table::new();
        table.load_style(presets::UTF8_FULL_CONDENSED);
        table.set_header(["check", "applied in runs", "failed in runs", "cases in passing runs"]);
        for (check, Coverage { applied, cases, failures }) in self.coverage() {
            table.add_row([
                check.name.to_owned(),
                applied.to_string(),
                failures.to_string(),
                cases.to_string(),
            ]);
        }
        for column in table.column_iter_mut().skip(1) {
            column.set_cell_alignment(CellAlignment::Right);
        }
        table.to_string()
    }

    /// Shrinks the first failure, which takes many more runs, and describes it with its steps.
    #[must_use]
    pub fn explain_first_failure(&self) -> Option<String> {
        let Finding { seed, check, .. } = self.first_error()?;
        let checks = Vec::from_iter(check);
        let violation = |plan: &Plan| match (evaluate(plan, &checks), check) {
            (Ok(mut verdicts), _) => verdicts.pop()?.err(),
            (Err(panic), None) => Some(panic),
            (Err(_), Some(_)) => None,
        };
        let plan = shrink(Plan::draw(seed, self.subject), |plan| violation(plan).is_some());
        let violation =
            violation(&plan).unwrap_or_else(|| "the failure does not repeat".to_owned());
        let broken =
            check.map_or("panics".to_owned(), |it| format!("breaks {} ({})", it.sentence, it.name));
        Some(format!("Seed {seed} {broken}.\nShrunk to:\n{plan}\nResult: {violation}"))
    }

    /// Returns the figures of all runs together, optionally with the coverage and the failures, and the first failure.
    ///
    /// # Errors
    ///
    /// The figures cannot be serialised.
    pub fn summarize(&self, with_details: bool) -> Result<(Outcome, Option<Failure>), Error> {
        let mut failed: Vec<_> = self.findings().into_iter().map(|it| it.seed).collect();
        failed.dedup();
        let mut outcome = Outcome::new(
            Figures { runs: self.runs.len(), failures: failed.len() },
            Curve::default(),
        )?;
        if with_details {
            outcome.figures.insert("violations".into(), self.failures().collect());
            let entry = |(check, coverage): (&Check, _)| {
                (check.name.to_owned(), serde_json::json!(coverage))
            };
            outcome.figures.insert(
                "coverage".into(),
                Value::Object(Map::from_iter(self.coverage().map(entry))),
            );
        }
        let first = self.first_error();
        Ok((outcome, first.map(|it| Failure { seed: it.seed, what: it.line() })))
    }
}

impl Finding<'_> {
    fn line(&self) -> String {
        match self.check {
            Some(check) => format!("{}: {}", check.name, self.violation),
            None => self.violation.to_owned(),
        }
    }
}
