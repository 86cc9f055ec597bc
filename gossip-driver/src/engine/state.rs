//! The state behind a node's lock.

use std::collections::BTreeSet;
use std::mem::take;
use std::net::SocketAddr;

use gossip_core::events::JoinError;
use gossip_core::lease::Leases;
use gossip_core::{Instant, NodeId, Status};

use super::revisions::Revisions;
use super::waiters::{CauseLog, Waiters};
use crate::clock::{Clock, WallClockMonitor};
use crate::connections::member_addresses::{MemberAddresses, possibly_live_members};
use crate::direct::callers::Callers;
use crate::entropy::Randomness;
use crate::files::Snapshot;
use crate::files::keys_writer::{Flush, KeysWriter};
use crate::files::snapshot::Standing;
use crate::files::snapshot_writer::SnapshotWriter;
use crate::queues::events::Subscribers;
use crate::queues::keys::KeyWatchers;
use crate::queues::lease_status::LeaseLoss;
use crate::queues::leases::LeaseWaiters;
use crate::queues::publishers::Publishers;
use crate::queues::queries::QueryQueues;
use crate::queues::topics::TopicSubscribers;
use crate::seeds::Seeds;
use crate::seeds::joins::Joins;
use crate::seeds::probes::SeedProbes;
use crate::shared::id::SharedId;
use crate::shared::publish::Publish;
use crate::shared::{DriverState, Effects, Protocol};
use crate::sockets::address::LocalAddress;
use crate::trace::Entry;
use crate::wait::Notifier;
use crate::warnings::filter::WarningFilter;
use crate::warnings::startup::StartupWarnings;
use crate::{Member, Node, Warning};

pub(crate) struct State {
    pub(crate) node: Node,
    pub(super) id: SharedId,
    pub(crate) driver: DriverState,
    /// Whether the driver stopped the node, which had neither left nor lost a conflict.
    was_shut_down: bool,
    pub(crate) randomness: Randomness,
    pub(crate) joins: Joins,
    pub(crate) seeds: Seeds,
    /// Whether the members in the snapshot may have the cluster's keys, so that this node is not ready without a peer.
    pub(crate) awaits_restored: bool,
    /// Whether the core was ready after the last input.
    pub(super) is_joined: bool,
    /// The number of silent seeds that the core was told to expect.
    pub(super) expected_seeds: usize,
    /// Whether the keys file was damaged, and the node has not been ready since.
    pub(super) lacks_saved_keys: bool,
    /// After a restart, the time until which a name that lists only this node counts as silent.
    pub(super) restart_delay: Option<Instant>,
    /// The write of the keys with which the node has become ready.
    pub(super) ready_flush: Option<Flush>,
    pub(crate) waiters: Waiters,
    pub(super) cause_log: CauseLog,
    pub(crate) revisions: Revisions,
    pub(crate) snapshot_writer: Option<SnapshotWriter>,
    pub(crate) keys_writer: Option<KeysWriter>,
    pub(crate) wall_clock_monitor: WallClockMonitor,
    pub(crate) subscribers: Subscribers,
    pub(crate) key_watchers: KeyWatchers,
    pub(crate) topic_subscribers: TopicSubscribers,
    pub(crate) publishers: Publishers,
    pub(crate) queries: QueryQueues,
    pub(crate) callers: Callers,
    /// What the node was last told about leases that wait for their release.
    pub(crate) has_backlog: bool,
    /// The members whose queries a reader has skipped, because too many responses were queued.
    pub(crate) held_back: BTreeSet<NodeId>,
    pub(crate) leases: LeaseWaiters,
    pub(crate) seed_probes: SeedProbes,
    pub(crate) warning_filter: WarningFilter,
    /// Warnings that the subscribers have not received yet.
    pub(crate) warnings: Vec<Warning>,
    pub(crate) startup_warnings: StartupWarnings,
    /// The log lines to write once the state is unlocked.
    pub(crate) log: Vec<Entry>,
    /// Whether the event subscribers must be woken.
    pub(crate) has_published: bool,
    /// Whether the receivers of queries and responses must be woken.
    pub(crate) has_delivered: bool,
    /// Notified after each event of a query.
    pub(super) delivered: Notifier,
    pub(crate) addresses: MemberAddresses,
    pub(crate) local_address: LocalAddress,
}

