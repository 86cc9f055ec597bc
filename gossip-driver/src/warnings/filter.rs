//! Deduplicates warnings, so that retries and floods do not repeat them, and remembers which still apply.

use std::collections::VecDeque;
use std::mem::{Discriminant, discriminant};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossip_core::events::JoinError;
use gossip_core::{Instant, KeyLimit, NodeId, Reject};

use crate::warnings::dropped::DropReason;
use crate::{Member, Warning};

/// Maximum number of entries in each of the filter's maps.
const MAX_TRACKED: usize = 64;

/// Time for which a node gives no second warning about a source of foreign datagrams or refused connections.
const FOREIGN_WARNING_INTERVAL: Duration = Duration::from_hours(1);

/// Time without a suspicion of this node after which the next one is logged as a warning again.
const ACCUSATION_WINDOW: Duration = Duration::from_secs(60);

/// Time without a refused write after which its key limit is logged again. A successful write does not end it, since
/// the two alternate in a store that stays at its limit.
const KEY_LIMIT_WINDOW: Duration = Duration::from_secs(60);

/// Minimum time between two warnings about unsent messages, or about dropped data with one reason.
const LOSS_INTERVAL: Duration = Duration::from_secs(60);

/// The side of a connection that this node is on. Each has its own limit, so port scanners hide no warning about a
/// member.
#[derive(Clone, Copy)]
pub(crate) enum Side {
    Dialed,
    Accepted,
}

/// Remembers the warnings that were emitted, and suppresses repeats.
#[derive(Default)]
pub(crate) struct WarningFilter {
    seeds: BoundedMap<SocketAddr, JoinError>,
    names: BoundedMap<String, String>,
    /// The warning about discovery, as long as it applies.
    pub(crate) discovery_failure: Option<Warning>,
    /// The files whose last write failed, with the reason.
    files: BoundedMap<PathBuf, String>,
    /// The hubs that had no free slot for this swarm member, and whether it has warned about that.
    full: BoundedMap<SocketAddr, ()>,
    has_warned_of_full_hubs: bool,
    /// The sources of foreign datagrams with the kind of the reason, and the time of the warning.
    foreign: BoundedMap<(SocketAddr, Discriminant<Reject>), Instant>,
    /// When a refused connection to each host was last reported, by reason.
    refused_dialed: BoundedMap<(IpAddr, String), Instant>,
    /// The same for connections from each host.
    refused_accepted: BoundedMap<(IpAddr, String), Instant>,
    /// The warning that no seed dials this node, until it has a peer.
    not_dialed: Option<Warning>,
    /// When the lack of file descriptors was last reported.
    out_of_files: BoundedMap<(), Instant>,
    /// When an outdated member was last reported.
    outdated: BoundedMap<(), Instant>,
    /// When this node was last suspected, and whether it was marked as dead.
    accused: Option<(Instant, bool)>,
    /// When each key limit last refused a write.
    key_limits: BoundedMap<KeyLimit, Instant>,
    /// The number of unsent messages that were reported, and when the next may be.
    unsent: u64,
    next_unsent_at: Instant,
    /// The number of dropped items by reason, and when each reason was last logged.
    pub(crate) dropped: [u64; DropReason::COUNTERS.len()],
    logged_drops: BoundedMap<DropReason, Instant>,
    /// The last occurrence of each kind of warning whose end the node cannot observe, even if it was suppressed.
    latest: Vec<(Warning, Instant)>,
}

impl WarningFilter {
    /// Returns a warning if a join failed at every seed. It lists only the seeds whose error has changed.
    pub(crate) fn on_join_failed(
        &mut self,
        outcomes: &[(SocketAddr, Result<NodeId, JoinError>)],
    ) -> Option<Warning> {
        let errors = outcomes.iter().map(|&(seed, result)| Some((seed, result.err()?)));
        let mut seeds: Vec<_> = errors.collect::<Option<_>>()?;
        seeds.retain(|&(seed, error)| self.seeds.insert(seed, error));
        (!seeds.is_empty()).then_some(Warning::NoSeed { seeds })
    }

    /// Returns the warning about discovered seeds that have not admitted this node, if it is new. The next search may
    /// find others, so it expires with time, unless a peer comes up first.
    #[cfg(feature = "mdns")]
    pub(crate) fn on_discovered_silent(
        &mut self,
        now: Instant,
        found: &[SocketAddr],
    ) -> Option<Warning> {
        let seeds = Vec::from_iter(found.iter().map(|seed| (*seed, JoinError::NoAnswer)));
        let is_new = self.seeds.insert(seeds.first()?.0, JoinError::NoAnswer);
        let warning = Warning::NoSeed { seeds };
        self.remember(now, warning.clone());
        is_new.then_some(warning)
    }

