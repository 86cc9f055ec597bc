//! A fuzz target for exchanges of several messages: joins, probes, downloads, imports, queries, calls and reliable
//! sends. It runs on the LAN and embedded presets, down to the smallest MTU.
//!
//! Messages may be edited in transit, which must break none of the invariants that [`Net`] checks. Until the first
//! edit, payloads must also arrive intact, calls at most once, and the nodes must converge in the end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossip_core::{
    Config, ConnectionOutcome, Event, Member, MessageEvent, Order, QueryEvent, QueryId, Scope,
    Tags, Targets, Topic, TopicEvent,
};

use super::edits;
use crate::choices::Choices;
use crate::driven::Input;
use crate::forge::kind;
use crate::net::{Loss, Net, id};

const HOSTS: usize = 4;
const ZONES: [&str; HOSTS] = ["east", "west", "west", "west"];
const MAX_STEPS: u8 = 48;

/// The smallest MTUs for membership, encryption and all protocols, and two others.
pub const MTUS: [usize; 5] = [116, 127, 156, 244, 512];

/// The kinds of messages that a run edits.
pub const KINDS: [u8; 16] = [
    kind::PING,
    kind::ACK,
    kind::RECORD,
    kind::SYNC,
    kind::WELCOME,
    kind::SEQUENCED_PAYLOAD,
    kind::KEY,
    kind::KEY_WANT,
    kind::PIECE_WANT,
    kind::PIECE,
    kind::IMPORT,
    kind::IMPORT_STATUS,
    kind::COPY,
    kind::ASK,
    kind::QUESTION,
    kind::ANSWER,
];

/// Payload lengths: the limits at the smallest MTUs, and lengths that need a stream or several pieces.
const LENGTHS: [usize; 8] = [1, 21, 74, 94, 137, 1_024, 3_000, 40_000];

const TIMEOUTS: [Duration; 4] =
    [Duration::ZERO, Duration::from_millis(400), Duration::from_secs(30), Duration::MAX];

/// Number of repetitions that exceeds the limits for open queries and for requests in flight.
const BURST: usize = 70;

/// Number of probe intervals within which the nodes must converge after the last fault.
const CONVERGENCE_INTERVALS: u32 = 600;

/// What a run has covered.
#[derive(Debug, Default)]
pub struct Outcome {
    pub mtu: usize,
    /// The kinds of the edited messages.
    pub edited: Vec<u8>,
    pub has_response: bool,
    pub has_refused_call: bool,
    pub has_refused_key: bool,
    pub has_presumed_death: bool,
    pub has_backoff: bool,
}

/// Runs the target. The first bytes choose the configuration, and the rest choose the steps.
pub fn exchanges(input: &[u8]) -> Outcome {
    let choices = &mut Choices(input);
    let mut run = Run::new(choices);
    for number in 0..MAX_STEPS {
        if !choices.is_empty() {
            run.step(choices, number);
        }
    }
    run.run_for(4 * run.interval());
    if run.net.edited.is_empty() {
        run.heal_and_converge();
    }
    Outcome { mtu: run.config.datagram_budget, edited: run.net.edited, ..run.outcome }
}

fn config(choices: &mut Choices<'_>) -> Config {
    let mtu = choices.pick(&MTUS);
    let mut config = match choices.below(4) {
        0 => Config::embedded(mtu),
        1 => Config::lan().with(|config| config.datagram_budget = mtu),
        _ => Config::lan(),
    };
    let detector = &mut config.detector;
    detector.connection_evidence = choices.flag();
    detector.isolation_timeout =
        choices.pick(&[None, Some(Duration::ZERO), Some(4 * detector.probe_interval)]);
    config
}

/// Returns a payload that its first byte determines. Its period is prime, so that a misplaced piece shows.
fn payload(first: u8, len: usize) -> Vec<u8> {
    let period: Vec<u8> = (0..251).map(|offset| first.wrapping_add(offset)).collect();
    let mut payload = period.repeat(len.div_ceil(period.len()));
    payload.truncate(len);
    payload
}

fn check_intact(bytes: &[u8]) {
    assert!(
        LENGTHS.contains(&bytes.len()) && bytes == payload(bytes[0], bytes.len()),
        "a corrupted payload"
    );
}

