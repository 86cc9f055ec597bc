//! Carries out a plan: real nodes on an in-memory network, in virtual time.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossip_tokio::seal::{SealKey, Suite};
use gossip_tokio::testing::{Link, Network};
use gossip_tokio::{Builder, Config, NodeId};
use tempfile::TempDir;
use tokio::runtime;
use tokio::time::{Instant, sleep, sleep_until};

use super::app::{App, PROCESS_TAG, World};
use super::history::History;
use super::plan::{DeadSeed, FaultKind, Plan, Rate, Restart, Stop, Transport};

/// Runs a plan to its end.
pub(super) fn run(plan: &Plan) -> History {
    let runtime = runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime without I/O starts").block_on(async {
        let world = Arc::new(World::new(plan.clone(), network(plan)));
        let cluster = Arc::new(Cluster {
            world: Arc::clone(&world),
            running: Mutex::new(vec![None; plan.members()]),
            folder: tempfile::tempdir().expect("there is a temporary directory"),
        });
        cluster.follow_plan(world.origin).await;
        world.history().clone()
    })
}

fn address(member: usize) -> SocketAddr {
    ([10, 0, 0, 1 + member as u8], 7946).into()
}

/// Returns an address that no member has.
fn dead_address(seed: DeadSeed) -> SocketAddr {
    ([10, 0, 1, 1 + seed as u8], 7946).into()
}

fn link(rate: Rate) -> Link {
    Link::mbit(rate.mbit).queue(rate.queue)
}

fn network(plan: &Plan) -> Network {
    let network = Network::new(plan.seed);
    let members = 0..plan.members();
    network.set_latency(plan.latency);
    network.set_jitter(plan.jitter);
    network.power_off(dead_address(DeadSeed::Silent));
    for member in members.clone() {
        network.set_rate_limit([address(member)], Some(link(plan.host_link)));
    }
    let Some(sites) = plan.sites else { return network };
    for site in 0..sites.count {
        let (inside, outside): (Vec<_>, Vec<_>) =
            members.clone().partition(|&it| plan.site_of(it) == site);
        // A group has one limit. Without a placeholder, a site of one member would replace that member's own.
        let placeholder = address(plan.members() + site);
        let group = inside.iter().copied().map(address).chain([placeholder]);
        network.set_rate_limit(group, sites.link.map(link));
        for &one in &inside {
            for &other in &outside {
                network.set_latency_between(address(one), address(other), sites.latency);
            }
        }
    }
    network
}

struct Cluster {
    world: Arc<World>,
    /// The application of each member, from its start until the plan stops it.
    running: Mutex<Vec<Option<App>>>,
    folder: TempDir,
}

impl Cluster {
    async fn follow_plan(self: &Arc<Self>, origin: Instant) {
        let World { plan, network, .. } = &*self.world;
        let starts = (0..plan.members()).map(|member| plan.start_of(member));
        let faults = plan.faults.iter().flat_map(|fault| [fault.span.start, fault.span.end]);
        for now in BTreeSet::from_iter(starts.chain(faults).chain(plan.bootstrap())) {
            sleep_until(origin + now).await;
            for member in (0..plan.members()).filter(|&member| plan.start_of(member) == now) {
                self.start(member, None).await;
            }
            if plan.bootstrap() == Some(now) {
                self.running.lock().unwrap()[0]
                    .as_ref()
                    .expect("no fault has begun")
                    .gossip
                    .bootstrap();
            }
            for fault in plan.faults.iter().filter(|fault| fault.span.start == now) {
                match &fault.kind {
                    FaultKind::ResetConnections => network.reset_connections(),
                    FaultKind::ForgetConnections => network.forget_connections(),
                    FaultKind::Stop { members, how, restart } => {
                        let restart = restart.map(|restart| (restart, fault.span.end - now));
                        for &member in members {
                            self.stop(member, *how, restart);
                        }
                    }
                    _ => {}
                }
            }
            self.impose_lasting_faults(now);
        }
        sleep_until(origin + plan.end()).await;
    }

