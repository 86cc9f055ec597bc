//! The addresses of a machine, and the NAT in front of it.

use std::collections::HashMap;
use std::time::Duration;

use crate::network::micros;

/// The low bits of an address hold the member's index. The other bits represent an IP address and a port.
const MEMBER_BITS: u32 = 20;

/// Returns the index of the member that has or had this address.
#[must_use]
pub fn member_at(address: u32) -> usize {
    (address % (1 << MEMBER_BITS)) as usize
}

/// A NAT, which admits only packets from addresses that the member has recently sent to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Nat {
    /// Whether each destination gets a different port, which defeats hole punching.
    pub is_symmetric: bool,
    /// How long a mapping lasts without outgoing traffic. The next mapping gets a different port.
    pub timeout: Duration,
}

impl Nat {
    /// A typical home router, with one port for all destinations and a 30 s timeout.
    pub const CONE: Self = Self { is_symmetric: false, timeout: Duration::from_secs(30) };

    /// A typical mobile network, with one port per destination and a 30 s timeout.
    pub const SYMMETRIC: Self = Self { is_symmetric: true, ..Self::CONE };

    /// Sets the mapping timeout.
    #[must_use]
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }
}

/// How a machine is attached to the network. It persists across restarts. Times are microseconds.
pub(super) struct Interface {
    pub(super) nat: Option<Nat>,
    /// The address that was assigned last. Without a symmetric NAT it is the only one.
    address: u32,
    /// By destination: the source address, and when it expires.
    mappings: HashMap<u32, (u32, u64)>,
    /// When the last mapping expires.
    expires: Option<u64>,
}

impl Interface {
    pub(super) fn new(member: usize, nat: Option<Nat>) -> Self {
        assert!(member < 1 << MEMBER_BITS, "too many members have started");
        Self { nat, address: member as u32, mappings: HashMap::new(), expires: None }
    }

    /// Moves to another network. The old addresses become unreachable.
    pub(super) fn change(&mut self, nat: Option<Nat>) {
        self.nat = nat;
        self.expires = None;
        self.mappings.clear();
        self.rebind();
    }

    fn rebind(&mut self) {
        self.address = self.address.wrapping_add(1 << MEMBER_BITS);
    }

    /// Creates or refreshes the mapping for an outgoing datagram. Returns its source address.
    pub(super) fn send(&mut self, now: u64, to: u32) -> u32 {
        let Some(nat) = self.nat else { return self.address };
        let mapped = self.mapped(now, to);
        let is_idle = self.expires.is_some_and(|expires| expires <= now);
        if mapped.is_none() && (nat.is_symmetric || is_idle) {
            self.rebind();
        }
        let from = mapped.unwrap_or(self.address);
        let expires = now + micros(nat.timeout);
        self.expires = Some(expires);
        self.mappings.insert(to, (from, expires));
        from
    }

    fn mapped(&self, now: u64, peer: u32) -> Option<u32> {
        self.mappings.get(&peer).filter(|(_, expires)| now < *expires).map(|(own, _)| *own)
    }

    /// Returns the address at which datagrams from a peer get through, if any.
    pub(super) fn address_for(&self, now: u64, peer: u32) -> Option<u32> {
        if self.nat.is_some() { self.mapped(now, peer) } else { Some(self.address) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    #[test]
    fn cone_keeps_its_port_while_any_mapping_lives() {
        let mut cone = Interface::new(7, Some(Nat::CONE));
        assert_eq!(cone.address_for(0, 1), None);
        assert_eq!([cone.send(0, 1), cone.send(20 * SECOND, 2)], [7, 7]);
        assert_eq!([1, 2].map(|peer| cone.address_for(30 * SECOND, peer)), [None, Some(7)]);
        assert_eq!(cone.send(40 * SECOND, 1), 7);
        let rebound = cone.send(70 * SECOND, 1);
        assert!(rebound != 7 && member_at(rebound) == 7);
    }

    #[test]
    fn symmetric_nat_has_a_port_for_each_mapping() {
        let mut nat = Interface::new(7, Some(Nat::SYMMETRIC.timeout(Duration::from_secs(5))));
        let [one, other] = [1, 2].map(|peer| nat.send(0, peer));
        assert_ne!(one, other);
        assert_eq!([nat.send(SECOND, 1), nat.address_for(SECOND, 2).unwrap()], [one, other]);
        assert!(![one, other].contains(&nat.send(5 * SECOND, 2)));
    }

    #[test]
    fn network_change_invalidates_the_old_address() {
        let mut public = Interface::new(7, None);
        public.change(None);
        assert!(public.address_for(0, 1).is_some_and(|it| it != 7 && it == public.send(0, 2)));
    }
}
