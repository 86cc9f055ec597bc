//! A fuzz target for anti-entropy between two nodes with different member lists. Their datagrams are lost, duplicated
//! or delayed. Most of each list is prepared once, in nodes that each run clones.

use std::sync::LazyLock;
use std::time::Duration;

use arbitrary::{Arbitrary, Result, Unstructured};
use gossip_core::{CommandError, Config, Instant, Member, Stats};

use super::bounds;
use super::prepared::Prepared;
use super::record::Record;
use crate::driven::{Driven, Input};
use crate::forge::{ENVELOPE, Forge};
use crate::net::{CLUSTER, Net, id, node};

/// Number of hosts.
const HOSTS: usize = 2;

/// The address from which the hosts learn of other members. It belongs to no host or member.
const SOURCE: u32 = 1_000;

/// Number of members that the hosts learn of one by one.
const MEMBERS: u8 = 32;

/// Numbers of further members, all of which have left: the crowd. A run chooses one of these.
const CROWDS: [usize; 16] = [0, 0, 0, 0, 8, 8, 8, 8, 24, 24, 24, 24, 24, 96, 96, 544];

/// Gaps in the knowledge of a crowd. A host lacks one in this many of its members, or none.
const GAPS: [usize; 4] = [0, 1, 2, 7];

/// Values of `datagram_budget`.
const BUDGETS: [usize; 4] = [244, 400, 1_200, 65_000];

/// Values of `requests.max_frame`.
const FRAMES: [usize; 2] = [4_096, 65_536];

/// The time at which a run begins.
const START: Instant = Instant::from_micros(1_000_000_000);

/// Maximum number of steps, and of pauses in one step. Together they take less than an hour.
const MAX_STEPS: usize = 48;
const MAX_PAUSES: u8 = 64;
const PAUSE: Duration = Duration::from_millis(20);

/// Maximum time until the member lists converge once loss has stopped.
const MAX_TIME: Duration = Duration::from_mins(5);

/// Maximum number of syncs in that time.
const MAX_SYNCS: u64 = 64;

/// Maximum number of other datagrams per second.
const MAX_DATAGRAMS: u64 = 128;

/// The plan of a run.
#[derive(Arbitrary, Clone, Debug)]
pub struct Plan {
    setup: Setup,
    crowd: Choice<16>,
    gaps: [Choice<4>; HOSTS],
    steps: Vec<Step>,
}

/// The configuration of the hosts.
#[derive(Arbitrary, Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Setup {
    requests: bool,
    budget: Choice<4>,
    frame: Choice<2>,
}

/// A choice of one in `N`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Choice<const N: usize>(usize);

impl<'a, const N: usize> Arbitrary<'a> for Choice<N> {
    fn arbitrary(bytes: &mut Unstructured<'a>) -> Result<Self> {
        Ok(Self(usize::from(bytes.arbitrary::<u8>()?) % N))
    }
}

#[derive(Arbitrary, Clone, Debug)]
enum Step {
    /// Some hosts learn of a member.
    Inject { to: [bool; HOSTS], record: Record },
    /// A host changes its metadata.
    Change { host: u8, meta: u8 },
    /// A datagram or request in flight is delivered or lost, in any order. Time passes if there is none.
    Deliver { index: u8, transit: Transit },
    /// Time passes, and nothing arrives.
    Wait { pauses: u8 },
}

#[derive(Arbitrary, Clone, Copy, Debug)]
enum Transit {
    Arrives,
    Twice,
    Lost,
}

/// The outcome of a run.
pub struct Run {
    pub stats: [Stats; HOSTS],
    /// Number of datagrams and requests that were lost.
    pub lost: u32,
    /// Number of datagrams and requests that were duplicated.
    pub twice: u32,
}

/// Runs the target: takes all steps, then delivers everything until the member lists converge.
pub fn reconcile(plan: &Plan) -> Run {
    let mut pair = Pair::new(plan);
    pair.join_each_other();
    for step in plan.steps.iter().take(MAX_STEPS) {
        pair.take(step);
    }
    pair.heal_and_check();
    Run { stats: pair.stats(), lost: pair.lost, twice: pair.twice }
}

/// Returns a configuration in which only anti-entropy runs. The nodes probe no member for an hour, and so mark none as
/// dead.
fn config(setup: Setup) -> Config {
    let mut config = Config::lan();
    let hour = Duration::from_hours(1);
    config.requests.enabled = setup.requests;
    config.datagram_budget = BUDGETS[setup.budget.0];
    config.requests.max_frame = FRAMES[setup.frame.0];
    config.detector.probe_interval = hour;
    config.detector.suspicion_timeout = hour;
    config.join.reconnect_interval = hour;
    config
}

