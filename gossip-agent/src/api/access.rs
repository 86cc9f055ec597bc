//! Access control for the HTTP API.

use std::sync::Arc;

use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use subtle::ConstantTimeEq;

use super::error::{ApiError, ApiResult};
use super::input::header;
use crate::util::net::is_loopback;

/// The requests that a listener admits.
#[derive(Clone)]
pub(crate) enum Access {
    /// All requests. The socket's file permissions control access.
    Socket,
    /// Requests from local processes, and from pages that the agent itself served.
    Loopback,
    /// Requests with this bearer token.
    Token(Arc<str>),
}

/// Forwards a request if it is authorised.
pub(super) async fn check(access: Access, request: Request, next: Next) -> ApiResult<Response> {
    match access {
        Access::Socket => {}
        Access::Loopback => check_origin(request.headers())?,
        Access::Token(token) => check_token(request.headers(), &token)?,
    }
    Ok(next.run(request).await)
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

fn check_token(headers: &HeaderMap, token: &str) -> ApiResult<()> {
    let given = header(headers, "authorization").and_then(|text| text.split_once(' '));
    let given = given.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let text = match given {
        Some((_, given)) if given.as_bytes().ct_eq(token.as_bytes()).into() => return Ok(()),
        Some(_) => "invalid token: it must match the agent's --token",
        None => "missing token: send `Authorization: Bearer TOKEN`, or set GOSSIP_TOKEN",
    };
    Err(ApiError::new(StatusCode::UNAUTHORIZED, text))
}
