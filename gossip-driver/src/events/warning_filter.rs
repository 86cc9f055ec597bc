//! The filter of warnings: no retry and no flood repeats one.

use std::collections::VecDeque;
use std::mem::{Discriminant, discriminant};
use std::net::SocketAddr;
use std::time::Duration;

use gossip_core::{Instant, JoinError, NodeId, Reject};

use crate::Warning;

/// Number of seeds, of names and of sources about which a node warns at a time.
const MAX_KNOWN: usize = 64;

/// Time for which a node gives no second warning about a source of foreign datagrams.
const FOREIGN: Duration = Duration::from_secs(3_600);

/// Time without an accusation after which the next one is news.
const QUIET: Duration = Duration::from_secs(60);

/// Lets a warning pass once. It knows those that were given.
#[derive(Debug, Default)]
pub(crate) struct WarningFilter {
    seeds: Recent<SocketAddr, JoinError>,
    names: Recent<String, String>,
    /// The hubs that have had no room for a member of a swarm, and whether it has warned of that.
    full: Recent<SocketAddr, ()>,
    has_warned_of_room: bool,
    /// The sources of foreign datagrams with the kind of the reason, and the time of the warning.
    foreign: Recent<(SocketAddr, Discriminant<Reject>), Instant>,
    /// The time of the last accusation, and whether others held this node dead.
    accused: Option<(Instant, bool)>,
}

impl WarningFilter {
    /// Returns the warning about a join without an admission, as far as it brings news.
    pub(crate) fn join_failed(
        &mut self,
        outcomes: &[(SocketAddr, Result<NodeId, JoinError>)],
    ) -> Option<Warning> {
        let errors = outcomes.iter().map(|&(seed, result)| Some((seed, result.err()?)));
        let mut seeds: Vec<_> = errors.collect::<Option<_>>()?;
        seeds.retain(|&(seed, error)| self.seeds.note(seed, error));
        (!seeds.is_empty()).then_some(Warning::NoSeed { seeds })
    }

    /// Notes that the node knows another live member.
    pub(crate) fn has_peers(&mut self) {
        self.seeds.0.clear();
        self.full.0.clear();
        self.has_warned_of_room = false;
    }

    /// Notes that a hub has no room.
    pub(crate) fn refused_by(&mut self, hub: SocketAddr) {
        self.full.note(hub, ());
    }

    /// Returns the warning of a member of a swarm that has found no peer through its seeds, if it is news.
    pub(crate) fn alone(&mut self, seeds: &[SocketAddr]) -> Option<Warning> {
        if self.full.0.is_empty() {
            let silent = seeds.iter().map(|seed| (*seed, Err(JoinError::NoAnswer)));
            return self.join_failed(&silent.collect::<Vec<_>>());
        }
        let hubs = self.full.0.iter().map(|(hub, ())| *hub).collect();
        (!std::mem::replace(&mut self.has_warned_of_room, true)).then_some(Warning::NoRoom { hubs })
    }

    /// Returns the warning about a name that does not resolve, if it is news.
    pub(crate) fn unresolved(&mut self, seed: &str, reason: String) -> Option<Warning> {
        let is_news = self.names.note(seed.to_owned(), reason.clone());
        is_news.then(|| Warning::Unresolved { seed: seed.to_owned(), reason })
    }

    /// Notes that a name resolves.
    pub(crate) fn resolved(&mut self, seed: &str) {
        self.names.0.retain(|(name, _)| name != seed);
    }

    /// Returns the warning about a datagram that was refused, if it is foreign and its source is new
    /// with this reason.
    pub(crate) fn refused(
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
        let foreign = &mut self.foreign.0;
        foreign.retain(|(_, at)| now.saturating_duration_since(*at) < FOREIGN);
        let source = (from, discriminant(&reject));
        let is_known = foreign.iter().any(|(known, _)| *known == source);
        (!is_known && self.foreign.note(source, now)).then_some(warning)
    }

    /// Notes that others hold this node suspect or dead. Returns whether this is news.
    pub(crate) fn accused(&mut self, now: Instant, dead: bool) -> bool {
        let recent = self.accused.filter(|(at, _)| now.saturating_duration_since(*at) < QUIET);
        let gravest = recent.map(|(_, was_dead)| was_dead);
        self.accused = Some((now, dead || gravest == Some(true)));
        gravest < Some(dead)
    }
}

