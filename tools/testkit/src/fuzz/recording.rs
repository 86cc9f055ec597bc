//! Recorded runs of a node through joins, failures, restarts and leaves. A target begins with a clone of the node at
//! one of many checkpoints.

use std::ops::{Range, RangeInclusive};
use std::sync::OnceLock;
use std::time::Duration;

use gossip_core::{Config, Delivery, Instant};

use crate::driven::{Driven, Input};
use crate::forge::{ENVELOPE, contents, kind};
use crate::net::{Net, id, node};

/// Length of the body of a ping.
const PING_BODY: u8 = 13;

/// Number of hosts. Host 0 is the node under test.
pub(crate) const HOSTS: usize = 21;

/// The last host, which is not yet a member.
pub(crate) const NEWCOMER: usize = HOSTS - 1;

/// The hosts that are down in recordings with a crowd.
const IDLE: Range<usize> = 12..19;

/// An address without a host.
pub(crate) const STRANGER: u32 = 1_000;

/// Number of additional members, which never respond, in recordings with a crowd. They do not fit into one page.
const CROWD: usize = 520;

/// Number of recordings: with and without reliable delivery, and with and without a crowd.
const RECORDINGS: usize = 4;

/// Number of checkpoints per recording, so that one byte chooses a recording and a checkpoint.
const CHECKPOINTS: usize = 64;

/// All choices of a recording and a checkpoint.
pub(crate) const CHOICES: RangeInclusive<u8> = 0..=(RECORDINGS * CHECKPOINTS - 1) as u8;

/// The bits in the number of a recording.
const REQUESTS: usize = 1;
const CROWDED: usize = 2;

/// Returns a configuration with small limits: a sync of the hosts needs a stream, and inputs can fill the queues and
/// the member list, and reach the anti-entropy rate limit.
fn config(recording: usize) -> Config {
    let mut config = Config::lan();
    config.requests.enabled = recording & REQUESTS != 0;
    config.datagram_budget = 244;
    config.requests.max_frame = 4_096;
    config.members.max = if recording & CROWDED != 0 { CROWD as u32 + 24 } else { 24 };
    config.queues.max_events = 32;
    config.queues.max_transmits = 32;
    config.requests.max_in_flight = 4;
    config.join.reconnect_interval = Duration::from_secs(2);
    config.leave_timeout = Duration::from_secs(2);
    config.members.retention = Duration::from_secs(20);
    config.repair.bytes_per_second = 1 << 16;
    config.broadcast.window_bytes = 8 << 10;
    config.broadcast.max_payload = 2 << 10;
    config
}

/// The recorded calls of host 0.
pub(crate) struct Recording {
    calls: Vec<(Instant, Input)>,
    /// For each checkpoint: the node, the time, and the number of calls before it.
    checkpoints: Vec<(Driven, Instant, usize)>,
    /// The envelope of each host's datagrams.
    pub(crate) envelopes: Vec<Vec<u8>>,
    /// The messages with which the newcomer would join.
    pub(crate) introduction: Vec<u8>,
}

impl Recording {
    /// Returns a recording, and the index of a checkpoint in it.
    pub(crate) fn choose(choice: u8) -> (&'static Self, usize) {
        static ALL: [OnceLock<Recording>; RECORDINGS] = [const { OnceLock::new() }; RECORDINGS];
        let number = usize::from(choice) % RECORDINGS;
        let checkpoint = usize::from(choice) / RECORDINGS;
        (ALL[number].get_or_init(|| Self::record(number)), checkpoint)
    }

    fn record(number: usize) -> Self {
        let config = config(number);
        let ids: Vec<_> = (0..HOSTS).map(id).collect();
        let mut net = Net::new(&ids, 1, &config);
        // The target `node_ops` checks the nodes.
        net.checked = false;
        for host in 0..HOSTS {
            let seed = if host == NEWCOMER { 0 } else { (host as u32 + 1) % 3 };
            net.apply(host, &Input::Join { seeds: vec![seed] });
        }
        let first = |host| net.packets.iter().find(|packet| packet.from == host as u32).unwrap();
        let envelopes = (0..HOSTS).map(|host| first(host).bytes[..ENVELOPE].to_vec()).collect();
        let introduction = contents(&first(NEWCOMER).bytes).to_vec();
        net.hosts[NEWCOMER].up = false;
        net.hosts[0].up = false;
        if number & CROWDED != 0 {
            // Each running host has to learn the whole crowd.
            for host in &mut net.hosts[IDLE] {
                host.up = false;
            }
        }
        net.packets.retain(|packet| ![0, NEWCOMER as u32].contains(&packet.from));
        if number & CROWDED != 0 {
            introduce_crowd(&mut net, &config);
        }
        run_for(&mut net, 5);

        net.restart(0, 0);
        let start = net.now;
        net.hosts[0].driven.log = Some(Vec::new());
        Self::play_script(&mut net);
        let calls = net.hosts[0].driven.log.take().unwrap();
        let checkpoints = replay(start, &calls, &config);
        Self { calls, checkpoints, envelopes, introduction }
    }

