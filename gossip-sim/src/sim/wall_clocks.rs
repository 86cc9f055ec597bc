//! Gives nodes the wall clocks of their hosts, as drivers do.

use super::Sim;
use crate::host::leases::HostedLeases;

/// The step, in milliseconds, above which a change counts as a jump.
const MIN_JUMP: u64 = 1_000;

impl Sim {
    /// Sets the offset of a host's wall clock, in seconds.
    pub(super) fn set_wall_clock(&mut self, index: usize, ahead: i64) {
        self.enable_wall_clocks();
        self.hosts[index].wall_clock.ahead = ahead;
    }

    /// Starts giving nodes their wall clocks. Paused nodes get theirs when they resume.
    pub(crate) fn enable_wall_clocks(&mut self) {
        if self.syncs_wall_clocks {
            return;
        }
        self.syncs_wall_clocks = true;
        for index in 0..self.len() {
            if !self.hosts[index].is_suspended() {
                self.sync_wall_clock(index);
            }
        }
    }

    /// Gives a node its wall clock, as a driver does before anything else when it starts or wakes up.
    pub(super) fn sync_wall_clock(&mut self, index: usize) {
        if !self.syncs_wall_clocks {
            return;
        }
        let host = &mut self.hosts[index];
        let Some(node) = &mut host.node else { return };
        let now = host.clock.read(self.now);
        let Some(step) = host.wall_clock.sync(node, now, self.now) else { return };
        // A jump can mean that the machine has slept or was restored from an image, so it gets new entropy.
        if step > MIN_JUMP {
            node.reseed(&self.entropy.bytes());
            host.with_leases(self.now, HostedLeases::reseed);
        }
        // A step can make the node ask for its peers' clocks. If those datagrams waited, the node would treat its
        // driver as blocked.
        self.drain(index);
    }
}
