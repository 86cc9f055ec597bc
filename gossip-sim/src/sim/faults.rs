//! Fault injection.

use std::time::Duration;

use gossip_core::Epoch;

use super::{Entry, Sim};
use crate::fault::Fault;
use crate::host::clock::Clock;
use crate::host::{NEVER, State};
use crate::network::{Cut, PacketKind};

/// The time from a crash until other nodes detected it. A field is `None` if the time limit was reached first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DetectionTimes {
    /// The time until the first node stopped listing the crashed node as live.
    pub first: Option<Duration>,
    /// The time until no node listed it as live.
    pub last: Option<Duration>,
}

/// Faults as data: apply a [`Fault`] now or later, or end all faults.
impl Sim {
    /// Applies a fault immediately. Partitions and other cuts accumulate until they are [healed](Self::heal).
    ///
    /// # Panics
    ///
    /// Panics if the fault refers to a node that does not exist, or contains a value that is out of range.
    pub fn apply(&mut self, fault: &Fault) {
        if let Some(node) = fault.nodes().find(|&node| node >= self.len()) {
            panic!("node {node} was not added: the simulation has {} nodes", self.len());
        }
        self.note_fault(fault);
        self.on_disturbance();
        match *fault {
            Fault::Crash(node) => self.crash(node),
            Fault::Exit(node) => self.exit(node),
            Fault::Restart(node) => self.restart(node),
            Fault::Leave(node) if self.is_running(node) => self.leave(node),
            Fault::Pause(node) if self.is_running(node) => self.pause(node),
            Fault::Stall(node) if self.is_running(node) => self.stall(node),
            Fault::Sleep(node) if self.is_running(node) => self.sleep(node),
            Fault::Resume(node) if self.has_process(node) => self.resume(node),
            Fault::Leave(_)
            | Fault::Pause(_)
            | Fault::Stall(_)
            | Fault::Sleep(_)
            | Fault::Resume(_) => {}
            Fault::Move { node, address }
                if self.is_running(node) && self.resolve(address).is_none() =>
            {
                self.relocate(node, address);
                // This fails if the node has left.
                _ = self.command(node, |node, now| node.set_address(now, address));
            }
            Fault::Translate { node, source } if self.resolve(source).is_none() => {
                self.start_nat(node, source);
            }
            Fault::Move { .. } | Fault::Translate { .. } => {}
            Fault::ClockRate { node, rate } => self.set_clock_rate(node, rate),
            Fault::ClockJump { node, by } => self.jump_clock(node, by),
            Fault::WallClock { node, ahead } => self.set_wall_clock(node, ahead),
            Fault::Loss(loss) => self.set_network(self.network().loss(loss)),
            Fault::Slow { from, to, by } => self.links.set_slow(from, to, by),
            Fault::Access { node, access } => self.set_access(node, access),
            Fault::SharedLink { ref place, link } => self.set_shared_link(place, link),
            Fault::RejectRequests(ref nodes) => self.links.rejecting.extend(nodes),
            Fault::Heal => self.heal(),
            Fault::Partition(_)
            | Fault::OneWay { .. }
            | Fault::CutRequests(_)
            | Fault::CutLarger(_) => {
                self.links.add_cut(cut(fault.clone()));
                self.cancel_partitioned_deliveries();
            }
        }
    }

    /// Schedules a fault to be applied after the given delay.
    pub fn schedule(&mut self, after: Duration, fault: Fault) {
        let at = (self.now + after).as_micros();
        self.timeline.push(at, Entry::Fault(self.scheduled.len() as u32));
        self.scheduled.push(fault);
    }

