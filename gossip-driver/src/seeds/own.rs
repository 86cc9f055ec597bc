//! Detects seeds that are this node itself.

use std::net::SocketAddr;

use gossip_core::NodeId;
use gossip_core::events::{JoinError, JoinId};

/// Maximum number of own addresses that a node remembers.
const MAX_ADDRESSES: usize = 64;

/// What the joins of a node have shown about their seeds.
pub(crate) struct OwnSeeds {
    pub(super) id: NodeId,
    /// The addresses at which this node has answered its own join.
    addresses: Vec<SocketAddr>,
    /// Counts what may lead to another node: the application's unresolved seeds, plus the core's joins through its
    /// resolved seeds, minus the joins that reached only this node.
    others: usize,
    /// The core's joins through those seeds that are in progress.
    asked: Vec<JoinId>,
}

impl OwnSeeds {
    pub(super) fn new(id: NodeId) -> Self {
        Self { id, addresses: Vec::new(), others: 0, asked: Vec::new() }
    }

    /// Records the node's new id. A seed that has answered with the old one may have been another process.
    pub(crate) fn change_id(&mut self, id: NodeId) {
        self.id = id;
        self.addresses.clear();
    }

    /// Records that the application joins through this many seeds.
    pub(super) fn on_join(&mut self, seeds: usize) {
        self.others = self.others.saturating_add(seeds);
    }

    /// Records that the core has started a join through one of the application's seeds.
    pub(super) fn on_asked(&mut self, join: JoinId) {
        self.others = self.others.saturating_add(1);
        self.asked.push(join);
    }

    /// Returns whether such a join is in progress.
    pub(crate) fn is_asking(&self) -> bool {
        !self.asked.is_empty()
    }

    /// Records that one of the application's seeds is fully resolved.
    pub(super) fn on_resolved(&mut self) {
        self.others -= 1;
    }

    /// Records the outcomes of any join of the core.
    pub(super) fn on_finished(
        &mut self,
        join: JoinId,
        outcomes: &[(SocketAddr, Result<NodeId, JoinError>)],
    ) {
        let own = outcomes.iter().filter(|(_, result)| *result == Ok(self.id));
        let own: Vec<_> = own.map(|(address, _)| *address).collect();
        if let Some(place) = self.asked.iter().position(|asked| *asked == join) {
            self.asked.swap_remove(place);
            let seed: Vec<_> = outcomes.iter().map(|(address, _)| *address).collect();
            self.others -= usize::from(is_one_node(&seed, |address| own.contains(address)));
        }
        for address in own {
            if !self.addresses.contains(&address) && self.addresses.len() < MAX_ADDRESSES {
                self.addresses.push(address);
            }
        }
    }

    /// Returns whether the application has ever joined through a seed that may be another node.
    pub(crate) fn has_joined_others(&self) -> bool {
        self.others > 0
    }

    /// Returns whether a seed with these addresses is this node alone. A name that has not resolved is not.
    pub(crate) fn is_own(&self, seed: &[SocketAddr], advertised: SocketAddr) -> bool {
        is_one_node(seed, |address| *address == advertised || self.addresses.contains(address))
    }
}

/// Returns whether all addresses of one IP family are a node's own. A name such as `localhost` lists the same host in
/// both families, and the node may listen in only one.
fn is_one_node(seed: &[SocketAddr], is_own: impl Fn(&SocketAddr) -> bool) -> bool {
    seed.iter().find(|address| is_own(address)).is_some_and(|own| {
        seed.iter().filter(|address| address.is_ipv4() == own.is_ipv4()).all(&is_own)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_this_node_unless_it_lists_another_host() {
        let is_own = |seed: &[&str]| {
            let seed: Vec<_> = seed.iter().map(|text| text.parse().unwrap()).collect();
            OwnSeeds::new(NodeId::from_u128(1)).is_own(&seed, "127.0.0.1:1".parse().unwrap())
        };
        assert!(is_own(&["127.0.0.1:1"]) && is_own(&["[::1]:1", "127.0.0.1:1"]));
        assert!(!is_own(&["127.0.0.1:1", "127.0.0.2:1"]) && !is_own(&["[::1]:1"]));
        assert!(!is_own(&[]), "it has not resolved");
    }
}
