//! The random run that checks the delivery invariant, on a swarm.

use std::collections::HashMap;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use gossip_core::NodeId;
use gossip_core::swarm::{Config, Event, Local};

use super::{Machine, SwarmSim};
use crate::network::Parcel;
use crate::random_deliveries::{Change, Gap, Members, Plan, Report, run};
use crate::{DeliveryCounts, Network};

/// Does as [`crate::random_deliveries`], for a swarm.
///
/// Events name the generation here, so a later one excuses no gap. Sleep is a pause, and the member that cannot be
/// reached is behind a NAT. In place of zones, some runs validate all messages (`judge` in the API) and accept them.
///
/// `describe` describes the member with a number: [`local`](super::local), or a function that also gives it an identity
/// to sign with.
///
/// # Panics
///
/// Panics if the run breaks the invariant or another law of the protocol. Prints the seed.
#[must_use]
pub fn random_deliveries(seed: u64, describe: fn(usize) -> Local) -> DeliveryCounts {
    let plan = Plan::new(seed);
    run(&plan, Peers::new(&plan, describe))
}

struct Peers {
    sim: SwarmSim,
    events: Receiver<(usize, Event<u32>)>,
    /// The member and the number of its restarts, by id and life.
    generations: HashMap<(NodeId, u32), (usize, usize)>,
}

impl Peers {
    fn new(plan: &Plan, describe: fn(usize) -> Local) -> Self {
        let config = Config::default().with(|config| {
            plan.configure(&mut config.broadcast);
            config.judge = plan.has_zones_or_validation;
        });
        let (sender, events) = channel();
        let sim = SwarmSim::new(plan.seed, Network::lan(), config);
        let mut peers = Self { sim, events, generations: HashMap::new() };
        for member in 0..plan.members {
            peers.sim.start_as(describe(member).key_ring(plan.keyring()), Machine::default());
            peers.note_generation(member);
        }
        peers.sim.run_for(Duration::from_secs(15));
        peers.sim.set_network(Network::lan().loss(plan.loss));
        for (member, access) in plan.access.iter().enumerate() {
            peers.sim.set_access(member, *access);
        }
        peers.sim.on_event(move |member, event| _ = sender.send((member, event.clone())));
        peers
    }

    fn note_generation(&mut self, member: usize) {
        let earlier = self.generations.values().filter(|(other, _)| *other == member).count();
        let swarm = &self.sim.process(member).swarm;
        self.generations.insert((swarm.id(), swarm.life()), (member, earlier));
    }

    fn report(&self, event: &Event<u32>) -> Option<Report> {
        match *event {
            Event::Message(ref message) => Some(Report::message(&message.payload)),
            // The ledger has checked its id.
            Event::Gap { first: 0, last: 0, .. } => Some(Report::Forgot { topic: 0 }),
            Event::Gap { origin, life, first, last } => {
                let (publisher, generation) = self.generations[&(origin, life)];
                let (generation, numbers) = (Some(generation), first..=last);
                Some(Report::Gap(Gap { publisher, generation, topic: 0, numbers }))
            }
            _ => None,
        }
    }
}

impl Members for Peers {
    const ARE_NODES: bool = false;

    fn publish(&mut self, member: usize, _: usize, payload: &[u8]) -> Option<u64> {
        self.sim.publish(member, payload).ok()
    }

    fn apply(&mut self, change: &Change) {
        match change.clone() {
            Change::Restart(member) => {
                self.sim.restart(member);
                self.note_generation(member);
            }
            Change::Pause(member) | Change::Sleep(member) => self.sim.pause(member),
            Change::Resume(member) => self.sim.resume(member),
            Change::Cut(side) => self.sim.split(move |member| side.contains(&member)),
            Change::Heal => self.sim.heal(),
            Change::Reachable(member, is_reachable) => {
                self.sim.process(member).machine.is_behind_nat = !is_reachable;
            }
        }
    }

    fn run_for(&mut self, time: Duration) {
        self.sim.run_for(time);
    }

    fn take_reports(&mut self) -> Vec<(usize, Report)> {
        let events = self.events.try_iter();
        events.filter_map(|(member, event)| Some((member, self.report(&event)?))).collect()
    }

    fn is_in_touch(&self, member: usize, peer: usize) -> bool {
        let Some(running) = &self.sim.members[member] else { return false };
        running.hears(self.sim.now, peer as u32)
            && running.swarm.contacts().any(|contact| *contact.address() == peer as u32)
            && !self.sim.links.is_cut(peer, member, Parcel::Datagram(0))
    }
}
