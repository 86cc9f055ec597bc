//! The state of a running agent, which its servers and tasks share: the node, a member cache, events, tags and leases.

pub(crate) mod cache;
pub(crate) mod events;
pub(crate) mod health;
pub(crate) mod keyring;
pub(crate) mod leases;
pub(crate) mod problems;
pub(crate) mod reload_requests;
mod tags;
mod update;
pub(crate) mod watcher;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use gossip_tokio::error::NotReadyCause;
use gossip_tokio::seal::SealError;
use gossip_tokio::{CommandError, Gossip, Member, NodeId, Pending, Tags};
use tokio::sync::{Notify, Semaphore};

use self::cache::{MemberCache, fingerprint};
use self::events::{Events, event};
use self::keyring::Keyring;
use self::leases::Leases;
use self::problems::observed::Observed;
use self::reload_requests::ReloadRequests;
use self::tags::OwnTags;
use crate::api_types;
use crate::util::lock;

/// The target appears in the log, where operators may match on it.
const LOG_TARGET: &str = "gossip::agent::state";

/// Maximum number of concurrent API streams.
const MAX_STREAMS: usize = 1_100;

/// The node, and the agent's own state.
pub(crate) struct Agent {
    pub(crate) gossip: Gossip,
    pub(crate) cluster: String,
    /// The path of the control socket.
    pub(crate) socket: PathBuf,
    /// Set before the agent serves its API, unless it is ephemeral.
    pub(crate) data_dir: OnceLock<PathBuf>,
    /// Set before the agent serves HTTP.
    pub(crate) http: OnceLock<api_types::Http>,
    /// `None` if the node uses no streams.
    transport: Mutex<Option<api_types::Transport>>,
    pub(crate) started: Instant,
    /// The events of the node. They end when it stops.
    pub(crate) events: Events,
    pub(crate) leases: Leases,
    pub(crate) reloads: ReloadRequests,
    /// A permit for each stream.
    pub(crate) streams: Arc<Semaphore>,
    /// Held while the agent measures the propagation time of an update.
    pub(crate) measuring: tokio::sync::Mutex<()>,
    tags: Mutex<OwnTags>,
    /// The path of the tags file, locked while the file is in use.
    tags_file: Mutex<Option<PathBuf>>,
    keyring: Mutex<Keyring>,
    cache: Mutex<MemberCache>,
    observed: Mutex<Observed>,
    /// Whether a shutdown was requested.
    is_stopping: AtomicBool,
    /// Notified when a client lists the members.
    pub(crate) listed: Notify,
}

/// Time that a new member needs to sync the member list.
const JOIN_SYNC_TIME: Duration = Duration::from_secs(2);

impl Agent {
    pub(crate) fn new(
        gossip: Gossip,
        cluster: String,
        socket: PathBuf,
        transport: Option<api_types::Transport>,
        leases: Leases,
    ) -> Arc<Self> {
        // Handlers may run in another directory.
        let socket = std::path::absolute(&socket).unwrap_or(socket);
        let tags = Mutex::new(OwnTags::new(gossip.local().tags().collect()));
        Arc::new(Self {
            gossip,
            cluster,
            socket,
            data_dir: OnceLock::new(),
            http: OnceLock::new(),
            transport: Mutex::new(transport),
            started: Instant::now(),
            events: Events::new(),
            leases,
            reloads: ReloadRequests::default(),
            streams: Arc::new(Semaphore::new(MAX_STREAMS)),
            measuring: tokio::sync::Mutex::default(),
            tags,
            tags_file: Mutex::default(),
            keyring: Mutex::default(),
            cache: Mutex::default(),
            observed: Mutex::default(),
            is_stopping: AtomicBool::new(false),
            listed: Notify::new(),
        })
    }

