//! A fuzz target for broadcasts: a few nodes publish on several topics over a faulty network, crash, restart and join
//! late. Each node must report only what was published, and broadcast traffic must stop in the end.

mod history;

use std::time::Duration;

use arbitrary::Arbitrary;
use gossip_core::{Config, Event, Node, Order, Stats, Topic};

use self::history::{History, Message};
use super::bounds;
use super::prepared::Prepared;
use crate::driven::Input;
use crate::loss::Loss;
use crate::net::{Net, Packet, id};

/// Number of hosts. The last joins late.
pub(super) const HOSTS: usize = 5;
const LATE: usize = HOSTS - 1;

/// Number of topics, and how many of them every node subscribes to at its start.
pub(super) const TOPICS: usize = 3;
const SUBSCRIBED: usize = 2;

/// Maximum number of steps in a plan, and their maximum total time.
const MAX_STEPS: usize = 64;
const MAX_TIME: Duration = Duration::from_mins(2);

/// Maximum number of datagrams that the network delays.
const MAX_HELD: usize = 64;

/// Lengths of payloads. The last ones need several datagrams.
const LENGTHS: [usize; 6] = [4, 40, 250, 500, 2_000, 20_000];

/// Maximum number of messages that one step publishes.
const MAX_BURST: u8 = 32;

/// Time within which all nodes must know each other after the last fault, in seconds.
const CONVERGENCE_TIMEOUT: u64 = 300;

/// Time after the last fault within which everything must be reported. It exceeds any `broadcast.hold`.
const REPORT_TIMEOUT: Duration = Duration::from_secs(8);

/// Time for which the nodes must send no broadcast traffic once the last message has expired.
const QUIET_PERIOD: Duration = Duration::from_secs(5);

/// The plan of a run.
#[derive(Arbitrary, Clone, Debug)]
pub struct Plan {
    setup: Setup,
    steps: Vec<Step>,
}

/// The configuration of the nodes.
#[derive(Arbitrary, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Setup {
    requests: bool,
    /// Set if the retention window holds few bytes.
    small_window: bool,
    /// Set if `broadcast.window` and `broadcast.hold` are short.
    short_window: bool,
    /// Set if a node tracks only two origins. It then forgets what it has reported.
    few_origins: bool,
}

impl Setup {
    fn config(self) -> Config {
        let mut config = Config::lan();
        config.requests.enabled = self.requests;
        config.datagram_budget = 400;
        config.join.reconnect_interval = Duration::from_secs(2);
        let broadcast = &mut config.broadcast;
        broadcast.window_bytes = 128 << 10;
        broadcast.max_payload = 32 << 10;
        if self.small_window {
            broadcast.window_bytes = 8 << 10;
            broadcast.max_payload = 2 << 10;
        }
        if self.short_window {
            broadcast.window = Duration::from_secs(3);
            broadcast.hold = Duration::from_millis(100);
        }
        if self.few_origins {
            broadcast.max_origins = 2;
        }
        config
    }
}

#[derive(Arbitrary, Clone, Debug)]
enum Step {
    Publish {
        host: u8,
        topic: u8,
        ordered: bool,
        len: u8,
    },
    /// A host publishes several small messages at once, on all topics in turn.
    Burst {
        host: u8,
        count: u8,
    },
    Subscribe {
        host: u8,
        topic: u8,
    },
    Unsubscribe {
        host: u8,
        topic: u8,
    },
    /// Time passes, and datagrams arrive if they are not lost.
    Flow {
        millis: u16,
    },
    /// The network delays a datagram, or a duplicate of it.
    Hold {
        index: u8,
        copy: bool,
    },
    /// A delayed datagram arrives.
    Arrive {
        index: u8,
    },
    /// The last datagrams in flight arrive first.
    Reverse,
    /// A datagram is lost, or all are.
    Drop {
        index: Option<u8>,
    },
    Loss {
        percent: u8,
        seed: u8,
    },
    Cut {
        hosts: [u8; 2],
    },
    Isolate {
        host: u8,
    },
    Heal,
    Crash {
        host: u8,
    },
    /// A host starts or restarts in a new generation.
    Restart {
        host: u8,
    },
}

