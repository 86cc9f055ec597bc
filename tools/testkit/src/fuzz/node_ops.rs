//! A fuzz target with arbitrary commands, faults and times for a few nodes. The nodes exchange only the datagrams and
//! requests that they really send. A run begins with a clone of their network at a checkpoint.

use std::time::Duration;

use arbitrary::Arbitrary;
use gossip_core::{Config, Delivery, Epoch, NodeId, Order, Stats, Topic};

use super::bounds;
use super::prepared::Prepared;
use crate::driven::Input;
use crate::forge::{CHECK, Forge};
use crate::net::{CLUSTER, Net, Packet, PendingRequest, id};

/// Number of hosts.
const HOSTS: usize = 4;

/// The ids of three nodes, and of a fourth that claims to be the first.
const IDS: [u8; HOSTS] = [0, 1, 2, 0];

/// Maximum number of steps of a plan.
const MAX_STEPS: usize = 64;

/// Maximum number of arrivals and timeouts in the steps of a plan, and the number after the last step.
const MAX_MOVES: u8 = 64;
const LAST_MOVES: u8 = 16;

/// Maximum number of calls in a burst, enough to fill queues of the minimum size.
const MAX_BURST: u8 = 24;

/// The three fields of [`Setup::budget`].
const SIZE_BITS: u8 = 0xc0;
const MIDDLE_BITS: u8 = 0x3c;
const LIGHT_BITS: u8 = 0x03;

/// The value of the middle bits in a cluster with membership-only nodes.
const MIXED: u8 = 0x10;

/// What happens in the network between one checkpoint and the next.
const HISTORY: [fn(&mut Net); 7] = [
    |net| {
        for host in 0..3 {
            join(net, host, 0);
        }
        run_for(net, 3_000);
    },
    |net| {
        net.hosts[2].up = false;
        run_for(net, 2_000);
    },
    |net| run_for(net, 20_000),
    |net| {
        net.restart(2, 4);
        join(net, 2, 1);
        run_for(net, 1_000);
    },
    |net| {
        net.restart(3, 3);
        join(net, 3, 1);
        run_for(net, 1_000);
    },
    |net| _ = net.apply(1, &Input::Leave),
    |net| run_for(net, 6_000),
];

/// Number of checkpoints at which a run can begin.
const CHECKPOINTS: usize = HISTORY.len() + 1;

/// The plan of a run.
#[derive(Arbitrary, Clone, Debug)]
pub struct Plan {
    checkpoint: u8,
    setup: Setup,
    steps: Vec<Step>,
}

/// The configuration of the nodes.
#[derive(Arbitrary, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Setup {
    requests: bool,
    /// Set if the member list and the queues have their minimum size.
    min_sizes: bool,
    /// Set if all options that may be zero are zero.
    zero_options: bool,
    /// Set if the epochs are near their maximum.
    high_epochs: bool,
    /// Its upper two bits choose the size of datagrams, and the rest the [membership-only hosts](Self::light).
    budget: u8,
}

impl Setup {
    /// Returns one bit for each of the hosts 1 and 2, set if it has neither keys nor topics. Most setups have none.
    fn light(self) -> u8 {
        if self.budget & MIDDLE_BITS == MIXED { self.budget & LIGHT_BITS } else { 0 }
    }
}

#[derive(Arbitrary, Clone, Debug)]
enum Step {
    /// Time passes, everything arrives, and all timeouts are on time.
    Flow {
        steps: u8,
    },
    /// Time passes, nothing arrives.
    Wait {
        steps: u8,
    },
    /// Time passes without any call.
    Sleep {
        millis: u16,
    },
    Packet {
        index: u8,
        transit: Transit,
    },
    Request {
        index: u8,
        transit: Transit,
    },
    Command {
        host: u8,
        command: Command,
    },
    /// A command is repeated before any output leaves the host.
    Burst {
        host: u8,
        command: Command,
        times: u8,
    },
    /// A host restarts in a new generation.
    Restart {
        host: u8,
        address: u8,
    },
    /// A host goes down.
    Stop {
        host: u8,
    },
}

