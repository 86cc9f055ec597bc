//! Swarm members without a driver: behaviour that depends on their addresses, and on the timing of validation.

use std::net::SocketAddr;
use std::time::Duration;

use gossip_core::swarm::{Config, ContactEvent, Event, Local, Parting, Verdict};
use gossip_core::{Instant, NodeId, Order, Swarm};

/// A network without delay. A member sends from its first address, and receives at all of them.
#[derive(Default)]
struct Net {
    now: Instant,
    members: Vec<(Vec<SocketAddr>, Swarm)>,
}

fn addr(subnet: u8, host: u8) -> SocketAddr {
    ([10, 0, subnet, host], 7946).into()
}

impl Net {
    /// Starts a member whose seed is the last address of the first one.
    fn start(&mut self, addresses: &[SocketAddr], config: Config) {
        let number = self.members.len() as u8;
        let local = Local::new(NodeId::from_u128(number.into()));
        let mut swarm = Swarm::new(self.now, local, config, [number; 32]).unwrap();
        swarm.set_seeds(self.now, self.members.first().and_then(|first| first.0.last().copied()));
        self.members.push((addresses.to_vec(), swarm));
        self.deliver_all();
    }

    fn pair(config: &Config) -> Self {
        let mut net = Self::default();
        for host in 0..2 {
            net.start(&[addr(0, host)], config.clone());
        }
        assert_eq!([net.events(0), net.events(1)], [[up(addr(0, 1))], [up(addr(0, 0))]]);
        net
    }

    fn deliver_all(&mut self) {
        let mut has_delivered = true;
        while has_delivered {
            has_delivered = false;
            for member in 0..self.members.len() {
                has_delivered |= self.deliver_next(member).is_some();
            }
        }
    }

    /// Delivers a datagram of a member, if it has one.
    fn deliver_next(&mut self, member: usize) -> Option<()> {
        let (addresses, swarm) = &mut self.members[member];
        let buf = &mut [0; 1_200];
        let from = *addresses.first()?;
        let transmit = swarm.poll_transmit(self.now, buf)?;
        for (_, to) in self.members.iter_mut().filter(|to| to.0.contains(&transmit.to)) {
            to.handle_datagram(self.now, &from, &mut transmit.bytes.to_vec()).unwrap();
        }
        Some(())
    }

    fn run_for(&mut self, seconds: u32) {
        for _ in 0..2 * seconds {
            self.now = self.now + Duration::from_millis(500);
            for (_, swarm) in &mut self.members {
                swarm.handle_timeout(self.now);
            }
            self.deliver_all();
        }
    }

    fn events(&mut self, member: usize) -> Vec<Event<SocketAddr>> {
        std::iter::from_fn(|| self.members[member].1.poll_event()).collect()
    }

    fn peers(&self, member: usize) -> Vec<SocketAddr> {
        self.members[member].1.contacts().map(|contact| *contact.address()).collect()
    }
}

fn up(address: SocketAddr) -> Event<SocketAddr> {
    Event::Contact(ContactEvent::Up { address })
}

#[test]
fn seed_may_answer_from_another_address() {
    let mut net = Net::default();
    net.start(&[addr(0, 0), addr(9, 0)], Config::default());
    net.start(&[addr(0, 1)], Config::default());
    assert_eq!([net.peers(0), net.peers(1)], [[addr(0, 1)], [addr(0, 0)]]);
}

#[test]
fn member_without_seeds_reconnects_from_a_new_address() {
    let mut net = Net::pair(&Config::default());
    net.members[0].0 = vec![addr(9, 0)];
    net.run_for(20);
    assert_eq!([net.peers(0), net.peers(1)], [[addr(0, 1)], [addr(9, 0)]]);
}

#[test]
fn restarted_member_replaces_its_previous_generation() {
    let mut net = Net::pair(&Config::default());
    net.members[1].0.clear();
    net.start(&[addr(0, 1)], Config::default());
    let down = Event::Contact(ContactEvent::Down { address: addr(0, 1), why: Parting::Left });
    assert_eq!(net.events(0), [down, Event::Isolated, up(addr(0, 1)), Event::Reconnected]);
}

