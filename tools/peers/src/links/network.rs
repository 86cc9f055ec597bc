//! A namespace for each member, joined by veth pairs to a bridge in a namespace of its own.

use std::net::{Ipv4Addr, SocketAddr};

use clap::ValueEnum;
use serde::Serialize;
use testkit::namespace::Namespace;

use super::uplink::{Counters, INTERFACE, Uplink};
use super::{MEMBERS, PUBLISHER};
use crate::Error;

/// The members whose uplinks are limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(super) enum Limited {
    Publisher,
    All,
}

/// Returns the address on which a member listens.
pub(super) fn address(member: u8) -> SocketAddr {
    (Ipv4Addr::new(10, 0, 0, member + 1), 7946).into()
}

pub(super) struct Network {
    hosts: Vec<Namespace>,
    limited: Limited,
    _switch: Namespace,
}

impl Network {
    pub(super) fn new(uplink: Uplink, limited: Limited) -> Result<Self, Error> {
        let switch = Namespace::new()?;
        switch.run("ip link add name bridge0 up type bridge")?;
        let hosts = (0..MEMBERS).map(|member| attach(&switch, member)).collect::<Result<_, _>>()?;
        let network = Self { hosts, limited, _switch: switch };
        network.limited_hosts().try_for_each(|host| uplink.limit(host))?;
        Ok(network)
    }

    pub(super) fn host(&self, member: u8) -> &Namespace {
        &self.hosts[usize::from(member)]
    }

    /// Returns the counters of all limited uplinks.
    pub(super) fn counters(&self) -> Result<Vec<Counters>, Error> {
        self.limited_hosts().map(Counters::read).collect()
    }

    fn limited_hosts(&self) -> impl Iterator<Item = &Namespace> {
        let is_limited = |&member: &u8| self.limited == Limited::All || member == PUBLISHER;
        (0..MEMBERS).filter(is_limited).map(|member| self.host(member))
    }
}

/// Creates a member's namespace and connects it to the bridge.
fn attach(switch: &Namespace, member: u8) -> Result<Namespace, Error> {
    let host = Namespace::new()?;
    let port = format!("port{member}");
    switch.connect(&port, &host, INTERFACE)?;
    switch.run(&format!("ip link set dev {port} master bridge0"))?;
    host.run(&format!("ip address add {}/24 dev {INTERFACE}", address(member).ip()))?;
    Ok(host)
}
