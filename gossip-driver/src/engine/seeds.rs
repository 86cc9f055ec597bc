//! Starts joins, resolves seed names and probes unresponsive seeds.

use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use gossip_core::events::{JoinError, JoinId};
use gossip_core::{Address, Instant, NodeId};

use super::{Engine, State};
use crate::Pending;
use crate::error::{AmbiguousHost, SeedError};
use crate::resolver::{parse_literal, parse_seed, resolve_seed};
use crate::seeds::family::check_family;
use crate::seeds::joins::SeedSlot;
use crate::seeds::probes::{exchange, is_balancer};
use crate::seeds::{SeedOutcome, live_peers, without_members};
use crate::shared::DriverState;
use crate::trace::Entry;

impl State {
    /// Returns whether the node still contacts new seeds. One that leaves before it is ready may have writes for them.
    fn takes_seeds(&self) -> bool {
        self.driver == DriverState::Running
            || (self.driver == DriverState::Leaving && !self.is_joined)
    }

    /// Joins through some addresses of a seed, unless the node is about to stop.
    fn join_through(&mut self, now: Instant, slot: SeedSlot, addresses: &[SocketAddr]) {
        if !self.takes_seeds() || addresses.is_empty() {
            return;
        }
        self.update_address(now, true, addresses);
        let id = self.begin_join(now, addresses.to_vec());
        self.joins.asked(now, slot, id);
    }

    /// Joins through a seed's addresses, skipping the first `asked`, which are already being joined.
    fn join_resolved(
        &mut self,
        now: Instant,
        slot: SeedSlot,
        seed: &str,
        result: io::Result<Vec<SocketAddr>>,
        asked: usize,
    ) {
        match self.check_resolution(seed, result) {
            Ok(addresses) => {
                self.join_through(now, slot, &addresses[asked..]);
                if !self.is_joined {
                    self.seeds.add_joined(addresses);
                }
                self.joins.resolved(slot, seed);
            }
            Err(error) => self.joins.failed(slot, error),
        }
    }

    /// Returns the addresses of a seed if the node can send to one of them, and warns otherwise.
    fn check_resolution(
        &mut self,
        seed: &str,
        result: io::Result<Vec<SocketAddr>>,
    ) -> Result<Vec<SocketAddr>, SeedError> {
        let addresses = result.inspect_err(|error| self.warn_of_seed(seed, error));
        let addresses = addresses.map_err(SeedError::Resolve)?;
        if self.local_address.sends_udp {
            let checked = check_family(self.local_address.bound, &addresses);
            checked.inspect_err(|error| self.warn_of_seed(seed, error))?;
        }
        self.warning_filter.on_resolved(seed);
        Ok(addresses)
    }

    /// Warns of a seed without a usable address, once for each reason.
    fn warn_of_seed(&mut self, seed: &str, reason: &dyn Display) {
        self.log.push(Entry::Unresolved(seed.to_owned(), reason.to_string()));
        self.warnings.extend(self.warning_filter.on_unresolved(seed, reason.to_string()));
    }
}

impl Engine {
    /// Joins through each seed separately, as soon as its name resolves. With `is_once`, it forgets those that fail.
    pub(crate) fn join(
        self: &Arc<Self>,
        seeds: Vec<String>,
        is_once: bool,
    ) -> Pending<Vec<SeedOutcome>> {
        let (ticket, running) = self.shared.command(|state, now| {
            let ticket = state.joins.begin(now, seeds.iter().cloned(), is_once);
            let running = state.driver == DriverState::Running;
            if !running {
                state.joins.stop();
            }
            (ticket, running)
        });
        let seeds = if running { seeds } else { Vec::new() };
        for (index, seed) in seeds.into_iter().enumerate() {
            let slot = SeedSlot { ticket, index, is_once };
            let Ok(seed) = parse_seed(&seed) else {
                let error = AmbiguousHost::check(&seed).err().map_or(SeedError::NoPort, Into::into);
                self.shared.update(|state, _| {
                    state.warn_of_seed(&seed, &error);
                    state.joins.failed(slot, error);
                });
                continue;
            };
            match parse_literal(&seed) {
                Some(address) => {
                    self.shared.command(|state, now| {
                        state.join_resolved(now, slot, &seed, Ok(vec![address]), 0);
                    });
                }
                None => self.resolve_and_join(slot, seed),
            }
        }
        let waiting = Arc::clone(self);
        let abandoned = Arc::clone(self);
        Pending::with_cleanup(
            &self.shared.changed,
            move || waiting.shared.lock().joins.take(ticket),
            move || abandoned.shared.lock().joins.forget(ticket),
        )
    }

