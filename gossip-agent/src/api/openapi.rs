//! The description of the control API, derived from its routes and types.

use std::sync::LazyLock;

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use serde_json::{Value, json};
use utoipa::OpenApi;
use utoipa::openapi::path::PathItem;
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityScheme};
use utoipa::openapi::{Ref, RefOr, Response};

use super::types::Failure;

/// The description in the format of OpenAPI 3.1.
static DESCRIPTION: LazyLock<String> = LazyLock::new(|| {
    let description = add_common_parts(super::routes().into_openapi());
    let mut description = serde_json::to_value(description).unwrap_or_default();
    name_variants(&mut description);
    description.to_string()
});

/// What holds for the whole interface.
#[derive(OpenApi)]
#[openapi(
    info(
        title = "Control API of a gossip agent",
        version = "1",
        description = "HTTP and JSON, on a Unix socket and on TCP. See docs/operations.md."
    ),
    components(responses(Failure), schemas(Failure)),
    security((), ("token" = []))
)]
pub(super) struct Api;

/// Return this description
#[utoipa::path(get, path = "/v1/openapi.json", responses((status = 200, body = Object)))]
pub(super) async fn describe() -> impl IntoResponse {
    ([(CONTENT_TYPE, "application/json")], DESCRIPTION.as_str())
}

/// Adds what all routes have in common.
fn add_common_parts(mut api: utoipa::openapi::OpenApi) -> utoipa::openapi::OpenApi {
    let token = SecurityScheme::Http(Http::new(HttpAuthScheme::Bearer));
    api.components.get_or_insert_default().add_security_scheme("token", token);
    for (path, mut item) in std::mem::take(&mut api.paths.paths) {
        let PathItem { get, put, post, delete, patch, .. } = &mut item;
        for operation in [get, put, post, delete, patch].into_iter().flatten() {
            let responses = &mut operation.responses.responses;
            for response in responses.values_mut() {
                if let RefOr::T(response) = response {
                    response.description = description(response).into();
                }
            }
            responses.insert("default".into(), Ref::from_response_name("Failure").into());
        }
        // The router marks a name that may contain slashes.
        api.paths.paths.insert(path.replace('*', ""), item);
    }
    api
}

/// Turns each choice of one word into a constant, by which a reader tells the variants of a type apart.
fn name_variants(part: &mut Value) {
    if let Some([word]) = part["enum"].as_array().map(Vec::as_slice) {
        *part = json!({ "const": word });
    }
    match part {
        Value::Object(fields) => fields.values_mut().for_each(name_variants),
        Value::Array(items) => items.iter_mut().for_each(name_variants),
        _ => {}
    }
}

fn description(response: &Response) -> &'static str {
    match response.content.keys().next().map(String::as_str) {
        None => "Done.",
        Some("text/event-stream") => "A stream: each event has a line `data:` with this object.",
        Some(_) => "The answer.",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_lead_to_schemas() {
        let document: Value = serde_json::from_str(&DESCRIPTION).unwrap();
        assert!(document["paths"]["/v1/kv/{key}"]["delete"].is_object());
        assert_eq!(document["paths"]["/v1/targets"]["get"]["parameters"][0]["name"], "tag");
        let changes = &document["components"]["schemas"]["KeyChange"]["oneOf"];
        assert_eq!(changes[2]["properties"]["change"], json!({"const": "ready"}));
        for reference in DESCRIPTION.split("\"$ref\":\"#").skip(1) {
            let pointer = reference.split('"').next().unwrap();
            assert!(document.pointer(pointer).is_some(), "{pointer}");
        }
    }
}
