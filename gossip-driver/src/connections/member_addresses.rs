//! The IP addresses of members.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use crate::{Member, Node};

/// Minimum time between two counts, per live member. Non-members can connect at any rate, and counting a large member
/// list is slow.
const RECOUNT_INTERVAL_PER_MEMBER: Duration = Duration::from_micros(1);

/// The number of live members at each IP address, this node excepted.
#[derive(Debug)]
pub(crate) struct MemberAddresses {
    counts: HashMap<IpAddr, usize>,
    /// Number of member changes so far, and at the last count.
    version: u64,
    counted_version: u64,
    counted: Option<Instant>,
}

impl MemberAddresses {
    pub(crate) fn new() -> Self {
        Self { counts: HashMap::new(), version: 1, counted_version: 0, counted: None }
    }

    /// Records that a member has changed.
    pub(crate) fn changed(&mut self) {
        self.version += 1;
    }

    /// Returns a number that grows with each member change.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// Returns the number of members at an address.
    pub(crate) fn members_at(&mut self, now: Instant, ip: IpAddr, node: &Node) -> usize {
        let period =
            RECOUNT_INTERVAL_PER_MEMBER * u32::try_from(node.live_peer_count()).unwrap_or(u32::MAX);
        if self.version != self.counted_version
            && self.counted.is_none_or(|counted| now >= counted + period)
        {
            self.counted_version = self.version;
            self.counted = Some(now);
            self.count(node);
        }
        self.counts.get(&ip).copied().unwrap_or(0)
    }

    fn count(&mut self, node: &Node) {
        self.counts.clear();
        let own_id = node.local().id();
        for member in possibly_live_members(node) {
            if member.id() != own_id {
                *self.counts.entry(member.address().ip()).or_default() += 1;
            }
        }
    }
}

/// Iterates over the live members, and those that this node only presumes dead: it may just be cut off from them.
pub(crate) fn possibly_live_members(node: &Node) -> impl Iterator<Item = &Member> {
    node.members().filter(|member| is_possibly_live(member))
}

pub(crate) fn is_possibly_live(member: &Member) -> bool {
    member.status().is_live() || member.is_presumed_dead()
}

#[cfg(test)]
mod tests {
    use gossip_core::{Config, Epoch, Instant as CoreInstant, Local, NodeId};

    use super::*;

    fn node(number: u128, address: &str) -> Node {
        let local =
            Local::new(NodeId::from_u128(number), Epoch::default(), address.parse().unwrap());
        Node::new(CoreInstant::ORIGIN, local, Config::lan(), [0; 32]).unwrap()
    }

    /// Lets a node at `address` join.
    fn admit(node: &mut Node, number: u128, address: &str) {
        let mut joiner = self::node(number, address);
        let mut buf = [0; 2_000];
        joiner.join(CoreInstant::ORIGIN, [*node.local().address()]);
        let datagram = joiner.poll_transmit(CoreInstant::ORIGIN, &mut buf).unwrap().bytes.len();
        let from = address.parse().unwrap();
        node.handle_datagram(CoreInstant::ORIGIN, &from, &mut buf[..datagram]).unwrap();
    }

    #[test]
    fn changes_are_counted_once_per_period() {
        let mut node = node(1, "10.0.0.1:1");
        let mut addresses = MemberAddresses::new();
        let (own, others) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let start = Instant::now();
        assert_eq!(addresses.members_at(start, own, &node), 0);

        admit(&mut node, 2, "10.0.0.2:1");
        admit(&mut node, 3, "10.0.0.2:2");
        admit(&mut node, 4, "10.0.0.1:2");
        let period = 3 * RECOUNT_INTERVAL_PER_MEMBER;
        assert_eq!(addresses.members_at(start + period, others, &node), 0, "no change is noted");
        addresses.changed();
        assert_eq!(addresses.members_at(start + period / 2, others, &node), 0, "it is too early");
        assert_eq!(addresses.members_at(start + period, others, &node), 2);
        assert_eq!(addresses.members_at(start + period, own, &node), 1);
    }
}
