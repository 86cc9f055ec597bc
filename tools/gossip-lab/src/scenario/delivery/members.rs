//! A cluster or a swarm in which all members subscribe, behind one interface.

use std::ops::{Range, RangeInclusive};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use gossip_core::{Event, NodeId, Order, Topic, TopicEvent, swarm};
use gossip_sim::swarm::{Machine, SwarmSim};
use gossip_sim::{Fault, Sim};

use crate::scenario::{Conditions, Error, seconds_or_timeout};

const TOPIC: &str = "news";

/// A member's report that some of a publisher's messages have arrived, or are in a gap.
pub(super) struct Report {
    pub(super) member: usize,
    pub(super) origin: NodeId,
    pub(super) numbers: RangeInclusive<u64>,
    pub(super) is_gap: bool,
}

pub(super) enum Members {
    Cluster(Box<Sim>),
    Swarm(Box<SwarmSim>, Receiver<Report>),
}

impl Members {
    /// Returns a cluster that has formed without loss.
    pub(super) fn cluster(conditions: Conditions, seed: u64, nodes: usize) -> Result<Self, Error> {
        let mut sim = conditions.settled_cluster(seed, nodes, &conditions.config())?;
        for node in 0..nodes {
            sim.command(node, |node, _| node.subscribe(Topic::new(TOPIC)));
        }
        sim.record(|logged| matches!(logged.event, Event::Topic(_)));
        Ok(Self::Cluster(Box::new(sim)))
    }

    /// Returns a swarm that has formed without loss.
    pub(super) fn swarm(conditions: Conditions, seed: u64, nodes: usize) -> Result<Self, Error> {
        let network = conditions.network();
        let mut sim = SwarmSim::new(seed, network.loss(0.0), swarm::Config::default());
        for _ in 0..nodes {
            sim.start(Machine::default());
            sim.run_for(Duration::from_millis(10));
        }
        seconds_or_timeout(
            sim.run_until(Duration::from_mins(2), |sim| sim.blind_spots() == 0),
            "forming",
        )?;
        sim.set_network(network);
        let (sender, reports) = channel();
        sim.on_event(move |member, event| {
            let (origin, numbers, is_gap) = match *event {
                swarm::Event::Message(ref it) => (it.origin, it.sequence..=it.sequence, false),
                swarm::Event::Gap { origin, first, last, .. } => (origin, first..=last, true),
                _ => return,
            };
            _ = sender.send(Report { member, origin, numbers, is_gap });
        });
        Ok(Self::Swarm(Box::new(sim), reports))
    }

    /// Publishes an ordered message. Returns the member's id and the sequence number, or `None` if it is rejected.
    pub(super) fn publish(&mut self, member: usize, payload: &[u8]) -> Option<(NodeId, u64)> {
        match self {
            Self::Cluster(sim) => sim.command(member, |node, now| {
                let sequence = node.publish(now, Topic::new(TOPIC), payload, Order::Fifo).ok()?;
                Some((node.local().id(), sequence))
            }),
            Self::Swarm(sim, _) => {
                let sequence = sim.publish(member, payload).ok()?;
                Some((gossip_sim::swarm::local(member).id, sequence))
            }
        }
    }

    /// Lets time pass. Returns the reports since the last call.
    pub(super) fn run_for(&mut self, time: Duration) -> Vec<Report> {
        match self {
            Self::Cluster(sim) => {
                sim.run_for(time);
                let reports = sim.take_log().into_iter().filter_map(|logged| {
                    let Event::Topic(event) = logged.event else { return None };
                    let (origin, numbers, is_gap) = match event {
                        TopicEvent::Published { origin, sequence, .. } => {
                            (origin, sequence..=sequence, false)
                        }
                        TopicEvent::Gap { origin, first, last, .. } => (origin, first..=last, true),
                        _ => return None,
                    };
                    Some(Report { member: logged.node, origin, numbers, is_gap })
                });
                reports.collect()
            }
            Self::Swarm(sim, reports) => {
                sim.run_for(time);
                reports.try_iter().collect()
            }
        }
    }

    /// Partitions some members from the others, in addition to earlier partitions.
    pub(super) fn cut(&mut self, side: Range<usize>) {
        match self {
            Self::Cluster(sim) => sim.apply(&Fault::Partition(side.collect())),
            Self::Swarm(sim, _) => sim.split(move |member| side.contains(&member)),
        }
    }

    pub(super) fn heal(&mut self) {
        match self {
            Self::Cluster(sim) => sim.heal(),
            Self::Swarm(sim, _) => sim.heal(),
        }
    }

    /// Returns whether one of the first `side` members has a live peer among the rest.
    pub(super) fn are_sides_connected(&self, side: usize) -> bool {
        match self {
            Self::Cluster(sim) => {
                (0..side).any(|one| (side..sim.len()).any(|other| sim.knows(one, other)))
            }
            Self::Swarm(sim, _) => {
                let mut peers = sim.members().take(side).flat_map(|(_, swarm)| swarm.contacts());
                peers.any(|peer| *peer.address() as usize >= side)
            }
        }
    }

    /// Returns the datagrams and the bytes that all members have sent.
    pub(super) fn sent(&self) -> [u64; 2] {
        match self {
            Self::Cluster(sim) => [sim.total_traffic().datagrams, sim.total_traffic().bytes()],
            Self::Swarm(sim, _) => {
                let mut datagrams = 0;
                let mut bytes = 0;
                for (_, swarm) in sim.members() {
                    datagrams += swarm.stats().datagrams.sent;
                    bytes += swarm.stats().datagrams.bytes_sent;
                }
                [datagrams, bytes]
            }
        }
    }
}
