//! The machine on which a member runs.

use std::time::Duration;

use gossip_core::Swarm;
use gossip_core::swarm::Local;

use crate::host::NEVER;

/// Number of datagrams that a socket holds for a paused process.
const RECEIVE_BUFFER: usize = 128;

/// The properties of a member's host. The default is a healthy host with a public address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Machine {
    /// Whether the member starts behind a [cone NAT](super::Nat::CONE).
    pub is_behind_nat: bool,
    /// Whether the member acknowledges messages but never forwards them.
    pub is_hostile: bool,
    /// An extra delay for all incoming datagrams.
    pub lag: Duration,
}

/// Why a member does not run.
pub(super) enum Suspension {
    /// The datagrams queued in its socket, each with its source address.
    Pause(Vec<(u32, Box<[u8]>)>),
    Sleep,
}

impl Suspension {
    pub(super) fn receive(&mut self, from: u32, bytes: Box<[u8]>) {
        if let Self::Pause(waiting) = self
            && waiting.len() < RECEIVE_BUFFER
        {
            waiting.push((from, bytes));
        }
    }
}

/// A member that has not crashed. Times are microseconds.
pub(super) struct Process {
    pub(super) swarm: Swarm<u32>,
    pub(super) local: Local,
    pub(super) machine: Machine,
    pub(super) suspension: Option<Suspension>,
    pub(super) started: u64,
    /// The time of its timer on the timeline.
    pub(super) timer: u64,
}

impl Process {
    pub(super) fn new(swarm: Swarm<u32>, local: Local, machine: Machine, now: u64) -> Self {
        Self { swarm, local, machine, suspension: None, started: now, timer: NEVER }
    }

    pub(super) fn suspend(&mut self, suspension: Suspension) {
        self.suspension = Some(suspension);
        self.timer = NEVER;
    }
}