/// What happens to a packet or request in flight.
#[derive(Arbitrary, Clone, Copy, Debug)]
enum Transit {
    Arrives,
    Twice,
    Lost,
    Corrupted {
        index: u8,
        byte: u8,
    },
    /// Its source address is spoofed.
    Spoofed {
        from: u8,
    },
}

#[derive(Arbitrary, Clone, Debug)]
enum Command {
    Join { seed: u8 },
    SetSeeds { seed: u8 },
    SetMeta { len: u8 },
    SetAddress { address: u8 },
    Send { to: u8, len: u16, by_request: bool },
    Forget { host: u8 },
    Leave,
    Publish { topic: u8, ordered: bool, len: u16 },
    Subscribe { topic: u8 },
    Unsubscribe { topic: u8 },
}

fn config(setup: Setup) -> Config {
    let mut config = Config::lan();
    config.requests.enabled = setup.requests;
    config.datagram_budget = 256 * (1 + usize::from(setup.budget / 64));
    config.members.retention = Duration::from_secs(30);
    config.broadcast.window_bytes = 16 << 10;
    config.broadcast.max_payload = 4 << 10;
    if setup.min_sizes {
        config.members.max = 3;
        config.queues.max_events = 16;
        config.queues.max_transmits = 16;
        config.requests.max_in_flight = 1;
        config.requests.max_frame = 4_096;
    }
    if setup.zero_options {
        config.rumors.coalesce_delay = Duration::ZERO;
        config.leave_timeout = Duration::ZERO;
        config.detector.max_local_health = 0;
        config.detector.indirect_probes = 0;
    }
    config
}

/// Runs the target. Returns the counters of each host before and after.
pub fn node_ops(plan: &Plan) -> Vec<[Stats; 2]> {
    let checkpoint = &checkpoints(plan.setup)[usize::from(plan.checkpoint) % CHECKPOINTS];
    let mut net = checkpoint.clone();
    let mut moves = MAX_MOVES;
    for step in plan.steps.iter().take(MAX_STEPS) {
        run(&mut net, step, &mut moves);
    }
    advance(&mut net, true, LAST_MOVES);
    for host in net.hosts.iter().filter(|host| host.up) {
        bounds::check_drained(&host.driven);
    }
    let stats = |net: &Net, host: usize| *net.hosts[host].driven.node.stats();
    (0..HOSTS).map(|host| [stats(checkpoint, host), stats(&net, host)]).collect()
}

/// Returns the network at each checkpoint.
fn checkpoints(setup: Setup) -> &'static [Net; CHECKPOINTS] {
    static ALL: Prepared<Setup, [Net; CHECKPOINTS]> = Prepared::new();
    let setup = Setup { budget: setup.budget & SIZE_BITS | MIXED | setup.light(), ..setup };
    ALL.get(setup, || {
        let ids = IDS.map(|host| id(usize::from(host)));
        let epoch = if setup.high_epochs { Epoch::MAX.get() - 1 } else { 1 };
        let mut net = Net::new(&ids, epoch, &config(setup));
        net.light = [1, 2].into_iter().filter(|&host| setup.light() & host as u8 != 0).collect();
        for host in net.light.clone() {
            net.restart(host, host as u32);
        }
        net.hosts[HOSTS - 1].up = false;
        std::array::from_fn(|checkpoint| {
            if let Some(before) = checkpoint.checked_sub(1) {
                HISTORY[before](&mut net);
            }
            net.clone()
        })
    })
}

fn join(net: &mut Net, host: usize, seed: u32) {
    net.apply(host, &Input::Join { seeds: vec![seed] });
}

fn run_for(net: &mut Net, millis: u64) {
    net.run_for(Duration::from_millis(millis), true);
}

