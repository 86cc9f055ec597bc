//! Holds back requests until the agent can answer them, so that no response says "none" where it means "not yet".

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{Method, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::Response;
use gossip_tokio::{Node, Readiness};
use tokio::time::timeout;

use super::error::{ApiError, ApiResult};
use crate::api_types::MAX_READINESS_WAIT;
use crate::state::Agent;

/// The start of the path of a topic.
const TOPIC: &str = "/v1/topics/";

/// What a route needs before it can answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// Somebody to send to. A message would otherwise be lost, so `stale` does not waive this.
    Peer,
    Members,
    Keys,
}

/// Marks a request that has `stale=true`.
#[derive(Clone, Copy)]
pub(super) struct Stale;

impl Need {
    pub(super) fn of(path: &str) -> Option<Self> {
        let routes = ["/v1/members", "/v1/targets", "/v1/query", "/v1/rtt", "/v1/reachability"];
        if routes.contains(&path) || path.starts_with(TOPIC) {
            Some(Self::Members)
        } else {
            path.starts_with("/v1/kv").then_some(Self::Keys)
        }
    }

    fn is_met(self, node: &Node) -> bool {
        match node.readiness() {
            Readiness::Ready => true,
            Readiness::Syncing => self != Self::Keys,
            Readiness::Searching(_) => self == Self::Peer && node.live_peer_count() > 0,
        }
    }

    /// Waits until the need is met, for at most `join.timeout`.
    pub(super) async fn wait(self, agent: &Agent) -> ApiResult<()> {
        let gossip = &agent.gossip;
        let limit = gossip.read(|node| node.config().join.timeout).min(MAX_READINESS_WAIT);
        if timeout(limit, gossip.until(move |node| self.is_met(node))).await == Ok(true) {
            return Ok(());
        }
        let reason = agent.why_not_ready().unwrap_or_else(|| "try again".into());
        let text = format!("the agent is not ready: {reason}");
        Err(ApiError::new(StatusCode::SERVICE_UNAVAILABLE, text))
    }
}

/// Runs a request once the agent has what its route needs.
pub(super) async fn check(
    State(agent): State<Arc<Agent>>,
    mut request: Request,
    next: Next,
) -> ApiResult<Response> {
    let path = request.uri().path();
    let Some(need) = Need::of(path) else { return Ok(next.run(request).await) };
    let is_read = request.method() == Method::GET;
    let is_one_key = path.starts_with("/v1/kv/");
    let is_publish = !is_read && path.starts_with(TOPIC);
    if take_stale(&mut request)? {
        request.extensions_mut().insert(Stale);
        if is_publish {
            Need::Peer.wait(&agent).await?;
        }
    } else if !agent.gossip.read(|node| need.is_met(node)) && !(is_one_key && is_own(request.uri()))
    {
        if is_one_key && is_read {
            // Only the absence of a key needs readiness.
            let (parts, body) = request.into_parts();
            let response = next.clone().run(Request::from_parts(parts.clone(), body)).await;
            if response.status() != StatusCode::NOT_FOUND {
                return Ok(response);
            }
            request = Request::from_parts(parts, Default::default());
        }
        need.wait(&agent).await.map_err(|mut error| {
            if !is_publish {
                error.error += "; --stale (`stale=true`) goes ahead with what this agent has";
            }
            error
        })?;
    }
    Ok(next.run(request).await)
}

fn parameters(uri: &Uri) -> impl Iterator<Item = &str> {
    uri.query().into_iter().flat_map(|query| query.split('&'))
}

/// Returns whether a request is for a key that this agent owns, and is thus the authority on.
fn is_own(uri: &Uri) -> bool {
    parameters(uri).any(|parameter| matches!(parameter, "own=true" | "owner=" | "owner"))
}

/// Removes the parameter `stale`, which the routes do not know, and returns its value.
fn take_stale(request: &mut Request) -> ApiResult<bool> {
    let (stale, others): (Vec<_>, Vec<_>) =
        parameters(request.uri()).partition(|it| it.split('=').next() == Some("stale"));
    let is_stale = match stale[..] {
        [] => return Ok(false),
        ["stale=true"] => true,
        ["stale=false"] => false,
        _ => return Err(ApiError::bad_request("`stale` must be given once, as `true` or `false`")),
    };
    let uri = format!("{}?{}", request.uri().path(), others.join("&"));
    *request.uri_mut() = uri.parse().map_err(ApiError::bad_request)?;
    Ok(is_stale)
}