    /// Records the state of discovery. Returns the warning about a failure, if it is new.
    #[cfg(feature = "mdns")]
    pub(crate) fn on_discovery(&mut self, failure: Option<String>) -> Option<Warning> {
        let warning = failure.map(|reason| Warning::DiscoveryFailed { reason });
        let known = std::mem::replace(&mut self.discovery_failure, warning.clone());
        warning.filter(|warning| known.as_ref() != Some(warning))
    }

    /// Returns whether the last join through a seed got no response.
    pub(crate) fn has_timed_out(&self, seed: &SocketAddr) -> bool {
        self.seeds.0.contains(&(*seed, JoinError::NoAnswer))
    }

    /// Resets the warnings about finding a peer.
    pub(crate) fn on_peer_up(&mut self) {
        self.seeds.0.clear();
        self.full.0.clear();
        self.has_warned_of_full_hubs = false;
        self.not_dialed = None;
        self.latest.retain(|(warning, _)| !matches!(warning, Warning::NoSeed { .. }));
    }

    pub(crate) fn on_hub_full(&mut self, hub: SocketAddr) {
        self.full.insert(hub, ());
    }

    /// Returns the warning for a swarm member that has found no peer, if it is new.
    pub(crate) fn on_no_peers(&mut self, seeds: &[SocketAddr]) -> Option<Warning> {
        if self.full.0.is_empty() {
            let silent = seeds.iter().map(|seed| (*seed, Err(JoinError::NoAnswer)));
            return self.on_join_failed(&silent.collect::<Vec<_>>());
        }
        let hubs = self.full.0.iter().map(|(hub, ())| *hub).collect();
        (!std::mem::replace(&mut self.has_warned_of_full_hubs, true))
            .then_some(Warning::NoRoom { hubs })
    }

    /// Returns the warning about a name that does not resolve, if it is new.
    pub(crate) fn on_unresolved(&mut self, seed: &str, reason: String) -> Option<Warning> {
        let is_new = self.names.insert(seed.to_owned(), reason.clone());
        is_new.then(|| Warning::Unresolved { seed: seed.to_owned(), reason })
    }

    /// Records that a name resolves.
    pub(crate) fn on_resolved(&mut self, seed: &str) {
        self.names.0.retain(|(name, _)| name != seed);
    }

    /// Records the outcome of writing a file. Returns the warning about a failure, if it is new.
    pub(crate) fn on_file_write(
        &mut self,
        path: &Path,
        failure: Option<String>,
    ) -> Option<Warning> {
        let Some(reason) = failure else {
            self.files.0.retain(|(failed, _)| failed != path);
            return None;
        };
        let is_new = self.files.insert(path.to_owned(), reason.clone());
        is_new.then(|| Warning::FileNotWritten { path: path.to_owned(), reason })
    }

    /// Iterates over the files whose last write failed, with the reason.
    pub(crate) fn write_failures(&self) -> impl Iterator<Item = &(PathBuf, String)> {
        self.files.0.iter()
    }

    /// Returns the warning about a datagram that was refused, if it is foreign and its source is new
    /// with this reason.
    pub(crate) fn on_rejected(
        &mut self,
        now: Instant,
        from: SocketAddr,
        reject: Reject,
    ) -> Option<Warning> {
        let warning = match reject {
            Reject::Cluster => Warning::OtherCluster { from },
            Reject::Version(version) => Warning::OtherVersion { from, version },
            reason @ (Reject::Unsealed | Reject::UnknownKey(_) | Reject::Forged(_)) => {
                Warning::Unreadable { from, reason }
            }
            _ => return None,
        };
        self.remember(now, warning.clone());
        self.foreign.start_interval(now, (from, discriminant(&reject))).then_some(warning)
    }

    /// Returns the warning about a refused connection, if its host is new with this reason. Each connection has another
    /// port, and the numbers in a reason may be times or lengths, so neither counts.
    pub(crate) fn on_connection_refused(
        &mut self,
        now: Instant,
        side: Side,
        peer: SocketAddr,
        reason: String,
    ) -> Option<Warning> {
        let source = (peer.ip(), reason.replace(char::is_numeric, ""));
        let warning = Warning::ConnectionRefused { peer, reason };
        self.remember(now, warning.clone());
        let refused = match side {
            Side::Dialed => &mut self.refused_dialed,
            Side::Accepted => &mut self.refused_accepted,
        };
        refused.start_interval(now, source).then_some(warning)
    }