fn call_topic() -> Topic {
    Topic::new("calls")
}

/// Returns the topic of messages, and of queries that are never answered.
fn broadcast_topic() -> Topic {
    Topic::new("all")
}

struct Run {
    net: Net,
    config: Config,
    has_zones: bool,
    are_streams_blocked: bool,
    /// The first payload byte of each open call, by caller and id. No two calls have the same.
    calls: BTreeMap<(usize, QueryId), u8>,
    /// The first payload byte of each call that was delivered or refused.
    handled: BTreeSet<u8>,
    outcome: Outcome,
}

impl Run {
    fn new(choices: &mut Choices<'_>) -> Self {
        let config = config(choices);
        let mut net = Net::new(&Vec::from_iter((0..HOSTS).map(id)), 1, &config);
        net.keeps_events = true;
        net.unreachable = choices.pick(&[
            None,
            Some(ConnectionOutcome::Refused),
            Some(ConnectionOutcome::Accepted),
        ]);
        let mut run = Self {
            net,
            config,
            has_zones: choices.flag(),
            are_streams_blocked: false,
            calls: BTreeMap::new(),
            handled: BTreeSet::new(),
            outcome: Outcome::default(),
        };
        for host in 0..HOSTS {
            run.start(host, 0);
        }
        run.run_for(3 * run.interval());
        run
    }

    fn interval(&self) -> Duration {
        self.config.detector.probe_interval
    }

    fn start(&mut self, host: usize, seed: usize) {
        self.net.command(host, |node, _| {
            node.subscribe(broadcast_topic());
            node.accept_queries(broadcast_topic());
            node.accept_queries(call_topic());
        });
        if self.has_zones {
            let meta = Tags::from_iter([("zone", ZONES[host])]).to_meta();
            self.net.apply(host, &Input::SetMeta { meta });
        }
        self.net.apply(host, &Input::Join { seeds: vec![seed as u32] });
    }

    fn restart(&mut self, host: usize, seed: usize, max_keys: u32) {
        self.handle_events();
        self.calls.retain(|&(caller, _), _| caller != host);
        self.net.config.keys.max = max_keys;
        self.net.restart(host, host as u32);
        self.start(host, seed);
    }

    fn step(&mut self, choices: &mut Choices<'_>, number: u8) {
        match choices.below(8) {
            0..=2 => self.command(choices, number),
            3 | 4 => self.fault(choices),
            5 => self.net.tampers.push(edits::draw(choices, &KINDS)),
            _ => self.run_for(self.interval() * choices.byte().into() / 32),
        }
    }

    fn command(&mut self, choices: &mut Choices<'_>, number: u8) {
        let host = choices.below(HOSTS);
        let peer = id(choices.below(HOSTS));
        let payload = payload(number, choices.pick(&LENGTHS));
        let timeout = choices.pick(&TIMEOUTS);
        let scope = choices.pick(&[Scope::Own, Scope::Shared]);
        let key = [choices.pick(b"abc")];
        let command = choices.below(10);
        let times = if payload.len() == 1 { BURST } else { 1 };
        if command == 0 {
            let call = self
                .net
                .command(host, |node, now| node.call(now, peer, call_topic(), &payload, timeout));
            if let Some(Ok(call)) = call {
                self.calls.insert((host, call), number);
            }
            return;
        }
        for _ in 0..times {
            // A node may refuse any of these.
            self.net.command(host, |node, now| match command {
                1 => _ = node.query(now, broadcast_topic(), &payload, &Targets::All, timeout),
                2 => _ = node.send_with_timeout(now, peer, &payload, timeout),
                3 => _ = node.publish(now, broadcast_topic(), &payload, Order::Fifo),
                4 => node.enable_request_reserve(),
                5 => _ = node.forget(now, peer),
                6 => _ = node.remove_key(now, scope, &key),
                _ => _ = node.set_key(now, scope, &key, &payload, None),
            });
        }
    }

