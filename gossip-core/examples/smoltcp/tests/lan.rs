//! Hosts in two subnets with a router between them, all on one switch.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use gossip_core::{
    Epoch, Event, Instant, MemberEvent, NodeId, Order, Scope, SealKey, Suite, Topic, TopicEvent,
};
use smoltcp::phy::{Device, RxToken, TxToken};
use smoltcp::wire::{EthernetAddress, Ipv4Cidr};

use super::switch::{Port, Switch};
use crate::arp::Arp;
use crate::ethernet::Ethernet;
use crate::host::{Boot, Host, PORT, stack_time};

pub(super) const HOSTS: u8 = 16;

/// The hosts of the first subnet. Each has more neighbours than smoltcp's cache holds by default.
const FIRST_SUBNET: u8 = 13;

/// The first seed is never switched on.
const SEEDS: [Ipv4Addr; 3] = [Ipv4Addr::new(10, 0, 0, 99), ip(0), ip(1)];

const GATEWAYS: [Ipv4Addr; 2] = [Ipv4Addr::new(10, 0, 0, 254), Ipv4Addr::new(10, 0, 1, 254)];

const LATENCY: Duration = Duration::from_micros(500);

/// A running host, and what it has reported.
struct Machine {
    host: Host<Port>,
    dead: Vec<u8>,
    pongs: BTreeSet<(NodeId, Vec<u8>)>,
}

pub(super) struct Lan {
    now: Instant,
    switch: Switch,
    router: [Ethernet<Port>; 2],
    machines: BTreeMap<u8, Machine>,
    boots: u8,
}

impl Lan {
    /// Switches all hosts on at the same time, and gives them five seconds to join.
    pub(super) fn start() -> Self {
        let mut switch = Switch::default();
        let router = GATEWAYS.map(|ip| Ethernet {
            device: switch.plug_in(mac(ip)),
            arp: Arp::new(mac(ip), Ipv4Cidr::new(ip, 24), None),
        });
        let machines = BTreeMap::new();
        let mut lan = Self { now: Instant::ORIGIN, switch, router, machines, boots: 0 };
        for number in 0..HOSTS {
            lan.power_on(number);
        }
        lan.run_for(Duration::from_secs(5));
        lan
    }

    /// Boots or reboots a host.
    pub(super) fn power_on(&mut self, number: u8) {
        self.boots += 1;
        let boot = Boot {
            mac: mac(ip(number)),
            address: Ipv4Cidr::new(ip(number), 24),
            gateway: Some(GATEWAYS[usize::from(subnet(number))]),
            cluster: "lan".into(),
            keyring: SealKey::new(Suite::default(), [7; 32]).into(),
            seeds: SEEDS.map(|ip| SocketAddr::from((ip, PORT))).into(),
            epoch: Epoch::new(self.boots.into()).unwrap(),
            entropy: [self.boots; 32],
            unix_millis: 1_800_000_000_000 + self.now.as_micros() / 1_000,
        };
        let mut host = Host::new(self.now, self.switch.plug_in(boot.mac), boot).unwrap();
        host.node.subscribe(Topic::new("pong"));
        self.machines.insert(number, Machine { host, dead: Vec::new(), pongs: BTreeSet::new() });
    }

    pub(super) fn power_off(&mut self, number: u8) {
        self.switch.unplug(mac(ip(number)));
        self.machines.remove(&number);
    }

    /// Returns the hosts that this one has marked as dead, in ascending order.
    pub(super) fn reported_dead(&self, number: u8) -> Vec<u8> {
        let mut dead = self.machines[&number].dead.clone();
        dead.sort_unstable();
        dead
    }

    /// Lets the hosts take turns to write `setpoint` and publish a `ping`. Panics unless every host has the echoes of
    /// every host by the end of the round.
    pub(super) fn echo_rounds(&mut self, rounds: usize, length: Duration) {
        for round in 0..rounds {
            let value = self.now.as_micros().to_string().into_bytes();
            let turn = round % self.machines.len();
            let sender = &mut self.machines.values_mut().nth(turn).unwrap().host.node;
            sender.set_key(self.now, Scope::Shared, b"setpoint", &value, None).unwrap();
            sender.publish(self.now, Topic::new("ping"), &value, Order::Fifo).unwrap();
            self.run_for(length);
            self.assert_echoed(&value);
        }
    }

    fn assert_echoed(&self, value: &[u8]) {
        for (to, receiver) in &self.machines {
            for (from, sender) in &self.machines {
                let id = sender.host.node.local().id();
                let applied = receiver.host.node.keys().get(&id, b"applied").map(|key| key.value);
                let has_pong = receiver.pongs.contains(&(id, value.to_vec()));
                assert_eq!(applied, Some(value), "{:?}: key from {from} to {to}", self.now);
                assert!(has_pong, "{:?}: no message from {from} to {to}", self.now);
            }
        }
    }

    /// Panics as soon as a running host is suspected or marked as dead.
    pub(super) fn run_for(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.now < end {
            self.run_hosts();
            self.run_router();
            let arrival = self.switch.forward().then(|| self.now + LATENCY);
            let deadlines = self.machines.values().map(|machine| machine.host.deadline());
            let next = deadlines.chain(arrival).fold(end, Instant::min);
            self.now = next.max(self.now + LATENCY);
        }
    }

    fn run_hosts(&mut self) {
        let now = self.now;
        let running: Vec<u8> = self.machines.keys().copied().collect();
        for (reporter, machine) in &mut self.machines {
            for event in machine.host.turn(now) {
                match &event {
                    Event::Member(MemberEvent::Suspected { member }) => {
                        let is_running = running.contains(&number(member.address()));
                        assert!(!is_running, "{now:?}: host {reporter}: {event}");
                    }
                    Event::Member(MemberEvent::Failed { member, .. }) => {
                        let is_running = running.contains(&number(member.address()));
                        assert!(!is_running, "{now:?}: host {reporter}: {event}");
                        machine.dead.push(number(member.address()));
                    }
                    Event::Topic(TopicEvent::Published { topic, origin, payload, .. })
                        if *topic == Topic::new("pong") =>
                    {
                        machine.pongs.insert((*origin, payload.clone()));
                    }
                    _ => {}
                }
            }
        }
    }

    fn run_router(&mut self) {
        let now = stack_time(self.now);
        let [one, other] = &mut self.router;
        route(now, one, other);
        route(now, other, one);
    }
}

fn route(now: smoltcp::time::Instant, from: &mut Ethernet<Port>, to: &mut Ethernet<Port>) {
    while let Some(sender) = to.transmit(now)
        && let Some((packet, _)) = from.receive(now)
    {
        packet.consume(|packet| sender.consume(packet.len(), |buf| buf.copy_from_slice(packet)));
    }
}

const fn subnet(number: u8) -> u8 {
    if number < FIRST_SUBNET { 0 } else { 1 }
}

const fn ip(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, subnet(number), number + 1)
}

fn number(address: &SocketAddr) -> u8 {
    (0..HOSTS).find(|number| address.ip() == ip(*number)).expect("only hosts are members")
}

fn mac(ip: Ipv4Addr) -> EthernetAddress {
    let [a, b, c, d] = ip.octets();
    EthernetAddress([0x02, 0, a, b, c, d])
}
