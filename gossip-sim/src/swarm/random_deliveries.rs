//! The random run that checks the delivery invariant, on a swarm.

use std::collections::HashMap;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use gossip_core::NodeId;
use gossip_core::swarm::{Config, Event, Local};

use super::{Machine, Nat, SEEDS, SwarmSim, member_at};
use crate::network::Parcel;
use crate::random::Random;
use crate::scenarios::deliveries::{Change, Gap, Members, Plan, Report, run};
use crate::{DeliveryCounts, Network};

/// The random stream of the networks, which no member uses.
const NETWORKS: u64 = u64::MAX - 41;

/// Does as [`crate::random_deliveries`], for a swarm.
///
/// Events name the generation here, so a later one excuses no gap. In two of three runs the members other
/// than the seeds are behind NATs of either kind. Where a node would become unreachable or reachable again, they change
/// networks. In place of zones, some runs validate all messages (`judge` in the API) and accept them.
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
    networks: Random,
}

impl Peers {
    fn new(plan: &Plan, describe: fn(usize) -> Local) -> Self {
        let config = Config::default().with(|config| {
            plan.configure(&mut config.broadcast);
            config.judge = plan.has_zones_or_validation;
        });
        let (sender, events) = channel();
        let sim = SwarmSim::new(plan.seed, Network::lan(), config);
        let mut networks = Random::new(plan.seed, NETWORKS);
        let has_nats = networks.below(3) > 0;
        let mut peers = Self { sim, events, generations: HashMap::new(), networks };
        for member in 0..plan.members {
            let nat = peers.draw_nat().filter(|_| has_nats && member >= SEEDS);
            peers.sim.add(describe(member).key_ring(plan.keyring()), Machine::default(), nat);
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

    fn draw_nat(&mut self) -> Option<Nat> {
        let timeout = Duration::from_secs([25, 30, 120][self.networks.below(3) as usize]);
        let kinds = [None, Some(Nat::CONE), Some(Nat::SYMMETRIC), Some(Nat::SYMMETRIC)];
        kinds[self.networks.below(4) as usize].map(|nat| nat.timeout(timeout))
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
            Change::Pause(member) => self.sim.pause(member),
            Change::Sleep(member) => self.sim.sleep(member),
            Change::Resume(member) => self.sim.resume(member),
            Change::Cut(side) => self.sim.split(move |member| side.contains(&member)),
            Change::Heal => self.sim.heal(),
            // Others know a seed by its address.
            Change::Reachable(..SEEDS, _) => {}
            Change::Reachable(member, _) => {
                let nat = self.draw_nat();
                self.sim.change_network(member, nat);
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
        let (now, attachments) = (self.sim.now, &self.sim.attachments);
        let leads_there = |to: u32| {
            let from = attachments[member].address_for(now, to);
            from.is_some_and(|from| attachments[peer].address_for(now, from) == Some(to))
        };
        let mut addresses = running.swarm.contacts().map(|contact| *contact.address());
        running.suspension.is_none()
            && addresses.any(|address| member_at(address) == peer && leads_there(address))
            && !self.sim.links.is_cut(peer, member, Parcel::Datagram(0))
    }
}
