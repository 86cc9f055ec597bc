//! The node of one station.

use alloc::vec::Vec;
use core::num::NonZero;
use core::time::Duration;

use foca::{
    Config, Foca, Identity, NoCustomBroadcast, Notification, PeriodicParams, PostcardCodec,
    Runtime, Timer,
};
use rand_core::SeedableRng;
use rand_xoshiro::Xoshiro128PlusPlus;
use serde::{Deserialize, Serialize};

use crate::link::Link;

/// Number of members that a station knows, itself included.
pub const MEMBERS: u16 = 16;

/// The MTU in bytes.
pub const FRAME: usize = 116;

const SEED: u16 = 0;

/// How often a station without peers announces itself to the seed.
const JOIN_INTERVAL: u64 = 20_000_000;

/// foca's WAN preset for 16 members, which needs `std`, with the probes and gossip of our `Config::embedded`.
const CONFIG: Config = Config {
    probe_period: Duration::from_secs(20),
    probe_rtt: Duration::from_secs(15),
    num_indirect_probes: NonZero::new(2).unwrap(),
    max_transmissions: NonZero::new(4).unwrap(),
    suspect_to_down_after: Duration::from_secs(72),
    remove_down_after: Some(Duration::from_hours(24)),
    max_packet_size: NonZero::new(FRAME).unwrap(),
    notify_down_members: true,
    periodic_announce: Some(periodic(Duration::from_secs(60), 2)),
    periodic_announce_to_down_members: Some(periodic(Duration::from_secs(125), 3)),
    periodic_gossip: Some(periodic(Duration::from_secs(10), 2)),
};

const fn periodic(frequency: Duration, fanout: usize) -> PeriodicParams {
    PeriodicParams { frequency, num_members: NonZero::new(fanout).unwrap() }
}

/// An identity that can rejoin after it is marked as dead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Id {
    address: u16,
    generation: u16,
}

impl Identity for Id {
    type Addr = u16;

    fn renew(&self) -> Option<Self> {
        Some(Self { generation: self.generation.checked_add(1)?, ..*self })
    }

    fn addr(&self) -> u16 {
        self.address
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.generation > adversary.generation
    }
}

/// Timers with their deadlines, the earliest last.
type Timers = Vec<(u64, Timer<Id>)>;

/// A foca node with what foca leaves to its user: timers and join retries.
pub struct Station {
    foca: Foca<Id, PostcardCodec, Xoshiro128PlusPlus, NoCustomBroadcast>,
    timers: Timers,
    next_join: u64,
}

impl Station {
    pub(crate) fn new(address: u16) -> Self {
        let rng = Xoshiro128PlusPlus::seed_from_u64(address.into());
        let foca = Foca::new(Id { address, generation: 0 }, CONFIG, rng, PostcardCodec);
        Self { foca, timers: Timers::new(), next_join: 0 }
    }

    pub(crate) fn address(&self) -> u16 {
        self.foca.identity().address
    }

    pub(crate) fn live_peers(&self) -> impl Iterator<Item = u16> {
        self.foca.iter_members().map(|member| member.id().address)
    }

    pub(crate) fn next_timeout(&self) -> u64 {
        self.timers.last().map_or(self.next_join, |(due, _)| self.next_join.min(*due))
    }

    pub(crate) fn handle_datagram(&mut self, link: &mut Link, bytes: &[u8]) {
        let mut io = Io { address: self.address(), link, timers: &mut self.timers };
        // A rejected datagram is like a lost one.
        let _ = self.foca.handle_data(bytes, &mut io);
    }

    pub(crate) fn handle_timeout(&mut self, link: &mut Link) {
        let now = link.now;
        let mut io = Io { address: self.address(), link, timers: &mut self.timers };
        while let Some((_, timer)) = io.timers.pop_if(|(due, _)| *due <= now) {
            let handled = self.foca.handle_timer(timer, &mut io);
            assert!(handled.is_ok(), "timers expire in order");
        }
        if self.next_join <= now {
            self.next_join = now + JOIN_INTERVAL;
            if io.address != SEED && self.foca.num_members() == 0 {
                let sent = self.foca.announce(Id { address: SEED, generation: 0 }, &mut io);
                assert!(sent.is_ok(), "an announcement fits in a frame");
            }
        }
    }
}

/// The runtime that foca calls while it handles an input.
struct Io<'a> {
    address: u16,
    link: &'a mut Link,
    timers: &'a mut Timers,
}

impl Runtime<Id> for Io<'_> {
    fn notify(&mut self, _: Notification<'_, Id>) {}

    fn send_to(&mut self, to: Id, data: &[u8]) {
        self.link.send(self.address, to.address, data);
    }

    fn submit_after(&mut self, timer: Timer<Id>, after: Duration) {
        let due = self.link.now + after.as_micros() as u64;
        let index = self.timers.partition_point(|(other, _)| *other > due);
        self.timers.insert(index, (due, timer));
    }
}