    fn resolve_and_join(self: &Arc<Self>, slot: SeedSlot, seed: String) {
        let engine = Arc::clone(self);
        let deadline = self.now() + self.config.join.timeout;
        let resolving = self.shared.resolver.look_up(&self.link.clock, move || {
            // The join timed out while this lookup was queued.
            if engine.now() >= deadline {
                return;
            }
            let mut asked = 0;
            let result = resolve_seed(&seed, |early| {
                asked += early.len();
                engine.shared.command(|state, now| state.join_through(now, slot, early));
            });
            engine
                .shared
                .command(|state, now| state.join_resolved(now, slot, &seed, result, asked));
        });
        if let Err(error) = resolving {
            self.shared.update(|state, _| state.joins.failed(slot, SeedError::Resolve(error)));
        }
    }
}

impl State {
    /// Joins through `fresh` addresses immediately and gives the core all seeds, unless the node is stopping.
    pub(crate) fn apply_seeds(&mut self, now: Instant, fresh: Vec<SocketAddr>) {
        self.update_address(now, true, &[]);
        if !self.takes_seeds() {
            return;
        }
        let literals =
            self.seeds.literals().filter(|(_, address)| fresh.contains(&address.canonical()));
        for (seed, address) in Vec::from_iter(literals.map(|(seed, to)| (seed.to_owned(), to))) {
            // The warning is all that a configured seed needs.
            let _ = self.check_resolution(&seed, Ok(vec![address]));
        }
        // The core must not see a moment without the silent seeds, in which it could found a cluster.
        self.expected_seeds = self.expected_seeds.max(self.count_unknown_seeds(now));
        self.node.expect_seed_count(self.expected_seeds);
        let (seeds, dropped) = self.seeds.take_for_core(*self.node.local().address());
        // The core would keep awaiting a seed whose join had failed.
        for seed in dropped {
            self.node.forget_seed(seed);
            self.seed_probes.forget_balancer(&seed);
        }
        self.seeds.apply_hints(&mut self.node);
        // The join comes first, so that the node does not contact its seeds twice.
        if !fresh.is_empty() {
            self.begin_join(now, fresh);
        }
        self.node.set_seeds(now, seeds);
    }
}

impl Engine {
    /// Replaces the configured seeds.
    pub(crate) fn set_seeds(&self, seeds: Vec<String>) {
        self.shared.command(|state, now| {
            let fresh = state.seeds.replace(now, seeds);
            state.apply_seeds(now, fresh);
        });
    }

    /// Resolves seed names on other threads, and applies each result as it arrives.
    pub(crate) fn resolve_seeds(self: &Arc<Self>, names: Vec<String>) {
        let early = Arc::clone(self);
        let engine = Arc::clone(self);
        self.shared.resolver.resolve_seeds(
            &self.link.clock,
            names,
            move |name, addresses| early.seed_found(name, addresses),
            move |name, result| engine.seed_resolved(name, result),
        );
    }

    /// Joins through the addresses that an unfinished SRV lookup has found so far.
    fn seed_found(&self, name: &str, addresses: &[SocketAddr]) {
        self.shared.command(|state, now| {
            let fresh = state.seeds.add_addresses(name, addresses);
            state.apply_seeds(now, without_members(&state.node, fresh));
        });
    }

    pub(crate) fn seed_resolved(&self, name: &str, result: io::Result<Vec<SocketAddr>>) {
        self.shared.command(|state, now| {
            let result = state.check_resolution(name, result).map_err(io::Error::other);
            let fresh = state.seeds.resolved(now, &state.node, name, result);
            state.apply_seeds(now, fresh);
        });
    }
}

impl State {
    /// Starts a join in the core, and schedules probes in case its seeds do not respond.
    pub(crate) fn begin_join(&mut self, now: Instant, addresses: Vec<SocketAddr>) -> JoinId {
        let id = self.node.join(now, addresses.iter().copied());
        // A join through its own address may be over already.
        self.seed_probes.begin(now, id, addresses);
        id
    }

