//! Injects faults: those given as data, and those of nodes.

use std::time::Duration;

use gossip_core::Epoch;

use super::{Entry, Sim};
use crate::fault::Fault;
use crate::host::clock::Clock;
use crate::host::{NEVER, State};
use crate::network::{Cut, PacketKind};

/// The times from a crash until other nodes noticed it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DetectionTimes {
    /// Time until the first node no longer listed the crashed one as live.
    pub first: Option<Duration>,
    /// Time until the last node no longer did.
    pub last: Option<Duration>,
}

/// Faults as data: apply a [`Fault`] now or later, and end all faults.
impl Sim {
    /// Brings about a fault now. Cuts add up until they heal.
    ///
    /// # Panics
    ///
    /// Panics if the fault names a node that was not added, or a value out of its bounds.
    pub fn apply(&mut self, fault: &Fault) {
        if let Some(node) = fault.nodes().find(|&node| node >= self.len()) {
            panic!("node {node} was not added: the simulation has {} nodes", self.len());
        }
        self.note_fault(fault);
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
                // A node that has left refuses it.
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

    /// Brings about a fault after this time.
    pub fn schedule(&mut self, after: Duration, fault: Fault) {
        let at = (self.now + after).as_micros();
        self.timeline.push(at, Entry::Fault(self.scheduled.len() as u32));
        self.scheduled.push(fault);
    }

    /// Ends all faults. The network is that of [`SimConfig`](crate::SimConfig) again, without
    /// exceptions or [limits](Self::set_access), clocks run at the right rate, and wall clocks are
    /// right. Paused nodes resume. Nodes that crashed or left restart. Nodes that moved stay where
    /// they are.
    pub fn end_faults(&mut self) {
        self.links.reset(self.config.network);
        self.links.accesses.reset(self.now.as_micros());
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
    /// Takes the host of a node down, and the node with it.
    pub fn crash(&mut self, index: usize) {
        self.stop(index, State::Down);
    }

    /// Crashes a node, and runs until all others notice, at most for `limit`.
    pub fn crash_and_watch(&mut self, index: usize, limit: Duration) -> DetectionTimes {
        let listed = self.listed_by(index);
        self.crash(index);
        let first = self.run_until(limit, |sim| sim.listed_by(index) < listed);
        let Some(first) = first else { return DetectionTimes::default() };
        let rest = self.run_until(limit.saturating_sub(first), |sim| sim.listed_by(index) == 0);
        DetectionTimes { first: Some(first), last: rest.map(|rest| first + rest) }
    }

    /// Kills the process of a node. Its host refuses connections.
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

    /// Restarts a node with the next epoch, as the same member in another generation with an empty table.
    /// It still has to join, unless [`set_seeds`](Self::set_seeds) gave it seeds. Kills the node
    /// first if it runs.
    pub fn restart(&mut self, index: usize) {
        let epoch = self.hosts[index].local.epoch.get() + 1;
        self.restart_with(index, Epoch::new(epoch).unwrap_or_default());
    }

    /// Restarts a node like [`restart`](Self::restart), but with this epoch, which may be lower.
    pub fn restart_with(&mut self, index: usize, epoch: Epoch) {
        self.exit(index);
        self.deliveries.cancel_node(index);
        let host = &mut self.hosts[index];
        host.local.epoch = epoch;
        host.local.address = host.address;
        self.views.on_restart(index);
        self.start(index);
    }

    /// Pauses the whole process, as a suspended machine or a debugger does. No timer fires, and
    /// arriving packets wait, as many as [`SimConfig::backlog`](crate::SimConfig::backlog) allows.
    pub fn pause(&mut self, index: usize) {
        self.suspend(index, State::Paused);
    }

    /// Stalls a node's input and output while its timers run, as full buffers or a hanging network
    /// interface do. Arriving packets wait, as many as
    /// [`SimConfig::backlog`](crate::SimConfig::backlog) allows, and the node's output stays in the
    /// node.
    pub fn stall(&mut self, index: usize) {
        self.suspend(index, State::Stalled);
    }

    /// Lets the machine of a node sleep with its process, as a laptop does. Datagrams to it are lost. Its
    /// own clock stands still, as in a frozen VM or a driver that counts no sleep, and the wall clock goes on. With
    /// the adapters, a sleep is a [`pause`](Self::pause).
    ///
    /// From the first sleep or [`Fault::WallClock`](crate::Fault::WallClock) on, all nodes are told
    /// their wall clocks, as drivers do: at the start, and after each step.
    pub fn sleep(&mut self, index: usize) {
        self.enable_wall_clocks();
        self.suspend(index, State::Asleep);
        self.hosts[index].clock.stop(self.now);
    }

    fn suspend(&mut self, index: usize, state: State) {
        let host = &mut self.hosts[index];
        assert!(host.state == State::Running, "node {index} does not run");
        host.state = state;
        host.pauses += u64::from(host.is_suspended());
        self.deliveries.cancel_node(index);
    }

    /// Ends a pause, a stall or a sleep. The node sends its output, reads the waiting input, and then
    /// handles its timers.
    pub fn resume(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        assert!(host.state.has_process(), "node {index} does not run");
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

    /// Moves a node to another address, as when a lease ends. Packets reach it only there, and come
    /// from there. The node itself does not notice; tell it with
    /// [`Node::set_address`](gossip_core::Node::set_address).
    ///
    /// # Panics
    ///
    /// Panics if the address is in use or larger than 2^24.
    pub fn relocate(&mut self, index: usize, address: u32) {
        let before = self.hosts[index].address;
        self.routes[before as usize] = None;
        self.bind_address(address, index);
        self.hosts[index].address = address;
        self.deliveries.cancel_node(index);
    }

    /// Lets the packets of a node come from another address. Packets to either reach it.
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
        assert!(rate > 0, "the rate of the clock of node {index} is zero");
        let host = &mut self.hosts[index];
        host.clock.set_rate(self.now, rate);
        host.wake_at = NEVER;
        self.arm_timer(index);
    }

    /// Moves a node's clock forward, which the node may take for a pause.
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
