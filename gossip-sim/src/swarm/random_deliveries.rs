//! The randomised test of the delivery invariant for swarms.

use std::collections::HashMap;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use gossip_core::NodeId;
use gossip_core::swarm::{Config, Event, Local};

use super::{Machine, Nat, SEEDS, SwarmSim, member_at};
use crate::network::PacketKind;
use crate::random::Random;
use crate::scenarios::deliveries::{Change, Gap, Members, Plan, Report, run};
use crate::{DeliveryCounts, Network};

/// The random stream of the networks, which no member uses.
const NETWORKS: u64 = u64::MAX - 41;

/// Runs the equivalent of [`crate::random_deliveries`] on a swarm.
///
/// Swarm events identify the publisher's generation, so a restart does not excuse a gap. In two out of three runs,
/// members other than the seeds may be behind cone or symmetric NATs. Members change networks instead of becoming
/// unreachable, and runs that would use zones enable validation (`judge` in the API) instead.
///
/// `describe` returns the [`Local`] for a member index. Pass [`local`](super::local), or a function that also sets a
/// signing identity.
///
/// # Panics
///
/// Panics with the seed if any invariant is violated.
#[must_use]
pub fn random_deliveries(seed: u64, describe: fn(usize) -> Local) -> DeliveryCounts {
    let plan = Plan::new(seed);
    run(&plan, SwarmMembers::new(&plan, describe))
}

struct SwarmMembers {
    sim: SwarmSim,
    events: Receiver<(usize, Event<u32>)>,
    /// The member and the number of its restarts, by id and generation.
    generations: HashMap<(NodeId, u32), (usize, usize)>,
    networks: Random,
}

impl SwarmMembers {
    fn new(plan: &Plan, describe: fn(usize) -> Local) -> Self {
        let config = Config::default().with(|config| {
            plan.configure(&mut config.broadcast);
            config.judge = plan.has_zones_or_validation;
        });
        let (sender, events) = channel();
        let sim = SwarmSim::new(plan.seed, Network::lan(), config);
        let mut networks = Random::new(plan.seed, NETWORKS);
        let has_nats = networks.below(3) > 0;
        let mut members = Self { sim, events, generations: HashMap::new(), networks };
        for member in 0..plan.members {
            let drawn = members.draw_nat();
            let nat = if has_nats && member >= SEEDS { drawn } else { None };
            members.sim.add(describe(member).key_ring(plan.keyring()), Machine::default(), nat);
            members.record_generation(member);
        }
        members.sim.run_for(Duration::from_secs(15));
        members.sim.set_network(Network::lan().loss(plan.loss));
        for (member, access) in plan.access.iter().enumerate() {
            members.sim.set_access(member, *access);
        }
        members.sim.on_event(move |member, event| _ = sender.send((member, event.clone())));
        members
    }

    fn draw_nat(&mut self) -> Option<Nat> {
        let timeout = Duration::from_secs([25, 30, 120][self.networks.below(3) as usize]);
        let kinds = [None, Some(Nat::CONE), Some(Nat::SYMMETRIC), Some(Nat::SYMMETRIC)];
        kinds[self.networks.below(4) as usize].map(|nat| nat.timeout(timeout))
    }

    fn record_generation(&mut self, member: usize) {
        let earlier = self.generations.values().filter(|(other, _)| *other == member).count();
        let swarm = &self.sim.process_mut(member).swarm;
        self.generations.insert((swarm.id(), swarm.life()), (member, earlier));
    }

    fn report(&self, event: &Event<u32>) -> Option<Report> {
        match *event {
            Event::Message(ref message) => Some(Report::message(&message.payload)),
            // `Deliveries` has checked its id.
            Event::Gap { first: 0, last: 0, .. } => Some(Report::Forgot { topic: 0 }),
            Event::Gap { origin, life: generation, first, last } => {
                let (publisher, restarts) = self.generations[&(origin, generation)];
                Some(Report::Gap(Gap {
                    publisher,
                    generation: Some(restarts),
                    topic: 0,
                    numbers: first..=last,
                }))
            }
            _ => None,
        }
    }
}

impl Members for SwarmMembers {
    const ARE_NODES: bool = false;

    fn publish(&mut self, member: usize, _: usize, payload: &[u8]) -> Option<u64> {
        self.sim.publish(member, payload).ok()
    }

    fn apply(&mut self, change: &Change) {
        match change.clone() {
            Change::Restart(member) => {
                self.sim.restart(member);
                self.record_generation(member);
            }
            Change::Pause(member) => self.sim.pause(member),
            Change::Sleep(member) => self.sim.sleep(member),
            Change::Resume(member) => self.sim.resume(member),
            Change::Cut(side) => self.sim.split(move |member| side.contains(&member)),
            Change::Heal => self.sim.heal(),
            // A seed cannot change networks, because the other members know it by its address.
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

    fn is_leaf(&self, member: usize) -> bool {
        self.sim.members[member].as_ref().is_some_and(|process| process.swarm.is_leaf())
    }

    fn is_connected(&self, member: usize, peer: usize) -> bool {
        let Some(process) = &self.sim.members[member] else { return false };
        let now = self.sim.now;
        let interfaces = &self.sim.interfaces;
        let reaches_peer = |to: u32| {
            let from = interfaces[member].address_for(now, to);
            from.is_some_and(|from| interfaces[peer].address_for(now, from) == Some(to))
        };
        let mut addresses = process.swarm.contacts().map(|known| *known.address());
        process.suspension.is_none()
            && addresses.any(|address| member_at(address) == peer && reaches_peer(address))
            && !self.sim.links.is_cut(peer, member, PacketKind::Datagram(0))
    }
}
