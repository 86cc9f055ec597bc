//! Handlers: programs that run for events, messages and queries.

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::str::FromStr;

use super::serf;
use crate::api::types::{Event, KINDS};

/// The kinds of events for which a handler may run: the first ones, up to warnings.
const HANDLED: &[&str] = KINDS.split_at(12).0;

/// A program, and the occasions on which it runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Handler {
    /// The occasions as the settings name them.
    pub(crate) occasions: String,
    pub(crate) when: Vec<When>,
    /// Whether the program is written for Serf: it reads lines about members instead of JSON, and runs for its own node,
    /// too.
    pub(crate) is_serf: bool,
    /// The line for `sh -c`.
    pub(crate) command: String,
}

/// An occasion for a handler.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum When {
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
            .any(|when| matches!(when, When::Topic(name) | When::Query(name) if name == "*"))
    }

    /// Returns whether the handler runs for an event.
    pub(crate) fn hears(&self, event: &Event) -> bool {
        let is_own = event.member.as_ref().is_some_and(|member| member.is_self);
        let is_kind = |when: &When| matches!(when, When::Event(kind) if *kind == event.kind);
        // Serf tells only that a member has left.
        let is_leaving = event.member.as_ref().is_some_and(|member| member.status == "leaving");
        let is_heard = if self.is_serf { !is_leaving } else { !is_own };
        is_heard && self.when.iter().any(is_kind)
    }
}

impl Display for Handler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.occasions, self.command)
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
        let (occasions, command) =
            parts.ok_or_else(|| ParseHandlerError::NoCommand(text.into()))?;
        let serf = occasions.strip_prefix("serf:");
        let when = match serf {
            Some(list) => {
                let lists = list.split(',').map(|name| parse_serf(name.trim()));
                lists.collect::<Result<Vec<_>, _>>()?.concat()
            }
            None => parse(occasions)?,
        };
        let (occasions, command) = (occasions.into(), command.into());
        Ok(Self { occasions, when, is_serf: serf.is_some(), command })
    }
}

fn parse(text: &str) -> Result<Vec<When>, ParseHandlerError> {
    match text.split_once(':') {
        Some(("topic", name)) => Ok(vec![When::Topic(name.into())]),
        Some(("query", name)) => Ok(vec![When::Query(name.into())]),
        _ if text == "*" => Ok(HANDLED.iter().map(|kind| When::Event(kind)).collect()),
        _ => match HANDLED.iter().find(|kind| **kind == text) {
            Some(kind) => Ok(vec![When::Event(kind)]),
            None if text.split(',').all(|name| parse_serf(name).is_ok()) => {
                Err(ParseHandlerError::Serf(text.into()))
            }
            None => Err(ParseHandlerError::UnknownEvent(text.into())),
        },
    }
}

/// Reads the name of an event as Serf has it.
fn parse_serf(text: &str) -> Result<Vec<When>, ParseHandlerError> {
    match text.split_once(':') {
        Some(("user" | "query", "" | "*")) => Err(ParseHandlerError::Nameless(text.into())),
        Some(("user", name)) => Ok(vec![When::Topic(name.into())]),
        Some(("query", name)) => Ok(vec![When::Query(name.into())]),
        _ if text == "*" => Ok(serf::kinds().map(When::Event).collect()),
        _ if ["user", "query"].contains(&text) => Err(ParseHandlerError::Nameless(text.into())),
        _ => match serf::kind(text) {
            Some(kind) => Ok(vec![When::Event(kind)]),
            None => Err(ParseHandlerError::UnknownInSerf(text.into())),
        },
    }
}

/// Returns the queries that have several handlers.
pub(crate) fn contested(handlers: &[Handler]) -> BTreeSet<&str> {
    let (mut queries, mut contested) = (BTreeSet::new(), BTreeSet::new());
    for when in handlers.iter().flat_map(|handler| &handler.when) {
        if let When::Query(name) = when
            && !queries.insert(name)
        {
            contested.insert(name.as_str());
        }
    }
    contested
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
        let hears = |text, kind| handler(text).hears(&event(kind, String::new()));
        assert!(hears("*=cat", "member-up") && !hears("*=cat", "key"));
        assert!(hears("serf:*=cat", "member-up") && !hears("serf:*=cat", "warning"));
        assert_eq!(HANDLED.last(), Some(&"warning"), "those behind it run no handler");
        let when = [When::Event("member-up"), When::Topic("a".into()), When::Query("b".into())];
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
        assert_eq!(contested(&two[..1]), [].into());
        assert_eq!(contested(&two), ["a"].into());
    }
}
