//! The commands for events, messages and queries.

use std::time::{Duration, UNIX_EPOCH};

use console::style;
use hyper::Method;

use super::input::{argument, pairs};
use super::output::{member, millis, payload, print_json, print_line};
use crate::api_types::{Answer, Bytes, Event, Published, Question, TopicMessage};
use crate::cli::{Events, Publish, Query, Subscribe};
use crate::client::{Body, CliError, CliResult, Client, url_encode};
use crate::util::prose::count;
use crate::util::text::{print_stderr, quoted, sanitize};

/// Prints events as they come.
pub(super) async fn events(options: &Events) -> CliResult {
    let client = Client::new(&options.common)?;
    let last = options.last.map(|last| format!("?last={last}")).unwrap_or_default();
    let path = format!("/v1/events{last}");
    let mut events = client.get_stream(&path).await?;
    loop {
        let event: Event = events.next().await?;
        if options.common.json {
            print_json(&event)?;
            continue;
        }
        let time =
            humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(event.time));
        let kind = format!("{:<17}", sanitize(&event.kind));
        let kind = match event.kind.as_str() {
            "member-up" | "member-refuted" | "reconnected" => style(kind).green(),
            "member-suspected" | "warning" | "lagged" | "accused" => style(kind).yellow(),
            "member-failed" | "isolated" | "conflict" => style(kind).red(),
            _ => style(kind),
        };
        print_line(format_args!("{time} {kind} {}", sanitize(&event.text)))?;
    }
}

pub(super) async fn publish(publish: Publish) -> CliResult {
    let path = format!("/v1/topics/{}", url_encode(&publish.topic));
    let message = Body::Raw(argument(publish.message.unwrap_or_default())?);
    let published: Published = Client::gated(&publish.common, publish.stale)?
        .request_json(Method::POST, &path, message)
        .await?;
    if publish.common.json {
        return print_json(&published);
    }
    print_line("published")
}

/// Prints the messages on a topic as they come.
pub(super) async fn subscribe(subscribe: &Subscribe) -> CliResult {
    let client = Client::gated(&subscribe.common, subscribe.stale)?;
    let path = format!("/v1/topics/{}", url_encode(&subscribe.topic));
    let mut messages = client.get_stream(&path).await?;
    loop {
        let message: TopicMessage = messages.next().await?;
        if subscribe.common.json {
            print_json(&message)?;
            continue;
        }
        match message {
            TopicMessage::Message { origin, name, payload: bytes, .. } => {
                print_line(format_args!(
                    "{} {}",
                    style(member(name.as_deref(), &origin)).cyan(),
                    payload(&bytes)
                ))?;
            }
            TopicMessage::Gap { origin, name, messages } => {
                print_stderr(format_args!(
                    "lost {} from {}",
                    count(messages, "message"),
                    member(name.as_deref(), &origin)
                ));
            }
            TopicMessage::Lagged { messages: 0 } => {
                print_stderr(
                    "some messages may have been lost: the agent was overloaded, or dropped its \
                     state for some publishers",
                );
            }
            TopicMessage::Lagged { messages } => {
                print_stderr(format_args!(
                    "lost {}: this command is reading too slowly",
                    count(messages, "message")
                ));
            }
        }
    }
}

/// Prints responses as they arrive, and the summary on standard error.
pub(super) async fn query(query: Query) -> CliResult {
    let client = Client::gated(&query.common, query.stale)?;
    let payload = argument(query.payload.unwrap_or_default())?;
    let payload = String::from_utf8(payload)
        .map_err(|_| CliError::Usage("the query payload must be valid UTF-8".into()))?;
    let question = Question {
        name: query.name,
        payload,
        timeout_ms: Some(query.timeout.as_millis().try_into().unwrap_or(u64::MAX)),
        members: query.members,
        tags: pairs(&query.tags)?,
    };
    let mut answers = client.stream(Method::POST, "/v1/query", Body::json(&question)).await?;
    loop {
        let answer: Answer = answers.next().await?;
        if query.common.json {
            print_json(&answer)?;
        }
        match answer {
            Answer::Answer { name, payload: bytes, .. } if !query.common.json => {
                print_line(format_args!(
                    "{} {}",
                    style(sanitize(&name)).cyan(),
                    lines(&payload_lines(&bytes))
                ))?;
            }
            Answer::Answer { .. } => {}
            Answer::End { answered, declined, silent, took_ms } => {
                if !query.common.json {
                    print_stderr(summary(answered, declined, &silent, took_ms));
                }
                let advice = advice(&question.name, declined, silent.len());
                return if answered == 0 { Err(CliError::Refused(advice)) } else { Ok(()) };
            }
        }
    }
}

/// Returns advice for a query that got no response.
fn advice(name: &str, declined: usize, silent: usize) -> String {
    match (declined, silent) {
        (0, 0) => {
            "no live member matches the filters, so the query was not sent: see `gossip members`"
                .to_owned()
        }
        (0, _) => format!("no member responded to `{name}` in time: increase --timeout"),
        _ => format!(
            "the query `{name}` was declined: add a handler with --handler {}, or check the \
             members' logs for handler failures",
            quoted(&format!("query:{name}=COMMAND"))
        ),
    }
}

/// Returns the lines of a response, without trailing empty lines.
fn payload_lines(bytes: &Bytes) -> Vec<String> {
    match bytes {
        Bytes::Text(text) => text.trim_end().lines().map(sanitize).collect(),
        other @ Bytes::Base64(_) => vec![payload(other)],
    }
}

/// Joins the lines of a response, indenting a multi-line response so that it stands out.
fn lines(lines: &[String]) -> String {
    if lines.len() > 1 { format!("\n  {}", lines.join("\n  ")) } else { lines.concat() }
}

/// Returns the summary line of a query.
fn summary(answered: usize, declined: usize, silent: &[String], took_ms: f64) -> String {
    let mut text = format!("{answered} responded");
    if declined > 0 {
        text += &format!(", {declined} declined");
    }
    if !silent.is_empty() {
        text += &format!(", {} did not respond: {}", silent.len(), sanitize(&silent.join(", ")));
    }
    format!("{text} ({})", millis(took_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_names_unresponsive_members() {
        assert_eq!(summary(3, 0, &[], 4.2), "3 responded (4.20 ms)");
        let silent = ["carol".to_owned(), "dave".to_owned()];
        assert_eq!(
            summary(1, 1, &silent, 5e3),
            "1 responded, 1 declined, 2 did not respond: carol, dave (5000 ms)"
        );
    }

    #[test]
    fn advice_explains_why_no_member_responded() {
        assert!(advice("load", 0, 0).contains("no live member matches"));
        assert!(advice("load", 0, 1).contains("--timeout"));
        assert!(advice("load", 49, 1).contains("'query:load=COMMAND', or check the members' logs"));
        assert!(advice("who's up", 1, 0).contains(r"--handler 'query:who'\''s up=COMMAND',"));
    }

    #[test]
    fn long_answers_are_indented() {
        let text = |text: &str| lines(&payload_lines(&Bytes::Text(text.into())));
        assert_eq!(text("up 3 days\n"), "up 3 days");
        assert_eq!(text("a\nb\n"), "\n  a\n  b");
    }
}
