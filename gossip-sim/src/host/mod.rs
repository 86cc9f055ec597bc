//! A host in the network, with or without a running node.

pub(crate) mod app;
pub(crate) mod clock;
pub(crate) mod keys_file;
pub(crate) mod leases;
pub(crate) mod protocols;
pub(crate) mod wall_clock;

use std::collections::VecDeque;
use std::time::Duration;

use gossip_core::events::ConnectionOutcome;
use gossip_core::lease::{Clocks, Leases, Seat, Tenure};
use gossip_core::{Config, Instant, Local, Node, RequestId};

use crate::host::app::HostedApp;
use crate::host::clock::Clock;
use crate::host::keys_file::KeysFile;
use crate::host::leases::HostedLeases;
use crate::host::protocols::Protocols;
use crate::host::wall_clock::WallClock;
use crate::network::connection::{ConnectionId, IdleConnections};
use crate::network::packets::Slot;
use crate::network::traffic::Traffic;

/// The state of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Running,
    /// The process is paused: no timer fires, and input is queued.
    Paused,
    /// The process runs and its timers fire, but input and output are queued.
    Stalled,
    /// The machine sleeps with its process, and its clock is stopped. Datagrams are lost.
    Asleep,
    /// The process has exited, and the host refuses connections.
    Exited,
    /// The host has crashed, and responds to nothing.
    Down,
}

impl State {
    /// Returns whether there is a process.
    pub(crate) fn has_process(self) -> bool {
        matches!(self, Self::Running | Self::Paused | Self::Stalled | Self::Asleep)
    }

    /// Returns whether the machine can send and receive.
    pub(crate) fn is_on(self) -> bool {
        !matches!(self, Self::Asleep | Self::Down)
    }
}

/// Input for a node.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Input {
    Datagram(Slot),
    Connected(RequestId, ConnectionOutcome),
    Request(ConnectionId),
    Reply(ConnectionId),
    Failed(ConnectionId),
}

/// Marks a wake-up that is not scheduled.
pub(crate) const NEVER: u64 = u64::MAX;

pub(crate) struct Host {
    pub(crate) state: State,
    /// The number of processes that have ended on this host. Packets for an earlier generation are lost.
    pub(crate) generation: u32,
    /// The time of the earliest timeline entry that wakes the node. Entries for other times are stale.
    pub(crate) wake_at: u64,
    pub(crate) idle: IdleConnections,
    /// Number of pauses of this generation.
    pub(crate) pauses: u64,
    /// The address of the host, which the node may not know.
    pub(crate) address: u32,
    /// The source address of its packets, if a NAT rewrites it.
    pub(crate) source: Option<u32>,
    pub(crate) clock: Clock,
    pub(crate) wall_clock: WallClock,
    pub(crate) keys_file: Option<KeysFile>,
    /// When to check whether the keys file is out of date, by the node's clock.
    pub(crate) save_keys_at: Option<Instant>,
    /// The node's seeds, which persist across restarts.
    pub(crate) seeds: Vec<usize>,
    pub(crate) node: Option<Node<u32>>,
    pub(crate) leases: Option<Box<HostedLeases>>,
    pub(crate) app: Option<HostedApp>,
    pub(crate) local: Local<u32>,
    pub(crate) config: Config,
    /// The protocols, seat and lease duration that apply from the next start.
    pub(crate) protocols: Protocols,
    pub(crate) seat: Option<Seat>,
    pub(crate) lease_duration: Duration,
    /// Input that the node has not read yet.
    pub(crate) inbox: VecDeque<Input>,
    /// The processing time of each sent or received datagram, in microseconds.
    pub(crate) datagram_time: u64,
    /// When the host has done all its work, in microseconds of virtual time.
    pub(crate) busy_until: u64,
    pub(crate) traffic: Traffic,
}

impl Host {
    pub(crate) fn new(local: Local<u32>, config: Config, protocols: Protocols) -> Self {
        Self {
            state: State::Down,
            generation: 0,
            wake_at: NEVER,
            idle: IdleConnections::default(),
            pauses: 0,
            address: local.address,
            source: None,
            clock: Clock::EXACT,
            wall_clock: WallClock::default(),
            keys_file: None,
            save_keys_at: None,
            seeds: Vec::new(),
            node: None,
            leases: None,
            app: None,
            local,
            config,
            protocols,
            seat: None,
            lease_duration: Leases::DURATION,
            inbox: VecDeque::new(),
            datagram_time: 0,
            busy_until: 0,
            traffic: Traffic::default(),
        }
    }

    /// Returns whether the process is paused or asleep.
    pub(crate) fn is_suspended(&self) -> bool {
        matches!(self.state, State::Paused | State::Asleep)
    }

    /// Returns the source address of the host's packets.
    pub(crate) fn source(&self) -> u32 {
        self.source.unwrap_or(self.address)
    }

    /// Reads both clocks at a virtual time.
    pub(crate) fn clocks(&self, time: Instant) -> Clocks {
        Clocks::new(self.clock.read(time), self.wall_clock.read(time))
    }

    /// Calls `action` with the lease state machine at a virtual time. Returns `None` without a process.
    pub(crate) fn with_leases<R>(
        &mut self,
        time: Instant,
        action: impl FnOnce(&mut HostedLeases, &mut Node<u32>, Clocks) -> R,
    ) -> Option<R> {
        let now = self.clocks(time);
        Some(action(self.leases.as_mut()?, self.node.as_mut()?, now))
    }

    /// Returns the tenure of a lease, if the node holds it at a virtual time.
    pub(crate) fn tenure(&self, time: Instant, name: &str) -> Option<Tenure> {
        self.leases.as_ref()?.machine.tenure(name).filter(|it| it.is_held(self.clocks(time)))
    }

    /// Returns the deadline of the lease state machine, by the node's clock.
    pub(crate) fn lease_deadline(&self) -> Option<Instant> {
        self.leases.as_ref()?.machine.poll_timeout()
    }

    /// Returns the virtual time of the next deadline of the node, its leases, its application or its keys file, or
    /// when the host can read more input.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let node = self.node.as_ref().and_then(Node::poll_timeout);
        let app = self.app.as_ref().and_then(HostedApp::due);
        let timers = [node, self.lease_deadline(), app, self.save_keys_at];
        let timer = timers.into_iter().flatten().min().map(|due| self.clock.time_of(due));
        let has_input = self.state == State::Running && !self.inbox.is_empty();
        let read = has_input.then(|| Instant::from_micros(self.busy_until));
        timer.into_iter().chain(read).min()
    }

    /// Charges the host for processing a datagram. Returns the microseconds until it is idle again.
    pub(crate) fn spend_datagram_time(&mut self, now: Instant) -> u64 {
        let now = now.as_micros();
        self.busy_until = self.busy_until.max(now) + self.datagram_time;
        self.busy_until - now
    }

    /// Takes the next queued input, if the host is running and idle.
    pub(crate) fn next_input(&mut self, now: Instant) -> Option<Input> {
        let can_read = self.state == State::Running && self.is_idle(now);
        if can_read { self.inbox.pop_front() } else { None }
    }

    /// Returns whether the host has done all its work.
    pub(crate) fn is_idle(&self, now: Instant) -> bool {
        self.busy_until <= now.as_micros()
    }

    /// Returns whether this generation of the host still has a process.
    pub(crate) fn is_running_generation(&self, generation: u32) -> bool {
        self.generation == generation && self.state.has_process()
    }
}
