//! A fuzz target for keys: a few nodes set and remove keys, restart and lose datagrams, while an attacker forges key
//! records. The keys must converge in the end, unless a quota is exhausted.

use std::collections::BTreeMap;
use std::time::Duration;

use arbitrary::Arbitrary;
use gossip_core::config::KeysConfig;
use gossip_core::{Config, Instant, Node, Scope, Stats, Tags};

use crate::driven::Input;
use crate::forge::{Forge, KeyRecord, Writer};
use crate::loss::Loss;
use crate::net::{CLUSTER, Net, id};

/// Number of hosts.
const HOSTS: usize = 3;

/// Number of different keys.
const KEYS: u8 = 6;

/// Maximum number of steps in a plan, and their maximum total time.
const MAX_STEPS: usize = 48;
const MAX_TIME: Duration = Duration::from_secs(400);

/// Maximum number of steps that set many keys, and the keys per unit of such a step's count.
const MAX_FILLS: usize = 2;
const FILL: u16 = 4;

/// TTLs in milliseconds.
const TTLS: [u32; 4] = [1, 900, 5_000, 60_000];

/// Lengths of values. The last does not fit into a datagram.
const LENGTHS: [usize; 4] = [0, 3, 200, 2_000];

/// The wall clock at the start of a run, and the skew between consecutive hosts, in milliseconds.
const WALL: u64 = 1_700_000_000_000;
const SKEW: u64 = 20_000;

/// Seconds after the last fault within which the keys must converge. The longest TTL and the grace period are shorter.
const CONVERGENCE_TIMEOUT: u64 = 300;

/// Time after which all tombstones and all keys with a TTL have expired.
const EXPIRY_TIME: Duration = Duration::from_secs(150);

/// The plan of a run.
#[derive(Arbitrary, Clone, Debug)]
pub struct Plan {
    setup: Setup,
    steps: Vec<Step>,
}

/// The configuration of the nodes.
#[derive(Arbitrary, Clone, Copy, Debug)]
struct Setup {
    requests: bool,
    /// Set if the quotas are small. Forged records can then prevent convergence.
    small_quotas: bool,
    /// Set if the nodes have wall clocks.
    has_wall_clocks: bool,
}

#[derive(Arbitrary, Clone, Debug)]
enum Step {
    Set {
        host: u8,
        shared: bool,
        key: u8,
        len: u8,
        value: u8,
        ttl: Option<u8>,
    },
    Remove {
        host: u8,
        shared: bool,
        key: u8,
    },
    /// A host receives forged records, with another host's source address.
    Forged {
        to: u8,
        from: u8,
        by_request: bool,
        records: Vec<Forged>,
    },
    /// Time passes, and datagrams arrive if they are not lost.
    Flow {
        millis: u16,
    },
    /// Everything in flight is lost.
    Drop,
    Loss {
        percent: u8,
        seed: u8,
    },
    Isolate {
        host: u8,
    },
    Heal,
    Restart {
        host: u8,
    },
    Leave {
        host: u8,
    },
    /// A host sets many keys.
    Fill {
        host: u8,
        count: u8,
    },
}

/// A forged record of a key.
#[derive(Arbitrary, Clone, Debug)]
struct Forged {
    round: u8,
    age: u16,
    writer: u8,
    shared: bool,
    stamp: Stamp,
    deleted: bool,
    ttl: Option<u8>,
    key: u8,
    value: u8,
    absent: bool,
}

#[derive(Arbitrary, Clone, Copy, Debug)]
enum Stamp {
    Small(u8),
    /// Near the wall clock, by this number of milliseconds.
    Near(i16),
    /// Just below or above the greatest counter that an owner can supersede.
    Middle(i8),
    Last(u8),
}

impl Stamp {
    fn value(self, now: Instant) -> u64 {
        match self {
            Self::Small(stamp) => stamp.into(),
            Self::Near(millis) => (wall(now) + SKEW).saturating_add_signed(millis.into()) << 16,
            Self::Middle(offset) => (1u64 << 63).saturating_add_signed(offset.into()),
            Self::Last(offset) => u64::MAX - u64::from(offset),
        }
    }
}

fn wall(now: Instant) -> u64 {
    WALL + now.as_micros() / 1_000
}

/// Runs the target. Returns the counters of the nodes.
pub fn store(plan: &Plan) -> [Stats; HOSTS] {
    let mut run = Run::new(plan.setup);
    // A field in the setup would change the meaning of the stored inputs.
    if plan.steps.len() % 3 == 1 {
        run.set_zones(["east", "west", "west"]);
    }
    let end = run.net.now + MAX_TIME;
    for step in plan.steps.iter().take(MAX_STEPS) {
        if run.net.now < end {
            run.take(step);
            run.check();
        }
    }
    run.heal_and_check();
    run.stats()
}

fn config(setup: Setup) -> Config {
    let mut config = Config::lan();
    config.requests.enabled = setup.requests;
    config.datagram_budget = 600;
    config.keys.grace = Duration::from_secs(60);
    if setup.small_quotas {
        config.keys.max = 6;
        config.keys.max_per_member = 3;
        config.keys.max_bytes = 3_000;
        config.keys.max_bytes_per_member = 1_024;
    }
    config
}