    /// Returns the warning about a seed that answers requests but opens no stream, once until the node has a peer.
    pub(crate) fn on_not_dialed(
        &mut self,
        seed: SocketAddr,
        advertised: SocketAddr,
    ) -> Option<Warning> {
        let warning = Warning::NotDialed { seed, advertised };
        self.not_dialed.replace(warning.clone()).is_none().then_some(warning)
    }

    /// Records that the process is out of file descriptors. Returns whether that is new.
    pub(crate) fn on_out_of_files(&mut self, now: Instant) -> bool {
        self.remember(now, Warning::TooManyOpenFiles);
        self.out_of_files.start_interval(now, ())
    }

    /// Returns the warning about a member that has changed, if it is outdated and none was reported recently.
    pub(crate) fn on_member(&mut self, now: Instant, member: &Member) -> Option<Warning> {
        Warning::of_member(member).filter(|_| self.outdated.start_interval(now, ()))
    }

    /// Returns the warning about unsent messages, if their `total` has grown. A stopped node cannot defer it.
    pub(crate) fn on_unsent(
        &mut self,
        now: Instant,
        total: u64,
        is_stopped: bool,
    ) -> Option<Warning> {
        if total == self.unsent {
            return None;
        }
        let warning = Warning::MessagesUnsent { count: total - self.unsent };
        self.remember(now, warning.clone());
        if now < self.next_unsent_at && !is_stopped {
            return None;
        }
        self.next_unsent_at = now + LOSS_INTERVAL;
        self.unsent = total;
        Some(warning)
    }

    /// Counts dropped items, if there are any. Returns whether to log a warning.
    pub(crate) fn on_dropped(&mut self, now: Instant, reason: DropReason, count: u64) -> bool {
        if count == 0 {
            return false;
        }
        self.dropped[reason as usize] += count;
        self.remember(now, Warning::Dropped(reason));
        !self.logged_drops.has_recent(now, &reason, LOSS_INTERVAL)
            && self.logged_drops.insert(reason, now)
    }

    /// Records that a limit has refused a write. Returns whether that is new.
    pub(crate) fn on_key_limit(&mut self, now: Instant, limit: KeyLimit) -> bool {
        let is_new = !self.key_limits.has_recent(now, &limit, KEY_LIMIT_WINDOW);
        self.key_limits.insert(limit, now);
        is_new
    }

    /// Records that peers have marked this node as suspect or dead. Returns whether that is new or more severe.
    pub(crate) fn on_accused(&mut self, now: Instant, dead: bool) -> bool {
        match &mut self.accused {
            Some((at, was_dead)) if now.saturating_duration_since(*at) < ACCUSATION_WINDOW => {
                let is_more_severe = dead && !*was_dead;
                *at = now;
                *was_dead |= dead;
                is_more_severe
            }
            _ => {
                self.accused = Some((now, dead));
                true
            }
        }
    }

    fn remember(&mut self, now: Instant, warning: Warning) {
        self.latest.retain(|(known, _)| match known {
            // Each reason has its own remedy.
            Warning::Dropped(_) => *known != warning,
            _ => discriminant(known) != discriminant(&warning),
        });
        self.latest.push((warning, now));
    }

    /// Returns the warnings without an observable end that have occurred within the last `period`.
    pub(crate) fn recent(&self, now: Instant, period: Duration) -> Vec<Warning> {
        let recent = self.latest.iter().filter(|(_, at)| now < *at + period);
        recent.map(|(warning, _)| warning.clone()).collect()
    }

    /// Returns why a node without a peer cannot join through these seeds.
    pub(crate) fn join_failures(&self, wanted: &[SocketAddr]) -> Vec<Warning> {
        let mut seeds = Vec::from(self.seeds.0.clone());
        seeds.retain(|(seed, _)| wanted.contains(seed));
        let no_seed = (!seeds.is_empty()).then_some(Warning::NoSeed { seeds });
        no_seed.into_iter().chain(self.not_dialed.clone()).collect()
    }

    /// Returns the warning about a seed, if its last lookup has failed.
    pub(crate) fn lookup_failure(&self, name: &str) -> Option<Warning> {
        let (seed, reason) = self.names.0.iter().find(|(seed, _)| seed == name)?.clone();
        Some(Warning::Unresolved { seed, reason })
    }
}

