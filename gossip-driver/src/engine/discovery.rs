//! The thread that searches the LAN for seeds, and passes them to the node.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread, time};

use gossip_core::Instant;

use super::driven::Driven;
use super::{Engine, State};
use crate::seeds::live_peers;
use crate::seeds::mdns::answers::Answers;
use crate::seeds::mdns::{Mdns, MdnsError};
use crate::sockets::route::leaves_host;

/// The pause after a failure, while readiness waits for the first successful search.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The pause between the searches of a lone node that is not ready.
const UNREADY_PAUSE: Duration = Duration::from_secs(2);

/// What each peer adds to that pause, so that unready members together start at most 20 searches per second. All
/// searches within a second share one set of answers.
const PAUSE_PER_PEER: Duration = Duration::from_millis(50);

impl Engine {
    /// Starts the searches, which continue until the node stops.
    pub(crate) fn discover(self: &Arc<Self>, cluster: String) -> io::Result<()> {
        let engine = Arc::clone(self);
        let searcher = Searcher { engine, cluster, mdns: None, kept: Vec::new() };
        let builder = thread::Builder::new().name("gossip-mdns".into());
        // Under the lock, so that no search can end before the node waits for it.
        self.shared.update(|state, _| {
            let discovery = &mut state.seeds.discovery;
            discovery.thread = Some(builder.spawn(move || searcher.run())?);
            discovery.is_searching = true;
            Ok(())
        })
    }
}

/// The state of the thread.
struct Searcher {
    engine: Arc<Engine>,
    cluster: String,
    mdns: Option<Mdns>,
    /// The seeds that outlast a failure: those of the last successful search, until the node is ready.
    kept: Vec<SocketAddr>,
}

/// The result of one round of the thread.
#[derive(Default)]
struct Round {
    has_searched: bool,
    seeds: Vec<SocketAddr>,
    /// An address from the answers, if none of them is usable.
    unusable: Option<SocketAddr>,
    /// A search may have failed on some interfaces, and still have found seeds on others.
    failure: Option<MdnsError>,
}

impl Searcher {
    fn run(mut self) {
        let mut has_failed = false;
        while !self.engine.is_ending() {
            self.engine.shared.update(State::warn_if_alone);
            // Only a search shows that a failure is over.
            let is_due = has_failed || self.engine.shared.view(State::is_search_due);
            let failed = |error| Round { failure: Some(error), ..Round::default() };
            let round = self.round(is_due).unwrap_or_else(failed);
            if self.engine.is_ending() {
                return;
            }
            has_failed = round.failure.is_some();
            let pause = self.engine.shared.command(|state, now| {
                state.finish_round(now, round, &mut self.kept);
                state.search_pause()
            });
            park_unless(pause, || self.engine.is_ending());
        }
    }

    /// Brings the announcement up to date, and searches if that is due.
    fn round(&mut self, is_due: bool) -> Result<Round, MdnsError> {
        let Self { engine, cluster, mdns, .. } = self;
        let id = engine.id();
        // A daemon opens its sockets only at its start.
        let mdns = match mdns.take().filter(|it| it.is_current(id) && it.check().is_ok()) {
            Some(working) => mdns.insert(working),
            None => mdns.insert(Mdns::announce(cluster, id, engine.local_addr())?),
        };
        let failure = mdns.check().and_then(|()| mdns.check_reach()).err();
        if !is_due {
            return Ok(Round { failure, ..Round::default() });
        }
        let pass_on = |answers: &Answers<'_>| {
            engine.shared.command(|state, now| {
                let found = [state.seeds.discovery.found.clone(), state.sample(answers)].concat();
                state.set_discovered(now, found);
            });
        };
        let answers = match mdns.search(|| engine.is_ending(), pass_on) {
            Ok(answers) => answers,
            // The check names the cause, and the search only its effect.
            Err(error) => return Err(failure.unwrap_or(error)),
        };
        let seeds = engine.shared.view(|state| state.sample(&answers));
        Ok(Round { has_searched: true, seeds, unusable: answers.only_unusable(), failure })
    }
}

impl State {
    /// Returns whether no peer responds. An isolated node still lists its silent peers as live.
    fn is_alone(&self) -> bool {
        self.node.live_peer_count() == 0 || self.node.is_isolated()
    }

    /// Decides whether to search in this round.
    ///
    /// A ready node searches only to heal partitions, and all members answer, so they share the searches. The member
    /// with the lowest id takes every round, which bounds the time until a merge. Each of the others takes its share at
    /// random, in case that member does not use mDNS.
    fn is_search_due(&self) -> bool {
        let own = self.node.local().id();
        let members = self.node.live_peer_count() as u64 + 1;
        !self.is_joined
            || self.seeds.discovery.is_searching
            || self.is_alone()
            || self.node.live_members().all(|member| member.id() >= own)
            || RandomState::new().hash_one(()).is_multiple_of(members)
    }