    /// Takes the seeds that threads must probe now, each with the frame to send.
    pub(crate) fn take_seed_probes(&mut self, now: Instant) -> Vec<(SocketAddr, Vec<u8>)> {
        let Self { node, seed_probes, seeds, .. } = self;
        if seed_probes.deadline().is_none_or(|deadline| deadline > now) {
            return Vec::new();
        }
        let own = *node.local().address();
        let live = live_peers(node);
        let configured = Vec::from_iter(seeds.addresses());
        let is_absent = |seed: &SocketAddr| *seed != own && !live.contains(seed);
        let due = seed_probes.take_due(now, &configured, live.len(), is_absent);
        let with_frame = |seed| {
            let is_join = seed_probes.is_balancer(&seed);
            (seed, if is_join { node.join_frame() } else { node.empty_frame() })
        };
        let probes = due.into_iter().map(with_frame).collect();
        seed_probes.keep_delegated(probes)
    }

    /// Adds the load balancers among the seeds of a finished join.
    pub(super) fn find_balancers(
        &mut self,
        now: Instant,
        outcomes: &[(SocketAddr, Result<NodeId, JoinError>)],
    ) {
        for &(seed, outcome) in outcomes {
            if outcome.is_ok_and(|id| is_balancer(&self.node, seed, id)) {
                self.add_balancer(now, seed);
            }
        }
    }

    fn add_balancer(&mut self, now: Instant, seed: SocketAddr) {
        let is_awaited = !self.node.is_admitted() && !self.is_joined;
        if !self.is_peer_address(seed) {
            self.seed_probes.add_balancer(now, seed, is_awaited);
        }
    }

    /// Returns whether a seed is the address of a live or saved peer. It is then no load balancer.
    pub(super) fn is_peer_address(&self, seed: SocketAddr) -> bool {
        let own = self.node.local().id();
        self.seeds.hints().any(|hint| hint == seed)
            || self.node.live_members().any(|it| *it.address() == seed && it.id() != own)
    }

    fn on_seed_probe(
        &mut self,
        now: Instant,
        seed: SocketAddr,
        request: &[u8],
        reply: Option<Vec<u8>>,
    ) {
        self.seed_probes.probe_finished();
        match (self.seed_probes.is_balancer(&seed), reply) {
            (true, Some(mut reply)) => {
                // An invalid reply only costs one try.
                let _ = self.node.handle_join_reply(now, &seed, request, &mut reply);
                self.seed_probes.on_backend(now);
            }
            (false, Some(reply)) if reply.is_empty() => {
                self.node.handle_foreign(&seed);
                self.warn_of_failed_join(&[(seed, Err(JoinError::OtherCluster))]);
            }
            (false, Some(_)) => self.on_seed_reachable(now, seed),
            (_, None) => {}
        }
    }

    /// Handles a probe's reply from a seed of this cluster whose address belongs to no live member.
    fn on_seed_reachable(&mut self, now: Instant, seed: SocketAddr) {
        if self.node.live_peer_count() > 0 {
            self.add_balancer(now, seed);
        } else {
            self.seed_probes.reachable.insert(seed);
            // Unlike the core's own retries, a join reveals a load balancer whose backends have started late.
            if !self.node.has_pending_join() {
                self.begin_join(now, vec![seed]);
            }
        }
    }
}

impl Engine {
    /// Probes these seeds on other threads.
    pub(crate) fn probe_seeds(self: &Arc<Self>, probes: Vec<(SocketAddr, Vec<u8>)>) {
        for (seed, frame) in probes {
            let engine = Arc::clone(self);
            let limit = self.seed_probe_timeout();
            let asking = self.shared.resolver.run(move || {
                let socket = engine.request_socket(seed);
                let max_len = engine.config.requests.max_frame;
                let reply =
                    socket.and_then(|socket| exchange(socket, seed, frame.clone(), limit, max_len));
                engine.finish_seed_probe(seed, &frame, reply.ok());
            });
            if asking.is_err() {
                self.finish_seed_probe(seed, &[], None);
            }
        }
    }

    pub(crate) fn seed_probe_timeout(&self) -> Duration {
        self.config.join.timeout / 4
    }

    /// Handles the reply to a probe, or `None` if it has failed.
    pub(crate) fn finish_seed_probe(
        &self,
        seed: SocketAddr,
        request: &[u8],
        reply: Option<Vec<u8>>,
    ) {
        self.shared.command(|state, now| state.on_seed_probe(now, seed, request, reply));
    }
}