    /// Ends all faults.
    ///
    /// This restores the network from [`SimConfig`](crate::SimConfig), removes all per-node and per-link overrides and
    /// [bandwidth limits](Self::set_access), and corrects clock rates and wall clocks. Paused nodes resume, and nodes
    /// that crashed or left restart. Nodes that moved keep their new addresses.
    pub fn end_faults(&mut self) {
        self.on_disturbance();
        self.links.reset(self.config.network);
        self.links.accesses.reset(self.now.as_micros());
        self.links.shared.reset(self.now.as_micros());
        for index in 0..self.len() {
            self.set_clock_rate(index, Clock::NOMINAL_RATE);
            self.hosts[index].wall_clock.ahead = 0;
            self.end_nat(index);
            if self.is_present(index) {
                self.resume(index);
            } else {
                self.restart(index);
            }
        }
    }
}

/// Node faults: crash, restart, suspend or move a node.
impl Sim {
    /// Crashes a node's host. Packets and connection attempts to it get no response.
    pub fn crash(&mut self, index: usize) {
        self.stop(index, State::Down);
    }

    /// Crashes a node and runs until all other nodes have detected the crash, or until `limit` has elapsed.
    pub fn crash_and_watch(&mut self, index: usize, limit: Duration) -> DetectionTimes {
        let listed = self.listed_by(index);
        self.crash(index);
        let first = self.run_until(limit, |sim| sim.listed_by(index) < listed);
        let Some(first) = first else { return DetectionTimes::default() };
        let rest = self.run_until(limit.saturating_sub(first), |sim| sim.listed_by(index) == 0);
        DetectionTimes { first: Some(first), last: rest.map(|rest| first + rest) }
    }

    /// Kills a node's process. Its host stays up and refuses connections.
    pub fn exit(&mut self, index: usize) {
        self.stop(index, State::Exited);
    }

    fn stop(&mut self, index: usize, state: State) {
        let host = &mut self.hosts[index];
        host.node = None;
        host.leases = None;
        host.app = None;
        host.state = state;
        host.clock.resume(self.now);
        host.generation += 1;
        host.wake_at = NEVER;
        while let Some(input) = self.hosts[index].inbox.pop_front() {
            self.discard(input);
        }
        self.deliveries.on_stop(index, !self.is_present(index));
        self.writes.on_stop(index);
        self.views.on_stop(index);
    }

    /// Restarts a node with the same id, the next epoch and an empty member list, killing it first if it is running.
    ///
    /// The node rejoins automatically only if it has seeds from [`set_seeds`](Self::set_seeds).
    pub fn restart(&mut self, index: usize) {
        let epoch = self.hosts[index].local.epoch.get() + 1;
        self.restart_with(index, Epoch::new(epoch).unwrap_or_default());
    }

    /// Like [`restart`](Self::restart), but uses the given epoch, which may be lower than the previous one.
    pub fn restart_with(&mut self, index: usize, epoch: Epoch) {
        self.exit(index);
        self.deliveries.cancel_node(index);
        let host = &mut self.hosts[index];
        host.local.epoch = epoch;
        host.local.address = host.address;
        self.views.on_restart(index);
        self.start(index);
    }

    /// Suspends a node's process, like `SIGSTOP` or a debugger.
    ///
    /// No timers fire, and incoming datagrams are queued up to [`SimConfig::backlog`](crate::SimConfig::backlog). The
    /// host still accepts connections.
    ///
    /// # Panics
    ///
    /// Panics unless the node [is running](Self::is_running).
    pub fn pause(&mut self, index: usize) {
        self.suspend(index, State::Paused);
    }

    /// Blocks a node's I/O while its timers keep firing, like a hung network interface.
    ///
    /// Incoming datagrams are queued up to [`SimConfig::backlog`](crate::SimConfig::backlog), and outgoing packets stay
    /// queued in the node.
    ///
    /// # Panics
    ///
    /// Panics unless the node [is running](Self::is_running).
    pub fn stall(&mut self, index: usize) {
        self.suspend(index, State::Stalled);
    }