impl State {
    /// Creates the state of a node without files.
    pub(crate) fn new(
        clock: &Clock,
        mut node: Node,
        leases: Leases,
        randomness: Randomness,
        local_address: LocalAddress,
        seeds: Vec<String>,
        restored: Snapshot,
    ) -> Self {
        node.lift_queue_limit();
        let id = node.local().id();
        let config = node.config().clone();
        Self {
            revisions: Revisions::new(node.local()),
            node,
            id: id.into(),
            driver: DriverState::Running,
            was_shut_down: false,
            randomness,
            joins: Joins::new(id, config.join.timeout),
            is_joined: false,
            expected_seeds: 0,
            lacks_saved_keys: restored.standing == Standing::LacksKeys,
            restart_delay: (restored.standing == Standing::Ready)
                .then(|| clock.now() + config.join.timeout / 2),
            ready_flush: None,
            waiters: Waiters::default(),
            cause_log: CauseLog::default(),
            subscribers: Subscribers::default(),
            key_watchers: KeyWatchers::default(),
            topic_subscribers: TopicSubscribers::default(),
            publishers: Publishers::default(),
            queries: QueryQueues::default(),
            callers: Callers::default(),
            has_backlog: false,
            held_back: BTreeSet::new(),
            leases: LeaseWaiters::new(leases),
            wall_clock_monitor: WallClockMonitor::new(clock),
            seed_probes: SeedProbes::new(
                clock.now(),
                config.requests.enabled.then_some(config.join.timeout / 2),
            ),
            warning_filter: WarningFilter::default(),
            warnings: Vec::new(),
            startup_warnings: StartupWarnings::new(clock.now()),
            log: Vec::new(),
            has_published: false,
            has_delivered: false,
            delivered: Notifier::default(),
            addresses: MemberAddresses::default(),
            local_address,
            seeds: Seeds::new(clock.now(), seeds, restored.members, &config),
            awaits_restored: !restored.was_last,
            snapshot_writer: None,
            keys_writer: None,
        }
    }

    /// Returns whether the node has not begun to leave or stop.
    pub(super) fn is_running(&self) -> bool {
        self.driver == DriverState::Running && !self.node.is_stopped()
    }

    /// Returns whether the member list has converged, the driver is running, and no seed is still being resolved.
    pub(crate) fn is_settled(&self) -> bool {
        self.node.is_settled()
            && !self.is_resolving_or_stopped()
            && !self.seeds.is_joining()
            && (!self.seeds.discovery.is_searching || self.node.is_admitted())
    }

    /// Returns whether the node has stopped, or resolves a name for a join of the application.
    pub(crate) fn is_resolving_or_stopped(&self) -> bool {
        self.driver == DriverState::Stopped || self.joins.is_resolving()
    }

    /// Reseeds the nonce generator, unless system entropy is unavailable.
    pub(crate) fn reseed(&mut self) {
        let _ = self.randomness.reseed(&mut self.node);
    }

    /// Rechecks the advertised address if a check is due.
    pub(crate) fn refresh_address(&mut self, now: Instant) {
        if self.local_address.is_due(now, *self.node.local().address()) {
            self.update_address(now, false, &[]);
        }
    }

