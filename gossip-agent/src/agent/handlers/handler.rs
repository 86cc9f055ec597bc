//! Handlers: programs that run for events, messages and queries.

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::str::FromStr;

use super::serf;
use crate::api::types::{Event, KINDS};

/// The kinds of events for which a handler may run: the first ones, up to warnings.
const HANDLED: &[&str] = KINDS.split_at(12).0;

/// A program, and the triggers for which it runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Handler {
    /// The triggers as the settings name them.
    pub(crate) triggers: String,
    pub(crate) when: Vec<TriggerKind>,
    /// Whether the program is written for Serf: it reads lines about members instead of JSON, and runs for its own node,
    /// too.
    pub(crate) is_serf: bool,
    /// The line for `sh -c`.
    pub(crate) command: String,
}

/// A kind of event, message or query that runs a handler.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TriggerKind {
    /// An event of this kind.
    Event(&'static str),
    /// A message on this topic.
    Topic(String),
    /// A query of this name.
    Query(String),
}

impl Handler {
    /// Returns whether the handler is for a topic or query named `*`, which looks like a wildcard and is not one.
    pub(crate) fn has_literal_star(&self) -> bool {
        self.when
            .iter()
            .any(|when| matches!(when, TriggerKind::Topic(name) | TriggerKind::Query(name) if name == "*"))
    }

    /// Returns whether the handler runs for an event.
    pub(crate) fn matches(&self, event: &Event) -> bool {
        let is_own = event.member.as_ref().is_some_and(|member| member.is_self);
        let is_kind =
            |when: &TriggerKind| matches!(when, TriggerKind::Event(kind) if *kind == event.kind);
        // Serf tells only that a member has left.
        let is_leaving = event.member.as_ref().is_some_and(|member| member.status == "leaving");
        let is_relevant = if self.is_serf { !is_leaving } else { !is_own };
        is_relevant && self.when.iter().any(is_kind)
    }
}

impl Display for Handler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.triggers, self.command)
    }
}

/// A text that is no handler.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ParseHandlerError {
    #[error("`{0}` has no command: write it as WHEN=COMMAND")]
    NoCommand(String),
    #[error("no event `{0}` exists: choose *, topic:NAME, query:NAME, {kinds}", kinds = HANDLED.join(", "))]
    UnknownEvent(String),
    #[error(
        "`{0}` is an event of Serf: write `serf:{0}`, and the handler gets its input as from Serf"
    )]
    Serf(String),
    #[error(
        "Serf has no event `{0}`: choose *, user:NAME, query:NAME, member-join, member-leave, member-failed, \
         member-update, member-reap, or several with commas between them"
    )]
    UnknownInSerf(String),
    #[error(
        "`{0}` does not name one topic or query: list each of them, since messages do not carry the names"
    )]
    Nameless(String),
}

impl FromStr for Handler {
    type Err = ParseHandlerError;

    fn from_str(text: &str) -> Result<Self, ParseHandlerError> {
        let parts = text.split_once('=').filter(|(_, command)| !command.trim().is_empty());
        let (triggers, command) = parts.ok_or_else(|| ParseHandlerError::NoCommand(text.into()))?;
        let serf = triggers.strip_prefix("serf:");
        let when = match serf {
            Some(list) => {
                let lists = list.split(',').map(|name| parse_serf(name.trim()));
                lists.collect::<Result<Vec<_>, _>>()?.concat()
            }
            None => parse(triggers)?,
        };
        let (triggers, command) = (triggers.into(), command.into());
        Ok(Self { triggers, when, is_serf: serf.is_some(), command })
    }
}

fn parse(text: &str) -> Result<Vec<TriggerKind>, ParseHandlerError> {
    match text.split_once(':') {
        Some(("topic", name)) => Ok(vec![TriggerKind::Topic(name.into())]),
        Some(("query", name)) => Ok(vec![TriggerKind::Query(name.into())]),
        _ if text == "*" => Ok(HANDLED.iter().map(|kind| TriggerKind::Event(kind)).collect()),
        _ => match HANDLED.iter().find(|kind| **kind == text) {
            Some(kind) => Ok(vec![TriggerKind::Event(kind)]),
            None if text.split(',').all(|name| parse_serf(name).is_ok()) => {
                Err(ParseHandlerError::Serf(text.into()))
            }
            None => Err(ParseHandlerError::UnknownEvent(text.into())),
        },
    }
}

/// Reads the name of an event as Serf has it.
fn parse_serf(text: &str) -> Result<Vec<TriggerKind>, ParseHandlerError> {
    match text.split_once(':') {
        Some(("user" | "query", "" | "*")) => Err(ParseHandlerError::Nameless(text.into())),
        Some(("user", name)) => Ok(vec![TriggerKind::Topic(name.into())]),
        Some(("query", name)) => Ok(vec![TriggerKind::Query(name.into())]),
        _ if text == "*" => Ok(serf::kinds().map(TriggerKind::Event).collect()),
        _ if ["user", "query"].contains(&text) => Err(ParseHandlerError::Nameless(text.into())),
        _ => match serf::kind(text) {
            Some(kind) => Ok(vec![TriggerKind::Event(kind)]),
            None => Err(ParseHandlerError::UnknownInSerf(text.into())),
        },
    }
}

/// Returns the queries that have several handlers.
pub(crate) fn duplicate_queries(handlers: &[Handler]) -> BTreeSet<&str> {
    let (mut queries, mut duplicates) = (BTreeSet::new(), BTreeSet::new());
    for when in handlers.iter().flat_map(|handler| &handler.when) {
        if let TriggerKind::Query(name) = when
            && !queries.insert(name)
        {
            duplicates.insert(name.as_str());
        }
    }
    duplicates
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::members::events::event;

    fn handler(text: &str) -> Handler {
        text.parse().unwrap()
    }

    fn fault(text: &str) -> String {
        text.parse::<Handler>().unwrap_err().to_string()
    }

    #[test]
    fn handler_is_read_from_text() {
        for text in [
            "member-failed=./page.sh a=b",
            "*=cat",
            "topic:deploy=run",
            "query:up=uptime",
            "serf:member-join,user:deploy=run",
        ] {
            assert_eq!(handler(text).to_string(), text);
        }
        let matches = |text, kind| handler(text).matches(&event(kind, String::new()));
        assert!(matches("*=cat", "member-up") && !matches("*=cat", "key"));
        assert!(matches("serf:*=cat", "member-up") && !matches("serf:*=cat", "warning"));
        assert_eq!(HANDLED.last(), Some(&"warning"), "those behind it run no handler");
        let when = [
            TriggerKind::Event("member-up"),
            TriggerKind::Topic("a".into()),
            TriggerKind::Query("b".into()),
        ];
        assert_eq!(handler("serf:member-join,user:a,query:b=run").when, when);
    }

    #[test]
    fn wrong_handlers_get_advice() {
        for (text, advice) in [
            ("uptime", "WHEN=COMMAND"),
            ("boom=cat", "choose *, topic:NAME"),
            ("member-join=cat", "write `serf:member-join`"),
            ("member-join,member-failed=cat", "write `serf:member-join,member-failed`"),
            ("serf:member-up=cat", "member-join, member-leave"),
            ("serf:user:*=cat", "list each of them"),
            ("serf:user=cat", "list each of them"),
        ] {
            assert!(fault(text).contains(advice), "{}", fault(text));
        }
        let two = ["query:a=1", "serf:member-join,query:a=2"].map(handler);
        assert_eq!(duplicate_queries(&two[..1]), [].into());
        assert_eq!(duplicate_queries(&two), ["a"].into());
    }
}