/// A node that knows a crowd, except for the members that lie in all of its gaps.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PartialTable {
    host: usize,
    setup: Setup,
    crowd: Choice<16>,
    gaps: [Choice<4>; HOSTS],
}

impl PartialTable {
    /// Returns a clone of the node with this knowledge.
    fn prepared(self) -> Driven {
        static ALL: Prepared<PartialTable, Driven> = Prepared::new();
        ALL.get(self, || self.prepare()).clone()
    }

    fn prepare(self) -> Driven {
        let address = if self.host < HOSTS { self.host as u32 } else { SOURCE };
        let mut driven = node(START, id(self.host), 1, address, &config(self.setup));
        let first = HOSTS + 1 + usize::from(MEMBERS);
        let crowd = (0..CROWDS[self.crowd.0]).filter(|&index| self.knows(index));
        let records = crowd.flat_map(|index| Record::departed().encode(id(first + index), 0));
        let bytes = SOURCE_ENVELOPE.iter().copied().chain(records).collect();
        let bytes = Forge::new(CLUSTER).checked(bytes);
        let outputs = driven.apply_unchecked(START, &Input::Datagram { from: SOURCE, bytes });
        assert_eq!(outputs.result, Ok(()));
        driven
    }

    fn knows(&self, index: usize) -> bool {
        self.gaps.iter().map(|gap| GAPS[gap.0]).any(|gap| gap == 0 || !index.is_multiple_of(gap))
    }
}

/// The envelope of the datagrams from `SOURCE`.
static SOURCE_ENVELOPE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut source = node(START, id(HOSTS), 1, SOURCE, &config(Setup::default()));
    let joining = source.apply_unchecked(START, &Input::Join { seeds: vec![0] });
    joining.transmits[0].1[..ENVELOPE].to_vec()
});

struct Pair {
    net: Net,
    /// A node that immediately learns everything that either host learns.
    reference: Driven,
    /// Maximum length of metadata.
    max_meta: usize,
    lost: u32,
    twice: u32,
}

impl Pair {
    fn new(plan: &Plan) -> Self {
        let Plan { setup, crowd, gaps, .. } = *plan;
        let mut net = Net::new(&[id(0), id(1)], 1, &config(setup));
        for host in 0..HOSTS {
            let gaps = [gaps[host]; HOSTS];
            net.hosts[host].driven = PartialTable { host, setup, crowd, gaps }.prepared();
        }
        net.now = START;
        // The checks take too long with a large crowd.
        net.checked = CROWDS[crowd.0] <= 24;
        let node = &mut net.hosts[0].driven.node;
        let Err(CommandError::TooLarge { limit }) = node.set_meta(START, &[0; 1_024]) else {
            unreachable!("the metadata is too long")
        };
        let reference =
            PartialTable { host: HOSTS, setup: Setup::default(), crowd, gaps }.prepared();
        Self { net, reference, max_meta: limit, lost: 0, twice: 0 }
    }

    /// Gives the records in a datagram to a host, or to the reference node.
    fn inject_records(&mut self, receiver: usize, bytes: Vec<u8>) {
        let input = Input::Datagram { from: SOURCE, bytes };
        let outputs = if receiver < HOSTS {
            self.net.apply(receiver, &input).expect("it is up")
        } else {
            self.reference.apply_unchecked(self.net.now, &input)
        };
        assert_eq!(outputs.result, Ok(()));
    }

    fn join_each_other(&mut self) {
        for host in 0..HOSTS {
            self.net.apply(host, &Input::Join { seeds: vec![1 - host as u32] });
        }
    }

    fn take(&mut self, step: &Step) {
        let net = &mut self.net;
        match *step {
            Step::Inject { to, ref record } => {
                let member = id(HOSTS + 1 + usize::from(record.member % MEMBERS));
                let record = record.encode(member, self.max_meta);
                let bytes = [&SOURCE_ENVELOPE[..], &record].concat();
                let bytes = Forge::new(CLUSTER).checked(bytes);
                for (host, learns) in to.into_iter().enumerate() {
                    if learns {
                        self.inject_records(host, bytes.clone());
                    }
                }
                // The reference node learns the record if a host does.
                if to.contains(&true) {
                    self.inject_records(HOSTS, bytes);
                }
            }
            Step::Change { host, meta } => {
                let meta = vec![meta; self.max_meta.min(meta.into())];
                net.apply(usize::from(host) % HOSTS, &Input::SetMeta { meta });
            }
            Step::Deliver { index, transit } => self.deliver(index.into(), transit),
            Step::Wait { pauses } => net.run_for(u32::from(pauses % MAX_PAUSES) * PAUSE, false),
        }
    }