    /// Advertises the address from which this node reaches its members, these `others` or its seeds.
    pub(crate) fn update_address(&mut self, now: Instant, recheck: bool, others: &[SocketAddr]) {
        let present = *self.node.local().address();
        // The silent peers of an isolated node may be in a network that no longer exists.
        let counts_members = others.is_empty() || !self.node.is_isolated();
        let members = possibly_live_members(&self.node).filter(|_| counts_members);
        let members = members.map(|member| *member.address());
        let others = members.chain(others.iter().copied()).chain(self.seeds.addresses());
        let Some(address) = self.local_address.better_address(present, recheck, others) else {
            return;
        };
        if self.node.set_address(now, address).is_ok() {
            self.log.push(Entry::Address { before: present, advertised: address });
        }
    }

    /// Stops the node once its sockets are closed, so that it owns nothing for the handles that remain.
    pub(crate) fn shut_down_node(&mut self) {
        if !self.node.is_stopped() {
            self.was_shut_down = true;
            self.node.shutdown();
            // The node ends its joins and queries as if they had timed out. The driver reports them as stopped.
            while let Some(event) = self.node.poll_event() {
                if let crate::Event::Message(event) = event {
                    self.callers.on_message(&self.node, Instant::ORIGIN, &event);
                }
            }
        }
    }

    /// Returns whether the files are this process's to write. A node that lost a conflict leaves them
    /// to the process that has the better claim to its id.
    pub(crate) fn owns_files(&self) -> bool {
        !self.node.is_stopped() || self.was_shut_down || self.node.local().status() == Status::Left
    }

    /// Warns if a join leaves the node without peers, unless it was cut short because the node is stopping.
    pub(crate) fn warn_of_failed_join(
        &mut self,
        outcomes: &[(SocketAddr, Result<NodeId, JoinError>)],
    ) {
        if self.is_running() && self.node.live_peer_count() == 0 && self.has_other_seeds() {
            let mut others = outcomes.to_vec();
            others.retain(|(_, outcome)| *outcome != Ok(self.node.local().id()));
            self.warnings.extend(self.warning_filter.on_join_failed(&others));
        }
    }
}

impl Protocol for State {
    type LogEntry = Entry;

    fn driver(&self) -> DriverState {
        self.driver
    }

    fn driver_mut(&mut self) -> &mut DriverState {
        &mut self.driver
    }

    /// Gives the core the wall clock periodically, and immediately after a step: the machine slept, the clock was set,
    /// or the process was restored from an image.
    fn sync_wall_clock(&mut self, now: Instant, clock: &Clock) {
        let Some((wall, has_jumped)) = self.wall_clock_monitor.poll_change(now, clock) else {
            return;
        };
        self.node.set_wall_clock(now, wall);
        if has_jumped {
            self.log.push(Entry::ClockStep);
            self.keys_writer.iter_mut().for_each(KeysWriter::record_time);
            self.reseed();
            self.reseed_leases(now, LeaseLoss::ClockStep);
        }
    }

    fn take_effects(&mut self, now: Instant) -> Effects<Entry> {
        self.drain_events(now);
        let served = self.serve_publishers(now, Self::drain_events);
        let mut wakes_driver = !served.is_empty();
        wakes_driver |= self.report_backlog(now);
        wakes_driver |= self.advance_readiness(now);
        wakes_driver |=
            self.keys_writer.as_mut().is_some_and(|writer| writer.on_input(now, &mut self.node));
        let mut notifiers = take(&mut self.topic_subscribers.due);
        notifiers.extend(served);
        notifiers.append(&mut self.callers.due);
        notifiers.extend(self.take_lease_notifier());
        let released = self.held_back.extract_if(.., |id| !self.node.has_response_backlog(*id));
        self.has_delivered |= released.count() > 0;
        if take(&mut self.has_delivered) {
            notifiers.push(self.delivered.clone());
        }
        wakes_driver |= self.revisions.on_input(now, self.node.local(), &mut notifiers);
        let has_published = take(&mut self.has_published);
        let log = take(&mut self.log);
        Effects { has_published, wakes_driver, notifiers, log }
    }
}

/// Returns all known members.
pub(crate) fn members(node: &Node) -> Vec<Member> {
    node.members().cloned().collect()
}
