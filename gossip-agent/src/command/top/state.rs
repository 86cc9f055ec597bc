//! The view's state, and its key bindings.

use std::cmp::Ordering;
use std::collections::{BTreeSet, VecDeque};

use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use super::poll::{Snapshot, Traffic};
use crate::api_types::{Event, Member, Why};
use crate::command::output::{duplicate_names, name, tags};
use crate::util::text::sanitize;

/// Number of events that the view keeps.
const MAX_EVENTS: usize = 200;

/// Number of rows that Page Up and Page Down move.
const PAGE: isize = 10;

/// The order of the members.
#[derive(Clone, Copy, Default)]
pub(super) enum Sort {
    /// Most severe status first.
    #[default]
    Status,
    Name,
    /// The latest change first.
    Since,
    /// Highest RTT first.
    RoundTrip,
}

impl Sort {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Status => "status",
            Self::Name => "name",
            Self::Since => "since",
            Self::RoundTrip => "rtt",
        }
    }

    fn next(self) -> Self {
        match self {
            Self::Status => Self::Name,
            Self::Name => Self::Since,
            Self::Since => Self::RoundTrip,
            Self::RoundTrip => Self::Status,
        }
    }

    fn compare(self, a: &Member, b: &Member) -> Ordering {
        let first = match self {
            Self::Name => Ordering::Equal,
            Self::Status => severity(&b.status).cmp(&severity(&a.status)),
            Self::Since => a.since_s.total_cmp(&b.since_s),
            Self::RoundTrip => b.rtt_ms.unwrap_or(-1.0).total_cmp(&a.rtt_ms.unwrap_or(-1.0)),
        };
        first.then_with(|| a.name.cmp(&b.name)).then_with(|| a.id.cmp(&b.id))
    }
}

fn severity(status: &str) -> u8 {
    match status {
        "dead" => 4,
        "suspect" => 3,
        "leaving" => 2,
        "up" => 1,
        _ => 0,
    }
}

/// The part of the view that has keyboard focus.
#[derive(Default)]
pub(super) enum Focus {
    #[default]
    Members,
    /// The user types a filter.
    Filter,
    Help,
    /// A dialog shows why the selected member is suspect or dead.
    Why(String),
}

/// An action that the event loop performs for the state.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Quit,
    /// Ask why the member with this id is suspect or dead.
    AskWhy(String),
}

#[derive(Default)]
pub(super) struct State {
    pub(super) snapshot: Option<Snapshot>,
    /// Traffic per second.
    pub(super) rate: Traffic,
    /// The newest first.
    pub(super) events: VecDeque<Event>,
    pub(super) sort: Sort,
    pub(super) filter: String,
    pub(super) focus: Focus,
    /// The reason why the agent does not answer. The last snapshot stays.
    pub(super) poll_error: Option<String>,
    /// The id of the selected member. Without one it is the first member.
    selected: Option<String>,
    /// The names that several members have.
    duplicate_names: BTreeSet<String>,
}

impl State {
    pub(super) fn on_snapshot(&mut self, snapshot: Snapshot) {
        if let Some(before) = &self.snapshot {
            let seconds = (snapshot.taken - before.taken).as_secs_f64();
            self.rate = snapshot.traffic.rate(before.traffic, seconds);
        }
        self.duplicate_names = duplicate_names(&snapshot.members);
        self.snapshot = Some(snapshot);
        self.poll_error = None;
    }

    /// Adds an event, unless an agent repeats it at the start of a stream. Skips the frequent key events.
    pub(super) fn on_event(&mut self, event: Event) {
        if event.kind != "key" && !self.events.contains(&event) {
            self.events.push_front(event);
            self.events.truncate(MAX_EVENTS);
        }
    }

    /// Returns the name of a member, with its short id if others have the same name.
    pub(super) fn name(&self, member: &Member) -> String {
        name(member, &self.duplicate_names)
    }

    pub(super) fn on_why(&mut self, why: Result<Why, String>) {
        self.focus = Focus::Why(match why {
            Ok(Why { member, text, .. }) => {
                format!("{} is {}\n{}", sanitize(&member.name), member.status, sanitize(&text))
            }
            Err(error) => error,
        });
    }

    /// Returns the members that pass the filter, in order.
    pub(super) fn members(&self) -> Vec<&Member> {
        let filter = self.filter.to_lowercase();
        let matches = |member: &&Member| {
            let tags = tags(&member.tags);
            let texts = [&member.name, &member.status, &member.address, &tags];
            texts.iter().any(|text| text.to_lowercase().contains(&filter))
        };
        let all = self.snapshot.iter().flat_map(|snapshot| &snapshot.members);
        let mut members: Vec<_> = all.filter(matches).collect();
        members.sort_by(|a, b| self.sort.compare(a, b));
        members
    }

    /// Returns the index of the selected member in `members`.
    pub(super) fn selected(&self, members: &[&Member]) -> usize {
        let is_selected = |member: &&Member| self.selected.as_ref() == Some(&member.id);
        members.iter().position(is_selected).unwrap_or(0)
    }

    pub(super) fn on_key(&mut self, key: KeyEvent) -> Option<Effect> {
        if key.code == KeyCode::Char('c') && key.modifiers.contains(KeyModifiers::CONTROL) {
            return Some(Effect::Quit);
        }
        match self.focus {
            Focus::Members => return self.on_member_key(key.code),
            Focus::Filter => self.on_filter_key(key.code),
            Focus::Help | Focus::Why(_) => self.focus = Focus::Members,
        }
        None
    }

    fn on_member_key(&mut self, key: KeyCode) -> Option<Effect> {
        match key {
            KeyCode::Char('q') => return Some(Effect::Quit),
            KeyCode::Esc if self.filter.is_empty() => return Some(Effect::Quit),
            KeyCode::Esc => self.filter.clear(),
            KeyCode::Up | KeyCode::Char('k') => self.step(-1),
            KeyCode::Down | KeyCode::Char('j') => self.step(1),
            KeyCode::PageUp => self.step(-PAGE),
            KeyCode::PageDown => self.step(PAGE),
            KeyCode::Home => self.step(isize::MIN),
            KeyCode::End => self.step(isize::MAX),
            KeyCode::Char('s') => self.sort = self.sort.next(),
            KeyCode::Char('/') => self.focus = Focus::Filter,
            KeyCode::Char('?' | 'h') => self.focus = Focus::Help,
            KeyCode::Char('w') | KeyCode::Enter => {
                let members = self.members();
                return members.get(self.selected(&members)).map(|m| Effect::AskWhy(m.id.clone()));
            }
            _ => {}
        }
        None
    }

    fn on_filter_key(&mut self, key: KeyCode) {
        match key {
            KeyCode::Enter => self.focus = Focus::Members,
            KeyCode::Esc => {
                self.filter.clear();
                self.focus = Focus::Members;
            }
            KeyCode::Backspace => drop(self.filter.pop()),
            KeyCode::Char(c) => self.filter.push(c),
            _ => {}
        }
    }

    /// Moves the selection by `offset` rows, stopping at either end.
    fn step(&mut self, offset: isize) {
        let members = self.members();
        let index = self.selected(&members).saturating_add_signed(offset);
        let index = index.min(members.len().saturating_sub(1));
        self.selected = members.get(index).map(|member| member.id.clone());
    }
}
