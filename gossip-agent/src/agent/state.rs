//! A running agent, as the control API sees it.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use gossip_tokio::{CommandError, Gossip, Member, NodeId, Pending, Tags};
use tokio::sync::Semaphore;

use super::members::events::{Events, event};
use super::members::memory::{Memory, mark};
use super::members::name_of;
use crate::api::types;

/// Number of streams that readers may follow at a time.
const STREAMS: usize = 1_100;

/// The node, and the memory of the agent beside it.
pub(crate) struct Agent {
    pub(crate) gossip: Gossip,
    pub(crate) cluster: String,
    /// The path of the control socket.
    pub(crate) socket: PathBuf,
    pub(crate) started: Instant,
    /// The events of the node. They end when it stops.
    pub(crate) events: Events,
    /// A permit for each stream.
    pub(crate) streams: Arc<Semaphore>,
    /// Held while the agent measures how fast news has spread.
    pub(super) measuring: tokio::sync::Mutex<()>,
    memory: Mutex<Memory>,
    /// Whether somebody asked the agent to end.
    ends: AtomicBool,
    /// Whether somebody has listed the members since the last measurement.
    was_listed: AtomicBool,
}

/// Time in which a new member learns all that the others know.
const ACQUAINTANCE: Duration = Duration::from_secs(2);

impl Agent {
    pub(crate) fn new(gossip: Gossip, cluster: String, socket: PathBuf) -> Arc<Self> {
        // Handlers may run in another directory.
        let socket = std::path::absolute(&socket).unwrap_or(socket);
        Arc::new(Self {
            gossip,
            cluster,
            socket,
            started: Instant::now(),
            events: Events::new(),
            streams: Arc::new(Semaphore::new(STREAMS)),
            measuring: tokio::sync::Mutex::default(),
            memory: Mutex::default(),
            ends: AtomicBool::new(false),
            was_listed: AtomicBool::new(false),
        })
    }

    /// Leaves the cluster, which ends the agent.
    pub(crate) fn leave(&self) -> Pending<()> {
        self.ends.store(true, Ordering::Relaxed);
        self.gossip.leave()
    }

    /// Returns whether somebody asked the agent to end. Otherwise a fault ended it.
    pub(super) fn ends(&self) -> bool {
        self.ends.load(Ordering::Relaxed)
    }

