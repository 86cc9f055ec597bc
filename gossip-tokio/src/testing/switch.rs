//! The state that the nodes of one network share, and the task that moves their packets on time.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use super::host::Host;
use super::links::{Links, Route, micros};
use super::lock;
use super::packets::{Packets, Payload};

#[derive(Debug)]
pub(super) struct Switch {
    state: Mutex<State>,
    /// Not a `watch` channel, which wakes its receivers in random order.
    links_changed: Notify,
    due_sooner: Notify,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) links: Links,
    pub(super) packets: Packets,
    /// How often the network has forgotten its connections.
    pub(super) times_forgotten: u64,
    hosts: BTreeMap<SocketAddr, Arc<Host>>,
    /// When the first packet was sent. Unlike the network's creation, that happens inside a runtime.
    origin: Option<Instant>,
    /// The task that moves the packets, while there are any.
    timer: Option<JoinHandle<()>>,
}

impl State {
    /// Returns the time of the links and packets.
    pub(super) fn now(&self) -> u64 {
        self.origin.map_or(0, |origin| micros(origin.elapsed()))
    }
}

impl Switch {
    pub(super) fn new(seed: u64) -> Self {
        let state = State {
            links: Links::new(seed),
            packets: Packets::default(),
            times_forgotten: 0,
            hosts: BTreeMap::new(),
            origin: None,
            timer: None,
        };
        Self { state: Mutex::new(state), links_changed: Notify::new(), due_sooner: Notify::new() }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    pub(super) fn host(&self, address: SocketAddr) -> Arc<Host> {
        Arc::clone(self.lock().hosts.entry(address).or_default())
    }

    /// Changes the links, and wakes the connections that wait at a cut.
    pub(super) fn update_links(&self, change: impl FnOnce(&mut Links)) {
        change(&mut self.lock().links);
        self.links_changed.notify_waiters();
    }

    /// Waits until a route is not cut.
    pub(super) async fn up(&self, route: Route) {
        loop {
            let changed = self.links_changed.notified();
            if !self.lock().links.is_cut(route) {
                return;
            }
            changed.await;
        }
    }

    pub(super) fn send(self: &Arc<Self>, route: Route, payload: Payload) {
        let State { links, packets, origin, timer, .. } = &mut *self.lock();
        let now = Instant::now();
        let origin = origin.get_or_insert(now);
        // The paused clock of another runtime can be ahead of this one.
        *origin = now.min(*origin);
        let deadline = packets.deadline();
        packets.send(micros(now - *origin), links, route, payload);
        if deadline.is_none() || packets.deadline() < deadline {
            self.due_sooner.notify_waiters();
        }
        // The task also ends with its runtime, which the network may outlive.
        if timer.as_ref().is_none_or(JoinHandle::is_finished) {
            *timer = Some(tokio::spawn(Arc::clone(self).move_packets()));
        }
    }

    /// Moves the packets that are due, and returns the state as of now.
    pub(super) fn advance(&self) -> MutexGuard<'_, State> {
        let mut state = self.lock();
        let now = state.now();
        let State { links, packets, .. } = &mut *state;
        packets.advance(now, links);
        state
    }

    async fn move_packets(self: Arc<Self>) {
        loop {
            let due_sooner = self.due_sooner.notified();
            let deadline = {
                let mut state = self.advance();
                let Some((origin, deadline)) = state.origin.zip(state.packets.deadline()) else {
                    state.timer = None;
                    return;
                };
                origin + Duration::from_micros(deadline)
            };
            let _ = timeout_at(deadline, due_sooner).await;
        }
    }
}