    /// Leaves the cluster, which stops the agent. Leaving releases all leases, so their clients must stop first.
    pub(crate) fn leave(self: &Arc<Self>) -> Pending<()> {
        self.is_stopping.store(true, Ordering::Relaxed);
        self.leases.close();
        let agent = Arc::clone(self);
        tokio::spawn(async move {
            agent.leases.drained().await;
            agent.gossip.leave().await;
        });
        self.gossip.stopped()
    }

    /// Returns whether a shutdown was requested, as opposed to caused by an error.
    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    /// Returns why the agent is not ready, or `None` if it is.
    pub(crate) fn why_not_ready(&self) -> Option<String> {
        if self.is_stopping() {
            return Some("the agent is leaving the cluster".to_owned());
        }
        let cause = self.gossip.why_not_ready()?;
        if cause != NotReadyCause::Vote {
            return Some(cause.to_string());
        }
        let seats = self.gossip.read(gossip_core::lease::Leases::seats);
        let mut others = seats.iter().filter(|(member, _)| *member != self.gossip.id());
        let has_conflict =
            self.leases.seat.is_some_and(|own| others.any(|(_, seat)| own.conflicts_with(*seat)));
        let reason = if has_conflict {
            "the agent does not vote: its seat conflicts with that of another member"
        } else {
            "the agent does not vote yet: that takes one lease-duration"
        };
        Some(reason.to_owned())
    }

