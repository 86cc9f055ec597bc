//! The control API: HTTP and JSON, on a Unix socket and on TCP.

mod access;
mod collector;
mod drain;
mod durability;
mod error;
mod gate;
mod import;
mod input;
mod keys;
mod leases;
mod lifecycle;
mod members;
mod messages;
mod metrics;
mod openapi;
mod seal;
mod selection;
pub(crate) mod server;
pub(crate) mod socket;
mod streams;
mod targets;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, Request};
use axum::http::StatusCode;
use axum::middleware::{self, Next};
use axum::response::Response;
use axum::{Router, http::Uri};
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use self::error::{ApiError, ApiResult};
use crate::page;
use crate::state::Agent;
pub(crate) use access::Access;

/// Timeout for the start of a response, including the time to read the request body.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the routes with their OpenAPI descriptions. The list's type does not allow an undocumented route.
fn routes() -> OpenApiRouter<Arc<Agent>> {
    let routes = [
        routes!(metrics::metrics),
        routes!(openapi::describe),
        routes!(access::show_http),
        routes!(members::info),
        routes!(selection::members),
        routes!(members::forget),
        routes!(members::spread),
        routes!(members::why),
        routes!(targets::targets),
        routes!(streams::events),
        routes!(members::join),
        routes!(lifecycle::ready),
        routes!(lifecycle::bootstrap),
        routes!(lifecycle::reload),
        routes!(lifecycle::leave),
        routes!(members::round_trips),
        routes!(members::reachability),
        routes!(members::tags, members::change_tags),
        routes!(keys::list),
        routes!(keys::get, keys::set, keys::remove),
        routes!(keys::watch),
        routes!(import::import),
        routes!(messages::subscribe, messages::publish),
        routes!(messages::query),
        routes!(leases::list_leases),
        routes!(leases::holder, leases::acquire, leases::renew, leases::release),
        routes!(seal::show),
        routes!(seal::add),
        routes!(seal::remove),
        routes!(seal::promote),
        routes!(seal::set_mode),
    ];
    let empty = OpenApiRouter::with_openapi(openapi::Api::openapi());
    routes.into_iter().fold(empty, OpenApiRouter::routes)
}

/// Returns the service for requests that `access` admits, and the web UI for all.
pub(crate) fn router(agent: Arc<Agent>, access: Access) -> Router {
    let api = Router::from(routes())
        .route_layer(middleware::from_fn_with_state(Arc::clone(&agent), gate::check))
        .fallback(unknown_route)
        .method_not_allowed_fallback(wrong_method);
    let api = match access {
        Access::Socket => api,
        Access::Http => {
            api.layer(middleware::from_fn_with_state(Arc::clone(&agent), access::check))
        }
    };
    api.layer(middleware::from_fn(with_timeout))
        .layer(middleware::map_request(drain::drain_on_drop))
        .layer(DefaultBodyLimit::max(input::MAX_BODY))
        .with_state(agent)
        .merge(page::routes())
}

async fn unknown_route(uri: Uri) -> ApiError {
    let text = format!("there is no {}: see /v1/openapi.json", uri.path());
    ApiError::new(StatusCode::NOT_FOUND, text)
}

async fn wrong_method(uri: Uri) -> ApiError {
    let text = format!("method not allowed for {}: see /v1/openapi.json", uri.path());
    ApiError::new(StatusCode::METHOD_NOT_ALLOWED, text)
}

async fn with_timeout(request: Request, next: Next) -> ApiResult<Response> {
    let answer = tokio::time::timeout(TIMEOUT, next.run(request)).await;
    answer.map_err(|_| {
        let text = "the request timed out: try again";
        ApiError::new(StatusCode::SERVICE_UNAVAILABLE, text)
    })
}
