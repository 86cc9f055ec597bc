//! Two sites that share a link, as a cluster or as a swarm. Four members of the first site publish steadily.

use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use gossip_core::{Config, Event, Order, Topic, TopicEvent, swarm};
use gossip_sim::swarm::{Machine, SwarmSim};
use gossip_sim::{Fault, Latency, Link, Network, SharedLink, Sim, SimConfig, local};

const SECOND: Duration = Duration::from_secs(1);
const DISTANCE: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Tagged,
    Untagged,
    Swarm,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Setup {
    pub(super) kind: Kind,
    pub(super) seed: u64,
    pub(super) per_site: usize,
    /// Messages per second, and their size.
    pub(super) rate: u32,
    pub(super) len: usize,
    /// The share of the link that the steady traffic needs.
    pub(super) load: f64,
    pub(super) queue_ms: u64,
}

pub(super) enum Members {
    Nodes(Box<Sim>),
    Swarm(Box<SwarmSim>),
}

pub(super) struct Sites {
    pub(super) members: Members,
    setup: Setup,
    wan: SharedLink,
    /// The link's rate, in bytes per second.
    capacity: f64,
    /// A member, and the numbers of messages that it has just received and lost.
    reports: Receiver<(usize, u64, u64)>,
    pub(super) accepted: u64,
    pub(super) refused: u64,
    /// Totals of the second site.
    pub(super) received: u64,
    pub(super) lost: u64,
}

impl Sites {
    pub(super) fn new(setup: Setup) -> Self {
        let (members, reports) =
            if setup.kind == Kind::Swarm { start_swarm(setup) } else { start_nodes(setup) };
        let wan = SharedLink::between(0..setup.per_site, setup.per_site..2 * setup.per_site);
        let mut sites = Self {
            members,
            setup,
            wan,
            capacity: 1.0,
            reports,
            accepted: 0,
            refused: 0,
            received: 0,
            lost: 0,
        };
        sites.set_link(None);
        sites.publish(5);
        sites.capacity = sites.publish(10) / setup.load;
        let link = Link::mbit(sites.capacity * 8.0 / 1e6);
        sites.set_link(Some(link.queue(Duration::from_millis(setup.queue_ms))));
        sites
    }

    fn set_link(&mut self, link: Option<Link>) {
        match &mut self.members {
            Members::Nodes(sim) => sim.set_shared_link(&self.wan, link),
            Members::Swarm(sim) => sim.set_shared_link(&self.wan, link),
        }
    }

    pub(super) fn crossed(&self) -> u64 {
        match &self.members {
            Members::Nodes(sim) => sim.shared_link_stats(&self.wan).forward.bytes,
            Members::Swarm(sim) => sim.shared_link_stats(&self.wan).forward.bytes,
        }
    }

    /// Keeps publishing while the link is down.
    pub(super) fn outage(&mut self, seconds: u32) {
        let per_site = self.setup.per_site;
        match &mut self.members {
            Members::Nodes(sim) => sim.apply(&Fault::Partition((0..per_site).collect())),
            Members::Swarm(sim) => sim.split(move |member| member < per_site),
        }
        self.publish(seconds);
        match &mut self.members {
            Members::Nodes(sim) => sim.heal(),
            Members::Swarm(sim) => sim.heal(),
        }
    }

    /// Publishes for some seconds, and returns the load of the link.
    pub(super) fn publish(&mut self, seconds: u32) -> f64 {
        let Setup { rate, len, per_site, .. } = self.setup;
        let before = self.crossed();
        for _ in 0..rate * seconds {
            let publisher = (self.accepted + self.refused) as usize % 4;
            let is_accepted = self.members.publish(publisher, &vec![7; len]);
            self.accepted += u64::from(is_accepted);
            self.refused += u64::from(!is_accepted);
            self.members.run_for(SECOND / rate);
        }
        for (_, received, lost) in self.reports.try_iter().filter(|it| it.0 >= per_site) {
            self.received += received;
            self.lost += lost;
        }
        (self.crossed() - before) as f64 / f64::from(seconds) / self.capacity
    }

    /// Returns by how many seconds of messages the second site is behind on average.
    pub(super) fn backlog(&self) -> f64 {
        let reported = (self.received + self.lost) as f64 / self.setup.per_site as f64;
        (self.accepted as f64 - reported) / f64::from(self.setup.rate)
    }
}

impl Members {
    fn publish(&mut self, member: usize, payload: &[u8]) -> bool {
        let topic = Topic::new("news");
        match self {
            Self::Nodes(sim) => sim.command(member, |node, now| {
                node.publish(now, topic, payload, Order::Fifo).is_ok()
            }),
            Self::Swarm(sim) => sim.publish(member, payload).is_ok(),
        }
    }

    fn run_for(&mut self, time: Duration) {
        match self {
            Self::Nodes(sim) => sim.run_for(time),
            Self::Swarm(sim) => sim.run_for(time),
        }
    }
}

fn start_nodes(
    Setup { kind, seed, per_site, .. }: Setup,
) -> (Members, Receiver<(usize, u64, u64)>) {
    let mut sim = Sim::new(SimConfig { checks: false, ..SimConfig::new(seed) });
    sim.set_distances(move |from, to| DISTANCE * u32::from(from / per_site != to / per_site));
    for node in 0..2 * per_site {
        let zone = ("zone", if node < per_site { "east" } else { "west" });
        sim.add(local(node).tags((kind == Kind::Tagged).then_some(zone)), Config::lan());
        sim.subscribe(node, Topic::new("news"));
    }
    (0..2 * per_site).for_each(|node| sim.set_seeds(node, [0, per_site]));
    let (report, reports) = channel();
    sim.record(move |logged| {
        let (received, lost) = match logged.event {
            Event::Topic(TopicEvent::Published { .. }) => (1, 0),
            Event::Topic(TopicEvent::Gap { first, last, .. }) => (0, last + 1 - first),
            _ => (0, 0),
        };
        report.send((logged.node, received, lost)).unwrap();
        false
    });
    sim.run_for(25 * SECOND);
    (Members::Nodes(Box::new(sim)), reports)
}

fn start_swarm(setup: Setup) -> (Members, Receiver<(usize, u64, u64)>) {
    let latency = Latency::Uniform { min: DISTANCE, max: DISTANCE * 11 / 10 };
    let network = Network { latency, ..Network::lan() };
    let mut sim = SwarmSim::new(setup.seed, network, swarm::Config::default());
    for _ in 0..2 * setup.per_site {
        sim.start(Machine::default());
    }
    let (report, reports) = channel();
    sim.on_event(move |member, event| match event {
        swarm::Event::Message(_) => report.send((member, 1, 0)).unwrap(),
        swarm::Event::Gap { first, last, .. } => {
            report.send((member, 0, last + 1 - first)).unwrap();
        }
        _ => {}
    });
    sim.run_for(25 * SECOND);
    (Members::Swarm(Box::new(sim)), reports)
}
