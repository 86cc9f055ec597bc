//! The metrics of the node, and those of the agent, in the text format that the client asks for.

use std::time::UNIX_EPOCH;

use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::response::IntoResponse;
use gossip_tokio::metrics::{Kind, Metric, Sample};
use prometheus_client::encoding::{prometheus_text, text};
use prometheus_client::registry::Registry;

use super::collector::Scrape;
use super::input::AgentState;
use crate::api_types::{CheckStatus, Problem};
use crate::state::{Agent, name_of, problems};

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Export metrics
///
/// Uses the Prometheus text format, or OpenMetrics if the `Accept` header prefers it.
#[utoipa::path(
    get,
    path = "/metrics",
    responses((
        status = 200,
        content((String = "text/plain"), (String = "application/openmetrics-text"))
    ))
)]
pub(super) async fn metrics(State(agent): AgentState, headers: HeaderMap) -> impl IntoResponse {
    let metrics = agent_metrics(&agent).into_iter().chain(agent.gossip.metrics());
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Scrape(metrics.collect())));
    let accept = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let mut body = String::new();
    let (content_type, result) = if prefers_open_metrics(&accept.collect::<Vec<_>>().join(",")) {
        (OPEN_METRICS, text::encode(&mut body, &registry))
    } else {
        (prometheus_text::CONTENT_TYPE, prometheus_text::encode(&mut body, &registry))
    };
    result.expect("writing to a string cannot fail");
    ([(CONTENT_TYPE, content_type)], body)
}

/// Returns whether a header `Accept` names OpenMetrics, and does not give plain text a higher weight.
fn prefers_open_metrics(accept: &str) -> bool {
    let weight = |wanted: &str| {
        let weights = accept.split(',').filter_map(|range| {
            let mut parts = range.split(';').map(str::trim);
            let is_wanted = parts.next()?.eq_ignore_ascii_case(wanted);
            let weight = parts.find_map(|part| part.strip_prefix("q="));
            is_wanted.then(|| weight.map_or(1.0, |weight| weight.parse().unwrap_or(0.0)))
        });
        weights.fold(0.0, f64::max)
    };
    let open_metrics = weight("application/openmetrics-text");
    open_metrics > 0.0 && open_metrics >= weight("text/plain")
}

/// Returns what the agent knows and the node does not.
fn agent_metrics(agent: &Agent) -> [Metric; 7] {
    let mut node =
        Metric::new(Kind::Info, "gossip_node", "Identity and version of this agent.", 1.0);
    node.samples[0].labels = vec![
        ("id", agent.gossip.id().to_string()),
        ("name", name_of(&agent.gossip.local())),
        ("cluster", agent.cluster.clone()),
        ("version", env!("CARGO_PKG_VERSION").into()),
    ];
    let uptime = agent.started.elapsed().as_secs_f64();
    let checks = agent.own_tags().checks();
    let failing = checks.iter().filter(|check| check.status == CheckStatus::Failing).count() as f64;
    let problem = |problem: Problem| Sample { labels: vec![("code", problem.code)], value: 1.0 };
    let dropped_events = agent.observed().dropped_events as f64;
    [
        node,
        Metric {
            kind: Kind::Gauge,
            name: "gossip_problem".into(),
            help: "1 for each current problem, which `gossip info` explains.".into(),
            samples: problems::current(agent).into_iter().map(problem).collect(),
        },
        Metric::new(
            Kind::Counter,
            "gossip_client_events_dropped",
            "Events that slow handlers and API clients have missed.",
            dropped_events,
        ),
        Metric::new(Kind::Gauge, "gossip_uptime_seconds", "Time since the agent started.", uptime),
        Metric::new(
            Kind::Gauge,
            "gossip_health_checks_failing",
            "Number of failing health checks on this agent.",
            failing,
        ),
        Metric::new(
            Kind::Counter,
            "gossip_client_leases_lost",
            "Leases that clients have lost, had to give up early, or let expire.",
            agent.leases.lost() as f64,
        ),
        Metric {
            kind: Kind::Gauge,
            name: "gossip_tls_certificate_expiry_timestamp_seconds".into(),
            help: "Unix time at which the TLS certificate or an intermediate expires.".into(),
            samples: Vec::from_iter(certificate_expiry(agent)),
        },
    ]
}

/// Returns no sample without TLS, because any value could trigger an alert.
fn certificate_expiry(agent: &Agent) -> Option<Sample> {
    let date = agent.transport().clone()?.certificate_expiry?;
    let time = humantime::parse_rfc3339(&date).ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some(Sample { labels: Vec::new(), value: time.as_secs_f64() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_gets_the_format_with_the_highest_weight() {
        let prometheus = "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8;q=0.5,\
            application/openmetrics-text;version=0.0.1;q=0.4,text/plain;version=0.0.4;q=0.2,*/*;q=0.1";
        for accept in
            [prometheus, "application/openmetrics-text", "text/html, Application/OpenMetrics-Text"]
        {
            assert!(prefers_open_metrics(accept), "{accept}");
        }
        let text_first =
            "text/plain;version=0.0.4;q=0.5,application/openmetrics-text;version=1.0.0;q=0.4";
        for accept in ["", "*/*", "text/plain", text_first, "application/openmetrics-text; q=0"] {
            assert!(!prefers_open_metrics(accept), "{accept}");
        }
    }
}
