//! Recorded lives of a node in which everything happens. A target begins with a clone of the node at
//! one of many moments.

use std::ops::{Range, RangeInclusive};
use std::sync::OnceLock;
use std::time::Duration;

use gossip_core::{Config, Delivery, Instant};

use crate::driven::{Driven, Input};
use crate::forge::contents;
use crate::net::{Net, id, node};

/// Lengths and kinds of the wire format that this module needs.
pub(crate) const ENVELOPE: usize = 9;
const PING: u8 = 0x10;
const PING_BODY: u8 = 13;

/// Number of hosts. Host 0 is the node under test.
pub(crate) const HOSTS: usize = 21;

/// The last host, which is not yet a member.
pub(crate) const NEWCOMER: usize = HOSTS - 1;

/// The hosts that are down in lives with a crowd.
const IDLE: Range<usize> = 12..19;

/// An address without a host.
pub(crate) const STRANGER: u32 = 1_000;

/// Number of additional members, which do not answer, in lives with a crowd. They do not fit into one
/// page.
const CROWD: usize = 520;

/// Number of lives: with and without requests, with and without a crowd.
const LIVES: usize = 4;

/// Number of moments of each life, so that one byte chooses a life and a moment.
const MOMENTS: usize = 64;

/// All choices of a life and a moment.
pub(crate) const CHOICES: RangeInclusive<u8> = 0..=(LIVES * MOMENTS - 1) as u8;

const REQUESTS: usize = 1;
const CROWDED: usize = 2;

/// Returns a configuration with small limits: a synchronisation of the hosts needs a request, and
/// inputs can fill the queues, the table and the pace of
/// repair.
fn config(life: usize) -> Config {
    let mut config = Config::lan();
    config.requests.enabled = life & REQUESTS != 0;
    config.datagram_budget = 244;
    config.requests.max_frame = 4_096;
    config.members.max = if life & CROWDED != 0 { CROWD as u32 + 24 } else { 24 };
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

/// The recorded life of host 0 in a cluster in which everything happens.
pub(crate) struct Life {
    calls: Vec<(Instant, Input)>,
    /// The node at each moment, the time, and the number of calls before it.
    moments: Vec<(Driven, Instant, usize)>,
    /// The envelope of each host's datagrams.
    pub(crate) envelopes: Vec<Vec<u8>>,
    /// The messages with which the newcomer would join.
    pub(crate) introduction: Vec<u8>,
}

impl Life {
    /// Returns a life, and the number of a moment in it.
    pub(crate) fn choose(choice: u8) -> (&'static Self, usize) {
        static ALL: [OnceLock<Life>; LIVES] = [const { OnceLock::new() }; LIVES];
        let number = usize::from(choice) % LIVES;
        let moment = usize::from(choice) / LIVES;
        (ALL[number].get_or_init(|| Self::record(number)), moment)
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
            net.hosts[IDLE].iter_mut().for_each(|host| host.up = false);
        }
        net.packets.retain(|packet| ![0, NEWCOMER as u32].contains(&packet.from));
        if number & CROWDED != 0 {
            introduce_crowd(&mut net, &config);
        }
        run_for(&mut net, 5);

        net.restart(0, 0);
        let start = net.now;
        net.hosts[0].driven.log = Some(Vec::new());
        Self::everything_happens(&mut net);
        let calls = net.hosts[0].driven.log.take().unwrap();
        let moments = replay(start, &calls, &config);
        Self { calls, moments, envelopes, introduction }
    }

    fn everything_happens(net: &mut Net) {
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
        for dead in 5..8 {
            net.hosts[dead].up = false;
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
        let (life, _) = Self::choose(0);
        let datagrams = life.calls.iter().filter_map(|(_, input)| match input {
            Input::Datagram { bytes, .. } => Some(contents(bytes)),
            _ => None,
        });
        let mut pings = datagrams.filter(|messages| messages.starts_with(&[PING, PING_BODY]));
        &pings.next().unwrap()[..2 + usize::from(PING_BODY)]
    }

    /// Returns a clone of host 0 at a moment, and the time.
    pub(crate) fn at(&self, moment: usize) -> (Driven, Instant) {
        let (driven, now, _) = &self.moments[moment];
        (driven.clone(), *now)
    }

    /// Returns the calls of host 0 after a moment.
    pub(crate) fn after(&self, moment: usize) -> impl Iterator<Item = &Input> {
        let (.., count) = self.moments[moment];
        self.calls[count..].iter().map(|(_, input)| input)
    }
}

/// Repeats the calls of host 0. Returns its clones at all moments.
fn replay(
    start: Instant,
    calls: &[(Instant, Input)],
    config: &Config,
) -> Vec<(Driven, Instant, usize)> {
    let mut driven = node(start, id(0), 2, 0, config);
    let mut now = start;
    let mut done = 0;
    let moment = |moment| {
        let count = calls.len() * moment / MOMENTS;
        for (at, input) in &calls[done..count] {
            driven.apply_unchecked(*at, input);
            now = *at;
        }
        done = count;
        (driven.clone(), now, count)
    };
    (0..MOMENTS).map(moment).collect()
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