/// The keys that a host's application has set in its current generation, each with its value and expiry.
type Own = BTreeMap<Vec<u8>, (Vec<u8>, Option<Instant>)>;

struct Run {
    net: Net,
    setup: Setup,
    own: [Own; HOSTS],
    fills: usize,
}

impl Run {
    fn new(setup: Setup) -> Self {
        let config = config(setup);
        let ids: Vec<_> = (0..HOSTS).map(id).collect();
        let mut net = Net::new(&ids, 1, &config);
        net.join_all();
        let mut run = Self { net, setup, own: [const { Own::new() }; HOSTS], fills: 0 };
        for host in 0..HOSTS {
            run.set_clock(host);
        }
        run
    }

    /// Tags the hosts with zones, until each restarts.
    fn set_zones(&mut self, zones: [&str; HOSTS]) {
        for (host, zone) in zones.into_iter().enumerate() {
            let meta = Tags::from_iter([("zone", zone)]).to_meta();
            self.net.apply(host, &Input::SetMeta { meta });
        }
    }

    fn set_clock(&mut self, host: usize) {
        if self.setup.has_wall_clocks {
            let now = self.net.now;
            self.node(host).set_wall_clock(now, wall(now) + SKEW * host as u64);
        }
    }

    fn node(&mut self, host: usize) -> &mut Node<u32> {
        &mut self.net.hosts[host].driven.node
    }

    fn take(&mut self, step: &Step) {
        let host_of = |host: u8| usize::from(host) % HOSTS;
        match *step {
            Step::Set { host, shared, key, len, value, ttl } => {
                let value = vec![value; LENGTHS[usize::from(len) % LENGTHS.len()]];
                let ttl = ttl.map(|ttl| Duration::from_millis(ttl_of(ttl).into()));
                self.set(host_of(host), shared, name(key), value, ttl);
            }
            Step::Remove { host, shared, key } => self.remove(host_of(host), shared, key),
            Step::Forged { to, from, by_request, ref records } => {
                self.inject(host_of(to), host_of(from), by_request, records);
            }
            Step::Flow { millis } => self.net.run_for(Duration::from_millis(millis.into()), true),
            Step::Drop => {
                self.net.packets.clear();
                while let Some(call) = self.net.requests.pop_front() {
                    self.net.fail(call);
                }
            }
            Step::Loss { percent, seed } => self.net.loss = Loss::new(percent % 50, seed.into()),
            Step::Isolate { host } => self.net.isolate(host_of(host)),
            Step::Heal => self.net.isolated.clear(),
            Step::Restart { host } => self.restart(host_of(host)),
            Step::Fill { host, count } => self.fill(host_of(host), count),
            Step::Leave { host } => _ = self.net.apply(host_of(host), &Input::Leave),
        }
    }

    /// Sets a key, and records it if the host owns it.
    fn set(
        &mut self,
        host: usize,
        shared: bool,
        key: Vec<u8>,
        value: Vec<u8>,
        ttl: Option<Duration>,
    ) {
        let now = self.net.now;
        let done = self.node(host).set_key(now, scope(shared), &key, &value, ttl);
        if done.is_ok() && !shared {
            self.own[host].insert(key, (value, ttl.map(|ttl| now + ttl)));
        }
        self.net.apply(host, &Input::Timeout);
    }

    fn fill(&mut self, host: usize, count: u8) {
        self.fills += 1;
        if self.fills > MAX_FILLS {
            return;
        }
        for number in 0..FILL * u16::from(count) {
            self.set(host, false, number.to_be_bytes().to_vec(), Vec::new(), None);
        }
    }

    fn remove(&mut self, host: usize, shared: bool, key: u8) {
        let now = self.net.now;
        let key = name(key);
        let done = self.node(host).remove_key(now, scope(shared), &key);
        if done.is_ok() && !shared {
            self.own[host].remove(&key);
        }
        self.net.apply(host, &Input::Timeout);
    }

    /// Hands forged records to a host, with another host's source address.
    fn inject(&mut self, to: usize, from: usize, by_request: bool, records: &[Forged]) {
        let forge = Forge::new(CLUSTER);
        let mut messages = Vec::new();
        for forged in records.iter().take(8) {
            self.forge(forged).put(&mut messages);
        }
        let bytes = forge.datagram(forge.short(id(from)), &messages);
        let from = from as u32;
        if by_request {
            self.net.apply(to, &Input::Request { from, frame: bytes });
        } else {
            self.net.apply(to, &Input::Datagram { from, bytes });
        }
    }

