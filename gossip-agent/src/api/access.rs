//! Access control for the HTTP API.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use axum::Json;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::{AppendHeaders, IntoResponse, Response};
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use subtle::ConstantTimeEq;

use super::error::{ApiError, ApiResult};
use super::input::{AgentState, header};
use crate::api_types::{Http, SOCKET_HEADER};
use crate::util::net::is_loopback;

/// The routes that the monitoring token opens.
const MONITORING_ROUTES: [&str; 3] = ["/metrics", "/v1/targets", "/v1/ready"];

/// The kind of a listener, which decides what it admits.
#[derive(Clone, Copy)]
pub(crate) enum Access {
    /// All requests. The socket's file permissions control access.
    Socket,
    /// Requests with one of the agent's tokens. If it has none, those from local processes and from its own page.
    Http,
}

/// Show the HTTP interface and its tokens
///
/// `gossip token` and `gossip ui` call this on the control socket. Returns 404 if the agent runs without `--http`.
#[utoipa::path(get, path = "/v1/http", responses((status = 200, body = Http)))]
pub(super) async fn show_http(State(agent): AgentState) -> ApiResult<Json<Http>> {
    let text = "the agent has no HTTP interface: start it with --http 127.0.0.1:7980";
    let http = agent.http.get().ok_or_else(|| ApiError::new(StatusCode::NOT_FOUND, text))?;
    Ok(Json(http.clone()))
}

/// Forwards an HTTP request if it is authorised.
pub(super) async fn check(State(agent): AgentState, request: Request, next: Next) -> Response {
    let http = agent.http.get().expect("an agent knows its HTTP interface before it serves it");
    let checked = match http.token {
        Some(_) => check_token(&request, http),
        None => check_origin(request.headers()),
    };
    match checked {
        Ok(()) => next.run(request).await,
        Err(error) => (AppendHeaders(socket_header(http, &agent.socket)), error).into_response(),
    }
}

/// Names the control socket, through which the CLI of the agent's user needs no token. Other machines do not learn it.
fn socket_header(http: &Http, socket: &Path) -> Option<(&'static str, String)> {
    let path = percent_encode(socket.as_os_str().as_bytes(), NON_ALPHANUMERIC);
    let is_local = http.address.ip().to_canonical().is_loopback();
    (is_local && http.token.is_some()).then(|| (SOCKET_HEADER, path.to_string()))
}

/// Rejects requests from other sites in a local browser, whether by DNS rebinding or by a cross-site form.
fn check_origin(headers: &HeaderMap) -> ApiResult<()> {
    let host = header(headers, "host").unwrap_or_default();
    if !is_loopback(host) {
        let text = "the Host header must name this machine, as in http://127.0.0.1:7980";
        return Err(ApiError::new(StatusCode::FORBIDDEN, text));
    }
    let is_own = |origin: &str| origin.strip_prefix("http://") == Some(host);
    if headers.contains_key("origin") && !header(headers, "origin").is_some_and(is_own) {
        let text = "cross-origin requests are not allowed without a token: set one on the agent, and \
             send it";
        return Err(ApiError::new(StatusCode::FORBIDDEN, text));
    }
    Ok(())
}

fn check_token(request: &Request, http: &Http) -> ApiResult<()> {
    let given = header(request.headers(), "authorization").and_then(|text| text.split_once(' '));
    let Some((_, given)) = given.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")) else {
        let text = "missing token: send `Authorization: Bearer TOKEN`, or set GOSSIP_TOKEN; `gossip token` prints it \
                    on the agent's machine";
        return Err(ApiError::new(StatusCode::UNAUTHORIZED, text));
    };
    let matches = |token: &Option<String>| {
        token.as_ref().is_some_and(|token| token.as_bytes().ct_eq(given.as_bytes()).into())
    };
    if matches(&http.token) {
        Ok(())
    } else if !matches(&http.monitoring_token) {
        let text = "invalid token: `gossip token` prints the right one on the agent's machine";
        Err(ApiError::new(StatusCode::UNAUTHORIZED, text))
    } else if MONITORING_ROUTES.contains(&request.uri().path()) {
        Ok(())
    } else {
        // A 401 makes the web UI ask for another token.
        let text = format!("the monitoring token opens only {}", MONITORING_ROUTES.join(", "));
        Err(ApiError::new(StatusCode::UNAUTHORIZED, text))
    }
}
