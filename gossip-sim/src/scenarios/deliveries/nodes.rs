//! The random run on nodes.

use std::time::Duration;

use gossip_core::{Config, Event, Local, Order, Topic, TopicEvent};

use super::{Change, DeliveryCounts, Gap, Members, Plan, Report, TOPICS, run};
use crate::scenarios::mix::Mix;
use crate::{Fault, Network, Protocols, Sim, SimConfig};

const TOPIC_NAMES: [&str; TOPICS] = ["orders", "prices"];

/// Members are assigned to these zones round-robin, if the run has zones. The last one is far from the others.
const ZONES: [&str; 3] = ["eu/a", "eu/b", "us/a"];
const FAR_ZONE_LATENCY: Duration = Duration::from_millis(40);

/// The number of seeds. The first nodes are the seeds of all nodes.
const SEEDS: usize = 3;

/// An address at which there is no node.
const UNUSED_ADDRESS: u32 = 9_999;

/// Runs a randomised test of the delivery guarantees for topics.
///
/// A cluster of 3 to 24 nodes goes through two minutes of messages and faults. The test then checks the following:
///
/// - Each process reports every message published after its start once and in order, or reports a gap that covers it. A
///   gap from 0 to 0 covers all earlier messages.
/// - A process gets the message itself if it could reach a member that had it for 10 of the first 25 seconds.
/// - On members that never restarted, the gaps that cover no missed message number at most 2% of all gaps, plus three.
///
/// There are two exceptions. No delivery is expected if every process that knew of a message has crashed. A message may
/// also become a gap once a later generation of its publisher has been seen on that topic.
///
/// Members publish small and large payloads, occasionally all at the same time, with up to 20% packet loss. They
/// restart, and for 0.1 to 100 s they pause, sleep, are partitioned, or can send without being reachable. Some runs use
/// encryption, zones, links of 2 to 50 Mbit/s, or a `broadcast.max_origins` so low that members forget publishers. In
/// some runs, nodes have random subsets of the protocols, which change on restart. A process without topics neither
/// publishes nor receives.
///
/// `describe` returns the [`Local`] for a node index. Pass [`local`](crate::local), or a function that also sets a
/// signing identity.
///
/// # Panics
///
/// Panics with the seed if any invariant is violated.
#[must_use]
pub fn random_deliveries(seed: u64, describe: fn(usize) -> Local<u32>) -> DeliveryCounts {
    let plan = Plan::new(seed);
    run(&plan, Nodes::new(&plan, describe))
}

struct Nodes {
    sim: Sim,
    mix: Mix,
    is_encrypted: bool,
}

impl Nodes {
    fn new(plan: &Plan, describe: fn(usize) -> Local<u32>) -> Self {
        let config = Config::lan().with(|config| plan.configure(&mut config.broadcast));
        let mut sim = Sim::new(SimConfig::new(plan.seed));
        let mut mix = Mix::new(plan.seed);
        let is_encrypted = plan.is_encrypted;
        for node in 0..plan.members {
            let zone = plan.has_zones_or_validation.then_some(("zone", ZONES[node % ZONES.len()]));
            let local = describe(node).key_ring(plan.keyring()).tags(zone);
            sim.add_with(local, config.clone(), draw_protocols(&mut mix, is_encrypted));
        }
        if plan.has_zones_or_validation {
            sim.set_distances(|from, to| {
                if is_in_far_zone(from) == is_in_far_zone(to) {
                    Duration::ZERO
                } else {
                    FAR_ZONE_LATENCY
                }
            });
        }
        sim.join_all(Duration::ZERO);
        sim.run_until_all_know_all(Duration::from_secs(60));
        sim.run_for(Duration::from_secs(12));
        sim.set_network(Network::lan().loss(plan.loss));
        for (node, access) in plan.access.iter().enumerate() {
            sim.set_access(node, *access);
        }
        sim.record(|logged| matches!(logged.event, Event::Topic(_)));
        let mut nodes = Self { sim, mix, is_encrypted };
        for node in 0..plan.members {
            nodes.sim.set_seeds(node, (0..SEEDS).filter(|&seed| seed != node));
            nodes.subscribe(node);
        }
        nodes
    }

    fn subscribe(&mut self, node: usize) {
        for name in TOPIC_NAMES {
            self.sim.command(node, |node, _| node.subscribe(Topic::new(name)));
        }
    }

    fn report(&self, node: usize, event: &Event<u32>) -> Option<Report> {
        match *event {
            Event::Topic(TopicEvent::Published { ref payload, .. }) => {
                Some(Report::message(payload))
            }
            Event::Topic(TopicEvent::Gap { topic, origin, first, last }) => {
                let topic = TOPIC_NAMES.iter().position(|name| Topic::new(name) == topic)?;
                let publisher = self.sim.nodes_by_id[&origin].last;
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

fn is_in_far_zone(node: usize) -> bool {
    node % ZONES.len() == ZONES.len() - 1
}

fn draw_protocols(mix: &mut Mix, is_encrypted: bool) -> Protocols {
    if is_encrypted { mix.draw().seal(true) } else { mix.draw() }
}

impl Members for Nodes {
    const ARE_NODES: bool = true;

    fn publish(&mut self, member: usize, topic: usize, payload: &[u8]) -> Option<u64> {
        let topic = Topic::new(TOPIC_NAMES[topic]);
        self.sim.command(member, |node, now| node.publish(now, topic, payload, Order::Fifo)).ok()
    }

    fn apply(&mut self, change: &Change) {
        match *change {
            Change::Restart(node) => {
                self.sim.set_protocols(node, draw_protocols(&mut self.mix, self.is_encrypted));
                self.sim.restart(node);
                self.subscribe(node);
            }
            Change::Pause(node) => self.sim.pause(node),
            Change::Sleep(node) => self.sim.sleep(node),
            Change::Resume(node) => self.sim.resume(node),
            Change::Cut(ref side) => self.sim.apply(&Fault::Partition(side.clone())),
            Change::Heal => self.sim.heal(),
            Change::Reachable(node, is_reachable) => {
                let address = if is_reachable { self.sim.address(node) } else { UNUSED_ADDRESS };
                if let Err(error) =
                    self.sim.command(node, |node, now| node.set_address(now, address))
                {
                    self.sim.fail(node, &error.to_string());
                }
            }
        }
    }

    fn run_for(&mut self, time: Duration) {
        self.sim.run_for(time);
    }

    fn take_reports(&mut self) -> Vec<(usize, Report)> {
        let log = self.sim.take_log();
        log.iter().filter_map(|it| Some((it.node, self.report(it.node, &it.event)?))).collect()
    }

    fn subscribes(&self, member: usize) -> bool {
        self.sim.has_topics(member)
    }

    fn is_connected(&self, member: usize, peer: usize) -> bool {
        self.sim.is_running(member)
            && self.sim.knows(member, peer)
            && !self.sim.is_cut(peer, member)
    }
}
