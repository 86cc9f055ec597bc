//! The thread that searches the LAN for seeds, and passes them to the node.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, thread};

use gossip_core::NodeId;

use super::Engine;
use super::driven::Driven;
use crate::seeds::mdns::Mdns;
use crate::seeds::without_members;

/// Shortest backoff before a failed daemon is replaced.
const MIN_BACKOFF: Duration = Duration::from_secs(2);

/// Longest backoff before a failed daemon is replaced.
const MAX_BACKOFF: Duration = Duration::from_secs(32);

impl Engine {
    /// Starts the searches, which continue until the node stops.
    pub(crate) fn discover(self: &Arc<Self>, cluster: String) -> io::Result<()> {
        let engine = Arc::clone(self);
        let builder = thread::Builder::new().name("gossip-mdns".into());
        // Under the lock, so that no step can end before it is counted.
        self.shared.update(|state, _| {
            let discovery = &mut state.seeds.discovery;
            discovery.thread = Some(builder.spawn(move || engine.supervise_mdns(&cluster))?);
            discovery.steps_left = 3;
            Ok(())
        })
    }

    /// Replaces the daemon after each failure, such as an interface that is not up yet.
    fn supervise_mdns(&self, cluster: &str) {
        let mut last_error = None;
        let mut backoff = Duration::ZERO;
        while !self.is_ending()
            && let start = Instant::now()
            && let Err(error) = self.run_mdns(cluster)
        {
            if last_error.as_ref() != Some(&error) {
                tracing::warn!(node = %self.id(), "mDNS discovery is interrupted: {error}");
            }
            last_error = Some(error);
            // A failure ends a step at once, so that the backoff neither delays readiness nor keeps forged seeds in use.
            self.set_discovered(Vec::new());
            // An outage of the LAN fails all members at once, and each new daemon adds its searches to the traffic.
            backoff = next_backoff(backoff, start.elapsed());
            self.pause(backoff);
        }
    }

    /// Searches periodically, until the node stops.
    fn run_mdns(&self, cluster: &str) -> mdns_sd::Result<()> {
        while !self.is_ending() {
            self.run_mdns_as(cluster, self.id())?;
        }
        Ok(())
    }

    /// Searches periodically, until the node stops or no longer has this id, which it announces.
    fn run_mdns_as(&self, cluster: &str, id: NodeId) -> mdns_sd::Result<()> {
        let mdns = Mdns::start(cluster, id, self.local_addr())?;
        let search = || mdns.search(|| self.is_ending());
        // Nodes that start together find the existing cluster before they can find each other.
        self.set_discovered(search()?);
        mdns.announce()?;
        while !self.is_ending() && self.id() == id {
            self.set_discovered(search()?);
            self.pause(self.config.join.timeout);
            self.warn_if_alone();
            self.set_discovered(Vec::new());
            // Later searches only heal partitions. All members respond to each, so they share one search per interval.
            let peers = self.read(|node| node.live_peer_count()) as u32;
            self.pause(self.config.join.reconnect_interval * peers);
        }
        Ok(())
    }

    /// Waits for `duration`, or until the node stops.
    fn pause(&self, duration: Duration) {
        park_unless(duration, || self.is_ending());
    }

    /// Warns if none of the discovered seeds has become a peer, usually because their encryption keys differ.
    fn warn_if_alone(&self) {
        self.shared.update(|state, now| {
            if state.node.live_peer_count() == 0 && state.is_running() {
                let found = &state.seeds.discovery.found;
                state.warnings.extend(state.warning_filter.on_discovered_silent(now, found));
            }
        });
    }

    /// Replaces the discovered seeds.
    ///
    /// They get no join of their own, because the core would retry a silent address from a join indefinitely.
    fn set_discovered(&self, found: Vec<SocketAddr>) {
        self.shared.command(|state, now| {
            let found = without_members(&state.node, found);
            // Once there are peers, untrusted answers have no say in the advertised address.
            if state.node.live_peer_count() == 0 {
                state.update_address(now, true, &found);
            }
            let discovery = &mut state.seeds.discovery;
            discovery.found = found;
            discovery.steps_left = discovery.steps_left.saturating_sub(1);
            state.apply_seeds(now, Vec::new());
        });
    }
}

/// Returns how long to wait before replacing a daemon that has failed after `uptime`.
fn next_backoff(previous: Duration, uptime: Duration) -> Duration {
    if uptime > MAX_BACKOFF { MIN_BACKOFF } else { (previous * 2).clamp(MIN_BACKOFF, MAX_BACKOFF) }
}

/// Waits for `duration`, unless it is cancelled. The daemon's channels also park this thread, so they may have consumed
/// the wakeup for a cancellation, or left one of their own.
fn park_unless(duration: Duration, is_cancelled: impl Fn() -> bool) {
    let start = Instant::now();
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
    fn backoff_doubles_until_a_daemon_lasts() {
        let mut backoff = Duration::ZERO;
        let seconds = [0, 5, 0, 0, 32, 0, 33, 0].map(|uptime| {
            backoff = next_backoff(backoff, Duration::from_secs(uptime));
            backoff.as_secs()
        });
        assert_eq!(seconds, [2, 4, 8, 16, 32, 32, 2, 4]);
    }

    #[test]
    fn cancellation_needs_no_wakeup() {
        let start = Instant::now();
        park_unless(MAX_BACKOFF, || true);
        assert!(start.elapsed() < MAX_BACKOFF);
    }

    #[test]
    fn stale_wakeup_does_not_end_the_wait() {
        let duration = Duration::from_millis(1);
        thread::current().unpark();
        let start = Instant::now();
        park_unless(duration, || false);
        assert!(start.elapsed() >= duration);
    }
}
