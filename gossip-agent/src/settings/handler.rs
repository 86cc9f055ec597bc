//! Handlers: programs that run for events, messages and queries.

use std::collections::BTreeSet;
use std::str::FromStr;

use crate::api_types::{Event, KINDS};

/// The event kinds that can trigger a handler: the start of `KINDS`, up to and including `warning`.
const HANDLED: &[&str] = KINDS.split_at(12).0;

/// Serf's member event names, and the corresponding event kinds.
pub(crate) const SERF_EVENTS: [(&str, &str); 5] = [
    ("member-join", "member-up"),
    ("member-leave", "member-left"),
    ("member-failed", "member-failed"),
    ("member-update", "member-updated"),
    ("member-reap", "member-forgotten"),
];

/// A program, and the triggers for which it runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Handler {
    /// The triggers as written in the configuration.
    pub(crate) triggers: String,
    pub(crate) when: Vec<TriggerKind>,
    /// Whether this is a Serf handler, which reads member lines instead of JSON and also runs for the local node.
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
    /// Returns the names of the handler's topics and queries.
    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.when.iter().filter_map(|when| match when {
            TriggerKind::Topic(name) | TriggerKind::Query(name) => Some(name),
            TriggerKind::Event(_) => None,
        })
    }

    /// Returns the names with a comma, which are easily mistaken for lists.
    pub(super) fn names_with_comma(&self) -> impl Iterator<Item = &String> {
        self.names().filter(|name| name.contains(','))
    }

    /// Returns whether the handler runs for an event.
    pub(crate) fn matches(&self, event: &Event) -> bool {
        let is_kind =
            |when: &TriggerKind| matches!(when, TriggerKind::Event(kind) if *kind == event.kind);
        let is_relevant = self.is_serf || !event.is_about_self();
        is_relevant && self.when.iter().any(is_kind)
    }
}

/// An invalid handler specification.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ParseHandlerError {
    #[error("`{0}` has no command: use WHEN=COMMAND")]
    NoCommand(String),
    #[error("unknown event `{0}`: expected one of *, topic:NAME, query:NAME, {kinds}", kinds = HANDLED.join(", "))]
    UnknownEvent(String),
    #[error("`{0}` is a Serf event: use `serf:{0}` to run the handler with Serf's input format")]
    Serf(String),
    #[error(
        "unknown Serf event `{0}`: expected a comma-separated list of *, user:NAME, query:NAME, \
         member-join, member-leave, member-failed, member-update or member-reap"
    )]
    UnknownInSerf(String),
    #[error("`{0}` does not name a topic or query: wildcards are not supported, so list each name")]
    Nameless(String),
}

impl FromStr for Handler {
    type Err = ParseHandlerError;

    fn from_str(text: &str) -> Result<Self, ParseHandlerError> {
        let (triggers, command) = text.split_once('=').unwrap_or_default();
        if command.trim().is_empty() {
            return Err(ParseHandlerError::NoCommand(text.into()));
        }
        let serf = triggers.trim_start().strip_prefix("serf:");
        let when = match serf {
            Some(list) => parse_serf_list(list)?,
            None => parse_list(triggers)?,
        };
        Ok(Self {
            triggers: triggers.into(),
            when,
            is_serf: serf.is_some(),
            command: command.into(),
        })
    }
}

/// Parses a comma-separated list of triggers. A comma that is not followed by a trigger is part of a name.
fn parse_list(list: &str) -> Result<Vec<TriggerKind>, ParseHandlerError> {
    let mut when = Vec::new();
    let mut start = 0;
    let ends = list.match_indices(',').map(|(comma, _)| comma).filter(|comma| {
        list[comma + 1..].split(',').next().is_some_and(|next| parse(next).is_some())
    });
    for end in ends.chain([list.len()]) {
        let text = &list[start..end];
        when.extend(parse(text).ok_or_else(|| match parse_serf_list(list) {
            Ok(_) => ParseHandlerError::Serf(list.trim().into()),
            Err(_) => ParseHandlerError::UnknownEvent(text.trim().into()),
        })?);
        start = end + 1;
    }
    Ok(when)
}

fn parse(text: &str) -> Option<Vec<TriggerKind>> {
    let text = text.trim();
    match split_name(text) {
        Some(("topic", name)) => Some(vec![TriggerKind::Topic(name.into())]),
        Some(("query", name)) => Some(vec![TriggerKind::Query(name.into())]),
        _ if text == "*" => Some(HANDLED.iter().map(|kind| TriggerKind::Event(kind)).collect()),
        _ => HANDLED.iter().find(|kind| **kind == text).map(|kind| vec![TriggerKind::Event(kind)]),
    }
}

