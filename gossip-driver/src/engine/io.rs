//! The methods with which an adapter drives the engine.

use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use gossip_core::events::ConnectionOutcome;
use gossip_core::{Address, Config, Reject, Request, Transmit};

use super::driven::Driven;
use super::{Engine, State};
use crate::clock::NEVER;
use crate::shared::DriverState;
use crate::shared::link::Link;
use crate::sockets::batch::{MAX_BATCH, SEGMENTS_PER_LOCK};
use crate::trace;

impl Engine {
    /// The number of datagrams to process before yielding to other work.
    pub const BATCH: usize = MAX_BATCH;

    /// The buffer size that fits any datagram, in bytes.
    pub const MAX_DATAGRAM: usize = 65_535;

    /// Returns the node's configuration.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Handles a received datagram, and returns whether the node accepted it.
    pub(crate) fn accept_datagram(&self, from: SocketAddr, datagram: &mut [u8]) -> bool {
        let from = from.canonical();
        let result = self.shared.update(|state, now| state.handle_datagram(now, from, datagram));
        trace::received(self.id(), from, datagram.len(), result);
        result.is_ok()
    }

    /// Handles up to [`SEGMENTS_PER_LOCK`] datagrams of `size` bytes, of which the last may be shorter.
    pub(crate) fn handle_segments(&self, from: SocketAddr, bytes: &mut [u8], size: usize) {
        let from = from.canonical();
        let mut results = [Ok(()); SEGMENTS_PER_LOCK];
        self.shared.update(|state, now| {
            for (datagram, result) in bytes.chunks_mut(size).zip(&mut results) {
                *result = state.handle_datagram(now, from, datagram);
                state.drain_events(now);
            }
        });
        for (datagram, result) in bytes.chunks(size).zip(results) {
            trace::received(self.id(), from, datagram.len(), result);
        }
    }

    /// Encodes the next outgoing datagram into `buf`, which must hold at least [`Config::datagram_budget`] bytes.
    #[must_use = "the datagram is lost unless it is sent"]
    pub fn poll_transmit<'b>(&self, buf: &'b mut [u8]) -> Option<Transmit<'b, SocketAddr>> {
        self.poll_transmit_at(self.now(), buf)
    }

    /// Like [`poll_transmit`](Self::poll_transmit), but lets a batch read the clock only once.
    pub(crate) fn poll_transmit_at<'b>(
        &self,
        now: gossip_core::Instant,
        buf: &'b mut [u8],
    ) -> Option<Transmit<'b, SocketAddr>> {
        let mut transmit = self.shared.lock().node.poll_transmit(now, buf)?;
        trace::sent(self.id(), transmit.to, transmit.bytes.len());
        transmit.to = self.link.reachable(transmit.to);
        Some(transmit)
    }

    /// Handles the result of opening a new connection for an outgoing request.
    ///
    /// Call this as soon as TCP's `connect` returns, before any handshake. An adapter that never calls this provides
    /// no [connection evidence](gossip_core::config::DetectorConfig::connection_evidence).
    pub fn handle_connection<S>(&self, request: &Request<SocketAddr>, result: &io::Result<S>) {
        let outcome = match result {
            Ok(_) => ConnectionOutcome::Accepted,
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
                ConnectionOutcome::Refused
            }
            // Other errors come from this host or a router, and say nothing about the peer's process.
            Err(_) => return,
        };
        // An acceptance causes no output, and the failure that follows a refusal wakes the driver.
        let is_due_sooner = self.shared.update(|state, now| {
            let deadline = state.node.poll_timeout();
            // Another connection of the pool may carry any request but a probe.
            if state.node.request_info(request.id).is_some_and(|info| info.is_probe) {
                state.node.handle_connection(now, request.id, outcome);
            }
            state.node.poll_timeout() < deadline
        });
        if is_due_sooner {
            self.link.wake_driver();
        }
    }

    /// Handles the reply to an outgoing request, and wakes the driver.
    pub(crate) fn handle_reply(&self, request: &Request<SocketAddr>, frame: &mut [u8]) {
        let result =
            self.shared.command(|state, now| state.node.handle_reply(now, request.id, frame));
        if let Err(reject) = result {
            self.abort_request(request, &reject);
        }
    }

    /// Handles an error that a retry of the request would repeat, and wakes the driver.
    pub(crate) fn abort_request(&self, request: &Request<SocketAddr>, error: &dyn Display) {
        trace::request_failed(self.id(), request.to, error);
        self.shared.command(|state, now| state.node.abort_request(now, request.id));
    }

    /// Handles the failure of an outgoing request, and wakes the driver. `unopened` says why it got no connection.
    pub(crate) fn handle_request_failed(
        &self,
        request: &Request<SocketAddr>,
        unopened: Option<ConnectionOutcome>,
        error: &dyn Display,
    ) {
        trace::request_failed(self.id(), request.to, error);
        self.shared.command(|State { node, .. }, now| {
            if let Some(outcome) = unopened
                && node.request_info(request.id).is_some_and(|info| !info.is_probe)
            {
                node.handle_connection(now, request.id, outcome);
            }
            node.handle_request_failed(now, request.id);
        });
    }

    /// Handles the request of another node. Returns the reply, if there is one. Wakes the driver.
    ///
    /// The reply is empty if the sender has another cluster name, version or keyring. A damaged frame gets the same
    /// reply, so the reply does not reveal this cluster's tag.
    pub(crate) fn handle_request(&self, from: SocketAddr, frame: &mut [u8]) -> Option<Vec<u8>> {
        let mut reply = Vec::new();
        let result = self.shared.command(|state, now| {
            let read_since = now.saturating_sub(self.config.requests.timeout);
            state.node.refuse_payloads(!state.subscribers.reserve(frame.len(), read_since));
            let result = state.node.handle_request(now, &from, frame, &mut reply);
            state.drain_events(now);
            state.subscribers.cancel_reservation();
            result
        });
        trace::served(self.id(), from, frame.len(), result);
        match result {
            Ok(()) => Some(reply),
            Err(
                Reject::Version(_)
                | Reject::Flags(_)
                | Reject::Cluster
                | Reject::Damaged
                | Reject::Unsealed
                | Reject::UnknownKey(_)
                | Reject::Forged(_),
            ) => Some(Vec::new()),
            Err(_) => None,
        }
    }
}