    fn forge(&self, forged: &Forged) -> KeyRecord {
        let forge = Forge::new(CLUSTER);
        // The last choice is a writer that does not exist.
        let host = usize::from(forged.writer) % (HOSTS + 1);
        let short = forge.short(id(host));
        let generation = self.net.hosts.get(host).map_or(1, |host| {
            let local = host.driven.node.local();
            forge.target_tag(local.id(), local.incarnation().into())
        });
        let value = vec![forged.value; usize::from(forged.value) % 20];
        KeyRecord {
            round: forged.round,
            age: forged.age.into(),
            writer: if forged.shared {
                Writer::Last(short)
            } else {
                Writer::Owner(short, generation)
            },
            stamp: forged.stamp.value(self.net.now),
            deleted: forged.deleted,
            ttl: if forged.deleted { None } else { forged.ttl.map(ttl_of) },
            key: name(forged.key),
            value: match (forged.deleted, forged.absent) {
                (true, _) => Ok(Vec::new()),
                (false, true) => Err(forged.value.into()),
                (false, false) => Ok(value),
            },
        }
    }

    fn restart(&mut self, host: usize) {
        self.net.restart(host, host as u32);
        self.own[host].clear();
        self.set_clock(host);
        self.net.apply(host, &Input::Join { seeds: (0..HOSTS as u32).collect() });
    }

    /// Checks the quotas, and that each node owns exactly what its application has set.
    fn check(&self) {
        for (host, own) in self.net.hosts.iter().zip(&self.own) {
            let node = &host.driven.node;
            if !node.is_stopped() {
                check_own(node, own, self.net.now);
            }
            check_quotas(node, &config(self.setup).keys);
        }
    }

    /// Ends all faults and forgeries, and checks that the keys converge.
    fn heal_and_check(&mut self) {
        self.net.isolated.clear();
        self.net.loss = Loss::new(0, 0);
        // Give the nodes that are leaving time to stop.
        self.net.run_for(Duration::from_secs(10), true);
        for host in 0..HOSTS {
            if self.node(host).is_stopped() {
                self.restart(host);
            }
            let seeds = (0..HOSTS as u32).filter(|&seed| seed != host as u32).collect();
            self.net.apply(host, &Input::Join { seeds });
        }
        if self.setup.small_quotas {
            self.net.run_for(Duration::from_secs(30), true);
        } else {
            self.net
                .run_until(CONVERGENCE_TIMEOUT, |net| net.all_see(HOSTS - 1) && has_converged(net));
            self.check();
            // This removes the internal keys with the zones' RTTs.
            self.set_zones([""; HOSTS]);
            self.net.run_for(EXPIRY_TIME, true);
            assert!(has_converged(&self.net), "the keys diverged again");
            for node in self.net.nodes() {
                check_nothing_lingers(node);
            }
        }
        self.check();
    }

    fn stats(&self) -> [Stats; HOSTS] {
        std::array::from_fn(|host| *self.net.hosts[host].driven.node.stats())
    }
}

fn scope(shared: bool) -> Scope {
    if shared { Scope::Shared } else { Scope::Own }
}

fn name(key: u8) -> Vec<u8> {
    vec![b'k', key % KEYS]
}

fn ttl_of(ttl: u8) -> u32 {
    TTLS[usize::from(ttl) % TTLS.len()]
}

/// Returns whether all nodes have equal keys and report them as converged.
fn has_converged(net: &Net) -> bool {
    let mut fingerprints = net.nodes().map(|node| node.keys().fingerprint());
    let first = fingerprints.next();
    fingerprints.all(|other| Some(other) == first)
        && net.nodes().all(|node| node.keys().is_settled())
}

fn check_own(node: &Node<u32>, own: &Own, now: Instant) {
    let visible = node.keys().of(&node.local().id());
    let visible: BTreeMap<_, _> = visible.map(|value| (value.key, value.value)).collect();
    let set = own.iter().filter(|(_, (_, end))| end.is_none_or(|end| end > now));
    let set: BTreeMap<_, _> = set.map(|(key, (value, _))| (&key[..], &value[..])).collect();
    assert_eq!(visible, set, "the own keys of {}", node.local().id());
}

/// Checks that a node stores only its visible keys, and counts their bytes correctly.
fn check_nothing_lingers(node: &Node<u32>) {
    let keys = node.keys();
    assert_eq!(keys.records(), keys.iter().count());
    let bytes = keys.iter().map(|value| value.key.len() + value.value.len());
    assert_eq!(keys.bytes(), bytes.sum::<usize>());
}

pub(super) fn check_quotas(node: &Node<u32>, config: &KeysConfig) {
    let keys = node.keys();
    // A node keeps 12.5% headroom for replicated keys, and has a separate quota for tombstones.
    assert!(keys.iter().count() <= 9 * config.max as usize / 8);
    assert!(keys.records() <= 9 * config.max as usize / 8 + config.max as usize);
    let visible: usize = keys.iter().map(|value| value.key.len() + value.value.len()).sum();
    assert!(visible <= 9 * config.max_bytes / 8);
    assert!(visible <= keys.bytes(), "more bytes than are counted");
    for owner in (0..HOSTS).map(id) {
        assert!(keys.of(&owner).count() <= 2 * config.max_per_member as usize);
        let bytes = keys.of(&owner).map(|value| value.key.len() + value.value.len());
        assert!(bytes.sum::<usize>() <= 2 * config.max_bytes_per_member);
    }
}