/// The outcome of a run.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub stats: Vec<Stats>,
    pub reported: usize,
    pub gaps: usize,
    /// Number of reported payloads that needed several datagrams.
    pub large: usize,
}

/// Runs the target.
pub fn cluster(plan: &Plan) -> Outcome {
    let mut run = Run::new(plan.setup);
    let end = run.net.now + MAX_TIME;
    for step in plan.steps.iter().take(MAX_STEPS) {
        if run.net.now < end {
            run.take(step);
            run.record_events();
        }
    }
    run.heal_and_check();
    run.history.outcome(run.net.nodes().map(|node| *node.stats()).collect())
}

struct Run {
    net: Net,
    setup: Setup,
    history: History,
    held: Vec<Packet>,
}

impl Run {
    fn new(setup: Setup) -> Self {
        static NETS: Prepared<Setup, Net> = Prepared::new();
        let net = NETS.get(setup, || joined(&setup.config())).clone();
        let history = History::new(net.now);
        let mut run = Self { net, setup, history, held: Vec::new() };
        for host in 0..LATE {
            run.begin(host);
        }
        run
    }

    fn node(&mut self, host: usize) -> &mut Node<u32> {
        &mut self.net.hosts[host].driven.node
    }

    /// Begins a generation of a host.
    fn begin(&mut self, host: usize) {
        self.history.begin(host, self.net.now);
        for topic in 0..SUBSCRIBED {
            self.subscribe(host, topic);
        }
    }

    fn subscribe(&mut self, host: usize, topic: usize) {
        self.net.apply(host, &Input::Subscribe { topic: topic_of(topic) });
        self.history.subscribe(host, topic, self.net.now);
    }

    fn take(&mut self, step: &Step) {
        let host_of = |host: u8| usize::from(host) % HOSTS;
        let number_of = |topic: u8| usize::from(topic) % TOPICS;
        match *step {
            Step::Publish { host, topic, ordered, len } => {
                let len = LENGTHS[usize::from(len) % LENGTHS.len()];
                self.publish(host_of(host), number_of(topic), ordered, len);
            }
            Step::Burst { host, count } => {
                for number in 0..count % (MAX_BURST + 1) {
                    self.publish(host_of(host), number_of(number), true, LENGTHS[0]);
                }
            }
            Step::Subscribe { host, topic } => self.subscribe(host_of(host), number_of(topic)),
            Step::Unsubscribe { host, topic } => {
                let host = host_of(host);
                let topic = number_of(topic);
                self.net.apply(host, &Input::Unsubscribe { topic: topic_of(topic) });
                self.history.unsubscribe(host, topic);
            }
            Step::Flow { millis } => self.net.run_for(Duration::from_millis(millis.into()), true),
            Step::Hold { index, copy } => self.hold(index.into(), copy),
            Step::Arrive { index } => {
                let index = usize::from(index) % self.held.len().max(1);
                if index < self.held.len() {
                    let packet = self.held.remove(index);
                    self.net.deliver(packet);
                }
            }
            Step::Reverse => self.net.packets.make_contiguous().reverse(),
            Step::Drop { index: None } => self.net.packets.clear(),
            Step::Drop { index: Some(index) } => {
                let index = usize::from(index) % self.net.packets.len().max(1);
                self.net.packets.remove(index);
            }
            Step::Loss { percent, seed } => self.net.loss = Loss::new(percent % 60, seed.into()),
            Step::Cut { hosts: [one, other] } => {
                self.net.cut.push((host_of(one) as u32, host_of(other) as u32));
            }
            Step::Isolate { host } => self.net.isolate(host_of(host)),
            Step::Heal => self.heal(),
            Step::Crash { host } => self.net.hosts[host_of(host)].up = false,
            Step::Restart { host } => self.restart(host_of(host)),
        }
    }

    fn publish(&mut self, host: usize, topic: usize, ordered: bool, len: usize) {
        if !self.net.hosts[host].up {
            return;
        }
        let now = self.net.now;
        let number = self.history.messages.len();
        let payload = history::payload(number, len);
        let order = if ordered { Order::Fifo } else { Order::None };
        if let Ok(sequence) = self.node(host).publish(now, topic_of(topic), &payload, order) {
            let generation = self.history.hosts[host].generations;
            let message = Message { host, generation, topic, ordered, sequence, len, at: now };
            self.history.messages.push(message);
        }
        self.net.apply(host, &Input::Timeout);
    }

