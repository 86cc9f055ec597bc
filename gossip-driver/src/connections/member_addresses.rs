//! The IP addresses of members.

use std::collections::HashSet;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use crate::{Member, Node};

/// Minimum time between two scans, per live member. Anyone can connect at any rate, and scanning a large member list
/// is slow.
const SCAN_INTERVAL_PER_MEMBER: Duration = Duration::from_micros(1);

/// The IP addresses that live peers advertise.
#[derive(Default)]
pub(crate) struct MemberAddresses {
    addresses: HashSet<IpAddr>,
    /// Number of member changes so far, and at the last scan.
    version: u64,
    scanned_version: u64,
    scanned: Option<Instant>,
}

impl MemberAddresses {
    /// Records that a member has changed.
    pub(crate) fn changed(&mut self) {
        self.version += 1;
    }

    /// Returns a number that grows with each member change.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// Returns whether a peer advertises an address.
    pub(crate) fn contains(&mut self, now: Instant, ip: IpAddr, node: &Node) -> bool {
        let period =
            SCAN_INTERVAL_PER_MEMBER * u32::try_from(node.live_peer_count()).unwrap_or(u32::MAX);
        let is_due = |scanned| self.version != self.scanned_version && now >= scanned + period;
        if self.scanned.is_none_or(is_due) {
            self.scanned_version = self.version;
            self.scanned = Some(now);
            let peers = possibly_live_members(node).filter(|it| it.id() != node.local().id());
            self.addresses = peers.map(|member| member.address().ip()).collect();
        }
        self.addresses.contains(&ip)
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
    fn changes_are_scanned_once_per_period() {
        let mut node = node(1, "10.0.0.1:1");
        let mut addresses = MemberAddresses::default();
        let (own, others) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let start = Instant::now();
        assert!(!addresses.contains(start, own, &node));

        admit(&mut node, 2, "10.0.0.2:1");
        admit(&mut node, 3, "10.0.0.2:2");
        admit(&mut node, 4, "10.0.0.1:2");
        let period = 3 * SCAN_INTERVAL_PER_MEMBER;
        assert!(!addresses.contains(start + period, others, &node), "no change is noted");
        addresses.changed();
        assert!(!addresses.contains(start + period / 2, others, &node), "it is too early");
        assert!(addresses.contains(start + period, others, &node));
        assert!(addresses.contains(start + period, own, &node));
    }
}