impl Driven for Engine {
    fn link(&self) -> &Arc<Link> {
        &self.link
    }

    fn as_node(self: &Arc<Self>) -> Option<&Arc<Engine>> {
        Some(self)
    }

    fn datagram_budget(&self) -> usize {
        self.config.datagram_budget
    }

    fn handle_datagram(&self, from: SocketAddr, datagram: &mut [u8]) {
        self.accept_datagram(from, datagram);
    }

    fn poll_datagram(&self, buf: &mut [u8]) -> Option<(usize, SocketAddr)> {
        self.poll_transmit(buf).map(|transmit| (transmit.bytes.len(), transmit.to))
    }

    fn poll_timeout(&self) -> Instant {
        let state = self.shared.lock();
        let deadlines = [
            state.node.poll_timeout(),
            state.leases.machine.poll_timeout(),
            state.leases.release_at(),
            state.joins.deadline(),
            state.waiters.deadline(),
            state.cause_log.due,
            state.revisions.deadline(),
            state.seeds.deadline(),
            state.seed_probes.deadline(),
            state.snapshot_writer.as_ref().and_then(|writer| writer.deadline),
            state.keys_writer.as_ref().and_then(|writer| writer.deadline(&state.node)),
            #[cfg(feature = "metrics")]
            Some(self.exporter.due()),
        ];
        let next = deadlines.into_iter().flatten().min().unwrap_or(NEVER);
        self.link.clock.to_runtime_instant(next)
    }

    fn handle_timeout(self: &Arc<Self>) {
        let (names, retries, is_snapshot_stale, are_keys_stale, seed_probes) =
            self.shared.update(|state, now| {
                state.refresh_address(now);
                state.node.handle_timeout(now);
                state.handle_lease_timeout(now);
                state.joins.expire(now);
                if state.seeds.expire(now, state.node.live_peer_count() == 0) {
                    state.apply_seeds(now, Vec::new());
                }
                let seed_probes = state.take_seed_probes(now);
                let retries = state.joins.take_retries(now);
                let State { node, seeds, snapshot_writer, keys_writer, .. } = state;
                let restored = seeds.restored();
                let snapshot = snapshot_writer.as_mut();
                let snapshot = snapshot.is_some_and(|writer| writer.is_stale(now, node, restored));
                let keys =
                    keys_writer.as_mut().is_some_and(|writer| writer.needs_thread(now, node));
                (seeds.take_names(now, node), retries, snapshot, keys, seed_probes)
            });
        #[cfg(feature = "metrics")]
        if self.exporter.due() <= self.now() {
            self.export_metrics();
        }
        self.probe_seeds(seed_probes);
        if !retries.is_empty() {
            drop(self.join(retries, false));
        }
        if !names.is_empty() {
            self.resolve_seeds(names);
        }
        if is_snapshot_stale {
            self.spawn_file_write(Self::save_snapshot);
        }
        if are_keys_stale {
            self.spawn_file_write(Self::save_keys);
        }
    }

    fn is_ending(&self) -> bool {
        let state = self.shared.lock();
        matches!(state.driver, DriverState::Stopping | DriverState::Stopped)
            || state.node.is_stopped()
    }

    fn finish(self: &Arc<Self>) {
        Self::finish(self);
    }
}

impl State {
    fn handle_datagram(
        &mut self,
        now: gossip_core::Instant,
        from: SocketAddr,
        datagram: &mut [u8],
    ) -> Result<(), Reject> {
        let result = self.node.handle_datagram(now, &from, datagram);
        if let Err(reject) = result {
            self.warnings.extend(self.warning_filter.on_rejected(now, from, reject));
        }
        result
    }
}
