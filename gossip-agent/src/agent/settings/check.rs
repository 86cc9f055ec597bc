//! `gossip agent --check`: the settings, without an agent.

use std::io::{self, Write};
use std::net::SocketAddr;

use super::{Settings, http, limits};
use crate::agent::error::AgentError;
use crate::agent::node;
use crate::agent::tls::Certificates;
use crate::dns;

/// Looks for errors that would stop an agent with these settings, and prints the settings without secrets.
pub(crate) async fn check(settings: &Settings) -> Result<(), AgentError> {
    settings.tls().map(Certificates::load).transpose()?;
    node::check(settings).await?;
    if let Some(address) = &settings.http {
        http::check(address, settings.token.as_deref()).await?;
    }
    if let Some(address) = &settings.dns {
        check_dns(address, &settings.cluster).await?;
    }
    Ok(print(settings, &mut io::stdout())?)
}

/// Resolves the address of the DNS server, and checks the name of the cluster.
pub(crate) async fn check_dns(address: &str, cluster: &str) -> Result<Vec<SocketAddr>, AgentError> {
    let error = |source| AgentError::Dns { address: address.into(), source };
    dns::check(cluster).map_err(error)?;
    http::resolve(address, dns::PORT).await.map_err(error)
}

fn print(settings: &Settings, output: &mut impl Write) -> io::Result<()> {
    let tags = settings.tags.iter().map(|(key, value)| format!("{key}={value}"));
    let checks =
        settings.health.probes.iter().map(|(tag, probe)| format!("{tag} ({})", probe.kind()));
    let seal = settings.keys.as_ref().map(|_| settings.seal.to_string());
    let handlers = settings.handlers.iter().map(|handler| handler.triggers.clone());
    let path = |path: &std::path::PathBuf| path.display().to_string();
    let duration = |time| humantime::format_duration(time).to_string();
    let transport = settings.transport.as_ref().map(|transport| transport.describe().to_string());
    let tls = settings.tls();
    let lines = [
        ("cluster", settings.cluster.clone()),
        ("tags", list(tags)),
        ("health", list(checks)),
        ("bind", settings.bind.clone()),
        ("advertise", settings.advertise.clone().unwrap_or_default()),
        ("join", settings.join.join(", ")),
        ("max-pause", settings.max_pause.map(duration).unwrap_or_default()),
        ("key-file", settings.key_file.as_ref().map(path).unwrap_or_default()),
        ("seal", seal.unwrap_or_default()),
        ("transport", transport.unwrap_or_else(|| "UDP".into())),
        ("tls-ca", tls.map(|tls| path(&tls.ca)).unwrap_or_default()),
        ("tls-cert", tls.map(|tls| path(&tls.cert)).unwrap_or_default()),
        ("tls-key", tls.map(|tls| path(&tls.key)).unwrap_or_default()),
        ("tls-name", tls.map(|tls| tls.name.clone()).unwrap_or_default()),
        ("data-dir", settings.data_dir.as_ref().map(path).unwrap_or_default()),
        ("seat", settings.seat.map(|seat| seat.to_string()).unwrap_or_default()),
        ("socket", path(&settings.socket)),
        ("http", settings.http.clone().unwrap_or_default()),
        ("token", settings.token.as_ref().map(|_| "set".into()).unwrap_or_default()),
        ("dns", settings.dns.clone().unwrap_or_default()),
        ("handlers", list(handlers)),
        ("isolation-timeout", settings.isolation_timeout.map(duration).unwrap_or_default()),
        ("connection-evidence", if settings.connection_evidence { "yes" } else { "no" }.into()),
    ];
    let limits = limits::named(&settings.limits).map(|(name, value)| (name, value.to_string()));
    for (name, value) in lines.into_iter().chain(limits) {
        let value = if value.is_empty() { "-" } else { &value };
        writeln!(output, "{name:<10} {value}")?;
    }
    settings.warnings().iter().try_for_each(|text| writeln!(output, "warning: {text}"))
}

fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}
