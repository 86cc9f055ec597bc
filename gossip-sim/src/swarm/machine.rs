//! The machine on which a member runs.

use std::collections::HashMap;
use std::time::Duration;

use gossip_core::Swarm;
use gossip_core::swarm::Local;

/// Microseconds for which an address translation lets answers in.
const MAPPING: u64 = 30_000_000;

/// What is special about the machine of a member. The default is a healthy one that everybody can reach.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Machine {
    /// It hears only those to whom it has sent something in the last 30 s.
    pub is_behind_nat: bool,
    /// It acknowledges messages, and passes none on.
    pub is_hostile: bool,
    /// Time by which all datagrams reach it later.
    pub lag: Duration,
}

/// A member that has not crashed. Times are microseconds.
pub(super) struct Running {
    pub(super) swarm: Swarm<u32>,
    pub(super) local: Local,
    pub(super) machine: Machine,
    pub(super) is_paused: bool,
    pub(super) started: u64,
    /// The time of its timer on the timeline.
    pub(super) timer: u64,
    /// Behind an address translation: when it last sent to whom.
    mappings: HashMap<u32, u64>,
}

impl Running {
    pub(super) fn new(swarm: Swarm<u32>, local: Local, machine: Machine, now: u64) -> Self {
        let mappings = HashMap::new();
        Self { swarm, local, machine, is_paused: false, started: now, timer: u64::MAX, mappings }
    }

    pub(super) fn on_sent(&mut self, now: u64, to: u32) {
        if self.machine.is_behind_nat {
            self.mappings.insert(to, now);
        }
    }

    pub(super) fn hears(&self, now: u64, from: u32) -> bool {
        let is_mapped = || self.mappings.get(&from).is_some_and(|sent| now < sent + MAPPING);
        !self.is_paused && (!self.machine.is_behind_nat || is_mapped())
    }
}
