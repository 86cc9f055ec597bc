//! Swarms that mix the last release with the current core, on a network with symmetric NAT and 1 ms latency.

use std::collections::HashMap;

/// A member of either version. Times are in milliseconds.
trait Member {
    fn publish(&mut self, now: u64);

    fn receive(&mut self, now: u64, from: u32, datagram: &mut [u8]);

    /// Handles a timeout that is due. Returns the datagrams to send, and the number of new messages.
    fn poll(&mut self, now: u64) -> (Vec<(u32, Vec<u8>)>, usize);
}

/// Creates a member with an index, which joins through the members 0 and 1.
type Release = fn(u8) -> Box<dyn Member>;

macro_rules! release {
    ($module:ident, $core:ident) => {
        mod $module {
            use $core::swarm::{Config, Event, Local};
            use $core::{Instant, NodeId, Order, Swarm};

            fn at(millis: u64) -> Instant {
                Instant::from_micros(1_000 * millis)
            }

            impl super::Member for Swarm<u32> {
                fn publish(&mut self, now: u64) {
                    self.publish(at(now), b"hello", Order::Fifo).unwrap();
                }

                fn receive(&mut self, now: u64, from: u32, datagram: &mut [u8]) {
                    self.handle_datagram(at(now), &from, datagram).unwrap();
                }

                fn poll(&mut self, now: u64) -> (Vec<(u32, Vec<u8>)>, usize) {
                    if self.poll_timeout() <= Some(at(now)) {
                        self.handle_timeout(at(now));
                    }
                    let buf = &mut [0; 1_200];
                    let next = || {
                        self.poll_transmit(at(now), buf).map(|sent| (sent.to, sent.bytes.to_vec()))
                    };
                    let datagrams = std::iter::from_fn(next).collect();
                    let events = std::iter::from_fn(|| self.poll_event());
                    (datagrams, events.filter(|event| matches!(event, Event::Message(_))).count())
                }
            }

            pub fn member(index: u8) -> Box<dyn super::Member> {
                let local = Local::new(NodeId::from_u128(index.into()));
                let mut swarm =
                    Swarm::<u32>::new(at(0), local, Config::default(), [index; 32]).unwrap();
                swarm.set_seeds(at(0), [0, 1]);
                Box::new(swarm)
            }
        }
    };
}

release!(old, released);
release!(current, present);

/// The lowest byte of an address is the index of its member.
#[derive(Default)]
struct Net {
    now: u64,
    members: Vec<Box<dyn Member>>,
    /// The address of each member, or `None` behind a symmetric NAT.
    addresses: Vec<Option<u32>>,
    /// The source address of a member towards a destination.
    mappings: HashMap<(usize, u32), u32>,
    ports: u32,
    received: usize,
    datagrams: usize,
}

impl Net {
    fn of(count: u8, release: impl Fn(u8) -> Release, is_public: impl Fn(u8) -> bool) -> Self {
        let members = (0..count).map(|index| release(index)(index)).collect();
        let addresses = (0..count).map(|index| is_public(index).then_some(index.into())).collect();
        Self { members, addresses, ..Self::default() }
    }

    fn run_for(&mut self, millis: u64) {
        for _ in 0..millis {
            let mut sent = Vec::new();
            for index in 0..self.members.len() {
                let (datagrams, received) = self.members[index].poll(self.now);
                self.received += received;
                sent.extend(
                    datagrams.into_iter().map(|(to, bytes)| (self.source(index, to), to, bytes)),
                );
            }
            self.now += 1;
            self.datagrams += sent.len();
            for (from, to, mut bytes) in sent {
                let index = usize::from(to as u8);
                // A symmetric NAT accepts a datagram only on the mapping towards its sender.
                let mapping = self.mappings.get(&(index, from)).copied();
                if self.addresses[index].or(mapping) == Some(to) {
                    self.members[index].receive(self.now, from, &mut bytes);
                }
            }
        }
    }

    fn source(&mut self, index: usize, to: u32) -> u32 {
        if let Some(public) = self.addresses[index] {
            return public;
        }
        *self.mappings.entry((index, to)).or_insert_with(|| {
            self.ports += 1;
            self.ports << 8 | index as u32
        })
    }

    /// Publishes from some members, and asserts that every member receives every message in time.
    #[track_caller]
    fn assert_delivery(&mut self, origins: &[usize], millis: u64) {
        self.received = 0;
        for &origin in origins {
            self.members[origin].publish(self.now);
        }
        self.run_for(millis);
        assert_eq!(self.received, origins.len() * self.members.len());
    }
}

/// Returns swarms in which half, all but one, or one of the members have upgraded.
fn mixes() -> [impl Fn(u8) -> Release + Copy; 3] {
    let upgrades: [fn(u8) -> bool; 3] =
        [|index| index % 2 == 1, |index| index != 0, |index| index == 7];
    upgrades.map(|is_upgraded| {
        move |index| if is_upgraded(index) { current::member as Release } else { old::member }
    })
}

#[test]
fn first_message_after_idling_needs_no_retransmission() {
    for mix in mixes() {
        let mut net = Net::of(20, mix, |_| true);
        net.run_for(120_000);
        net.assert_delivery(&[0, 7], 10);
    }
}

#[test]
fn members_behind_symmetric_nat_deliver_and_add_no_idle_traffic() {
    for mix in mixes() {
        let mut net = Net::of(20, mix, |index| index < 6);
        net.run_for(60_000);
        net.assert_delivery(&[0, 1, 6, 7], 10_000);

        let mut before = Net::of(20, |_| old::member, |index| index < 6);
        let [mixed, before] = [&mut net, &mut before].map(|net| {
            net.run_for(120_000 - net.now);
            net.datagrams = 0;
            net.run_for(20_000);
            net.datagrams
        });
        assert!(mixed <= before, "{mixed} datagrams, and {before} before the upgrade");
    }
}

#[test]
fn member_of_either_release_changes_its_address() {
    for (mix, mover) in mixes().into_iter().flat_map(|mix| [(mix, 6), (mix, 7)]) {
        let mut net = Net::of(10, mix, |_| true);
        net.run_for(60_000);
        net.addresses[mover] = Some(1 << 8 | mover as u32);
        net.assert_delivery(&[0], 28_000);
        net.run_for(20_000);
        net.assert_delivery(&[0, mover], 100);
    }
}
