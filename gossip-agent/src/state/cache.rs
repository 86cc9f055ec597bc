//! The agent's cache of the members: their last state, when it changed, and their RTT.

use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use gossip_tokio::{Member, NodeId, Status};
use siphasher::sip::SipHasher13;

use super::name_of;

/// Number of forgotten members whose names the agent keeps: later events may concern them.
const MAX_FORGOTTEN_NAMES: usize = 1_024;

/// All known members, and the names of some that are forgotten.
#[derive(Default)]
pub(crate) struct MemberCache {
    members: HashMap<NodeId, CachedMember>,
    /// The live members of each name.
    names: HashMap<String, Vec<NodeId>>,
    /// The names of forgotten members, most recent first.
    forgotten: VecDeque<(NodeId, String)>,
}

/// The cache entry of one member.
pub(crate) struct CachedMember {
    pub(crate) member: Member,
    /// When the agent first saw it in its present status.
    pub(crate) since: Instant,
    /// When the member's visible state last changed.
    pub(crate) changed: Instant,
    /// When the agent first saw the member with its current epoch.
    pub(crate) first_seen: Instant,
    /// The smoothed RTT, if one was measured.
    pub(crate) rtt: Option<Duration>,
}

impl MemberCache {
    pub(crate) fn get(&self, id: &NodeId) -> Option<&CachedMember> {
        self.members.get(id)
    }

    /// Returns the ids of all known members.
    pub(crate) fn ids(&self) -> impl Iterator<Item = &NodeId> {
        self.members.keys()
    }

    /// Returns a member's name, even if the member was recently forgotten.
    pub(crate) fn name(&self, id: &NodeId) -> Option<String> {
        if let Some(cached) = self.get(id) {
            return Some(name_of(&cached.member));
        }
        let (_, name) = self.forgotten.iter().find(|(forgotten, _)| forgotten == id)?;
        Some(name.clone())
    }

    /// Caches a member's current state. Returns another live member with the same name, if the name is new.
    pub(crate) fn update(&mut self, member: &Member) -> Option<Member> {
        let now = Instant::now();
        let old = self.members.remove(&member.id());
        let mut cached = CachedMember {
            member: member.clone(),
            since: now,
            changed: now,
            first_seen: now,
            rtt: None,
        };
        if let Some(old) = &old {
            cached.rtt = old.rtt;
            if old.member.status() == member.status() {
                cached.since = old.since;
            }
            if state(&old.member) == state(member) {
                cached.changed = old.changed;
            }
            if old.member.epoch() == member.epoch() {
                cached.first_seen = old.first_seen;
            }
        }
        self.members.insert(member.id(), cached);
        let before = old.and_then(|old| live_name(&old.member));
        let after = live_name(member);
        if before == after {
            return None;
        }
        if let Some(name) = before {
            self.release(&name, &member.id());
        }
        let holders = self.names.entry(after?).or_default();
        let other = holders.last().copied();
        holders.push(member.id());
        Some(self.members.get(&other?)?.member.clone())
    }

    /// Forgets everything about a member except its name.
    pub(crate) fn forget(&mut self, id: &NodeId) {
        let Some(CachedMember { member, .. }) = self.members.remove(id) else { return };
        if let Some(name) = live_name(&member) {
            self.release(&name, id);
        }
        self.forgotten.push_front((*id, name_of(&member)));
        self.forgotten.truncate(MAX_FORGOTTEN_NAMES);
    }

    /// Adds an RTT sample to a member's smoothed RTT.
    pub(crate) fn record_rtt(&mut self, id: &NodeId, rtt: Duration) {
        if let Some(cached) = self.members.get_mut(id) {
            cached.rtt = Some(cached.rtt.map_or(rtt, |smooth| (smooth * 7 + rtt) / 8));
        }
    }

    /// Removes a member from the index of live names.
    fn release(&mut self, name: &str, id: &NodeId) {
        if let Some(holders) = self.names.get_mut(name) {
            holders.retain(|holder| holder != id);
            if holders.is_empty() {
                self.names.remove(name);
            }
        }
    }
}

fn live_name(member: &Member) -> Option<String> {
    member.status().is_live().then(|| name_of(member))
}

/// Returns the state of a member that other nodes can see.
fn state(member: &Member) -> (u64, Status, &SocketAddr, &[u8]) {
    (member.epoch().get(), member.status(), member.address(), member.meta())
}

/// Returns a hash of a member's visible state.
pub(crate) fn fingerprint(member: &Member) -> u64 {
    let (epoch, status, address, meta) = state(member);
    let text = format!("{epoch} {status} {address} ");
    SipHasher13::new().hash(&[text.as_bytes(), meta].concat())
}

#[cfg(test)]
mod tests {
    use gossip_core::{Config, Epoch, Instant, Local, Node};

    use super::*;

    fn member(id: u128, name: &str) -> Member {
        let address = ([10, 0, 0, id as u8], 7946).into();
        let local = Local::new(NodeId::from_u128(id), Epoch::default(), address);
        let local = local.tags([("name", name)]);
        Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap().local().clone()
    }

    #[test]
    fn duplicate_live_name_is_reported_once() {
        let mut cache = MemberCache::default();
        let [first, second] = [1, 2].map(|id| member(id, "web"));
        assert_eq!(cache.update(&first), None);
        assert_eq!(cache.update(&second), Some(first.clone()));
        assert_eq!(cache.update(&second), None);
        cache.forget(&first.id());
        assert_eq!(cache.update(&member(3, "web")), Some(second));
        assert_eq!(cache.update(&member(2, "db")), None);
        assert_eq!(cache.update(&member(3, "db")), Some(member(2, "db")));
        assert_eq!(cache.names.len(), 1);
        assert_eq!(cache.name(&first.id()).unwrap(), "web", "it is forgotten");
    }
}