    /// Delivers a datagram or request that is in flight between the two, or loses it.
    fn deliver(&mut self, index: usize, transit: Transit) {
        let net = &mut self.net;
        net.packets.retain(|packet| (packet.to as usize) < HOSTS);
        if net.packets.is_empty() && net.requests.is_empty() {
            return net.run_for(PAUSE, false);
        }
        self.lost += u32::from(matches!(transit, Transit::Lost));
        self.twice += u32::from(matches!(transit, Transit::Twice));
        let index = index % (net.packets.len() + net.requests.len());
        if let Some(packet) = net.packets.remove(index) {
            match transit {
                Transit::Arrives => net.deliver(packet),
                Transit::Twice => net.deliver_twice(packet),
                Transit::Lost => {}
            }
        } else if let Some(call) = net.requests.remove(index - net.packets.len()) {
            match transit {
                Transit::Lost => net.fail(call),
                Transit::Arrives | Transit::Twice => net.deliver_request(call),
            }
        }
    }

    /// Lets all three nodes apply the injected deaths, which they first verify with a ping that times out.
    fn verify_deaths(&mut self) {
        let time = 2 * self.reference.node.config().detector.probe_timeout;
        self.net.run_for(time, false);
        while let Some(at) =
            self.reference.node.poll_timeout().filter(|at| *at <= self.net.now + time)
        {
            self.reference.apply_unchecked(at, &Input::Timeout);
        }
    }

    /// Stops the loss, and checks that the member lists converge and that anti-entropy then stops.
    fn heal_and_check(&mut self) {
        self.verify_deaths();
        let start = self.net.now;
        let in_flight = self.net.packets.len() as u64;
        let [syncs, received] = self.work();
        self.join_each_other();
        while !self.has_converged() {
            assert!(self.net.now < start + MAX_TIME, "not converged after {MAX_TIME:?}");
            self.net.step(true);
        }
        let seconds = 1 + self.net.now.saturating_duration_since(start).as_secs();
        let [syncs_after, received_after] = self.work();
        let syncs = syncs_after - syncs;
        let received = received_after - received;
        assert!(syncs <= MAX_SYNCS, "{syncs} synchronisations");
        // In each sync, either host may send all records. A datagram that was in flight may cause a response, and that
        // response another.
        let members = self.net.hosts[0].driven.node.members().count() as u64;
        let limit = 3 * in_flight + MAX_DATAGRAMS * seconds + 2 * members * (2 + syncs);
        assert!(
            received <= limit,
            "{received} datagrams for {syncs} synchronisations of {members}"
        );
        self.check_members();
        // Let the syncs in progress finish. After that, no host has a reason to start another.
        self.net.run_for(Duration::from_secs(1), true);
        let sent = self.sent();
        self.net.run_for(Duration::from_millis(500), true);
        assert!(self.has_converged(), "the member lists diverged again");
        assert_eq!(self.sent(), sent, "anti-entropy continues after convergence");
        for host in &self.net.hosts {
            bounds::check_drained(&host.driven);
        }
    }

    fn stats(&self) -> [Stats; HOSTS] {
        [0, 1].map(|host| *self.net.hosts[host].driven.node.stats())
    }

    /// Returns the number of syncs, and of datagrams received.
    fn work(&self) -> [u64; 2] {
        let [one, other] = self.stats();
        [
            one.repair.syncs + other.repair.syncs,
            one.traffic.datagrams_received + other.traffic.datagrams_received,
        ]
    }

    /// Returns the number of messages that search for a difference. Requests for records do not count: rumours of
    /// suspicions cause them too, and converged member lists may differ in suspicions.
    fn sent(&self) -> u64 {
        let sent = self.stats().map(|stats| stats.sent.repair);
        sent.iter().map(|sent| sent.sync + sent.digests).sum()
    }

    fn has_converged(&self) -> bool {
        let [one, other] = [0, 1].map(|host| self.net.hosts[host].driven.node.fingerprint());
        one == other
    }

    /// Checks that both hosts know exactly the members of the reference node, in the same versions.
    fn check_members(&self) {
        for host in &self.net.hosts {
            let node = &host.driven.node;
            let injected = self.reference.node.members().filter(|member| member.id() != id(HOSTS));
            let mut count = HOSTS;
            for member in injected {
                let known = node.member(&member.id()).map(convergent_fields);
                assert_eq!(known, Some(convergent_fields(member)), "{}", member.id());
                count += 1;
            }
            assert_eq!(node.members().count(), count, "a host knows an extra member");
        }
    }
}

/// Returns the parts of a record that converge: everything except suspicions.
fn convergent_fields(member: &Member<u32>) -> impl PartialEq + core::fmt::Debug + use<> {
    let departed = Some(member.status()).filter(|status| !status.is_live());
    (member.incarnation(), *member.address(), member.meta().to_vec(), departed)
}
