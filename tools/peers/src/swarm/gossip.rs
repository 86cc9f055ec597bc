//! The members of gossip's swarm.

use std::collections::HashSet;
use std::mem;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use gossip_core::Swarm;
use gossip_core::swarm::{Config, Event};
use gossip_sim::swarm::{Machine, SwarmSim};
use gossip_sim::{Network, Traffic};

use super::members::{Members, TICK};
use crate::Error;
use crate::broadcast::{Received, Report, number};
use crate::simulated::Nodes;

/// A swarm, and a listener on each member.
pub(super) struct GossipMembers {
    sim: SwarmSim,
    /// Number and hops of each message that arrived in this tick.
    arrivals: Receiver<(u32, u8)>,
    reports: Vec<Report>,
    last_hop: u8,
    /// By member: the copies that were taken already.
    copies: Vec<u64>,
}

impl GossipMembers {
    /// Creates a swarm without members.
    pub(super) fn new(network: Network, seed: u64) -> Self {
        let mut sim = SwarmSim::new(seed, network, Config::default());
        let (sender, arrivals) = mpsc::channel();
        sim.on_event(move |_, event| {
            if let Event::Message(message) = event
                && message.hops > 0
                && let Some(number) = number(&message.payload)
            {
                sender.send((number, message.hops)).expect("the receiver lives as long");
            }
        });
        Self { sim, arrivals, reports: Vec::new(), last_hop: 0, copies: Vec::new() }
    }
}

impl Nodes for GossipMembers {
    /// Runs tick by tick, because a listener does not learn the time.
    fn run_for(&mut self, mut duration: Duration) {
        while !duration.is_zero() {
            let step = duration.min(TICK);
            self.sim.run_for(step);
            duration -= step;
            for (number, hops) in self.arrivals.try_iter() {
                self.reports.push(Report { number, at: self.sim.now().as_micros() });
                self.last_hop = self.last_hop.max(hops);
            }
        }
    }

    fn traffic(&self, number: usize) -> Traffic {
        let member = self.sim.members().find(|(member, _)| *member == number);
        member.map(|(_, swarm)| traffic(swarm)).unwrap_or_default()
    }

    fn total_traffic(&self, size: usize) -> Traffic {
        let mut sum = Traffic::default();
        let members = self.sim.members().take_while(|(member, _)| *member < size);
        for (_, swarm) in members {
            sum += traffic(swarm);
        }
        sum
    }
}

impl Members for GossipMembers {
    fn join(&mut self) {
        self.sim.start(Machine::default());
        self.copies.push(0);
    }

    fn publish(&mut self, member: u32, payload: &[u8]) -> Result<(), Error> {
        self.sim.publish(member as usize, payload)?;
        Ok(())
    }

    fn crash_all_but(&mut self, survivors: &[u32]) {
        let survivors = set(survivors);
        for member in 0..self.copies.len() {
            if !survivors.contains(&member) {
                self.sim.crash(member);
            }
        }
    }

    fn split(&mut self, side: &[u32]) {
        let side = set(side);
        self.sim.split(move |member| side.contains(&member));
    }

    fn heal(&mut self) {
        self.sim.heal();
    }

    fn take_received(&mut self) -> Received {
        let copies = self.sim.members().map(|(member, swarm)| {
            let stats = swarm.stats().broadcast;
            let all = stats.learned + stats.repeated;
            all - mem::replace(&mut self.copies[member], all)
        });
        Received { copies: copies.sum(), reports: mem::take(&mut self.reports) }
    }

    fn take_last_hop(&mut self) -> u16 {
        mem::take(&mut self.last_hop).into()
    }

    fn links(&self) -> usize {
        self.sim.members().map(|(_, swarm)| swarm.contacts().len()).sum()
    }

    fn into_states(mut self) -> Vec<impl Sized> {
        // The simulation keeps the clone, which lacks the spare capacity of the original.
        let take = |swarm: &mut Swarm<u32>, _| mem::replace(swarm, swarm.clone());
        let live: Vec<usize> = self.sim.members().map(|(member, _)| member).collect();
        live.into_iter().map(|member| self.sim.command(member, take)).collect()
    }
}

fn traffic(swarm: &Swarm<u32>) -> Traffic {
    let stats = swarm.stats().datagrams;
    Traffic { datagrams: stats.sent, datagram_bytes: stats.bytes_sent, ..Traffic::default() }
}

fn set(members: &[u32]) -> HashSet<usize> {
    members.iter().map(|member| *member as usize).collect()
}
