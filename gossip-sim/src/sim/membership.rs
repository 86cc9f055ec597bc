//! Which node knows which, and whether all have converged.

use gossip_core::{Member, NodeId};

use super::Sim;
use crate::invariants::keys::check_store;

/// Membership: ask which node knows which, and whether all have converged.
impl Sim {
    /// Returns whether a node takes part: it runs, and has not stopped.
    #[must_use]
    pub fn is_present(&self, index: usize) -> bool {
        self.views.is_present(index)
    }

    /// Iterates over the nodes that take part.
    pub fn present(&self) -> impl Iterator<Item = usize> {
        (0..self.len()).filter(|&index| self.is_present(index))
    }

    /// Returns whether a node lists another's current generation as live.
    #[must_use]
    pub fn knows(&self, observer: usize, subject: usize) -> bool {
        self.views.knows(observer, subject)
    }

    /// Returns how many participating nodes list this one's last generation as live.
    #[must_use]
    pub fn listed_by(&self, subject: usize) -> usize {
        self.views.listed(subject)
    }

    /// Returns how many ordered pairs of participating nodes know each other.
    #[must_use]
    pub fn known_pairs(&self) -> usize {
        self.views.known()
    }

    /// Returns how often a participating node lists one as live that does not take part.
    #[must_use]
    pub fn ghosts(&self) -> usize {
        self.views.ghosts()
    }

    /// Returns whether all participating nodes list exactly each other, in their current generations, as
    /// live. Takes constant time.
    #[must_use]
    pub fn all_know_all(&self) -> bool {
        let nodes = self.views.present_nodes();
        self.known_pairs() == nodes * nodes.saturating_sub(1) && self.ghosts() == 0
    }

    /// Returns whether all participating nodes are settled.
    #[must_use]
    pub fn all_settled(&self) -> bool {
        self.present().all(|index| self.node(index).is_settled())
    }

    /// Checks that all participating nodes list exactly each other as live, and have equal fingerprints
    /// of members and, if they have keys, of keys. Reads all tables and stores, which is quadratic in the number of
    /// nodes.
    ///
    /// # Errors
    ///
    /// The first difference, as text.
    pub fn converged(&self) -> Result<(), String> {
        let mut present: Vec<NodeId> = self.present().map(|index| self.id(index)).collect();
        present.sort_unstable();
        let (mut first, mut first_with_keys) = (None, None);
        for index in self.present() {
            let node = self.node(index);
            let live = node.members().filter(|member| member.status().is_live());
            let mut live: Vec<NodeId> = live.map(Member::id).collect();
            live.sort_unstable();
            if live != present {
                let (live, present) = (live.len(), present.len());
                return Err(format!("node {index} lists {live} as live, {present} are"));
            }
            check_store(node).map_err(|violation| format!("node {index}: {violation}"))?;
            let compare = |first: &mut Option<(usize, u64)>, fingerprint, what| {
                let (other, expected) = *first.get_or_insert((index, fingerprint));
                let differ =
                    || format!("the fingerprints{what} of nodes {index} and {other} differ");
                if fingerprint == expected { Ok(()) } else { Err(differ()) }
            };
            compare(&mut first, node.fingerprint(), "")?;
            if self.has_keys(index) {
                compare(&mut first_with_keys, node.keys().fingerprint(), " of keys")?;
            }
        }
        Ok(())
    }

    /// Asserts that all have [converged](Self::converged).
    ///
    /// # Panics
    ///
    /// Panics with the seed, the time and the first difference otherwise.
    pub fn assert_converged(&self) {
        if let Err(difference) = self.converged() {
            let (seed, now) = (self.config.seed, self.now.as_micros());
            panic!("seed {seed}, {now} us: {difference}");
        }
    }
}