/// Splits `KIND:NAME`, without the spaces around each part.
fn split_name(text: &str) -> Option<(&str, &str)> {
    text.split_once(':').map(|(kind, name)| (kind.trim(), name.trim()))
}

fn parse_serf_list(list: &str) -> Result<Vec<TriggerKind>, ParseHandlerError> {
    let lists = list.split(',').map(|name| parse_serf(name.trim()));
    Ok(lists.collect::<Result<Vec<_>, _>>()?.concat())
}

/// Parses a Serf event name.
fn parse_serf(text: &str) -> Result<Vec<TriggerKind>, ParseHandlerError> {
    match split_name(text) {
        Some(("user" | "query", "" | "*")) => Err(ParseHandlerError::Nameless(text.into())),
        Some(("user", name)) => Ok(vec![TriggerKind::Topic(name.into())]),
        Some(("query", name)) => Ok(vec![TriggerKind::Query(name.into())]),
        _ if text == "*" => Ok(SERF_EVENTS.map(|(_, kind)| TriggerKind::Event(kind)).into()),
        _ if ["user", "query"].contains(&text) => Err(ParseHandlerError::Nameless(text.into())),
        _ => match SERF_EVENTS.iter().find(|(name, _)| *name == text) {
            Some((_, kind)) => Ok(vec![TriggerKind::Event(kind)]),
            None => Err(ParseHandlerError::UnknownInSerf(text.into())),
        },
    }
}

/// Returns the queries that have several handlers.
pub(crate) fn duplicate_queries(handlers: &[Handler]) -> BTreeSet<&str> {
    let mut queries = BTreeSet::new();
    let mut duplicates = BTreeSet::new();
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
    use crate::state::events::event;

    fn handler(text: &str) -> Handler {
        text.parse().unwrap()
    }

    fn fault(text: &str) -> String {
        text.parse::<Handler>().unwrap_err().to_string()
    }

    #[test]
    fn handler_is_parsed() {
        for text in [
            "member-failed=./page.sh a=b",
            "*=cat",
            "topic:deploy=run",
            "query:up=uptime",
            "serf:member-join,user:deploy=run",
        ] {
            let Handler { triggers, command, .. } = handler(text);
            assert_eq!(format!("{triggers}={command}"), text);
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
    fn spaces_and_lists_work_in_all_triggers() {
        let topic = |name: &str| TriggerKind::Topic(name.into());
        for text in ["topic:a = run", "topic: a=run", " topic : a=run", " serf: user: a =run"] {
            assert_eq!(handler(text).when, [topic("a")], "{text}");
        }
        let when = [topic("a"), TriggerKind::Query("b".into()), TriggerKind::Event("member-up")];
        assert_eq!(handler("topic:a, query:b,member-up =run").when, when);
        assert!(fault("member-up,boom=run").contains("unknown event `member-up,boom`"));
    }

    #[test]
    fn names_keep_inner_commas_colons_and_spaces() {
        assert_eq!(Vec::from_iter(handler("topic:a,b,query:c=run").names_with_comma()), ["a,b"]);
        for name in ["a,b", "a, b", "a,", "a:b,c:d", "new release", ""] {
            let when = [name, "z"].map(|name| TriggerKind::Topic(name.into()));
            assert_eq!(handler(&format!("topic:{name}=run")).when, when[..1]);
            assert_eq!(handler(&format!("topic:{name},topic:z=run")).when, when);
        }
    }

    #[test]
    fn invalid_handlers_get_advice() {
        for (text, advice) in [
            ("uptime", "WHEN=COMMAND"),
            ("boom=cat", "expected one of *, topic:NAME"),
            ("member-join=cat", "use `serf:member-join`"),
            ("member-join,member-failed=cat", "use `serf:member-join,member-failed`"),
            ("serf:member-up=cat", "member-join, member-leave"),
            ("serf:user:*=cat", "list each name"),
            ("serf:user=cat", "list each name"),
        ] {
            assert!(fault(text).contains(advice), "{}", fault(text));
        }
        let two = ["query:a=1", "serf:member-join,query:a=2"].map(handler);
        assert_eq!(duplicate_queries(&two[..1]), [].into());
        assert_eq!(duplicate_queries(&two), ["a"].into());
    }
}
