//! Queries about member lists and convergence.

use gossip_core::{Member, NodeId};

use super::Sim;
use crate::invariants::keys::check_store;

/// Membership: check which nodes know each other, and whether the cluster has converged.
impl Sim {
    /// Returns whether a node is *present*, meaning that it has a process and has not left or stopped. Paused nodes are
    /// present.
    #[must_use]
    pub fn is_present(&self, index: usize) -> bool {
        self.views.is_present(index)
    }

    /// Returns an iterator over the indices of the [present](Self::is_present) nodes.
    pub fn present(&self) -> impl Iterator<Item = usize> {
        (0..self.len()).filter(|&index| self.is_present(index))
    }

    /// Returns whether `observer` lists the current generation of `subject` as live.
    #[must_use]
    pub fn knows(&self, observer: usize, subject: usize) -> bool {
        self.views.knows(observer, subject)
    }

    /// Returns the number of present nodes that list the latest generation of `subject` as live.
    #[must_use]
    pub fn listed_by(&self, subject: usize) -> usize {
        self.views.listed(subject)
    }

    /// Returns the number of ordered pairs of present nodes in which the first [knows](Self::knows) the second.
    #[must_use]
    pub fn known_pairs(&self) -> usize {
        self.views.known()
    }

    /// Returns the number of stale entries, in which a present node lists a node that is not present as live.
    #[must_use]
    pub fn ghosts(&self) -> usize {
        self.views.ghosts()
    }

    /// Returns whether every present node lists exactly the present nodes as live, in their current generations.
    ///
    /// This takes constant time, so it is a good condition for [`run_until`](Self::run_until).
    #[must_use]
    pub fn all_know_all(&self) -> bool {
        let nodes = self.views.present_nodes();
        self.known_pairs() == nodes * nodes.saturating_sub(1) && self.ghosts() == 0
    }

    /// Returns whether every present node [reports](gossip_core::Node::is_settled) that its member list has converged.
    #[must_use]
    pub fn all_settled(&self) -> bool {
        self.present().all(|index| self.node(index).is_settled())
    }

    /// Checks that the cluster has converged.
    ///
    /// Every present node must list exactly the present nodes as live, and all must have the same member list
    /// fingerprint. Nodes with a key-value store must also have the same store fingerprint. The cost is quadratic in
    /// the number of nodes.
    ///
    /// # Errors
    ///
    /// Returns a description of the first difference found.
    pub fn converged(&self) -> Result<(), String> {
        let mut present: Vec<NodeId> = self.present().map(|index| self.id(index)).collect();
        present.sort_unstable();
        let mut first = None;
        let mut first_with_keys = None;
        for index in self.present() {
            let node = self.node(index);
            let live = node.members().filter(|member| member.status().is_live());
            let mut live: Vec<NodeId> = live.map(Member::id).collect();
            live.sort_unstable();
            if live != present {
                let live = live.len();
                let present = present.len();
                return Err(format!(
                    "wrong live members on node {index}: {live} listed, {present} present"
                ));
            }
            check_store(node).map_err(|violation| format!("node {index}: {violation}"))?;
            let compare = |first: &mut Option<(usize, u64)>, fingerprint, what| {
                let (other, expected) = *first.get_or_insert((index, fingerprint));
                if fingerprint != expected {
                    return Err(format!(
                        "the {what} fingerprints of nodes {index} and {other} differ"
                    ));
                }
                Ok(())
            };
            compare(&mut first, node.fingerprint(), "member list")?;
            if self.has_keys(index) {
                compare(&mut first_with_keys, node.keys().fingerprint(), "key-value store")?;
            }
        }
        Ok(())
    }

    /// Asserts that the cluster has [converged](Self::converged).
    ///
    /// # Panics
    ///
    /// Panics with the seed, the time and the first difference if it has not.
    pub fn assert_converged(&self) {
        if let Err(difference) = self.converged() {
            let seed = self.config.seed;
            let now = self.now.as_micros();
            panic!("seed {seed}, {now} us: {difference}");
        }
    }
}