    /// Puts a node's host to sleep. Datagrams sent to it are lost.
    ///
    /// The node's monotonic clock stops while the wall clock keeps running, as in a frozen VM or with a driver whose
    /// clock does not count sleep. The runtime adapters do count sleep, so use [`pause`](Self::pause) to model them.
    ///
    /// The first sleep or [`Fault::WallClock`](crate::Fault::WallClock) enables wall clocks for the whole simulation.
    /// From then on, every node is given its wall clock at startup and after each clock step, as a real driver would
    /// do.
    ///
    /// # Panics
    ///
    /// Panics unless the node [is running](Self::is_running).
    pub fn sleep(&mut self, index: usize) {
        self.enable_wall_clocks();
        self.suspend(index, State::Asleep);
        self.hosts[index].clock.stop(self.now);
    }

    fn suspend(&mut self, index: usize, state: State) {
        let host = &mut self.hosts[index];
        assert!(host.state == State::Running, "node {index} is not running");
        host.state = state;
        // A stalled node's timers keep firing, so it must not detect a pause.
        if host.is_suspended() {
            host.pauses += 1;
        }
        self.on_disturbance();
        self.deliveries.cancel_node(index);
    }

    /// Ends a pause, stall or sleep. The node sends its queued output, reads its queued input, and then handles its
    /// timers.
    ///
    /// # Panics
    ///
    /// Panics if the node has no process.
    pub fn resume(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        assert!(host.state.has_process(), "node {index} is not running");
        let stalled = host.state == State::Stalled;
        host.state = State::Running;
        host.clock.resume(self.now);
        self.sync_wall_clock(index);
        if stalled {
            self.drain(index);
        }
        self.read_inbox(index);
        self.arm_timer(index);
    }

    /// Moves a node to another address, as when a DHCP lease expires.
    ///
    /// The node then sends and receives packets only at the new address. It is not notified, so call
    /// [`Node::set_address`](gossip_core::Node::set_address) if it should advertise the change.
    ///
    /// # Panics
    ///
    /// Panics if the address is in use or greater than 2^24.
    pub fn relocate(&mut self, index: usize, address: u32) {
        let before = self.hosts[index].address;
        self.routes[before as usize] = None;
        self.bind_address(address, index);
        self.hosts[index].address = address;
        self.on_disturbance();
        self.deliveries.cancel_node(index);
    }

    /// Rewrites the source address of a node's packets. The node is reachable at both addresses.
    pub(super) fn start_nat(&mut self, index: usize, source: u32) {
        self.end_nat(index);
        self.bind_address(source, index);
        self.hosts[index].source = Some(source);
        self.deliveries.cancel_node(index);
    }

    pub(super) fn end_nat(&mut self, index: usize) {
        if let Some(source) = self.hosts[index].source.take() {
            self.routes[source as usize] = None;
        }
    }

    pub(super) fn set_clock_rate(&mut self, index: usize, rate: u32) {
        assert!(rate > 0, "the clock rate of node {index} must not be zero");
        let host = &mut self.hosts[index];
        host.clock.set_rate(self.now, rate);
        host.wake_at = NEVER;
        self.arm_timer(index);
    }

    /// Steps a node's clock forward, which the node may treat as a pause.
    pub(super) fn jump_clock(&mut self, index: usize, by: Duration) {
        let host = &mut self.hosts[index];
        host.clock.jump(self.now, by);
        host.pauses += 1;
        host.wake_at = NEVER;
        self.deliveries.cancel_node(index);
        self.arm_timer(index);
    }
}

/// Returns the cut that a fault describes.
fn cut(fault: Fault) -> Cut {
    Box::new(move |from, to, kind| match &fault {
        Fault::Partition(side) => side.contains(&from) != side.contains(&to),
        Fault::OneWay { from: senders, to: receivers } => {
            senders.contains(&from) && receivers.contains(&to)
        }
        Fault::CutRequests(nodes) => {
            matches!(kind, PacketKind::Segment) && (nodes.contains(&from) || nodes.contains(&to))
        }
        Fault::CutLarger(bytes) => matches!(kind, PacketKind::Datagram(len) if len > *bytes),
        _ => false,
    })
}
