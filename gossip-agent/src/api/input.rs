//! Request extractors that report their errors as JSON, like the rest of the API.

use std::sync::Arc;

use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use bytes::Bytes;
use serde::de::DeserializeOwned;

use super::error::ApiError;
use crate::api_types;
use crate::state::Agent;
use crate::util::text::to_utf8;

/// Largest body, in bytes.
pub(super) const MAX_BODY: usize = api_types::Bytes::MAX_LEN;

/// The agent that serves a request.
pub(super) type AgentState = State<Arc<Agent>>;

/// A raw request body.
pub(super) struct Payload(pub(super) Bytes);

/// A body in JSON. Its content type does not matter, so that a plain call of curl works.
pub(super) struct Input<T>(pub(super) T);

/// The query parameters.
pub(super) struct Options<T>(pub(super) T);

/// The path parameters.
pub(super) struct Name<T>(pub(super) T);

impl<S: Send + Sync> FromRequest<S> for Payload {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self, ApiError> {
        match Bytes::from_request(request, state).await {
            Ok(bytes) => Ok(Self(bytes)),
            Err(error) if error.status() == StatusCode::PAYLOAD_TOO_LARGE => {
                let text = format!("the body is larger than the limit of {MAX_BODY} bytes");
                Err(ApiError::new(error.status(), text))
            }
            Err(error) => Err(ApiError::new(error.status(), error.body_text())),
        }
    }
}

impl<S: Send + Sync, T: DeserializeOwned> FromRequest<S> for Input<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self, ApiError> {
        let Payload(bytes) = Payload::from_request(request, state).await?;
        serde_json::from_reader(to_utf8(&bytes[..]))
            .map(Self)
            .map_err(|error| ApiError::bad_request(format!("invalid request body: {error}")))
    }
}

impl<S: Send + Sync, T: DeserializeOwned> FromRequestParts<S> for Options<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let options = Query::from_request_parts(parts, state).await;
        options.map(|Query(options)| Self(options)).map_err(|error| {
            let text = error.body_text();
            let fault = text.strip_prefix("Failed to deserialize query string: ");
            ApiError::bad_request(fault.unwrap_or(&text))
        })
    }
}

impl<S: Send + Sync, T: DeserializeOwned + Send> FromRequestParts<S> for Name<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, ApiError> {
        let name = Path::from_request_parts(parts, state).await;
        name.map(|Path(name)| Self(name)).map_err(|e| ApiError::bad_request(e.body_text()))
    }
}

/// Returns the only value of a header, if it is text.
pub(super) fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let mut values = headers.get_all(name).iter();
    let first = values.next()?;
    if values.next().is_some() {
        return None;
    }
    first.to_str().ok()
}
