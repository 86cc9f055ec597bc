//! Bans of peers that send bad messages.
//!
//! An address that delivers three rejected or forged messages in ten minutes gets a bye, and is ignored for ten
//! minutes. A pending message remembers its source address, so a peer cannot escape by leaving before validation. It
//! can escape by changing its port, or by sending the fragments of one payload from two addresses.

use alloc::vec::Vec;
use core::time::Duration;

use crate::swarm::Swarm;
use crate::swarm::event::Parting;
use crate::swarm::output::Draft;
use crate::swarm::subtree::Name;
use crate::swarm::token::{self, AddressHash};
use crate::{Address, Instant};

/// Number of invalid messages after which an address is banned. With fewer, a peer whose validation differs only
/// occasionally is banned sooner. With more, a spammer lasts longer.
const MAX_STRIKES: usize = 3;

/// Maximum length of each list, which is searched linearly. Further addresses displace the oldest strikes and bans.
const MAX_ENTRIES: usize = 64;

/// The TTL of a strike or a ban.
const BAN_DURATION: Duration = Duration::from_mins(10);

/// Addresses with the times at which their entries expire, the latest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bans {
    strikes: Vec<(AddressHash, Instant)>,
    banned: Vec<(AddressHash, Instant)>,
}

impl Bans {
    pub(super) fn expire(&mut self, now: Instant) {
        for list in [&mut self.strikes, &mut self.banned] {
            list.retain(|(_, until)| *until > now);
        }
    }

    fn contains(&self, address: AddressHash) -> bool {
        self.banned.iter().any(|(banned, _)| *banned == address)
    }

    /// Counts a bad message. Returns whether its source is banned from now on.
    fn add_strike(&mut self, now: Instant, source: AddressHash) -> bool {
        let add = |list: &mut Vec<_>| {
            list.truncate(MAX_ENTRIES - 1);
            list.insert(0, (source, now + BAN_DURATION));
        };
        if self.contains(source) {
            return false;
        }
        add(&mut self.strikes);
        let is_banned = self.strikes.iter().filter(|(it, _)| *it == source).count() >= MAX_STRIKES;
        if is_banned {
            add(&mut self.banned);
        }
        is_banned
    }
}

impl<A: Address> Swarm<A> {
    fn hash_address(&self, address: &A) -> AddressHash {
        AddressHash(token::hash(self.secret, token::BAN_DOMAIN, address))
    }

    /// Returns the address hash against which a peer's strikes count.
    pub(crate) fn source_of(&self, name: Name) -> Option<AddressHash> {
        self.table.get(name).map(|peer| self.hash_address(peer.address()))
    }

    /// Counts a bad message against the address that it came from.
    pub(crate) fn add_strike(&mut self, source: AddressHash) {
        if !self.bans.add_strike(self.state.now, source) {
            return;
        }
        self.state.stats.contacts.banned += 1;
        let banned = self.table.all().iter().find(|it| self.hash_address(it.address()) == source);
        if let Some(name) = banned.map(|peer| peer.name) {
            self.send(name, Draft::Bye { has_left: false });
            self.remove_peer(name, Parting::Banned);
        }
    }

    /// Returns whether an address is assignable and not banned.
    pub(crate) fn is_allowed_address(&self, address: &A) -> bool {
        address.is_assignable()
            && (self.bans.banned.is_empty() || !self.bans.contains(self.hash_address(address)))
    }
}
