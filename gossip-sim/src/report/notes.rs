//! A readable history of a run, printed when a property fails.

use std::collections::VecDeque;
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use gossip_core::{Instant, MemberEvent};

use crate::fault::Fault;

/// Number of lines that are kept.
const MAX_LINES: usize = 80;
/// Identical member events are merged into one line if it is within this many lines and this much time.
const MERGE_LINES: usize = 8;
const MERGE_WINDOW: Duration = Duration::from_secs(2);

enum Line {
    Fault(Fault),
    /// A change of one node, and the nodes that observed it.
    Member {
        observers: Vec<usize>,
        subject: usize,
        change: &'static str,
    },
    Text(usize, String),
}

/// The last lines of the history. They are recorded only once a property is registered.
#[derive(Default)]
pub(crate) struct Notes {
    /// Whether notes are kept.
    pub(crate) is_enabled: bool,
    /// Whether a report has printed them, with the seed.
    pub(crate) is_reported: bool,
    lines: VecDeque<(Instant, Line)>,
    /// Number of old lines that were discarded.
    dropped: u64,
}

impl Notes {
    fn add(&mut self, at: Instant, line: Line) {
        if self.lines.len() == MAX_LINES {
            self.lines.pop_front();
            self.dropped += 1;
        }
        self.lines.push_back((at, line));
    }

    pub(crate) fn add_fault(&mut self, at: Instant, fault: &Fault) {
        if self.is_enabled {
            self.add(at, Line::Fault(fault.clone()));
        }
    }

    pub(crate) fn add_text(&mut self, at: Instant, node: usize, text: String) {
        if self.is_enabled {
            self.add(at, Line::Text(node, text));
        }
    }

    /// Records a member event. Identical events from other observers soon afterwards share its line.
    pub(crate) fn add_event(
        &mut self,
        at: Instant,
        observer: usize,
        subject: usize,
        event: &MemberEvent<u32>,
    ) {
        let description = describe(event);
        for (since, line) in self.lines.iter_mut().rev().take(MERGE_LINES) {
            if let Line::Member { observers, subject: other, change } = line
                && *other == subject
                && *change == description
                && at.saturating_duration_since(*since) <= MERGE_WINDOW
                && !observers.contains(&observer)
            {
                observers.push(observer);
                return;
            }
        }
        self.add(at, Line::Member { observers: vec![observer], subject, change: description });
    }
}

fn describe(event: &MemberEvent<u32>) -> &'static str {
    match event {
        MemberEvent::Up { .. } => "is up",
        MemberEvent::Updated { .. } => "has changed",
        MemberEvent::Suspected { .. } => "is suspected",
        MemberEvent::Refuted { .. } => "has refuted the suspicion",
        MemberEvent::Failed { .. } => "has failed",
        MemberEvent::Left { .. } => "has left",
        _ => "was forgotten",
    }
}

impl Display for Notes {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.dropped > 0 {
            writeln!(f, "    ({} earlier lines omitted)", self.dropped)?;
        }
        for (at, line) in &self.lines {
            write!(f, "{:>12} s  ", format_seconds(*at))?;
            match line {
                Line::Fault(fault) => writeln!(f, "fault: {fault:?}")?,
                Line::Member { observers, subject, change } => {
                    writeln!(f, "node {subject} {change}, according to nodes {observers:?}")?;
                }
                Line::Text(node, text) => writeln!(f, "node {node}: {text}")?,
            }
        }
        Ok(())
    }
}

/// Formats a time in seconds, with microsecond precision.
pub(crate) fn format_seconds(at: Instant) -> String {
    let micros = at.as_micros();
    format!("{}.{:06}", micros / 1_000_000, micros % 1_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_lines_are_kept() {
        let mut notes = Notes { is_enabled: true, ..Notes::default() };
        for node in 0..MAX_LINES + 3 {
            notes.add_fault(Instant::from_micros(node as u64), &Fault::Crash(node));
        }
        let text = notes.to_string();
        let mut lines = text.lines();
        assert_eq!(lines.next(), Some("    (3 earlier lines omitted)"));
        assert_eq!(lines.next(), Some("    0.000003 s  fault: Crash(3)"));
        assert_eq!(lines.count(), MAX_LINES - 1);
    }

    #[test]
    fn nothing_is_recorded_before_a_property_is_registered() {
        let mut notes = Notes::default();
        notes.add_text(Instant::ORIGIN, 0, "early".into());
        notes.add_fault(Instant::ORIGIN, &Fault::Heal);
        assert_eq!(notes.to_string(), "");
    }
}