/// The last values, by key. A full table takes no further key.
#[derive(Debug)]
struct Recent<K, V>(VecDeque<(K, V)>);

impl<K, V> Default for Recent<K, V> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<K: PartialEq, V: PartialEq> Recent<K, V> {
    /// Notes the value of a key. Returns whether it is news.
    fn note(&mut self, key: K, value: V) -> bool {
        if let Some((_, known)) = self.0.iter_mut().find(|(known, _)| *known == key) {
            let is_news = *known != value;
            *known = value;
            return is_news;
        }
        let has_room = self.0.len() < MAX_KNOWN;
        if has_room {
            self.0.push_back((key, value));
        }
        has_room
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
    fn silent_seed_is_reported_until_outcome_changes() {
        let mut filter = WarningFilter::default();
        let (silent, foreign) = (Err(JoinError::NoAnswer), Err(JoinError::OtherCluster));
        let both = [(address(1), silent), (address(2), silent)];
        let seeds = vec![(address(1), JoinError::NoAnswer), (address(2), JoinError::NoAnswer)];
        let warning = filter.join_failed(&both).unwrap();
        let text = "no seed admits this node: 10.0.0.1:1, no answer in time; \
                    10.0.0.1:2, no answer in time";
        assert_eq!((warning.to_string(), warning), (text.to_owned(), Warning::NoSeed { seeds }));
        assert_eq!(filter.join_failed(&both), None);
        let admitted = [(address(3), silent), (address(4), Ok(NodeId::from_u128(1)))];
        assert_eq!(filter.join_failed(&admitted), None);
        let changed = [(address(1), silent), (address(2), foreign)];
        let seeds = vec![(address(2), JoinError::OtherCluster)];
        assert_eq!(filter.join_failed(&changed), Some(Warning::NoSeed { seeds }));
        filter.has_peers();
        assert!(filter.join_failed(&both).is_some());
        assert_eq!(filter.join_failed(&[]), None);
    }

    #[test]
    fn name_is_reported_until_reason_changes() {
        let mut filter = WarningFilter::default();
        let news = |warning: Option<Warning>| warning.is_some();
        assert!(news(filter.unresolved("a:1", "unknown".into())));
        assert!(!news(filter.unresolved("a:1", "unknown".into())));
        assert!(news(filter.unresolved("a:1", "no server".into())));
        filter.resolved("a:1");
        assert!(news(filter.unresolved("a:1", "no server".into())));
    }

    #[test]
    fn foreign_sources_are_told_once_an_hour() {
        let mut filter = WarningFilter::default();
        let cluster = Warning::OtherCluster { from: address(1) };
        assert_eq!(filter.refused(at(0), address(1), Reject::Cluster), Some(cluster.clone()));
        assert_eq!(filter.refused(at(1), address(1), Reject::Cluster), None);
        assert!(filter.refused(at(1), address(1), Reject::Version(7)).is_some(), "another reason");
        assert_eq!(filter.refused(at(1), address(2), Reject::Damaged), None);
        let version = Warning::OtherVersion { from: address(2), version: 7 };
        assert_eq!(filter.refused(at(2), address(2), Reject::Version(7)), Some(version));
        let flood =
            (3..60_000).filter_map(|port| filter.refused(at(3), address(port), Reject::Cluster));
        assert_eq!(flood.count(), MAX_KNOWN - 3);
        assert_eq!(filter.foreign.0.len(), MAX_KNOWN);
        assert_eq!(filter.refused(at(3_600), address(1), Reject::Cluster), Some(cluster));
        assert_eq!(filter.refused(at(3_600), address(2), Reject::Cluster), None);
    }

    #[test]
    fn accusation_is_reported_until_it_is_graver() {
        let mut filter = WarningFilter::default();
        let accused = [(0, false), (30, false), (80, true), (90, true), (95, false), (155, false)];
        let news = accused.map(|(seconds, dead)| filter.accused(at(seconds), dead));
        assert_eq!(news, [true, false, true, false, false, true]);
        let relapse = [(300, true), (301, false), (302, true)];
        assert_eq!(
            relapse.map(|(seconds, dead)| filter.accused(at(seconds), dead)),
            [true, false, false]
        );
    }
}
