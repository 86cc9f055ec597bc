//! Topics and queries.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use futures_util::{StreamExt, stream};
use gossip_tokio::queries::{Answers, QueryEnd};
use gossip_tokio::{NodeId, TopicUpdate};
use serde::Deserialize;
use utoipa::IntoParams;

use super::error::{ApiError, ApiResult};
use super::input::{AgentState, Input, Name, Payload};
use super::members::find_live;
use super::streams::{permit, serve};
use crate::api_types::{self, Published, Question, Sequence, TopicMessage};
use crate::state::{Agent, millis};

/// The default and maximum query timeouts.
const DEFAULT_TIMEOUT_MS: u64 = 5_000;
const MAX_TIMEOUT_MS: u64 = 600_000;

/// A topic.
#[derive(Deserialize, IntoParams)]
pub(super) struct Topic {
    /// The topic name.
    topic: String,
}

/// Publish a message
///
/// The request body is the raw message, up to 1 MiB. It is broadcast to the topic's subscribers on all members.
#[utoipa::path(
    post,
    path = "/v1/topics/{topic}",
    params(Topic),
    request_body(content = [u8], content_type = "application/octet-stream"),
    responses((status = 200, body = Published))
)]
pub(super) async fn publish(
    State(agent): AgentState,
    Name(Topic { topic }): Name<Topic>,
    Payload(message): Payload,
) -> ApiResult<Json<Published>> {
    let sequence = agent.gossip.topic(&topic).publish(&message).await?;
    Ok(Json(Published { sequence: Sequence(sequence) }))
}

/// Subscribe to a topic
///
/// Streams the messages published from now on. Each publisher's messages arrive in order and at most once, and lost
/// messages are reported as `gap` or `lagged`.
#[utoipa::path(
    get,
    path = "/v1/topics/{topic}",
    params(Topic),
    responses((status = 200, body = TopicMessage, content_type = "text/event-stream"))
)]
pub(super) async fn subscribe(
    State(agent): AgentState,
    Name(Topic { topic }): Name<Topic>,
) -> ApiResult<Response> {
    let permit = permit(&agent)?;
    let messages = agent.gossip.topic(&topic).subscribe();
    let items = messages.map(move |update| match update {
        TopicUpdate::Message(message) => TopicMessage::Message {
            origin: message.origin.to_string(),
            name: Some(agent.name(&message.origin)),
            sequence: Sequence(message.sequence),
            payload: message.payload.as_ref().into(),
        },
        TopicUpdate::Gap { origin, first, last } => TopicMessage::Gap {
            origin: origin.to_string(),
            name: Some(agent.name(&origin)),
            messages: last - first + 1,
        },
        _ => TopicMessage::Lagged { messages: 0 },
    });
    Ok(serve(permit, items))
}

/// Send a query
///
/// Streams one `answer` per response, followed by an `end` summary. Members respond with their `query:NAME` handler.
/// Returns 503 if this agent already has 64 open queries.
#[utoipa::path(
    post,
    path = "/v1/query",
    request_body = Question,
    responses((status = 200, body = api_types::Answer, content_type = "text/event-stream"))
)]
pub(super) async fn query(
    State(agent): AgentState,
    Input(question): Input<Question>,
) -> ApiResult<Response> {
    let permit = permit(&agent)?;
    let timeout = question.timeout_ms.unwrap_or(DEFAULT_TIMEOUT_MS);
    if !(1..=MAX_TIMEOUT_MS).contains(&timeout) {
        return Err(ApiError::bad_request(format!("timeout_ms must be 1 to {MAX_TIMEOUT_MS}")));
    }
    let asked = question.members.iter().map(|name| Ok(find_live(&agent.gossip, name)?.id()));
    let asked = asked.collect::<ApiResult<Vec<NodeId>>>()?;
    let query = agent.gossip.query(&question.name).payload(&question.payload);
    let query = query.within(Duration::from_millis(timeout));
    let query = if asked.is_empty() && question.tags.is_empty() {
        query.all()
    } else {
        query.filter(|member| {
            let has = |(key, value): (&String, &String)| agent.has_tag(member, key, Some(value));
            (asked.is_empty() || asked.contains(&member.id())) && question.tags.iter().all(has)
        })
    };
    let started = Instant::now();
    let answers = query.ask().map_err(ApiError::from_query_error)?;
    let items = stream::unfold(Some(answers), move |answers| {
        let agent = Arc::clone(&agent);
        async move {
            let mut answers = answers?;
            match answers.next().await {
                Some((id, payload)) => Some((answer(&agent, id, &payload), Some(answers))),
                None => Some((end(&agent, &answers, started)?, None)),
            }
        }
    });
    Ok(serve(permit, items))
}

fn answer(agent: &Agent, id: NodeId, payload: &[u8]) -> api_types::Answer {
    api_types::Answer::Answer {
        member: id.to_string(),
        name: agent.name(&id),
        payload: payload.into(),
    }
}

/// Returns the end of a query, unless the node stopped or was too busy to pass on all answers.
fn end(agent: &Agent, answers: &Answers, started: Instant) -> Option<api_types::Answer> {
    let QueryEnd::Finished { answered, declined, silent, missed } = answers.end()? else {
        return None;
    };
    let silent = silent.iter().chain(&missed).map(|id| agent.name(id)).collect();
    Some(api_types::Answer::End { answered, declined, silent, took_ms: millis(started.elapsed()) })
}