    /// Delays a datagram in flight, or a duplicate of it.
    fn hold(&mut self, index: usize, copy: bool) {
        let index = index % self.net.packets.len().max(1);
        let packet = if copy {
            self.net.packets.get(index).cloned()
        } else {
            self.net.packets.remove(index)
        };
        if self.held.len() < MAX_HELD {
            self.held.extend(packet);
        }
    }

    fn heal(&mut self) {
        self.net.isolated.clear();
        self.net.cut.clear();
    }

    fn restart(&mut self, host: usize) {
        self.record_events();
        self.net.restart(host, host as u32);
        self.begin(host);
        let seeds = (0..HOSTS as u32).filter(|&seed| seed != host as u32).collect();
        self.net.apply(host, &Input::Join { seeds });
    }

    /// Adds the events since the last call to the history.
    fn record_events(&mut self) {
        for host in 0..HOSTS {
            for event in self.net.hosts[host].events.drain(..) {
                if let Event::Topic(event) = event {
                    self.history.record(host, &event, !self.setup.few_origins);
                }
            }
            let driven = &self.net.hosts[host].driven;
            bounds::check_drained(driven);
        }
    }

    /// Ends all faults, and checks that nothing is missing without a gap.
    fn heal_and_check(&mut self) {
        self.heal();
        self.net.loss = Loss::new(0, 0);
        for host in 0..HOSTS {
            if !self.net.hosts[host].up {
                self.restart(host);
            }
            let seeds = (0..HOSTS as u32).filter(|&seed| seed != host as u32).collect();
            self.net.apply(host, &Input::Join { seeds });
        }
        self.net.run_until(CONVERGENCE_TIMEOUT, |net| net.all_see(HOSTS - 1));
        self.net.run_for(REPORT_TIMEOUT, true);
        // A final message on each topic reveals missing ones.
        for host in 0..HOSTS {
            for topic in 0..TOPICS {
                self.publish(host, topic, true, LENGTHS[0]);
            }
        }
        self.net.run_for(REPORT_TIMEOUT, true);
        self.record_events();
        if !self.setup.few_origins {
            let is_early = self.net.nodes().all(|node| node.stats().broadcast.evicted == 0)
                && self.history.elapsed(self.net.now) < self.setup.config().broadcast.window;
            self.history.check_complete(is_early);
        }
        self.check_silence();
    }

    /// Checks that only the comparison of heads causes broadcast traffic once the last message has expired.
    fn check_silence(&mut self) {
        // A node that receives a message late retains it for another window.
        self.net.run_for(2 * self.setup.config().broadcast.window, true);
        let sent = |net: &Net| {
            let mut sent: Vec<_> = net.nodes().map(|node| node.stats().sent.broadcast).collect();
            for sent in &mut sent {
                sent.heads = 0;
            }
            sent
        };
        let before = sent(&self.net);
        self.net.run_for(QUIET_PERIOD, true);
        assert_eq!(sent(&self.net), before, "expired messages still cause traffic");
        self.record_events();
    }
}

/// Returns a converged network of all hosts except the late one.
fn joined(config: &Config) -> Net {
    let ids: Vec<_> = (0..HOSTS).map(id).collect();
    let mut net = Net::new(&ids, 1, config);
    net.keeps_events = true;
    net.hosts[LATE].up = false;
    for host in 0..LATE {
        net.apply(host, &Input::Join { seeds: vec![0] });
    }
    net.run_until(60, |net| net.all_see(LATE - 1));
    for host in &mut net.hosts {
        host.events.clear();
    }
    net
}

fn topic_of(number: usize) -> Topic {
    // The last two have the same short hash.
    Topic::new(["news", "tenant-15336", "tenant-32048"][number])
}

/// Returns the number of a topic.
fn number_of(topic: Topic) -> usize {
    (0..TOPICS).find(|&number| topic_of(number) == topic).expect("the topic belongs to this run")
}

/// Returns the index of the host with this id.
fn host_with(origin: gossip_core::NodeId) -> usize {
    (0..HOSTS).find(|&host| id(host) == origin).expect("the origin is a host")
}