/// The latest value for each key. A full map accepts no new keys.
struct BoundedMap<K, V>(VecDeque<(K, V)>);

impl<K, V> Default for BoundedMap<K, V> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<K: PartialEq, V: PartialEq> BoundedMap<K, V> {
    /// Sets a key's value. Returns whether the map has changed.
    fn insert(&mut self, key: K, value: V) -> bool {
        if let Some((_, known)) = self.0.iter_mut().find(|(known, _)| *known == key) {
            let is_new = *known != value;
            *known = value;
            return is_new;
        }
        let has_room = self.0.len() < MAX_TRACKED;
        if has_room {
            self.0.push_back((key, value));
        }
        has_room
    }
}

impl<K: PartialEq> BoundedMap<K, Instant> {
    /// Drops the entries that are older than `window`, and returns whether `key` remains.
    fn has_recent(&mut self, now: Instant, key: &K, window: Duration) -> bool {
        self.0.retain(|(_, at)| now.saturating_duration_since(*at) < window);
        self.0.iter().any(|(known, _)| known == key)
    }

    /// Starts a [`FOREIGN_WARNING_INTERVAL`] for `key`. Returns `false` if one is running or the map is full.
    fn start_interval(&mut self, now: Instant, key: K) -> bool {
        !self.has_recent(now, &key, FOREIGN_WARNING_INTERVAL) && self.insert(key, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, 1], port))
    }

    fn at(seconds: u64) -> Instant {
        Instant::ORIGIN + Duration::from_secs(seconds)
    }

    #[test]
    fn refused_connection_warns_once_and_scanners_hide_no_member() {
        let mut filter = WarningFilter::default();
        let mut warns = |side, host, port, reason: &str| {
            let peer = SocketAddr::from(([10, 0, 0, host], port));
            filter.on_connection_refused(Instant::ORIGIN, side, peer, reason.to_owned()).is_some()
        };
        assert!(
            warns(Side::Accepted, 0, 1, "expired 9 s ago")
                && !warns(Side::Accepted, 0, 2, "expired 10 s ago")
        );
        assert!(warns(Side::Accepted, 0, 3, "wrong name"));
        assert_eq!(
            (1..=255).filter(|host| warns(Side::Accepted, *host, 1, "no TLS")).count(),
            MAX_TRACKED - 2
        );
        assert!(warns(Side::Dialed, 0, 1, "expired"));
    }

    #[test]
    fn silent_seed_is_reported_until_outcome_changes() {
        let mut filter = WarningFilter::default();
        let (silent, foreign) = (Err(JoinError::NoAnswer), Err(JoinError::OtherCluster));
        let both = [(address(1), silent), (address(2), silent)];
        let seeds = vec![(address(1), JoinError::NoAnswer), (address(2), JoinError::NoAnswer)];
        let warning = filter.on_join_failed(&both).unwrap();
        let text = "cannot join through these seeds: 10.0.0.1:1 (no answer in time); \
                    10.0.0.1:2 (no answer in time)";
        assert_eq!((warning.to_string(), warning), (text.to_owned(), Warning::NoSeed { seeds }));
        assert_eq!(filter.on_join_failed(&both), None);
        let admitted = [(address(3), silent), (address(4), Ok(NodeId::from_u128(1)))];
        assert_eq!(filter.on_join_failed(&admitted), None);
        let changed = [(address(1), silent), (address(2), foreign)];
        let seeds = vec![(address(2), JoinError::OtherCluster)];
        assert_eq!(filter.on_join_failed(&changed), Some(Warning::NoSeed { seeds }));
        filter.on_peer_up();
        assert!(filter.on_join_failed(&both).is_some());
        assert_eq!(filter.on_join_failed(&[]), None);
    }

    #[cfg(feature = "mdns")]
    #[test]
    fn silent_discovered_seed_is_listed_until_a_peer_is_up() {
        let mut filter = WarningFilter::default();
        let period = Duration::from_secs(30);
        let warning = filter.on_discovered_silent(at(0), &[address(1)]).unwrap();
        assert_eq!(filter.recent(at(1), period), [warning]);
        filter.on_peer_up();
        assert_eq!(filter.recent(at(1), period), []);
    }

    #[test]
    fn name_is_reported_until_reason_changes() {
        let mut filter = WarningFilter::default();
        let is_new = |warning: Option<Warning>| warning.is_some();
        assert!(is_new(filter.on_unresolved("a:1", "unknown".into())));
        assert!(!is_new(filter.on_unresolved("a:1", "unknown".into())));
        assert!(is_new(filter.on_unresolved("a:1", "no server".into())));
        filter.on_resolved("a:1");
        assert!(is_new(filter.on_unresolved("a:1", "no server".into())));
    }

    #[test]
    fn file_is_reported_until_reason_changes_or_write_succeeds() {
        let mut filter = WarningFilter::default();
        let writes = [
            ("keys", Some("full"), true),
            ("keys", Some("full"), false),
            ("snapshot", Some("full"), true),
            ("snapshot", None, false),
            ("keys", Some("full"), false),
            ("keys", Some("read-only"), true),
            ("keys", None, false),
            ("keys", Some("read-only"), true),
        ];
        for (step, (path, failure, is_new)) in writes.into_iter().enumerate() {
            let warning = filter.on_file_write(path.as_ref(), failure.map(str::to_owned));
            assert_eq!(warning.is_some(), is_new, "step {step}");
        }
    }

    #[test]
    fn foreign_sources_are_reported_once_an_hour() {
        let mut filter = WarningFilter::default();
        let cluster = Warning::OtherCluster { from: address(1) };
        assert_eq!(filter.on_rejected(at(0), address(1), Reject::Cluster), Some(cluster.clone()));
        assert_eq!(filter.on_rejected(at(1), address(1), Reject::Cluster), None);
        assert!(
            filter.on_rejected(at(1), address(1), Reject::Version(7)).is_some(),
            "another reason"
        );
        assert_eq!(filter.on_rejected(at(1), address(2), Reject::Damaged), None);
        let version = Warning::OtherVersion { from: address(2), version: 7 };
        assert_eq!(filter.on_rejected(at(2), address(2), Reject::Version(7)), Some(version));
        let flood = (3..60_000)
            .filter_map(|port| filter.on_rejected(at(3), address(port), Reject::Cluster));
        assert_eq!(flood.count(), MAX_TRACKED - 3);
        assert_eq!(filter.foreign.0.len(), MAX_TRACKED);
        assert_eq!(filter.on_rejected(at(3_600), address(1), Reject::Cluster), Some(cluster));
        assert_eq!(filter.on_rejected(at(3_600), address(2), Reject::Cluster), None);
    }

    #[test]
    fn unsent_messages_are_reported_once_a_minute_and_on_stopping() {
        let mut filter = WarningFilter::default();
        let unsent = |count| Some(Warning::MessagesUnsent { count });
        assert_eq!(filter.on_unsent(at(0), 2, false), unsent(2));
        assert_eq!(filter.on_unsent(at(59), 5, false), None);
        assert_eq!(filter.on_unsent(at(60), 5, false), unsent(3));
        assert_eq!(filter.on_unsent(at(61), 6, true), unsent(1));
        assert_eq!(filter.on_unsent(at(200), 6, true), None);
    }

    #[test]
    fn every_drop_counts_and_each_reason_is_logged_once_a_minute() {
        let mut filter = WarningFilter::default();
        let steps = [
            (0, DropReason::Gap, 0, false),
            (1, DropReason::SlowSubscriber, 2, true),
            (2, DropReason::SlowEventReader, 1, true),
            (60, DropReason::SlowSubscriber, 3, false),
            (61, DropReason::SlowSubscriber, 1, true),
            (62, DropReason::SlowResponder, 4, true),
        ];
        for (second, reason, count, is_logged) in steps {
            assert_eq!(filter.on_dropped(at(second), reason, count), is_logged, "at {second} s");
        }
        assert_eq!(filter.dropped, [6, 0, 4, 1]);
        let period = Duration::from_secs(30);
        let last = [DropReason::SlowSubscriber, DropReason::SlowResponder].map(Warning::Dropped);
        assert_eq!(filter.recent(at(90), period), last);
        assert_eq!(filter.recent(at(91), period), last[1..]);
        assert_eq!(filter.recent(at(92), period), []);
    }

    #[test]
    fn suspicion_is_reported_again_only_if_more_severe() {
        let mut filter = WarningFilter::default();
        let accused = [(0, false), (30, false), (80, true), (90, true), (95, false), (155, false)];
        let is_new = accused.map(|(seconds, dead)| filter.on_accused(at(seconds), dead));
        assert_eq!(is_new, [true, false, true, false, false, true]);
        let relapse = [(300, true), (301, false), (302, true)];
        assert_eq!(
            relapse.map(|(seconds, dead)| filter.on_accused(at(seconds), dead)),
            [true, false, false]
        );
    }
}
