//! The web UI: static files that need no build step and load nothing from other hosts.

use axum::Router;
use axum::extract::Path;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;

/// The Content Security Policy: the page loads only its own files, and connects only to its agent.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

/// Names, types and contents of the files under `/page/`.
const FILES: &[(&str, &str, &str)] = &[
    ("base.css", CSS, include_str!("base.css")),
    ("parts.css", CSS, include_str!("parts.css")),
    ("icon.svg", "image/svg+xml", include_str!("icon.svg")),
    ("theme.js", JS, include_str!("theme.js")),
    ("app.js", JS, include_str!("app.js")),
    ("api.js", JS, include_str!("api.js")),
    ("cluster.js", JS, include_str!("cluster.js")),
    ("dom.js", JS, include_str!("dom.js")),
    ("events.js", JS, include_str!("events.js")),
    ("health.js", JS, include_str!("health.js")),
    ("map.js", JS, include_str!("map.js")),
    ("keys.js", JS, include_str!("keys.js")),
    ("leases.js", JS, include_str!("leases.js")),
    ("problems.js", JS, include_str!("problems.js")),
    ("reachability.js", JS, include_str!("reachability.js")),
    ("seal.js", JS, include_str!("seal.js")),
    ("summary.js", JS, include_str!("summary.js")),
    ("topic.js", JS, include_str!("topic.js")),
    ("traffic.js", JS, include_str!("traffic.js")),
    ("verdicts.js", JS, include_str!("verdicts.js")),
];

const CSS: &str = "text/css; charset=utf-8";
const JS: &str = "text/javascript; charset=utf-8";

/// Returns the routes of the page. They hold no secret, so they need no token.
pub(crate) fn routes() -> Router {
    let index = || async { file("text/html; charset=utf-8", include_str!("index.html")) };
    Router::new().route("/", get(index)).route("/page/{name}", get(named))
}

async fn named(Path(name): Path<String>) -> Response {
    match FILES.iter().find(|(known, ..)| *known == name) {
        Some((_, kind, content)) => file(kind, content),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

fn file(kind: &'static str, content: &'static str) -> Response {
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CACHE_CONTROL, "no-cache"),
    ];
    (headers, content).into_response()
}

#[cfg(test)]
mod tests {
    use super::FILES;

    #[test]
    fn page_names_only_files_that_exist() {
        let texts = FILES.iter().map(|(.., text)| *text).chain([include_str!("index.html")]);
        for text in texts {
            let paths = text.split('"').filter_map(|part| {
                part.strip_prefix("/page/")
                    .or_else(|| part.strip_prefix("./"))
                    .filter(|name| name.contains('.'))
            });
            for path in paths {
                assert!(FILES.iter().any(|(name, ..)| *name == path), "{path} is missing");
            }
        }
    }
}