fn advance(net: &mut Net, deliver: bool, moves: u8) {
    for _ in 0..moves {
        net.step(deliver);
    }
}

fn run(net: &mut Net, step: &Step, moves: &mut u8) {
    match *step {
        Step::Flow { steps } | Step::Wait { steps } => {
            let steps = steps.min(*moves);
            *moves -= steps;
            advance(net, matches!(step, Step::Flow { .. }), steps);
        }
        Step::Sleep { millis } => net.now = net.now + Duration::from_millis(millis.into()),
        Step::Packet { index, transit } => {
            let index = usize::from(index) % net.packets.len().max(1);
            if let Some(packet) = net.packets.remove(index) {
                deliver(net, packet, transit);
            }
        }
        Step::Request { index, transit } => {
            let index = usize::from(index) % net.requests.len().max(1);
            if let Some(call) = net.requests.remove(index) {
                deliver_request(net, call, transit);
            }
        }
        Step::Command { host, ref command } => {
            net.apply(usize::from(host) % HOSTS, &input(command));
        }
        Step::Burst { host, ref command, times } => {
            net.burst(usize::from(host) % HOSTS, &input(command), times % MAX_BURST);
        }
        Step::Restart { host, address } => {
            net.restart(usize::from(host) % HOSTS, address_of(address));
        }
        Step::Stop { host } => net.hosts[usize::from(host) % HOSTS].up = false,
    }
}

fn deliver(net: &mut Net, mut packet: Packet, transit: Transit) {
    match transit {
        Transit::Arrives => net.deliver(packet),
        Transit::Twice => net.deliver_twice(packet),
        Transit::Lost => {}
        Transit::Corrupted { index, byte } => {
            let index = usize::from(index) % packet.bytes.len();
            packet.bytes[index] = byte;
            // Fix the checksum, as a sender that knows the cluster's name would, unless the checksum itself was
            // changed.
            if index < packet.bytes.len() - CHECK {
                packet.bytes.truncate(packet.bytes.len() - CHECK);
                packet.bytes = Forge::new(CLUSTER).checked(packet.bytes);
            }
            net.deliver(packet);
        }
        Transit::Spoofed { from } => {
            packet.from = address_of(from);
            net.deliver(packet);
        }
    }
}

fn deliver_request(net: &mut Net, call: PendingRequest, transit: Transit) {
    match transit {
        Transit::Lost => net.fail(call),
        _ => net.deliver_request(call),
    }
}

/// Returns the address of a host, or one of two addresses without a host.
fn address_of(number: u8) -> u32 {
    u32::from(number) % (HOSTS as u32 + 2)
}

fn id_of(host: u8) -> NodeId {
    id(usize::from(host) % HOSTS)
}

fn topic_of(number: u8) -> Topic {
    Topic::new(["news", "cache"][usize::from(number) % 2])
}

fn input(command: &Command) -> Input {
    match *command {
        Command::Join { seed } => Input::Join { seeds: vec![address_of(seed)] },
        Command::SetSeeds { seed } => Input::SetSeeds { seeds: vec![address_of(seed)] },
        Command::SetMeta { len } => Input::SetMeta { meta: vec![len; len.into()] },
        Command::SetAddress { address } => Input::SetAddress { address: address_of(address) },
        Command::Send { to, len, by_request } => {
            let delivery = if by_request { Delivery::Request } else { Delivery::Datagram };
            Input::Send { to: id_of(to), payload: vec![7; len.into()], delivery }
        }
        Command::Forget { host } => Input::Forget { id: id_of(host) },
        Command::Leave => Input::Leave,
        Command::Publish { topic, ordered, len } => {
            let order = if ordered { Order::Fifo } else { Order::None };
            Input::Publish { topic: topic_of(topic), payload: vec![7; len.into()], order }
        }
        Command::Subscribe { topic } => Input::Subscribe { topic: topic_of(topic) },
        Command::Unsubscribe { topic } => Input::Unsubscribe { topic: topic_of(topic) },
    }
}