    /// Sets the network to the faults that last at this time, which may overlap.
    fn impose_lasting_faults(&self, now: Duration) {
        let World { plan, network, .. } = &*self.world;
        let mut loss = 0.0_f64;
        let mut paused = BTreeSet::new();
        network.heal();
        for fault in plan.faults.iter().filter(|fault| fault.span.contains(&now)) {
            match &fault.kind {
                FaultKind::Loss(probability) => loss = loss.max(*probability),
                FaultKind::Partition(members) => {
                    network.partition(members.iter().copied().map(address));
                }
                FaultKind::Cut(one, other) => network.cut(address(*one), address(*other)),
                FaultKind::Pause(member) => _ = paused.insert(*member),
                _ => {}
            }
        }
        network.set_loss(loss);
        for (member, app) in self.running.lock().unwrap().iter().enumerate() {
            if app.is_some() && paused.contains(&member) {
                network.pause(address(member));
            } else {
                network.resume(address(member));
            }
        }
    }

    async fn start(&self, member: usize, restart: Option<Restart>) {
        let process = self.world.history().processes.len();
        let gossip = self.builder(member, process, restart).start().await.expect("the node starts");
        let app = App::start(&self.world, member, gossip, restart == Some(Restart::FromFiles));
        assert_eq!(app.process, process, "under a paused clock, a start does not yield");
        self.running.lock().unwrap()[member] = Some(app);
    }

    fn builder(&self, member: usize, process: usize, restart: Option<Restart>) -> Builder {
        let World { plan, network, .. } = &*self.world;
        let config = Config::lan().with(|config| {
            config.datagram_budget = plan.mtu;
            config.requests.enabled = plan.transport != Transport::UdpAlone;
        });
        let seeds = plan.seeds_of(member).map(address);
        let seeds = seeds.chain(plan.dead_seed_of(member).map(dead_address));
        let mut tags = vec![(PROCESS_TAG, process.to_string())];
        if plan.sites.is_some_and(|sites| sites.has_zone_tags) {
            tags.push(("zone", format!("r{}/a", plan.site_of(member))));
        }
        let mut builder = match plan.transport {
            Transport::StreamsAlone => network.bind(address(member)),
            _ => network.bind_udp(address(member)),
        };
        builder = builder.cluster("lab").config(config).seeds(seeds).tags(tags);
        if plan.is_encrypted {
            builder = builder.key_ring(SealKey::new(Suite::default(), [7; 32]));
        }
        if member < plan.voters {
            builder = builder.seat(member, plan.voters);
        }
        if restart == Some(Restart::SameId) {
            builder = builder.id(self.last_id(member));
        }
        if plan.has_files(member) {
            let files = ["snapshot", "keys"]
                .map(|name| self.folder.path().join(format!("{name}-{member}")));
            if matches!(restart, Some(Restart::SameId | Restart::NewId)) {
                for file in &files {
                    fs::remove_file(file).expect("each start writes it");
                }
            }
            let [snapshot, keys] = files;
            builder = builder.snapshot(snapshot).keys_file(keys);
        }
        builder
    }

    fn last_id(&self, member: usize) -> NodeId {
        let history = self.world.history();
        history.processes.iter().rfind(|it| it.member == member).expect("it has run").id
    }

    /// Stops a member if it runs, and restarts it after a delay.
    fn stop(self: &Arc<Self>, member: usize, how: Stop, restart: Option<(Restart, Duration)>) {
        let Some(app) = self.running.lock().unwrap()[member].take() else { return };
        self.world.history().processes[app.process].stopped = Some((self.world.now(), how));
        match how {
            Stop::Leave => drop(app.gossip.leave()),
            Stop::Kill => drop(app.gossip.shutdown()),
            Stop::PowerOff => self.world.network.power_off(address(member)),
        }
        let cluster = Arc::clone(self);
        tokio::spawn(async move {
            let Some((restart, delay)) = restart else { return app.gossip.stopped().await };
            tokio::join!(app.gossip.stopped(), sleep(delay));
            cluster.start(member, Some(restart)).await;
        });
    }
}
