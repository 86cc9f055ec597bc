//! The links between addresses: their latency, and which of them are cut.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;

const DEFAULT_LATENCY: Duration = Duration::from_millis(1);

/// An unordered pair of addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Link(SocketAddr, SocketAddr);

impl Link {
    pub(super) fn new(a: SocketAddr, b: SocketAddr) -> Self {
        Self(a.min(b), a.max(b))
    }

    fn crosses(self, partition: &BTreeSet<SocketAddr>) -> bool {
        partition.contains(&self.0) != partition.contains(&self.1)
    }
}

#[derive(Debug, Default)]
pub(super) struct Links {
    state: Mutex<State>,
    /// Not a `watch` channel, which wakes its receivers in random order.
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    latency: Option<Duration>,
    partitions: Vec<BTreeSet<SocketAddr>>,
    /// Whether single links are cut, regardless of the partitions.
    overrides: BTreeMap<Link, bool>,
}

impl Links {
    pub(super) fn latency(&self) -> Duration {
        self.lock().latency.unwrap_or(DEFAULT_LATENCY)
    }

    pub(super) fn set_latency(&self, latency: Duration) {
        self.lock().latency = Some(latency);
    }

    pub(super) fn set_cut(&self, link: Link, is_cut: bool) {
        self.update(|state| _ = state.overrides.insert(link, is_cut));
    }

    pub(super) fn partition(&self, partition: BTreeSet<SocketAddr>) {
        self.update(|state| {
            state.overrides.retain(|link, _| !link.crosses(&partition));
            state.partitions.push(partition);
        });
    }

    pub(super) fn heal(&self) {
        self.update(|state| {
            state.overrides.clear();
            state.partitions.clear();
        });
    }

    /// Waits until a link is not cut.
    pub(super) async fn up(&self, link: Link) {
        loop {
            let changed = self.changed.notified();
            if !self.is_cut(link) {
                return;
            }
            changed.await;
        }
    }

    fn is_cut(&self, link: Link) -> bool {
        let state = self.lock();
        let is_partitioned = || state.partitions.iter().any(|partition| link.crosses(partition));
        state.overrides.get(&link).copied().unwrap_or_else(is_partitioned)
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.lock());
        self.changed.notify_waiters();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