    /// Returns the time until the next round.
    fn search_pause(&self) -> Duration {
        if self.is_joined {
            self.node.config().join.reconnect_interval
        } else if self.seeds.discovery.is_searching {
            RETRY_PAUSE
        } else {
            UNREADY_PAUSE + PAUSE_PER_PEER * self.node.live_peer_count() as u32
        }
    }

    /// Returns some of the nodes that have answered, and are not members.
    fn sample(&self, answers: &Answers<'_>) -> Vec<SocketAddr> {
        let own = self.node.local();
        let addresses = live_peers(&self.node);
        // A member may answer from another address than it advertises. But the peers of an isolated node may have
        // moved, and another node with this node's id is a copy.
        let ids = self.node.live_members().map(|member| member.id());
        let ids = ids.filter(|id| *id != own.id() && !self.node.is_isolated());
        let ids = HashSet::<_>::from_iter(ids);
        answers.sample(|id, address| {
            address == *own.address()
                || addresses.contains(&address)
                || id.is_some_and(|id| ids.contains(&id))
        })
    }

    /// Passes on the seeds and the warning of a round, and updates the seeds that are `kept` for the next one.
    fn finish_round(&mut self, now: Instant, round: Round, kept: &mut Vec<SocketAddr>) {
        let discovery = &mut self.seeds.discovery;
        if round.has_searched && round.failure.is_none() {
            discovery.is_searching = false;
            kept.clone_from(&round.seeds);
        }
        if self.is_joined {
            // The next search may be minutes away, and forged seeds must not stay in use for so long.
            kept.clear();
        }
        self.set_discovered(now, [&kept[..], &round.seeds].concat());
        let unusable = round.unusable.filter(|_| self.is_alone()).map(|address| {
            format!("a node answers with {address}, which is no address of a host on this LAN")
        });
        let reason = round.failure.map(|error| error.to_string()).or(unusable);
        self.warnings.extend(self.warning_filter.on_discovery(reason));
    }

    /// Warns if none of the discovered seeds has become a peer, usually because their encryption keys differ.
    fn warn_if_alone(&mut self, now: Instant) {
        if self.is_alone() && self.is_running() {
            let found = &self.seeds.discovery.found;
            self.warnings.extend(self.warning_filter.on_discovered_silent(now, found));
        }
    }

    /// Replaces the discovered seeds, and contacts the new ones.
    fn set_discovered(&mut self, now: Instant, mut found: Vec<SocketAddr>) {
        found.sort();
        found.dedup();
        // Once there are peers on other hosts, untrusted answers have no say in the advertised address.
        if !found.is_empty() && (self.is_alone() || !self.has_remote_peer()) {
            self.update_address(now, true, &found);
        }
        if found == self.seeds.discovery.found {
            return;
        }
        let known = std::mem::replace(&mut self.seeds.discovery.found, found.clone());
        self.apply_seeds(now, Vec::new());
        found.retain(|seed| !known.contains(seed));
        // A ready core that lists peers would try only one seed per reconnect interval.
        let lists_peers = self.node.live_peer_count() > 0 || self.node.is_isolated();
        if self.is_joined && lists_peers && self.is_running() && !found.is_empty() {
            self.node.join(now, found.iter().copied());
            // It would also retry a silent address from a join indefinitely.
            for seed in found {
                self.node.forget_seed(seed);
            }
        }
    }

    fn has_remote_peer(&self) -> bool {
        live_peers(&self.node).into_iter().any(leaves_host)
    }
}

/// Waits for `duration`, unless it is cancelled. The daemon's channels also park this thread, so they may have consumed
/// the wakeup for a cancellation, or left one of their own.
fn park_unless(duration: Duration, is_cancelled: impl Fn() -> bool) {
    let start = time::Instant::now();
    while !is_cancelled()
        && let Some(left) = duration.checked_sub(start.elapsed())
    {
        thread::park_timeout(left);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cancellation_needs_no_wakeup() {
        let start = time::Instant::now();
        let duration = Duration::from_secs(30);
        park_unless(duration, || true);
        assert!(start.elapsed() < duration);
    }

    #[test]
    fn stale_wakeup_does_not_end_the_wait() {
        let duration = Duration::from_millis(1);
        thread::current().unpark();
        let start = time::Instant::now();
        park_unless(duration, || false);
        assert!(start.elapsed() >= duration);
    }
}