#[test]
fn suspended_member_loses_no_peer() {
    let mut net = Net::pair(&Config::default());
    net.members[0].1.handle_timeout(net.now + Duration::from_secs(1));
    net.now = net.now + Duration::from_hours(1);
    net.run_for(10);
    assert_eq!(net.events(0), []);
}

#[test]
fn pause_of_a_peer_does_not_inflate_its_rtt() {
    let mut net = Net::pair(&Config::default());
    net.now = net.now + Duration::from_secs(1);
    net.members[0].1.handle_timeout(net.now);
    while net.deliver_next(0).is_some() {}
    net.now = net.now + Duration::from_secs(7);
    net.run_for(1);
    let contact = net.members[0].1.contacts().next().unwrap();
    assert!(contact.round_trip() < Duration::from_millis(1), "{contact:?}");
}

#[test]
fn one_subnet_does_not_fill_a_subtree() {
    let mut net = Net::default();
    net.start(&[addr(0, 0)], Config::default());
    for host in 0..40 {
        net.start(&[addr(200, host)], Config::default());
    }
    net.run_for(5);
    for subnet in 1..25 {
        net.start(&[addr(subnet, 0)], Config::default());
    }
    net.run_for(40);
    let first = &net.members[0].1;
    for digit in (0..4).filter(|digit| *digit != first.position() >> 62) {
        let subtree = first.contacts().filter(|contact| contact.position() >> 62 == digit);
        let others = subtree.filter(|contact| *contact.address() < addr(200, 0));
        assert!(others.count() >= 2, "{:?}", net.peers(0));
    }
}

#[test]
fn validation_in_any_order_preserves_message_order() {
    let mut net = Net::pair(&Config::default().with(|config| config.judge = true));
    for byte in 1..=4 {
        net.members[1].1.publish(net.now, &[byte], Order::Fifo).unwrap();
    }
    net.deliver_all();
    let pending = net.events(0);
    let life = net.members[1].1.life();
    let validate = |net: &mut Net, number: usize, verdict| {
        let Event::Pending { ticket, ref message } = pending[number - 1] else { panic!() };
        net.members[0].1.judge(net.now, ticket, verdict).then(|| Event::Message(message.clone()))
    };
    let third = validate(&mut net, 3, Verdict::Accept).unwrap();
    validate(&mut net, 2, Verdict::Ignore).unwrap();
    assert_eq!((validate(&mut net, 2, Verdict::Accept), net.events(0)), (None, vec![]));
    let first = validate(&mut net, 1, Verdict::Accept).unwrap();
    assert_eq!(net.events(0), [first, third]);
    net.run_for(31);
    let gap = Event::Gap { origin: NodeId::from_u128(1), life, first: 4, last: 4 };
    assert_eq!((validate(&mut net, 4, Verdict::Accept), net.events(0)), (None, vec![gap]));
}

#[test]
fn leaving_before_validation_does_not_evade_a_ban() {
    let config = Config::default().with(|config| {
        config.judge = true;
        config.leave_timeout = Duration::ZERO;
    });
    let mut net = Net::pair(&config);
    for _ in 0..5 {
        net.members[1].1.publish(net.now, b"spam", Order::None).unwrap();
    }
    net.members[1].1.leave(net.now);
    while net.deliver_next(1).is_some() {}
    net.members[1].0.clear();
    assert_eq!(net.peers(0), []);
    for event in net.events(0) {
        if let Event::Pending { ticket, .. } = event {
            assert!(net.members[0].1.judge(net.now, ticket, Verdict::Reject));
        }
    }
    net.start(&[addr(0, 1)], config);
    assert_eq!((net.peers(0), net.members[0].1.stats().contacts.banned), (vec![], 1));
}

#[test]
fn event_queue_holds_all_messages_that_one_validation_releases() {
    let mut net = Net::pair(&Config::default().with(|config| config.judge = true));
    let mut tickets = Vec::new();
    for _ in 0..40_000 {
        net.now = net.now + Duration::from_micros(250);
        net.members[1].1.publish(net.now, b"", Order::Fifo).unwrap();
        net.deliver_all();
        let [Event::Pending { ticket, .. }] = net.events(0)[..] else { panic!() };
        tickets.push(ticket);
    }
    for ticket in tickets.into_iter().rev() {
        assert!(net.members[0].1.judge(net.now, ticket, Verdict::Accept));
    }
    assert_eq!(net.events(0).len(), 40_000);
}
