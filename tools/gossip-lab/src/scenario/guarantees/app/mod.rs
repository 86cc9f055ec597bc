//! The application that runs beside each node. It uses only the public API, and records what it does and sees.

mod calls;
mod keys;
mod leases;
mod members;
mod payload;
mod topics;

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use gossip_sim::raw::Random;
use gossip_tokio::testing::Network;
use gossip_tokio::{Gossip, Member, Readiness};
use tokio::time::{Instant, sleep, sleep_until};

use super::history::{History, Process, Seen};
use super::plan::{Load, LoadKind, Plan};

/// The tag with the number of a member's process. It is short, because a small MTU leaves little room for tags.
pub(super) const PROCESS_TAG: &str = "p";

/// How often the application's readiness probe runs.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);

/// What all applications of a run share.
pub(super) struct World {
    pub(super) plan: Plan,
    pub(super) network: Network,
    pub(super) origin: Instant,
    history: Mutex<History>,
}

impl World {
    pub(super) fn new(plan: Plan, network: Network) -> Self {
        Self { plan, network, origin: Instant::now(), history: Mutex::default() }
    }

    pub(super) fn now(&self) -> Duration {
        self.origin.elapsed()
    }

    pub(super) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().expect("no task has panicked")
    }
}

/// The application of one process.
#[derive(Clone)]
pub(super) struct App {
    world: Arc<World>,
    member: usize,
    pub(super) process: usize,
    pub(super) gossip: Gossip,
}

impl App {
    pub(super) fn start(
        world: &Arc<World>,
        member: usize,
        gossip: Gossip,
        is_restored: bool,
    ) -> Self {
        let process = Process {
            member,
            id: gossip.id(),
            started: world.now(),
            is_restored,
            ready: None,
            joined: None,
            stopped: None,
            seen: Seen::default(),
        };
        let process = push(&mut world.history().processes, process);
        let app = Self { world: Arc::clone(world), member, process, gossip };
        app.follow_events();
        app.follow_keys();
        app.follow_topics();
        app.serve_calls();
        app.spawn(Self::sample_traffic);
        app.spawn(Self::probe_readiness);
        app.spawn(Self::work);
        app
    }

    /// Spawns a task that pauses and loses power with the node.
    fn spawn<F: Future<Output = ()> + Send + 'static>(&self, task: impl FnOnce(Self) -> F) {
        self.world.network.spawn(self.gossip.local_addr(), task(self.clone()));
    }

    fn now(&self) -> Duration {
        self.world.now()
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.world.history()
    }

    /// Records something that the process has seen now.
    fn record(&self, record: impl FnOnce(&mut Seen, Duration)) {
        record(&mut self.history().processes[self.process].seen, self.now());
    }

    fn is_running(&self) -> bool {
        self.history().processes[self.process].survives()
    }

    fn note_joined(&self) {
        self.history().processes[self.process].joined.get_or_insert(self.now());
    }

    fn note_ready(&self) {
        self.note_joined();
        self.history().processes[self.process].ready.get_or_insert(self.now());
    }

    async fn probe_readiness(self) {
        while self.is_running() {
            if self.gossip.is_ready() {
                return self.note_ready();
            }
            if self.gossip.read(|node| node.readiness() == Readiness::Ready) {
                self.note_joined();
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Waits for readiness, and then takes part in the loads.
    async fn work(self) {
        if self.gossip.ready(self.world.plan.end()).await.is_err() {
            return;
        }
        self.note_ready();
        for (number, load) in self.world.plan.loads.iter().enumerate() {
            if !load.members.contains(&self.member) {
                continue;
            }
            let job = Job::new(self.clone(), number, load.clone());
            match load.kind {
                LoadKind::Tag => self.spawn(|_| job.change_tags()),
                LoadKind::Write(writes) => self.spawn(|_| job.write(writes)),
                LoadKind::Publish => self.spawn(|_| job.publish()),
                LoadKind::Call { to, .. } | LoadKind::Send { to, .. } => {
                    self.spawn(|_| job.request(to));
                }
                LoadKind::Lease { hold } => self.spawn(|_| job.take_turns(hold)),
            }
        }
    }
}

/// One process's part in a load.
struct Job {
    app: App,
    number: usize,
    load: Load,
    random: Random,
    /// The operations so far, plus a random phase.
    count: f64,
}

impl Job {
    fn new(app: App, number: usize, load: Load) -> Self {
        // Each process and load has its own random stream.
        let mut random = Random::new(app.world.plan.seed, ((1 + app.process) << 8 | number) as u64);
        let mut count = random.below(1_000) as f64 / 1_000.0;
        // A process that starts late skips the operations that it has missed.
        while load.due(count) < app.now().min(load.span.end) {
            count += 1.0;
        }
        Self { app, number, load, random, count }
    }

    /// Waits until the next operation is due. Returns `false` once the load or the process has ended.
    async fn is_due(&mut self) -> bool {
        let due = self.load.due(self.count).min(self.load.span.end);
        self.count += 1.0;
        if due > self.app.now() {
            sleep_until(self.app.world.origin + due).await;
        }
        self.app.now() < self.load.span.end && self.app.is_running()
    }
}

/// Returns the name of a load's topic.
fn topic(load: usize) -> String {
    format!("load-{load}")
}

fn process_of(member: &Member) -> usize {
    member.tag(PROCESS_TAG).and_then(|tag| tag.parse().ok()).expect("each member has the tag")
}

/// Appends an item, and returns its index.
fn push<T>(items: &mut Vec<T>, item: T) -> usize {
    items.push(item);
    items.len() - 1
}