    fn play_script(net: &mut Net) {
        let send = |to, delivery| Input::Send { to: id(to), payload: b"hello".to_vec(), delivery };
        net.apply(0, &Input::Join { seeds: vec![1, STRANGER] });
        run_for(net, 2);

        net.restart(19, 19);
        net.apply(19, &Input::Join { seeds: vec![0] });
        net.apply(1, &send(0, Delivery::Datagram));
        net.apply(1, &send(0, Delivery::Request));
        net.apply(0, &send(2, Delivery::Request));
        net.apply(0, &Input::SetMeta { meta: b"new".to_vec() });
        run_for(net, 2);

        net.cut.extend([(0, 8), (0, 9), (0, 10)]);
        for dead in &mut net.hosts[5..8] {
            dead.up = false;
        }
        net.apply(0, &send(5, Delivery::Request));
        for _ in 0..15 {
            net.apply(2, &send(0, Delivery::Datagram));
            run_for(net, 1);
        }

        net.cut.clear();
        net.restart(5, 50);
        net.apply(5, &Input::Join { seeds: vec![3] });
        net.apply(11, &Input::Leave);
        run_for(net, 3);

        net.apply(0, &Input::Leave);
        run_for(net, 3);
    }

    /// Returns a ping for host 0.
    pub(crate) fn ping() -> &'static [u8] {
        let (recording, _) = Self::choose(0);
        let datagrams = recording.calls.iter().filter_map(|(_, input)| match input {
            Input::Datagram { bytes, .. } => Some(contents(bytes)),
            _ => None,
        });
        let mut pings = datagrams.filter(|messages| messages.starts_with(&[kind::PING, PING_BODY]));
        &pings.next().unwrap()[..2 + usize::from(PING_BODY)]
    }

    /// Returns a clone of host 0 at a checkpoint, and the time.
    pub(crate) fn at(&self, checkpoint: usize) -> (Driven, Instant) {
        let (driven, now, _) = &self.checkpoints[checkpoint];
        (driven.clone(), *now)
    }

    /// Returns the calls of host 0 after a checkpoint.
    pub(crate) fn after(&self, checkpoint: usize) -> impl Iterator<Item = &Input> {
        let (.., count) = self.checkpoints[checkpoint];
        self.calls[count..].iter().map(|(_, input)| input)
    }
}

/// Replays the calls of host 0. Returns a clone of it at each checkpoint.
fn replay(
    start: Instant,
    calls: &[(Instant, Input)],
    config: &Config,
) -> Vec<(Driven, Instant, usize)> {
    let mut driven = node(start, id(0), 2, 0, config);
    let mut now = start;
    let mut done = 0;
    let mut checkpoints = Vec::new();
    for checkpoint in 0..CHECKPOINTS {
        let count = calls.len() * checkpoint / CHECKPOINTS;
        for (at, input) in &calls[done..count] {
            driven.apply_unchecked(*at, input);
            now = *at;
        }
        done = count;
        checkpoints.push((driven.clone(), now, count));
    }
    checkpoints
}

/// Introduces members that do not exist to host 1.
fn introduce_crowd(net: &mut Net, config: &Config) {
    for index in 0..CROWD {
        let from = STRANGER + 1 + index as u32;
        let mut member = node(net.now, id(HOSTS + index), 1, from, config);
        let mut outputs = member.apply_unchecked(net.now, &Input::Join { seeds: vec![1] });
        for (_, bytes) in outputs.transmits.drain(..) {
            net.apply(1, &Input::Datagram { from, bytes });
        }
    }
}

fn run_for(net: &mut Net, seconds: u64) {
    net.run_for(Duration::from_secs(seconds), true);
}
