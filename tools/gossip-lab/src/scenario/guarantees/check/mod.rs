//! The checks. Each reads the plan and what the applications saw, and nothing else of the nodes.

mod calls;
mod keys;
mod leases;
mod members;
mod progress;
mod run;
#[cfg(test)]
mod tests;
mod topics;

use std::fmt::{self, Display, Formatter};

pub(super) use self::run::Run;
use super::Subject;

/// The number of cases to which a check applied, or the first that broke it.
pub(super) type Verdict = Result<usize, String>;

/// One property of a run.
#[derive(Debug)]
pub struct Check {
    /// The subject and a word for the property, as in `keys/ready-early`.
    pub name: &'static str,
    pub(super) sentence: Sentence,
    pub(super) evaluate: fn(&Run<'_>) -> Verdict,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Sentence {
    /// A quotation of `docs/guarantees.md`, without its markup. An ellipsis marks an omission.
    Guarantee(&'static str),
    /// A sentence that the guarantees will gain once the check holds.
    Goal(&'static str),
}

impl Check {
    /// Iterates over the checks of a subject.
    pub fn of(subject: Subject) -> impl Iterator<Item = &'static Self> {
        let all = [members::CHECKS, keys::CHECKS, topics::CHECKS, calls::CHECKS, leases::CHECKS];
        let chosen =
            Subject::EACH.into_iter().zip(all).filter(move |(it, _)| subject.includes(*it));
        chosen.flat_map(|(_, checks)| checks)
    }
}

impl Display for Sentence {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Guarantee(sentence) => write!(f, "the guarantee \"{sentence}\""),
            Self::Goal(sentence) => write!(f, "the goal \"{sentence}\""),
        }
    }
}

/// The cases to which a check has applied so far.
#[derive(Default)]
struct Cases {
    count: usize,
    broken: usize,
    first: Option<String>,
}

impl Cases {
    /// Adds a case, with its violation if it has one.
    fn add(&mut self, violation: Option<String>) {
        self.count += 1;
        if let Some(violation) = violation {
            self.broken += 1;
            self.first.get_or_insert(violation);
        }
    }

    fn verdict(self) -> Verdict {
        let Self { count, broken, first } = self;
        first.map_or(Ok(count), |first| Err(format!("{first} ({broken} of {count} cases)")))
    }
}

/// Checks each of some cases.
fn each<T>(
    items: impl IntoIterator<Item = T>,
    mut violation: impl FnMut(T) -> Option<String>,
) -> Verdict {
    let mut cases = Cases::default();
    for item in items {
        cases.add(violation(item));
    }
    cases.verdict()
}
