//! Node startup.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;

use gossip_tokio::error::ConfigError;
use gossip_tokio::lease::LeaseError;
use gossip_tokio::{Builder, Error, Gossip, KeyRing, Options, Starting, Tags, Tcp, UdpMode};
use tokio::runtime::Handle;

use super::data_dir::{KEYS, SNAPSHOT};
use super::error::AgentError;
use super::tls::Certificates;
use crate::settings::Settings;
use crate::settings::options::Udp;
use crate::settings::transport::Transport;

/// Starts the node on a runtime. An invalid seed is skipped if there are others.
pub(super) async fn start(
    settings: &Settings,
    tags: &BTreeMap<String, String>,
    ring: &KeyRing,
    certificates: Option<&Certificates>,
    runtime: &Handle,
) -> Result<Gossip, AgentError> {
    let mut seeds = settings.join.clone();
    let tags = first_tags(settings, tags)?;
    loop {
        let builder = gossip_tokio::bind(&settings.bind).tags(tags.iter());
        let mut builder = configure(builder, settings, ring).seeds(&seeds);
        if settings.discover {
            builder = builder.discover();
        }
        if let Some(Transport { behind_proxy, .. }) = settings.transport {
            builder = match certificates {
                Some(certificates) => certificates.install(builder, behind_proxy),
                None if behind_proxy => builder.over(Tcp::new().behind_proxy()),
                None => builder.over(Tcp::new()),
            };
        }
        if let Some(path) = &settings.data_dir {
            builder = builder.snapshot(path.join(SNAPSHOT)).keys_file(path.join(KEYS));
        }
        match runtime.spawn(builder.start()).await.map_err(io::Error::other)? {
            Err(Error::NoPort { name }) if remove_invalid_seed(&mut seeds, &name) => {}
            result => return result.map_err(|error| attribute_to_setting(settings, error)),
        }
    }
}

/// Returns the tags that need no health check. The others count towards the limit as well.
fn first_tags(settings: &Settings, tags: &BTreeMap<String, String>) -> Result<Tags, AgentError> {
    let limit = settings.config().max_meta();
    let fit = |tags| Tags::from_iter(tags).to_meta().len() <= limit;
    if !fit(tags) {
        return Err(match settings.tags_file.clone() {
            Some(file) if fit(&settings.tags) => AgentError::SavedTags { file, limit },
            _ => attribute_to_setting(settings, ConfigError::Meta { limit }.into()),
        });
    }
    Ok(tags.iter().filter(|(key, _)| !settings.health.probes.contains_key(*key)).collect())
}

/// Removes an invalid seed, unless it is the only one.
pub(super) fn remove_invalid_seed(seeds: &mut Vec<String>, name: &str) -> bool {
    let is_one_of_many = seeds.len() > 1 && seeds.iter().any(|seed| seed == name);
    if is_one_of_many {
        tracing::warn!("`join`: ignoring `{name}`, which is not a valid address");
        seeds.retain(|seed| seed != name);
    }
    is_one_of_many
}

/// Prepares the node as for a start, and drops it before it sends anything.
pub(super) async fn check(
    settings: &Settings,
    tags: &BTreeMap<String, String>,
    ring: &KeyRing,
) -> Result<(), AgentError> {
    let prepare: fn(Options) -> Starting = match settings.transport {
        Some(Transport { tls: Some(_), .. }) => {
            |options| Box::pin(async { Ok(options.over_tls().prepare_streams().await?.handle) })
        }
        Some(_) => |options| Box::pin(async { Ok(options.prepare_streams().await?.handle) }),
        None => |options| Box::pin(async { Ok(options.prepare().await?.handle) }),
    };
    let tags = first_tags(settings, tags)?;
    let prepare_at = |address: &str| {
        let builder = Builder::new(address, prepare).tags(tags.iter());
        configure(builder, settings, ring).seeds(&settings.join).start()
    };
    let result = match prepare_at(&settings.bind).await {
        // An agent is probably running on that address.
        Err(Error::Bind { source, .. }) if source.kind() == ErrorKind::AddrInUse => {
            prepare_at("127.0.0.1:0").await
        }
        result => result,
    };
    result.map(drop).map_err(|error| attribute_to_setting(settings, error))
}

/// Sets all options but the tags, the seeds, discovery, the streams and the files of the node.
fn configure(builder: Builder, settings: &Settings, ring: &KeyRing) -> Builder {
    let mut builder =
        builder.cluster(&settings.cluster).config(settings.config()).key_ring(ring.clone());
    if let Some(address) = &settings.advertise {
        builder = builder.advertise(address);
    } else if settings.join.is_empty() && is_wildcard(&settings.bind) {
        // The library rejects such a node as a mistake. An agent logs its port and detects its own address.
        builder = builder.advertise("localhost");
    }
    if settings.insecure {
        builder = builder.insecure();
    }
    if let Some(transport) = &settings.transport {
        builder = builder.udp(match transport.udp {
            Udp::Send => UdpMode::Send,
            Udp::Receive => UdpMode::Receive,
            Udp::Off => UdpMode::Off,
        });
    }
    if let Some(seat) = settings.seat {
        builder = builder.seat(seat.ordinal(), seat.count());
    }
    builder.lease_duration(settings.lease_duration)
}

/// Attributes a library error to the setting that caused it.
fn attribute_to_setting(settings: &Settings, error: Error) -> AgentError {
    let setting = match &error {
        Error::NoPort { name } | Error::Resolve { name, .. } => match name {
            name if *name == settings.bind => "bind",
            name if Some(name) == settings.advertise.as_ref() => "advertise",
            _ => "join",
        },
        Error::Insecure(refusal) => return AgentError::Insecure(*refusal),
        Error::Address(_) => "advertise",
        // `Settings::read` has validated the configuration.
        Error::Config(_) => "tags",
        Error::Lease(LeaseError::Duration) => "lease-duration",
        _ => return error.into(),
    };
    AgentError::Refused { setting, source: error }
}

/// Returns whether an address has both an unspecified IP and port 0.
fn is_wildcard(bind: &str) -> bool {
    bind.parse().is_ok_and(|bind: SocketAddr| bind.ip().is_unspecified() && bind.port() == 0)
}