    /// Changes tags of the node, all at once or none.
    pub(crate) fn change_tags<'a>(
        &self,
        removed: impl IntoIterator<Item = &'a String>,
        set: impl IntoIterator<Item = (&'a String, &'a String)>,
    ) -> Result<(), CommandError> {
        let local = self.gossip.local();
        let mut tags: Tags = local.tags().collect();
        for key in removed {
            tags.remove(key);
        }
        for (key, value) in set {
            tags.insert(key, value);
        }
        self.gossip.set_meta(&tags.to_meta())?;
        self.events.tell(self.member_event("member-updated", &self.gossip.local()));
        Ok(())
    }

    /// Returns all known members: this node first, then by name.
    pub(crate) fn members(&self) -> Vec<Member> {
        self.was_listed.store(true, Ordering::Relaxed);
        let (mut members, own) = (self.gossip.members(), self.gossip.id());
        members.sort_by_cached_key(|member| (member.id() != own, name_of(member), member.id()));
        members
    }

    /// Returns whether somebody has listed the members since the last call.
    pub(super) fn was_listed(&self) -> bool {
        self.was_listed.swap(false, Ordering::Relaxed)
    }

    /// Describes a member for the API.
    pub(crate) fn describe(&self, member: &Member) -> types::Member {
        let (id, status) = (member.id(), member.status());
        // The cluster knows when a member departed, even if that was before this agent started.
        let departed = (!status.is_live()).then(|| self.gossip.read(|node| node.absence(&id)));
        let memory = self.memory();
        let seen = memory.get(&id);
        let since =
            seen.filter(|seen| seen.member.status() == status).map(|seen| seen.since.elapsed());
        types::Member {
            id: id.to_string(),
            name: name_of(member),
            address: member.address().to_string(),
            status: status.to_string(),
            tags: member.tags().map(|(key, value)| (key.into(), value.into())).collect(),
            epoch: member.epoch().get(),
            is_self: id == self.gossip.id(),
            since_s: departed.flatten().or(since).unwrap_or_default().as_secs_f64(),
            rtt_ms: seen.and_then(|seen| seen.rtt).map(millis),
        }
    }

    /// Returns the name of a member, even of one that is forgotten by now.
    pub(crate) fn name(&self, id: &NodeId) -> String {
        self.memory().name(id).unwrap_or_else(|| format!("{id:.8}"))
    }

    /// Replaces the first occurrence of a member's id with its name. Its tags follow, and may hold ids as well.
    pub(super) fn with_name(&self, text: String, id: &NodeId) -> String {
        text.replacen(&format!("{id:.8}"), &self.name(id), 1)
    }

    /// Returns an event about the present state of a member, and remembers this state.
    pub(super) fn member_event(&self, kind: &str, member: &Member) -> types::Event {
        self.remember(member);
        let text = self.with_name(member.to_string(), &member.id());
        types::Event { member: Some(self.describe(member)), ..event(kind, text) }
    }

    /// Remembers the present state of a member, and warns if another live member has its name: commands that take a
    /// name refuse it then.
    pub(super) fn remember(&self, member: &Member) {
        let Some(other) = self.memory().see(member) else { return };
        // A member that takes the place of another one has its address.
        if other.address() != member.address() {
            let text = format!(
                "two live members are called {}: commands need their ids, {:.8} and {:.8}",
                name_of(member),
                other.id(),
                member.id()
            );
            tracing::warn!("{text}");
            self.events.tell(event("warning", text));
        }
    }

    /// Returns the ids of all members that the agent remembers.
    pub(super) fn known(&self) -> Vec<NodeId> {
        self.memory().ids().copied().collect()
    }

    /// Returns a member as the agent last saw it.
    pub(super) fn last(&self, id: &NodeId) -> Option<Member> {
        self.memory().get(id).map(|seen| seen.member.clone())
    }

    /// Forgets a member, and returns what the agent knew of it.
    pub(super) fn forget(&self, id: &NodeId) -> Option<types::Member> {
        let last = self.describe(&self.last(id)?);
        self.memory().forget(id);
        Some(last)
    }

    /// Returns for how long the agent has known a member in the state with this mark, if it does.
    pub(super) fn age(&self, id: &NodeId, state: u64) -> Option<Duration> {
        let memory = self.memory();
        memory.get(id).filter(|seen| mark(&seen.member) == state).map(|seen| seen.changed.elapsed())
    }

    /// Returns whether the agent knew a member at that moment, and for a while before.
    pub(super) fn knew(&self, id: &NodeId, at: Instant) -> bool {
        self.memory().get(id).is_some_and(|seen| seen.met + ACQUAINTANCE < at)
    }

    /// Notes the time after which a member answered.
    pub(super) fn sample(&self, id: &NodeId, rtt: Duration) {
        self.memory().sample(id, rtt);
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns a time in milliseconds, with its fraction.
pub(crate) fn millis(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e6).round() / 1e3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn forgotten_member_keeps_its_name() {
        let builder = gossip_tokio::bind("127.0.0.1:0").cluster("test").tags([("name", "anna")]);
        let agent = Agent::new(builder.start().await.unwrap(), "test".into(), PathBuf::new());
        let id = agent.gossip.id();
        agent.remember(&agent.gossip.local());
        assert_eq!(agent.forget(&id).unwrap().name, "anna");
        assert_eq!((agent.name(&id).as_str(), agent.forget(&id)), ("anna", None));
        assert_eq!(agent.name(&NodeId::from_u128(1 << 96)), "00000001");
    }
}
