//! Faults as data.

use std::slice;
use std::time::Duration;

use crate::network::Access;

/// A fault of a node or of the network, as plain data: a test can draw it, print it, and leave out
/// those that do not matter. Nodes are named by their numbers.
///
/// A fault that does not fit the moment changes nothing: a node without a process cannot be paused.
/// So each part of a list of faults is a list that can run.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Fault {
    /// The host of a node goes down: [`Sim::crash`](crate::Sim::crash).
    Crash(usize),
    /// The process of a node dies: [`Sim::exit`](crate::Sim::exit).
    Exit(usize),
    /// A node restarts: [`Sim::restart`](crate::Sim::restart). It returns through the seeds of
    /// [`Sim::set_seeds`](crate::Sim::set_seeds).
    Restart(usize),
    /// A node leaves: [`Sim::leave`](crate::Sim::leave).
    Leave(usize),
    /// The process of a node is suspended: [`Sim::pause`](crate::Sim::pause).
    Pause(usize),
    /// The input and output of a node hang: [`Sim::stall`](crate::Sim::stall).
    Stall(usize),
    /// The machine of a node sleeps: [`Sim::sleep`](crate::Sim::sleep).
    Sleep(usize),
    /// A pause, a stall or a sleep ends: [`Sim::resume`](crate::Sim::resume).
    Resume(usize),
    /// A running node gets another address, and is told. Not if the address is in use.
    Move {
        /// The node.
        node: usize,
        /// Its new address, up to 2^24.
        address: u32,
    },
    /// The packets of a node come from another address than the one that it advertises, as through
    /// a NAT. Packets to either address reach it. Not if the address is in
    /// use.
    Translate {
        /// The node.
        node: usize,
        /// The address from which its packets seem to come, up to 2^24.
        source: u32,
    },
    /// The clock of a node runs fast or slow.
    ClockRate {
        /// The node.
        node: usize,
        /// Microseconds that the clock gains in a second: 1,000,000 is right. At least 1.
        rate: u32,
    },
    /// The monotonic clock of a node jumps forward, as on Windows after a machine slept. The node
    /// takes it for a pause of its own.
    ClockJump {
        /// The node.
        node: usize,
        /// The length of the jump.
        by: Duration,
    },
    /// The wall clock of a node's host is wrong from now on. The node is told when it next wakes up.
    WallClock {
        /// The node.
        node: usize,
        /// The seconds by which the clock is ahead, or behind if negative. Zero sets it right.
        ahead: i64,
    },
    /// The network between these nodes and all others is cut.
    Partition(Vec<usize>),
    /// The network is cut in one direction.
    OneWay {
        /// The nodes whose packets do not arrive.
        from: Vec<usize>,
        /// The nodes at which they do not arrive.
        to: Vec<usize>,
    },
    /// Requests and replies from and to these nodes are cut. Datagrams pass, as through a firewall
    /// that blocks TCP.
    CutRequests(Vec<usize>),
    /// Datagrams of more bytes than this are lost on all links, as in a path with a smaller MTU
    /// that does not say so.
    CutLarger(usize),
    /// All cuts end: [`Sim::heal`](crate::Sim::heal). Loss and slow links stay.
    Heal,
    /// The network loses packets with this probability, from 0 to 1.
    Loss(f64),
    /// All packets of a link are late in one direction.
    Slow {
        /// The node that sends.
        from: usize,
        /// The node that receives.
        to: usize,
        /// The delay, besides the network's latency. Zero ends it.
        by: Duration,
    },
    /// The links, the path MTU or the send buffer of a host change: [`Sim::set_access`](crate::Sim::set_access).
    Access {
        /// The node.
        node: usize,
        /// Its new access. The default lifts all limits.
        access: Access,
    },
}

impl Fault {
    /// Iterates over the nodes that the fault names.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = usize> {
        let (one, others): (&[usize], &[usize]) = match self {
            Self::Crash(node)
            | Self::Exit(node)
            | Self::Restart(node)
            | Self::Leave(node)
            | Self::Pause(node)
            | Self::Stall(node)
            | Self::Sleep(node)
            | Self::Resume(node)
            | Self::Move { node, .. }
            | Self::Translate { node, .. }
            | Self::ClockRate { node, .. }
            | Self::ClockJump { node, .. }
            | Self::Access { node, .. }
            | Self::WallClock { node, .. } => (slice::from_ref(node), &[]),
            Self::Partition(nodes) | Self::CutRequests(nodes) => (nodes, &[]),
            Self::OneWay { from, to } => (from, to),
            Self::Slow { from, to, .. } => (slice::from_ref(from), slice::from_ref(to)),
            Self::CutLarger(_) | Self::Heal | Self::Loss(_) => (&[], &[]),
        };
        one.iter().chain(others).copied()
    }
}
