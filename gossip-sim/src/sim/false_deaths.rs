//! The invariant that members with a clear path between them never mark each other as dead.

use super::Sim;

/// The pairs of nodes that nothing has disturbed.
#[derive(Default)]
pub(super) struct ClearPaths {
    /// By the higher and the lower index of a pair.
    is_clear: Vec<Vec<bool>>,
    /// Whether `is_clear` reflects the last fault.
    is_current: bool,
}

/// Failure detection: check for false positives.
impl Sim {
    /// Checks from now on that two members never mark each other as dead if neither was ever paused, and the path
    /// between them was always clear. What happens to all other members is no excuse.
    ///
    /// A path is clear if datagrams in both directions meet no cut, loss, [delay](crate::Fault::Slow), NAT or limited
    /// link. A stall, a sleep, a clock jump, a [processing time](Self::set_datagram_time) and an address change count
    /// as a pause. A restart gives a node a clean record.
    ///
    /// Call this before the first fault. Each fault then takes time that is quadratic in the number of nodes.
    ///
    /// # Panics
    ///
    /// The simulation panics at the first such death, with the seed and the evidence.
    pub fn forbid_false_deaths(&mut self) {
        self.clear_paths.get_or_insert_default();
    }

    /// Records a change that may disturb a node or a path.
    pub(super) fn on_disturbance(&mut self) {
        if let Some(paths) = &mut self.clear_paths {
            paths.is_current = false;
        }
        if let Some(liveness) = &mut self.lease_liveness {
            liveness.sample_at = self.now;
        }
    }

    /// Forgets what has disturbed the previous process of a node.
    pub(super) fn reset_clear_paths(&mut self, node: usize) {
        self.on_disturbance();
        let Some(paths) = &mut self.clear_paths else { return };
        if let Some([own, higher @ ..]) = paths.is_clear.get_mut(node..) {
            own.fill(true);
            for row in higher {
                row[node] = true;
            }
        }
    }

    #[inline]
    pub(super) fn update_clear_paths(&mut self) {
        let Some(mut paths) = self.clear_paths.take_if(|paths| !paths.is_current) else { return };
        paths.is_clear.resize(self.len(), Vec::new());
        for (one, row) in paths.is_clear.iter_mut().enumerate() {
            row.resize(one, true);
            for (other, is_clear) in row.iter_mut().enumerate() {
                *is_clear = *is_clear && self.can_send(one, other) && self.can_send(other, one);
            }
        }
        paths.is_current = true;
        self.clear_paths = Some(paths);
    }

    /// Returns whether the invariant forbids one node to mark the other as dead.
    pub(super) fn is_death_forbidden(&mut self, observer: usize, subject: usize) -> bool {
        self.update_clear_paths();
        let Some(paths) = &self.clear_paths else { return false };
        self.is_present(subject) && paths.is_clear[observer.max(subject)][observer.min(subject)]
    }

    /// Returns whether a node is undisturbed, and so are its datagrams to another.
    fn can_send(&self, from: usize, to: usize) -> bool {
        self.hosts[from].pauses == 0 && self.can_send_now(from, to)
    }

    pub(super) fn can_send_now(&self, from: usize, to: usize) -> bool {
        let host = &self.hosts[from];
        self.is_running(from)
            && host.datagram_time == 0
            && host.source() == host.local.address
            && self.links.is_clear(from, to, host.config.datagram_budget)
    }
}
