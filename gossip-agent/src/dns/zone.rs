//! The names of the members, and what is there.

use std::collections::HashMap;
use std::iter::successors;
use std::net::SocketAddr;

use domain::base::Name;
use domain::base::name::FromStrError;
use gossip_tokio::{Event, Member, MemberEvent, NodeId, Tags, Update};
use indexmap::IndexMap;
use indexmap::map::Values;

use crate::agent::members::name_of;
use crate::service;

/// The names of a cluster. A change costs the names of one member, and a question one look.
#[derive(Debug)]
pub(super) struct Zone {
    /// The name above all others, as in `orders.gossip`.
    pub(super) origin: Name<Vec<u8>>,
    /// The names below it, as in `ben.member`.
    names: HashMap<String, Place>,
    /// The names of each member.
    members: HashMap<NodeId, Vec<String>>,
}

#[derive(Debug, Default)]
struct Place {
    services: IndexMap<NodeId, Service>,
    /// Number of services here and at the names below, which exist as long as there is one.
    uses: usize,
}

/// An address at which a member serves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Service {
    pub(super) address: SocketAddr,
    /// A name that has this IP address.
    pub(super) host: String,
}

impl Zone {
    /// Creates the zone of a cluster, without members.
    ///
    /// # Errors
    ///
    /// The name of the cluster is too long for the DNS, or has an empty part.
    pub(super) fn new(cluster: &str) -> Result<Self, FromStrError> {
        let origin = format!("{}.gossip", host_name(cluster));
        let origin = Name::vec_from_str(origin.trim_start_matches('.'))?;
        Ok(Self { origin, names: HashMap::new(), members: HashMap::new() })
    }

    /// Follows what happens to the members.
    pub(super) fn follow(&mut self, update: &Update) {
        match update {
            Update::Snapshot(members) => {
                self.names.clear();
                self.members.clear();
                members.iter().for_each(|member| self.update_member(member));
            }
            Update::Event(Event::Member(MemberEvent::Forgotten { id })) => self.remove(id),
            Update::Event(Event::Member(event)) => {
                event.member().into_iter().for_each(|member| self.update_member(member));
            }
            _ => {}
        }
    }

    /// Follows the present state of a member.
    pub(super) fn update_member(&mut self, member: &Member) {
        self.remove(&member.id());
        if service::is_serving(member.status()) {
            let tags = member.tags().collect();
            self.insert(member.id(), services(&name_of(member), *member.address(), &tags));
        }
    }

    pub(super) fn insert(&mut self, id: NodeId, services: Vec<(String, Service)>) {
        let mut names = Vec::new();
        for (name, service) in services {
            // A name that is too long or has an empty part is in no question.
            if self.absolute(&name).is_none() {
                continue;
            }
            for part in with_parents(&name) {
                self.names.entry(part.into()).or_default().uses += 1;
            }
            self.names.entry(name.clone()).or_default().services.insert(id, service);
            names.push(name);
        }
        self.members.insert(id, names);
    }

    pub(super) fn remove(&mut self, id: &NodeId) {
        let names = self.members.remove(id).unwrap_or_default();
        for part in names.iter().flat_map(|name| with_parents(name)) {
            let Some(place) = self.names.get_mut(part) else { continue };
            place.services.swap_remove(id);
            place.uses -= 1;
            if place.uses == 0 {
                self.names.remove(part);
            }
        }
    }

    /// Returns what is at a name in lower case: `None` if neither it nor a name below exists.
    pub(super) fn get(&self, name: &str) -> Option<Values<'_, NodeId, Service>> {
        self.names.get(name).map(|place| place.services.values())
    }

    /// Returns a name with that of the cluster, if it is not too long.
    pub(super) fn absolute(&self, name: &str) -> Option<Name<Vec<u8>>> {
        Name::vec_from_str(&format!("{name}.{}", self.origin)).ok()
    }
}

/// Returns the names of a member: its own, and two for each tag.
pub(super) fn services(name: &str, address: SocketAddr, tags: &Tags) -> Vec<(String, Service)> {
    let host = format!("{}.member", host_name(name));
    let at = |value| service::address(value, address.ip());
    let own = Service { address: tags.get("port").and_then(at).unwrap_or(address), host };
    let mut services = vec![(own.host.clone(), own.clone())];
    for (key, value) in tags.iter() {
        let kind = format!("{}.tag", host_name(key));
        let exact = format!("{}.{kind}", host_name(value));
        let service = match at(value) {
            Some(elsewhere) if elsewhere.ip() != address.ip() => {
                Service { address: elsewhere, host: exact.clone() }
            }
            Some(address) => Service { address, ..own.clone() },
            None => own.clone(),
        };
        // A name with the value asks for a property, as in `3.shard`, and not for a port.
        let property = if service.host == exact { service.clone() } else { own.clone() };
        services.extend([(kind, service), (exact, property)]);
    }
    services
}

/// Returns a text as a name of hosts: in lower case, and with hyphens for all that they do not have.
pub(super) fn host_name(text: &str) -> String {
    let is_usual = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    text.chars().map(|c| if is_usual(c) { c.to_ascii_lowercase() } else { '-' }).collect()
}

/// Iterates over a name and those above it: `a.b`, `b` and the empty one.
fn with_parents(name: &str) -> impl Iterator<Item = &str> {
    successors(Some(name), |name| match name.split_once('.') {
        Some((_, parent)) => Some(parent),
        None => (!name.is_empty()).then_some(""),
    })
}
