//! The description of the control API, derived from its routes and types.

use std::sync::LazyLock;

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use serde_json::{Value, json};
use utoipa::OpenApi;
use utoipa::openapi::path::PathItem;
use utoipa::openapi::request_body::RequestBody;
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityScheme};
use utoipa::openapi::{KnownFormat, Object, Ref, RefOr, Response, SchemaFormat, Type};

use crate::api_types::Failure;
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn};

use super::gate::Need;

/// The description in the format of OpenAPI 3.1.
static DESCRIPTION: LazyLock<String> = LazyLock::new(|| {
    let description = add_common_parts(super::routes().into_openapi());
    let mut description = serde_json::to_value(description).unwrap_or_default();
    tighten_schemas(&mut description);
    description.to_string()
});

/// The introduction of the OpenAPI document, in Markdown.
const OVERVIEW: &str = "\
The agent serves this API on its Unix control socket, and over TCP if `--http` is set. There is no TLS. See \
docs/agent/http.md for an introduction.

**Authentication.** Every API request over TCP must carry `Authorization: Bearer TOKEN`, or it fails with 401. \
`gossip token` prints the token. `gossip token --monitoring` prints one that opens only `/metrics`, `/v1/targets` and \
`/v1/ready`. The Unix socket needs no token. Nor does a loopback address of an agent with `--insecure` and no \
configured token, which returns 403 for a cross-origin request or a `Host` header that does not name the local machine.

**Requests.** Bodies are limited to 1 MiB, and JSON bodies need no `Content-Type`. Unknown JSON fields are rejected \
with 400. So are unknown query parameters, except on `/v1/events`, `/v1/ready`, `/v1/rtt` and routes that have no \
parameters. `/v1/kv-import` has its own size limit, and reports invalid JSON in its stream.

**Readiness.** Routes with the parameter `stale` wait until the agent knows the members or keys that they need, for up \
to `join.timeout` (10 seconds by default), and then fail with 503. Keys that this agent owns or already has need no \
wait.

**Errors.** An error response is a JSON object whose `error` field describes the problem. A request fails with 503 if \
its response has not started within 60 seconds.

**Streams.** Streaming routes send server-sent events, and a keep-alive comment after 15 idle seconds. Over TCP, the \
agent closes a stream whose client has stopped reading for a minute. Up to 1,100 streams can be open at a time.";

/// The parts of the OpenAPI document that apply to the whole API.
#[derive(OpenApi)]
#[openapi(
    info(
        title = "gossip agent HTTP API",
        version = "1",
        description = OVERVIEW
    ),
    components(responses(Failure), schemas(Failure)),
    security((), ("token" = []))
)]
pub(super) struct Api;

/// Return this OpenAPI document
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
            if let Some(RefOr::T(body)) = &mut operation.request_body {
                describe_binary(body);
            }
            if Need::of(&path).is_some() {
                operation.parameters.get_or_insert_default().push(stale_parameter().into());
            }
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

fn stale_parameter() -> Parameter {
    ParameterBuilder::new()
        .name("stale")
        .parameter_in(ParameterIn::Query)
        .description(Some(
            "Do not wait until the agent is ready, although members and keys may be missing.",
        ))
        .schema(Some(Object::with_type(Type::Boolean)))
        .build()
}

/// Describes a raw body as a binary string. The derived schema of `[u8]` is a JSON array of integers.
fn describe_binary(body: &mut RequestBody) {
    if let Some(RefOr::T(content)) = body.content.get_mut("application/octet-stream") {
        let binary = SchemaFormat::KnownFormat(KnownFormat::Binary);
        let schema = Object::builder().schema_type(Type::String).format(Some(binary));
        content.schema = Some(schema.into());
    }
}

/// Makes the derived schemas more precise.
fn tighten_schemas(part: &mut Value) {
    match part {
        Value::Object(fields) => fields.values_mut().for_each(tighten_schemas),
        Value::Array(items) => items.iter_mut().for_each(tighten_schemas),
        _ => {}
    }
    // A constant in place of a single-value enum lets clients distinguish the variants of a type.
    if let Some([word]) = part["enum"].as_array().map(Vec::as_slice) {
        *part = json!({ "const": word });
    }
    // An `Option` is omitted, and never null. The derive adds null as a second type, or as an alternative to a `$ref`.
    if part["type"][1] == "null" {
        part["type"] = part["type"][0].take();
    }
    if part["oneOf"][1]["type"] == "null" {
        *part = part["oneOf"][0].take();
    }
}

fn description(response: &Response) -> &'static str {
    match response.content.keys().next().map(String::as_str) {
        None => "Success, with no body.",
        Some("text/event-stream") => {
            "A stream of server-sent events. Each event has one `data:` line with this object."
        }
        Some(_) => "Success.",
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::PathBuf;

    use super::*;
    use crate::api::{Access, router};
    use crate::state::Agent;
    use crate::state::leases::Leases;

    /// Returns each operation with its path.
    fn operations() -> Vec<(String, Value)> {
        let document: Value = serde_json::from_str(&DESCRIPTION).unwrap();
        let paths = document["paths"].as_object().unwrap().iter();
        let operations = paths.flat_map(|(path, item)| {
            item.as_object().unwrap().values().map(|operation| (path.clone(), operation.clone()))
        });
        operations.collect()
    }

    #[test]
    fn operation_ids_are_unique() {
        let mut ids = BTreeSet::new();
        for (path, operation) in operations() {
            let id = operation["operationId"].as_str().unwrap().to_owned();
            assert!(ids.insert(id.clone()), "{path} repeats `{id}`: give it an `operation_id`");
        }
    }

    #[test]
    fn operations_describe_their_parameters_and_responses() {
        for (path, operation) in operations() {
            let parameters = operation["parameters"].as_array().into_iter().flatten();
            let in_path = parameters.filter(|parameter| parameter["in"] == "path");
            let declared = in_path.map(|parameter| parameter["name"].as_str().unwrap());
            let used = path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
            assert_eq!(BTreeSet::from_iter(declared), BTreeSet::from_iter(used), "{path}");
            for response in operation["responses"].as_object().unwrap().values() {
                assert!(
                    response["description"].is_string() || response["$ref"].is_string(),
                    "{path}"
                );
            }
        }
    }

    #[test]
    fn raw_bodies_are_binary() {
        let schema = "/requestBody/content/application~1octet-stream/schema";
        let schemas =
            Vec::from_iter(operations().iter().filter_map(|it| it.1.pointer(schema).cloned()));
        assert!(schemas.len() >= 2, "values and messages");
        for schema in schemas {
            assert_eq!(schema, json!({"type": "string", "format": "binary"}));
        }
    }

    #[tokio::test]
    async fn all_routes_are_described() {
        let gossip = gossip_tokio::bind("127.0.0.1:0").start().await.unwrap();
        let agent = Agent::new(gossip, "test".into(), PathBuf::new(), None, Leases::default());
        // A router lists its paths only in its debug form.
        let router = format!("{:?}", router(agent, Access::Socket)).replace('*', "");
        let is_api = |path: &&str| path.starts_with("/v1/");
        let described = operations();
        let described = described.iter().map(|(path, _)| path.as_str()).filter(is_api);
        let routed = router.split('"').filter(is_api);
        assert_eq!(BTreeSet::from_iter(routed), BTreeSet::from_iter(described));
    }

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
