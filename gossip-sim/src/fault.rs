//! Faults as data.

use std::slice;
use std::time::Duration;

use crate::network::{Access, Link, SharedLink};

/// A node or network fault, represented as plain data so that a test can generate, print and shrink it.
///
/// Nodes are identified by their index. A fault that does not apply in the current state, such as pausing a crashed
/// node, has no effect. Any subset of a list of faults is therefore valid, as property-based shrinking requires.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Fault {
    /// Crashes a node's host; see [`Sim::crash`](crate::Sim::crash).
    Crash(usize),
    /// Kills a node's process; see [`Sim::exit`](crate::Sim::exit).
    Exit(usize),
    /// Restarts a node; see [`Sim::restart`](crate::Sim::restart). It rejoins through the seeds from
    /// [`Sim::set_seeds`](crate::Sim::set_seeds).
    Restart(usize),
    /// Makes a node leave gracefully; see [`Sim::leave`](crate::Sim::leave).
    Leave(usize),
    /// Suspends a node's process; see [`Sim::pause`](crate::Sim::pause).
    Pause(usize),
    /// Blocks a node's I/O; see [`Sim::stall`](crate::Sim::stall).
    Stall(usize),
    /// Puts a node's host to sleep; see [`Sim::sleep`](crate::Sim::sleep).
    Sleep(usize),
    /// Ends a pause, stall or sleep; see [`Sim::resume`](crate::Sim::resume).
    Resume(usize),
    /// Moves a running node to a new address and notifies it. This has no effect if the address is in use.
    Move {
        /// The node.
        node: usize,
        /// The new address, at most 2^24.
        address: u32,
    },
    /// Rewrites the source address of a node's packets, as a NAT does. The node is reachable at both addresses. This
    /// has no effect if `source` is in use.
    Translate {
        /// The node.
        node: usize,
        /// The new source address, at most 2^24.
        source: u32,
    },
    /// Makes a node's monotonic clock run fast or slow.
    ClockRate {
        /// The node.
        node: usize,
        /// The microseconds that the clock advances per second of virtual time. The nominal rate is 1,000,000, and the
        /// minimum is 1.
        rate: u32,
    },
    /// Steps a node's monotonic clock forward, as happens on Windows after a sleep. The node treats the jump as a
    /// pause.
    ClockJump {
        /// The node.
        node: usize,
        /// The size of the jump.
        by: Duration,
    },
    /// Skews the wall clock of a node's host. The node sees the change when it next wakes up.
    WallClock {
        /// The node.
        node: usize,
        /// The offset in seconds, negative for a clock that is behind. Zero restores the correct time.
        ahead: i64,
    },
    /// Partitions these nodes from all the others.
    Partition(Vec<usize>),
    /// Drops packets in one direction only.
    OneWay {
        /// The senders whose packets are dropped.
        from: Vec<usize>,
        /// The receivers that do not get them.
        to: Vec<usize>,
    },
    /// Blocks streams to and from these nodes but lets datagrams pass, like a firewall that blocks TCP.
    CutRequests(Vec<usize>),
    /// Silently drops all datagrams larger than this many bytes, like an MTU black hole.
    CutLarger(usize),
    /// Removes all partitions and other cuts; see [`Sim::heal`](crate::Sim::heal). Packet loss and slow links remain.
    Heal,
    /// Sets the network's packet loss probability, from 0 to 1.
    Loss(f64),
    /// Delays all packets from one node to another.
    Slow {
        /// The sender.
        from: usize,
        /// The receiver.
        to: usize,
        /// The delay, in addition to the network's latency. Zero removes it.
        by: Duration,
    },
    /// Changes a host's bandwidth, path MTU or send buffer; see [`Sim::set_access`](crate::Sim::set_access).
    Access {
        /// The node.
        node: usize,
        /// The new limits. The default value removes all limits.
        access: Access,
    },
    /// Changes a link that several nodes share; see [`Sim::set_shared_link`](crate::Sim::set_shared_link).
    SharedLink {
        /// The nodes that share the link.
        place: SharedLink,
        /// The new rate and queue. `None` removes the limit.
        link: Option<Link>,
    },
    /// Refuses connections to and from these nodes until [`Heal`](Self::Heal), like a firewall that rejects TCP. It
    /// does so across a partition too, and does not affect datagrams.
    RejectRequests(Vec<usize>),
}

impl Fault {
    /// Iterates over the nodes that the fault names.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = usize> {
        let (first, second): (&[usize], &[usize]) = match self {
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
            Self::Partition(nodes) | Self::CutRequests(nodes) | Self::RejectRequests(nodes) => {
                (nodes, &[])
            }
            Self::SharedLink { place, .. } => (&place.near, &place.far),
            Self::OneWay { from, to } => (from, to),
            Self::Slow { from, to, .. } => (slice::from_ref(from), slice::from_ref(to)),
            Self::CutLarger(_) | Self::Heal | Self::Loss(_) => (&[], &[]),
        };
        first.iter().chain(second).copied()
    }
}
