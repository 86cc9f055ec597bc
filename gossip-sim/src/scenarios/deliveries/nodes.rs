//! The random run on nodes.

use std::time::Duration;

use gossip_core::{Config, Event, Local, Order, Topic, TopicEvent};

use super::{Change, DeliveryCounts, Gap, Members, Plan, Report, TOPICS, run};
use crate::{Fault, Network, Sim, SimConfig};

const TOPIC_NAMES: [&str; TOPICS] = ["orders", "prices"];

/// Members are in these zones in turn, if the run has zones. The last one is far from the others.
const ZONES: [&str; 3] = ["eu/a", "eu/b", "us/a"];
const FAR_ZONE_LATENCY: Duration = Duration::from_millis(40);

/// The number of nodes that are the seeds of all: the first ones.
const SEEDS: usize = 3;

/// An address at which there is no node.
const UNUSED_ADDRESS: u32 = 9_999;

/// Runs a cluster of 3 to 24 through two minutes of messages and faults drawn from this seed, and checks the delivery
/// invariant:
///
/// - Each process reports each message that was accepted after its start once and in order, or a gap that names it. A
///   gap from 0 to 0 covers all earlier messages.
/// - It reports the message itself if a member that had it was in reach for ten seconds of the message's first 25.
/// - At members that never restarted, at most 2 % of the gaps and three more name no missed message.
///
/// There are two exceptions. No delivery is expected if every process that knew of a message has crashed. And a
/// message may become a gap once a later generation of its publisher was reported on its topic.
///
/// Members publish small and large payloads, now and then all at once, with up to 20 % loss. They restart, and for 0.1
/// to 100 s they pause, sleep, are cut off, or can send but not be reached. Some runs have encryption, zones, links of
/// 2 to 50 Mbit/s, or a `broadcast.max_origins` that makes members forget publishers.
///
/// `describe` describes the node with a number: [`local`](crate::local), or a function that also gives it an identity
/// to sign with.
///
/// # Panics
///
/// Panics if the run breaks the invariant or another invariant of the protocol. Prints the seed.
#[must_use]
pub fn random_deliveries(seed: u64, describe: fn(usize) -> Local<u32>) -> DeliveryCounts {
    let plan = Plan::new(seed);
    run(&plan, Nodes::new(&plan, describe))
}

struct Nodes(Sim);

impl Nodes {
    fn new(plan: &Plan, describe: fn(usize) -> Local<u32>) -> Self {
        let config = Config::lan().with(|config| plan.configure(&mut config.broadcast));
        let mut sim = Sim::new(SimConfig::new(plan.seed));
        for node in 0..plan.members {
            let zone = plan.has_zones_or_validation.then_some(("zone", ZONES[node % 3]));
            sim.add(describe(node).key_ring(plan.keyring()).tags(zone), config.clone());
        }
        if plan.has_zones_or_validation {
            sim.set_distances(|from, to| {
                FAR_ZONE_LATENCY * u32::from((from % 3 == 2) != (to % 3 == 2))
            });
        }
        sim.join_all(Duration::ZERO);
        sim.run_until_all_know_all(Duration::from_secs(60));
        sim.run_for(Duration::from_secs(12));
        sim.set_network(Network::lan().loss(plan.loss));
        plan.access.iter().enumerate().for_each(|(node, access)| sim.set_access(node, *access));
        sim.record(|logged| matches!(logged.event, Event::Topic(_)));
        let mut nodes = Self(sim);
        for node in 0..plan.members {
            nodes.0.set_seeds(node, (0..SEEDS).filter(|&seed| seed != node));
            nodes.subscribe(node);
        }
        nodes
    }

    fn subscribe(&mut self, node: usize) {
        for name in TOPIC_NAMES {
            self.0.command(node, |node, _| node.subscribe(Topic::new(name)));
        }
    }

    fn report(&self, node: usize, event: &Event<u32>) -> Option<Report> {
        match *event {
            Event::Topic(TopicEvent::Published { ref payload, .. }) => {
                Some(Report::message(payload))
            }
            Event::Topic(TopicEvent::Gap { topic, origin, first, last }) => {
                let topic = TOPIC_NAMES.iter().position(|name| Topic::new(name) == topic)?;
                let publisher = self.0.nodes_by_id[&origin].last;
                Some(if (publisher, first, last) == (node, 0, 0) {
                    Report::Forgot { topic }
                } else {
                    Report::Gap(Gap { publisher, generation: None, topic, numbers: first..=last })
                })
            }
            _ => None,
        }
    }
}

impl Members for Nodes {
    const ARE_NODES: bool = true;

    fn publish(&mut self, member: usize, topic: usize, payload: &[u8]) -> Option<u64> {
        let topic = Topic::new(TOPIC_NAMES[topic]);
        self.0.command(member, |node, now| node.publish(now, topic, payload, Order::Fifo)).ok()
    }

    fn apply(&mut self, change: &Change) {
        match *change {
            Change::Restart(node) => {
                self.0.restart(node);
                self.subscribe(node);
            }
            Change::Pause(node) => self.0.pause(node),
            Change::Sleep(node) => self.0.sleep(node),
            Change::Resume(node) => self.0.resume(node),
            Change::Cut(ref side) => self.0.apply(&Fault::Partition(side.clone())),
            Change::Heal => self.0.heal(),
            Change::Reachable(node, is_reachable) => {
                let address = if is_reachable { self.0.address(node) } else { UNUSED_ADDRESS };
                let changed = self.0.command(node, |node, now| node.set_address(now, address));
                changed.unwrap_or_else(|error| self.0.fail(node, &error.to_string()));
            }
        }
    }

    fn run_for(&mut self, time: Duration) {
        self.0.run_for(time);
    }

    fn take_reports(&mut self) -> Vec<(usize, Report)> {
        let log = self.0.take_log();
        log.iter().filter_map(|it| Some((it.node, self.report(it.node, &it.event)?))).collect()
    }

    fn is_connected(&self, member: usize, peer: usize) -> bool {
        self.0.is_running(member) && self.0.knows(member, peer) && !self.0.is_cut(peer, member)
    }
}
