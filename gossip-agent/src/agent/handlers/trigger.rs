//! The triggers that run handlers, and the input and environment that a handler receives.

use std::sync::Arc;

use futures_util::{Stream, StreamExt};
use gossip_tokio::queries::Question;
use gossip_tokio::{NodeId, TopicUpdate};

use super::queue;
use super::script::tag_env_name;
use super::serf;
use crate::api_types;
use crate::settings::handler::{Handler, SERF_EVENTS};
use crate::state::Agent;
use crate::state::events::Turn;

/// An event, a message or a query for which a handler runs.
pub(super) struct Trigger {
    /// The kind of the event, `topic:NAME` or `query:NAME`.
    name: String,
    /// The member that the event is about, or that sent the payload.
    member: Option<api_types::Member>,
    /// The event in JSON, or the payload.
    input: Vec<u8>,
    /// The query that the handler responds to.
    pub(super) query: Option<Question>,
    /// An event's turns, which last until the run ends. `None` for a message or a query.
    turns: Option<[Turn; 2]>,
}

/// Returns a stream of the events that trigger a handler.
pub(super) fn events(
    agent: &Arc<Agent>,
    handler: &Handler,
) -> impl Stream<Item = Trigger> + Send + use<> {
    let stopped = agent.gossip.stopped();
    let name = format!("the handler `{}`", handler.triggers);
    let observer = Arc::clone(agent);
    let on_lag = move |lost| observer.observed().on_events_dropped(&name, lost);
    queue::in_turn(queue::subscribe(&agent.events, handler, on_lag), stopped).map(
        |(event, turns)| Trigger {
            name: event.kind.clone(),
            member: event.subject().cloned(),
            input: serde_json::to_vec(&*event).unwrap_or_default(),
            query: None,
            turns: Some(turns),
        },
    )
}

/// Returns a stream of the messages on a topic.
pub(super) fn messages(
    agent: &Arc<Agent>,
    topic: &str,
) -> impl Stream<Item = Trigger> + Send + use<> {
    let agent = Arc::clone(agent);
    let name = format!("topic:{topic}");
    agent.gossip.topic(topic).subscribe().filter_map(move |update| {
        let trigger = match update {
            TopicUpdate::Message(message) => {
                let member = describe(&agent, &message.origin);
                let input = message.payload.to_vec();
                Some(Trigger { name: name.clone(), member, input, query: None, turns: None })
            }
            _ => {
                tracing::warn!("the handler for `{name}` missed some messages");
                None
            }
        };
        std::future::ready(trigger)
    })
}

/// Returns a stream of incoming queries, skipping those that have timed out.
pub(super) fn queries(
    agent: &Arc<Agent>,
    query: &str,
) -> impl Stream<Item = Trigger> + Send + use<> {
    let agent = Arc::clone(agent);
    let name = format!("query:{query}");
    agent.gossip.questions(query).map(move |mut query| Trigger {
        name: name.clone(),
        member: describe(&agent, &query.from),
        input: std::mem::take(&mut query.payload),
        query: Some(query),
        turns: None,
    })
}

fn describe(agent: &Agent, id: &NodeId) -> Option<api_types::Member> {
    agent.gossip.member(id).map(|member| agent.describe(&member))
}

impl Trigger {
    /// Returns a handler's input. Text gets a trailing newline, which the shell's `read` needs. Binary input is
    /// unchanged, and so is a query payload, which may be echoed in the response.
    pub(super) fn input(&self, handler: &Handler) -> Vec<u8> {
        let is_serf_event = SERF_EVENTS.iter().any(|(_, kind)| *kind == self.name);
        let mut input = match &self.member {
            Some(member) if handler.is_serf && is_serf_event => serf::line(member),
            _ => self.input.clone(),
        };
        let is_line = self.query.is_none() || handler.is_serf;
        let lacks_newline = input.last().is_some_and(|last| *last != b'\n');
        if is_line && lacks_newline && str::from_utf8(&input).is_ok() {
            input.push(b'\n');
        }
        input
    }

    /// Returns a handler's environment variables.
    pub(super) fn env_vars(&self, agent: &Agent) -> Vec<(String, String)> {
        let mut variables = serf::env_vars(&agent.gossip.local(), &self.name);
        let mut add = |name: &str, value: &str| variables.push((name.into(), value.into()));
        add("GOSSIP_EVENT", &self.name);
        add("GOSSIP_AGENT", &agent.socket.display().to_string());
        if self.turns.is_none() {
            // The input alone does not show whether its final newline is part of the payload.
            add("GOSSIP_PAYLOAD_BYTES", &self.input.len().to_string());
        }
        if let Some(member) = &self.member {
            add("GOSSIP_MEMBER_ID", &member.id);
            add("GOSSIP_MEMBER_NAME", &member.name);
            add("GOSSIP_MEMBER_ADDRESS", &member.address);
            add("GOSSIP_MEMBER_STATUS", &member.status);
            for (key, value) in &member.tags {
                add(&tag_env_name("GOSSIP_TAG", key), value);
            }
        }
        // An environment variable cannot contain a NUL byte.
        for (_, value) in &mut variables {
            value.retain(|c| c != '\0');
        }
        variables
    }
}
