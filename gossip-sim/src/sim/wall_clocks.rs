//! Gives nodes the wall clocks of their hosts, as drivers do.

use super::Sim;
use crate::host::leases::HostedLeases;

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
        let has_jumped =
            host.wall_clock.sync(node, host.clock.read(self.now), self.now, &mut self.entropy);
        if has_jumped {
            host.with_leases(self.now, HostedLeases::reseed);
        }
    }
}