    /// Changes the node's tags atomically.
    pub(crate) fn change_tags<'a>(
        &self,
        removed: impl IntoIterator<Item = &'a String>,
        set: impl IntoIterator<Item = (&'a String, &'a String)>,
    ) -> Result<(), CommandError> {
        let mut tags = self.own_tags().all.clone();
        for key in removed {
            tags.remove(key);
        }
        for (key, value) in set {
            tags.insert(key, value);
        }
        // Withheld tags count, so that they fit when they return.
        let (limit, is_stopped) =
            self.gossip.read(|node| (node.config().max_meta(), node.is_stopped()));
        if tags.to_meta().len() > limit {
            return Err(CommandError::TooLarge { limit });
        }
        if is_stopped {
            return Err(CommandError::Stopped);
        }
        self.update_tags(|own| own.all = tags);
        Ok(())
    }

    /// Saves the unsaved tag changes, if the agent has a tags file. It blocks until the disk has them.
    pub(crate) fn save_tags(&self) -> Result<(), String> {
        let file = self.tags_file();
        // They are read under the file's lock, so that the last save has the last change.
        let mut own = self.own_tags();
        let changes = own.changes.clone();
        let unsaved = std::mem::take(&mut own.unsaved);
        drop(own);
        let Some(path) = file.as_ref().filter(|_| !unsaved.is_empty()) else { return Ok(()) };
        let result = changes.save(path, &unsaved).map_err(|error| {
            let file = path.display();
            format!("the tags have changed, but cannot be saved to {file}: {error}; run `gossip reload` to try again")
        });
        if result.is_err() {
            self.own_tags().unsaved.extend(unsaved);
        }
        self.observed().unsaved_tags = result.clone().err();
        result
    }

    pub(crate) fn tags_file(&self) -> MutexGuard<'_, Option<PathBuf>> {
        lock(&self.tags_file)
    }

    /// Records the node's keyring, and saves it if the agent has a data directory. It blocks until the disk has it.
    ///
    /// A failure is also logged, and listed as a problem.
    pub(crate) fn save_keyring(&self) -> Result<(), String> {
        let result = self.keyring().save(self.gossip.seal());
        let failure = result.clone().err();
        let known = std::mem::replace(&mut self.observed().unsaved_keyring, failure.clone());
        if let Some(text) = failure.filter(|text| Some(text) != known.as_ref()) {
            tracing::warn!(target: LOG_TARGET, "{text}");
        }
        result
    }

    pub(crate) fn keyring(&self) -> MutexGuard<'_, Keyring> {
        lock(&self.keyring)
    }

    /// Changes the agent's tags or their checks, and notifies the members if that changes what they should see.
    pub(crate) fn update_tags<T>(&self, change: impl FnOnce(&mut OwnTags) -> T) -> T {
        let mut tags = self.own_tags();
        let before: Tags = tags.advertised().collect();
        let result = change(&mut tags);
        let after: Tags = tags.advertised().collect();
        drop(tags);
        // Only a node that has stopped refuses tags that fit.
        if before != after && self.gossip.set_meta(&after.to_meta()).is_ok() {
            let own = self.gossip.local();
            let text = update::describe_tags(&name_of(&own), &before, &after);
            self.events
                .publish(api_types::Event { text, ..self.member_event("member-updated", &own) });
        }
        result
    }

    /// Returns the tags of a member. This node's own record lags while it is cut off and announces no changes.
    pub(crate) fn tags_of<T: FromIterator<(String, String)>>(&self, member: &Member) -> T {
        let owned = |(key, value): (&str, &str)| (key.into(), value.into());
        if member.id() == self.gossip.id() {
            self.own_tags().advertised().map(owned).collect()
        } else {
            member.tags().map(owned).collect()
        }
    }

    /// Returns whether [`tags_of`](Self::tags_of) has a tag, with this value if one is given. It copies nothing,
    /// because filters run for all members under the node's lock.
    pub(crate) fn has_tag(&self, member: &Member, key: &str, value: Option<&str>) -> bool {
        let matches = |tag: (&str, &str)| tag.0 == key && value.is_none_or(|value| tag.1 == value);
        if member.id() == self.gossip.id() {
            self.own_tags().advertised().any(matches)
        } else {
            member.tags().any(matches)
        }
    }

    pub(crate) fn own_tags(&self) -> MutexGuard<'_, OwnTags> {
        lock(&self.tags)
    }

    /// Returns all known members: this node first, then by name.
    pub(crate) fn members(&self) -> Vec<Member> {
        self.listed.notify_one();
        let mut members = self.gossip.members();
        let own = self.gossip.id();
        members.sort_by_cached_key(|member| (member.id() != own, name_of(member), member.id()));
        members
    }

    /// Describes a member for the API.
    pub(crate) fn describe(&self, member: &Member) -> api_types::Member {
        let id = member.id();
        let status = member.status();
        // The cluster knows when a member departed, even if that was before this agent started.
        let departed = (!status.is_live()).then(|| self.gossip.read(|node| node.absence(&id)));
        let cache = self.cache();
        let cached = cache.get(&id);
        let since = cached
            .filter(|cached| cached.member.status() == status)
            .map(|cached| cached.since.elapsed());
        api_types::Member {
            id: id.to_string(),
            name: name_of(member),
            address: member.address().to_string(),
            status: status.to_string(),
            tags: self.tags_of(member),
            epoch: member.epoch().get(),
            is_self: id == self.gossip.id(),
            since_s: departed.flatten().or(since).unwrap_or_default().as_secs_f64(),
            rtt_ms: cached.and_then(|cached| cached.rtt).map(millis),
        }
    }

    /// Returns a member's name, even if the member was recently forgotten.
    pub(crate) fn name(&self, id: &NodeId) -> String {
        self.cache().name(id).unwrap_or_else(|| format!("{id:.8}"))
    }

    /// Replaces the first occurrence of a member's id with its name. Its tags follow, and may hold ids as well.
    fn with_name(&self, text: String, id: &NodeId) -> String {
        text.replacen(&format!("{id:.8}"), &self.name(id), 1)
    }

    /// Formats an error, replacing the id of the blocking member with its name.
    pub(crate) fn describe_seal_error(&self, error: SealError) -> String {
        match error {
            SealError::LastCommonKey { first, .. }
            | SealError::NotAccepted { first, .. }
            | SealError::NotSealing { first, .. } => self.with_name(error.to_string(), &first),
            _ => error.to_string(),
        }
    }

    /// Caches a member's current state, and returns an event that describes it.
    fn member_event(&self, kind: &str, member: &Member) -> api_types::Event {
        let before = self.last_seen(&member.id());
        self.update_cache(member);
        let text = match before {
            Some(before) if kind == "member-updated" => update::describe(&before, member, false),
            _ => self.with_name(member.to_string(), &member.id()),
        };
        api_types::Event { member: Some(self.describe(member)), ..event(kind, text) }
    }

    /// Caches a member's current state. Warns if another live member has the same name, which makes that name
    /// ambiguous.
    fn update_cache(&self, member: &Member) {
        let Some(other) = self.cache().update(member) else { return };
        // A member with the same address is a replacement, not a duplicate.
        if other.address() != member.address() {
            let text = format!(
                "two live members are named {}: refer to them by id, {:.8} and {:.8}",
                name_of(member),
                other.id(),
                member.id()
            );
            tracing::warn!(target: LOG_TARGET, "{text}");
            self.events.publish(event("warning", text));
        }
    }

    /// Returns a member as the agent last saw it.
    fn last_seen(&self, id: &NodeId) -> Option<Member> {
        self.cache().get(id).map(|cached| cached.member.clone())
    }

    /// Forgets a member, and returns what the agent knew of it.
    fn forget(&self, id: &NodeId) -> Option<api_types::Member> {
        let last = self.describe(&self.last_seen(id)?);
        self.cache().forget(id);
        Some(last)
    }

    /// Returns for how long the agent has known a member in the state with this fingerprint, if it does.
    pub(crate) fn age(&self, id: &NodeId, state: u64) -> Option<Duration> {
        let cache = self.cache();
        let cached = cache.get(id)?;
        (fingerprint(&cached.member) == state).then(|| cached.changed.elapsed())
    }

    /// Returns whether the agent had known a member for more than [`JOIN_SYNC_TIME`] at `at`.
    pub(crate) fn knew_at(&self, id: &NodeId, at: Instant) -> bool {
        self.cache().get(id).is_some_and(|cached| cached.first_seen + JOIN_SYNC_TIME < at)
    }

    pub(crate) fn record_rtt(&self, id: &NodeId, rtt: Duration) {
        self.cache().record_rtt(id, rtt);
    }

    /// Returns the description of the transport, if the node uses streams.
    pub(crate) fn transport(&self) -> MutexGuard<'_, Option<api_types::Transport>> {
        lock(&self.transport)
    }

    /// Returns the members whose clocks differ from the local clock.
    pub(crate) fn clocks(&self) -> Vec<api_types::Clock> {
        let differences: Vec<_> = self.gossip.read(|node| node.clock_differences().collect());
        let clock = |(id, ahead)| api_types::Clock {
            name: self.name(&id),
            ahead_s: ahead as f64 / 1_000.0,
        };
        differences.into_iter().map(clock).collect()
    }

    pub(crate) fn observed(&self) -> MutexGuard<'_, Observed> {
        lock(&self.observed)
    }

    fn cache(&self) -> MutexGuard<'_, MemberCache> {
        lock(&self.cache)
    }
}

/// Returns a member's `name` tag, or its short id.
pub(crate) fn name_of(member: &Member) -> String {
    member.tag("name").map_or_else(|| format!("{:.8}", member.id()), Into::into)
}

/// Converts a duration to milliseconds, rounded to the microsecond.
pub(crate) fn millis(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e6).round() / 1e3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn forgotten_member_keeps_its_name() {
        let builder = gossip_tokio::bind("127.0.0.1:0").cluster("test").tags([("name", "anna")]);
        let agent = Agent::new(
            builder.start().await.unwrap(),
            "test".into(),
            PathBuf::new(),
            None,
            Leases::default(),
        );
        let id = agent.gossip.id();
        agent.update_cache(&agent.gossip.local());
        assert_eq!(agent.forget(&id).unwrap().name, "anna");
        assert_eq!((agent.name(&id).as_str(), agent.forget(&id)), ("anna", None));
        assert_eq!(agent.name(&NodeId::from_u128(1 << 96)), "00000001");
    }
}
