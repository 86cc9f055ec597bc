//! The records of a cluster, indexed by name and type.

use std::collections::HashMap;
use std::io;
use std::iter::successors;

use domain::base::Name;
use domain::base::iana::Rtype;
use gossip_tokio::{Event, Member, MemberEvent, NodeId, Tags, Update};
use indexmap::IndexMap;
use rand::seq::index;

use super::records::{Record, Service, Source, normalize};
use crate::state::name_of;
use crate::util::service;

/// The names of a cluster. A change costs the records of one member, and a query those of its answer.
pub(super) struct Zone {
    /// The zone apex, as in `orders.gossip`.
    pub(super) origin: Name<Vec<u8>>,
    pub(super) stage: Stage,
    /// The records by relative name, as in `ben.member`, and type. Each is counted, because members share records.
    rrsets: HashMap<(String, Rtype), IndexMap<Record, usize>>,
    /// The number of records at each name and below it. A name exists as long as it has any.
    names: HashMap<String, usize>,
    members: HashMap<NodeId, Source>,
}

/// How complete the zone is. Clients take a partial list or NXDOMAIN as final, but retry after SERVFAIL.
#[derive(Clone, Copy, Debug)]
pub(super) enum Stage {
    /// The agent is in its first join attempt, and answers for no name.
    Joining,
    /// That attempt has found no ready member. The agent answers for the names that it knows.
    Overdue,
    /// The agent has had the cluster's members at least once. It answers for all names.
    Joined,
}

impl Zone {
    /// Creates the zone of a cluster, without members.
    ///
    /// # Errors
    ///
    /// The name of the cluster is too long for the DNS, or has an empty part.
    pub(super) fn new(cluster: &str) -> io::Result<Self> {
        let origin = format!("{}.gossip", normalize(cluster));
        let invalid = |_| io::Error::other("the cluster name is not a valid DNS name");
        let mut zone = Self {
            origin: Name::vec_from_str(origin.trim_start_matches('.')).map_err(invalid)?,
            stage: Stage::Joining,
            rrsets: HashMap::new(),
            names: HashMap::new(),
            members: HashMap::new(),
        };
        zone.add_record(String::new(), Record::Soa);
        zone.add_record(String::new(), Record::NameServer);
        Ok(zone)
    }

    /// Applies a membership update.
    pub(super) fn follow(&mut self, update: &Update) {
        match update {
            Update::Snapshot(members) => {
                let known: Vec<_> = self.members.keys().copied().collect();
                for id in &known {
                    self.remove(id);
                }
                for member in members {
                    self.update_member(member, member.tags().collect());
                }
            }
            Update::Event(Event::Member(MemberEvent::Forgotten { id })) => self.remove(id),
            Update::Event(Event::Member(event)) => {
                if let Some(member) = event.member() {
                    self.update_member(member, member.tags().collect());
                }
            }
            _ => {}
        }
    }

    /// Sets or removes a member's records, depending on its status.
    pub(super) fn update_member(&mut self, member: &Member, tags: Tags) {
        if service::is_serving(member.status()) {
            let address = *member.address();
            self.insert(member.id(), Source { name: name_of(member), address, tags });
        } else {
            self.remove(&member.id());
        }
    }

    /// Sets the records of a member.
    pub(super) fn insert(&mut self, id: NodeId, source: Source) {
        if self.members.get(&id) == Some(&source) {
            return;
        }
        self.remove(&id);
        for (name, record) in self.valid_records(&source) {
            self.add_record(name, record);
        }
        self.members.insert(id, source);
    }

    pub(super) fn remove(&mut self, id: &NodeId) {
        let Some(source) = self.members.remove(id) else { return };
        for (name, record) in self.valid_records(&source) {
            self.remove_record(name, &record);
        }
    }

    /// Returns whether a name in lower case has records, or a name below it has.
    pub(super) fn contains(&self, name: &str) -> bool {
        self.names.contains_key(name)
    }

    /// Returns whether the agent knows enough of the cluster to answer for a name.
    pub(super) fn can_answer(&self, name: &str) -> bool {
        match self.stage {
            Stage::Joining => false,
            Stage::Overdue => self.contains(name),
            Stage::Joined => true,
        }
    }

    /// Returns up to `count` distinct records in random order, to balance the load.
    pub(super) fn sample(&self, name: &str, kind: Rtype, count: usize) -> Vec<&Record> {
        let Some(rrset) = self.rrsets.get(&(name.into(), kind)) else { return Vec::new() };
        let chosen = index::sample(&mut rand::rng(), rrset.len(), count.min(rrset.len()));
        chosen.into_iter().filter_map(|index| Some(rrset.get_index(index)?.0)).collect()
    }

    /// Returns the SRV target of a service: a name that has the address of the service and no other.
    pub(super) fn target(&self, service: &Service) -> Option<Name<Vec<u8>>> {
        let is_unambiguous = |host: &&str| {
            let addresses = [Rtype::A, Rtype::AAAA].map(|kind| self.sample(host, kind, 2));
            addresses.concat() == [&Record::Address(service.address.ip())]
        };
        match service.host.as_deref().filter(is_unambiguous) {
            Some(host) => self.absolute(host),
            None => self.absolute(&service.address_name()),
        }
    }

    /// Returns the records of a member, except those whose name is too long or has an empty label.
    fn valid_records(&self, source: &Source) -> Vec<(String, Record)> {
        source.records().filter(|(name, _)| self.absolute(name).is_some()).collect()
    }

    fn absolute(&self, name: &str) -> Option<Name<Vec<u8>>> {
        Name::vec_from_str(&format!("{name}.{}", self.origin)).ok()
    }

    fn add_record(&mut self, name: String, record: Record) {
        for part in with_parents(&name) {
            *self.names.entry(part.into()).or_default() += 1;
        }
        // Most names have one record of a type.
        let rrset = self.rrsets.entry((name, record.kind()));
        *rrset.or_insert_with(|| IndexMap::with_capacity(1)).entry(record).or_default() += 1;
    }

    fn remove_record(&mut self, name: String, record: &Record) {
        for part in with_parents(&name) {
            if self.names.get_mut(part).is_some_and(count_down) {
                self.names.remove(part);
            }
        }
        let key = (name, record.kind());
        let Some(rrset) = self.rrsets.get_mut(&key) else { return };
        if rrset.get_mut(record).is_some_and(count_down) {
            rrset.swap_remove(record);
        }
        if rrset.is_empty() {
            self.rrsets.remove(&key);
        }
    }
}

/// Decrements a count, and returns whether it has reached zero.
fn count_down(count: &mut usize) -> bool {
    *count -= 1;
    *count == 0
}

/// Iterates over a name and those above it: `a.b`, `b` and the empty one.
fn with_parents(name: &str) -> impl Iterator<Item = &str> {
    successors(Some(name), |name| match name.split_once('.') {
        Some((_, parent)) => Some(parent),
        None => (!name.is_empty()).then_some(""),
    })
}
