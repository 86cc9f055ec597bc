//! The names and records that a member contributes to the zone.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use domain::base::iana::Rtype;
use gossip_tokio::Tags;

use crate::util::service;

/// The service name of the nodes themselves, as in `_gossip._udp`.
const NODE_SERVICE: &str = "gossip";

/// The data of a record.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Record {
    Address(IpAddr),
    Service(Service),
    NameServer,
    Soa,
}

impl Record {
    pub(super) fn kind(&self) -> Rtype {
        match self {
            Self::Address(IpAddr::V4(_)) => Rtype::A,
            Self::Address(IpAddr::V6(_)) => Rtype::AAAA,
            Self::Service(_) => Rtype::SRV,
            Self::NameServer => Rtype::NS,
            Self::Soa => Rtype::SOA,
        }
    }
}

/// An address at which a member serves.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Service {
    pub(super) address: SocketAddr,
    /// A valid host name to prefer as the SRV target. Other members may share it.
    pub(super) host: Option<Arc<str>>,
}

impl Service {
    fn new(address: SocketAddr, host: &str) -> Self {
        Self { address, host: is_host_name(host).then(|| host.into()) }
    }

    /// Returns a host name that depends on nothing but the address, as in `10-0-0-1-8080.addr`. It has the port,
    /// because HAProxy gives the additional record of a target to only one server.
    pub(super) fn address_name(&self) -> String {
        let ip = match self.address.ip() {
            IpAddr::V4(ip) => ip.octets().map(|octet| octet.to_string()).join("-"),
            IpAddr::V6(ip) => ip.segments().map(|segment| format!("{segment:x}")).join("-"),
        };
        format!("{ip}-{}.addr", self.address.port())
    }
}

/// The part of a member's state that determines its records.
#[derive(PartialEq, Eq)]
pub(super) struct Source {
    pub(super) name: String,
    pub(super) address: SocketAddr,
    pub(super) tags: Tags,
}

impl Source {
    /// Returns the records with their names, which are relative to the origin. Some may repeat.
    pub(super) fn records(&self) -> impl Iterator<Item = (String, Record)> + use<> {
        let services = self.member_and_tag_names().into_iter().chain(self.rfc_2782_names());
        services.flat_map(|(name, service)| {
            let address = Record::Address(service.address.ip());
            [
                (service.address_name(), address.clone()),
                (name.clone(), address),
                (name, Record::Service(service)),
            ]
        })
    }

    /// Returns `NAME.member`, and `KEY.tag` and `VALUE.KEY.tag` for each tag.
    fn member_and_tag_names(&self) -> Vec<(String, Service)> {
        let host = format!("{}.member", normalize(&self.name));
        let at = |value| service::address(value, self.address.ip());
        let own = Service::new(self.tags.get("port").and_then(at).unwrap_or(self.address), &host);
        let mut names = vec![(host, own.clone())];
        for (key, value) in self.tags.iter() {
            let by_key = format!("{}.tag", normalize(key));
            let by_value = format!("{}.{by_key}", normalize(value));
            let (service, property) = match at(value) {
                Some(elsewhere) if elsewhere.ip() != self.address.ip() => {
                    let service = Service::new(elsewhere, &by_value);
                    (service.clone(), service)
                }
                // A name with the value asks for a property, as in `3.shard`, and not for a port.
                Some(address) => (Service { address, ..own.clone() }, own.clone()),
                None => (own.clone(), own.clone()),
            };
            names.extend([(by_key, service), (by_value, property)]);
        }
        names
    }

    /// Returns `_KEY._tcp` and `_KEY._udp` for the node and for each tag with a port. Their targets are address names,
    /// which no other member can make ambiguous, so they never change.
    fn rfc_2782_names(&self) -> Vec<(String, Service)> {
        let tagged = self.tags.iter().filter_map(|(key, value)| {
            Some((normalize(key), service::address(value, self.address.ip())?))
        });
        let tagged = tagged.filter(|(key, _)| key != NODE_SERVICE);
        let names = |(key, address)| {
            ["tcp", "udp"]
                .map(|proto| (format!("_{key}._{proto}"), Service { address, host: None }))
        };
        tagged.chain([(NODE_SERVICE.into(), self.address)]).flat_map(names).collect()
    }
}

/// Returns a text as part of a DNS name: in lower case, and with a hyphen for each unusual character.
pub(super) fn normalize(text: &str) -> String {
    let is_usual = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    text.chars().map(|c| if is_usual(c) { c.to_ascii_lowercase() } else { '-' }).collect()
}

/// Returns whether a normalised name has only the characters of a host name (RFC 1123, section 2.1).
fn is_host_name(name: &str) -> bool {
    !name.contains('_') && name.split('.').all(|label| label.trim_matches('-') == label)
}