    fn fault(&mut self, choices: &mut Choices<'_>) {
        use ConnectionOutcome::{Accepted, Closed, Refused, Unanswered};

        let host = choices.below(HOSTS);
        match choices.below(9) {
            0 => self.net.hosts[host].up = false,
            1 => self.restart(host, choices.below(HOSTS), choices.pick(&[self.config.keys.max, 1])),
            2 => _ = self.net.apply(host, &Input::Leave),
            3 => self.net.isolate(host),
            4 => self.net.isolated.clear(),
            5 => self.net.loss = Loss::new(choices.pick(&[0, 10, 70]), choices.byte().into()),
            6 => self.are_streams_blocked = choices.flag(),
            7 => _ = self.net.command(host, |node, _| node.expect_seeds(choices.flag())),
            _ => {
                let outcome = choices.pick(&[Accepted, Refused, Closed, Unanswered]);
                for id in self.net.hosts[host].driven.in_flight.clone() {
                    self.net.apply(host, &Input::Connection { id, outcome });
                }
            }
        }
    }

    fn run_for(&mut self, time: Duration) {
        let end = self.net.now + time;
        while self.net.next(true).is_some_and(|next| next <= end) {
            self.net.step(true);
            self.handle_events();
            if self.are_streams_blocked {
                self.net.requests.clear();
            }
        }
        self.net.now = end;
        for node in self.net.nodes() {
            self.outcome.has_refused_key |= node.keys().is_refusing();
            self.outcome.has_presumed_death |= node.members().any(Member::is_presumed_dead);
            self.outcome.has_backoff |= node.backoff_level() > 0;
            if self.net.edited.is_empty() {
                // Internal keys have longer names.
                for value in node.keys().iter().filter(|value| value.key.len() == 1) {
                    check_intact(value.value);
                }
            }
        }
    }

    fn handle_events(&mut self) {
        for host in 0..HOSTS {
            while !self.net.hosts[host].events.is_empty() {
                let event = self.net.hosts[host].events.remove(0);
                if self.net.edited.is_empty() {
                    self.check_event(host, &event);
                }
                if let Event::Query(QueryEvent::Asked { question, topic, payload, .. }) = event
                    && topic == call_topic()
                {
                    self.net.command(host, |node, now| node.answer(now, question, &payload));
                }
            }
        }
    }

    fn check_event(&mut self, host: usize, event: &Event<u32>) {
        match event {
            Event::Message(MessageEvent::Received { payload, .. })
            | Event::Topic(TopicEvent::Published { payload, .. }) => check_intact(payload),
            Event::Query(QueryEvent::Asked { topic, payload, .. }) => {
                check_intact(payload);
                if *topic == call_topic() {
                    assert!(
                        self.handled.insert(payload[0]),
                        "a call arrived twice, or after its refusal"
                    );
                }
            }
            Event::Query(QueryEvent::Answered { id, payload, .. }) => {
                check_intact(payload);
                assert_eq!(
                    self.calls.remove(&(host, *id)),
                    Some(payload[0]),
                    "the response to another call"
                );
                self.outcome.has_response = true;
            }
            Event::Query(QueryEvent::Refused { id, .. }) => {
                assert!(
                    self.handled.insert(self.calls[&(host, *id)]),
                    "a delivered call was refused"
                );
                self.outcome.has_refused_call = true;
            }
            _ => {}
        }
    }

    /// Ends all faults, and checks that the member lists and the keys become equal.
    fn heal_and_converge(&mut self) {
        self.net.tampers.clear();
        self.net.isolated.clear();
        self.net.loss = Loss::new(0, 0);
        self.are_streams_blocked = false;
        for _ in 0..CONVERGENCE_INTERVALS {
            for host in 0..HOSTS {
                self.repair(host);
            }
            self.run_for(self.interval());
            let keys: BTreeSet<_> =
                self.net.nodes().map(|node| node.keys().fingerprint()).collect();
            if self.net.all_see(HOSTS - 1) && keys.len() == 1 {
                return;
            }
        }
        panic!("the nodes did not converge");
    }

    /// Restarts a host that has stopped or has a lower key limit, and gives it all seeds.
    fn repair(&mut self, host: usize) {
        let node = &self.net.hosts[host].driven.node;
        let max_keys = self.config.keys.max;
        if !self.net.hosts[host].up || node.is_stopped() || node.config().keys.max < max_keys {
            self.restart(host, 0, max_keys);
        }
        self.net.apply(host, &Input::SetSeeds { seeds: (0..HOSTS as u32).collect() });
    }
}
