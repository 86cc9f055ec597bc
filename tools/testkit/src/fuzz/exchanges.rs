//! A fuzz target for exchanges of several messages: joins, probes, downloads, imports, queries, calls and reliable
//! sends. It runs on the LAN and embedded presets, down to the smallest MTU.
//!
//! Messages may be edited in transit, which must break none of the invariants that [`Net`] checks. Until the first
//! edit, payloads must also arrive intact, calls and reliable sends at most once, and the nodes must converge in the
//! end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossip_core::events::{ConnectionOutcome, QueryId};
use gossip_core::{
    CommandError, Config, Event, Member, MessageEvent, Node, Order, QueryEvent, Readiness,
    RequestId, Scope, Tags, Targets, Topic, TopicEvent,
};

use super::edits;
use crate::choices::Choices;
use crate::driven::Input;
use crate::forge::{BATCHED, kind, messages};
use crate::loss::Loss;
use crate::net::{Net, id};

const HOSTS: usize = 4;
const ZONES: [&str; HOSTS] = ["east", "west", "west", "west"];
const MAX_STEPS: u8 = 48;

/// The address of a load balancer, which passes only connections.
const BALANCER: u32 = HOSTS as u32;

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
    /// Set if a reliable send arrived although a broken connection had lost its first attempt.
    pub has_retried_send: bool,
    pub has_refused_dry_run: bool,
    /// Which optional fields the datagrams carried.
    pub has_join_status: bool,
    pub has_versioned_want: bool,
    pub has_batched_copy: bool,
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

/// Checks that the reasons for which a node waits agree with its state.
fn check_waiting(node: &Node<u32>) {
    let keys = node.keys();
    if node.readiness() != Readiness::Ready && node.local().has_keys() {
        assert!(!keys.is_caught_up(), "a node has caught up, but is not ready");
    }
    let seeds = node.awaited_seeds();
    assert_eq!(BTreeSet::from_iter(&seeds).len(), seeds.len(), "a seed is awaited twice");
    assert!(node.blocked_member().is_none_or(|id| node.member(&id).is_some()));
}

/// Returns whether the body of a welcome ends with a status.
fn has_join_status(welcome: &[u8]) -> bool {
    /// The lengths of such a body, without and with a clock reading.
    const LENGTHS: [usize; 2] = [22, 30];
    LENGTHS.contains(&welcome.len())
}

/// Returns whether the body of a piece want ends with a sync version.
fn has_version(want: &[u8]) -> bool {
    // The key's short id and two varints come first.
    let mut fields = want[size_of::<u32>()..].split_inclusive(|byte| byte & 0x80 == 0);
    fields.nth(2).is_some()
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
    /// Number of reliable sends that have yet to arrive, by their first payload byte.
    sends: BTreeMap<u8, usize>,
    /// The first payload byte of each reliable send that only a retry can deliver.
    lost: BTreeSet<u8>,
    outcome: Outcome,
}

impl Run {
    fn new(choices: &mut Choices<'_>) -> Self {
        let config = config(choices);
        let mut net = Net::new(&Vec::from_iter((0..HOSTS).map(id)), 1, &config);
        net.keeps_events = true;
        net.tapped = Some(Vec::new());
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
            sends: BTreeMap::new(),
            lost: BTreeSet::new(),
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
        match choices.below(11) {
            0..=2 => self.command(choices, number),
            3 | 4 => self.fault(choices),
            5 => self.net.tampers.push(edits::draw(choices, &KINDS)),
            6 | 7 => self.run_for(self.interval() * choices.byte().into() / 32),
            8 => self.change_seeds(choices),
            9 => self.send_and_break(choices, number),
            _ => self.write_checked(choices, number),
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
                2 => {
                    let sent = node.send_reliable(now, peer, &payload, timeout);
                    *self.sends.entry(number).or_default() += usize::from(sent.is_ok());
                }
                3 => _ = node.publish(now, broadcast_topic(), &payload, Order::Fifo),
                4 => node.lift_queue_limit(),
                5 => _ = node.forget(now, peer),
                6 => _ = node.remove_key(now, scope, &key),
                _ => _ = node.set_key(now, scope, &key, &payload, None),
            });
        }
    }

    /// Makes one of the calls with which a driver handles load balancers, saved peers and removed seeds.
    fn change_seeds(&mut self, choices: &mut Choices<'_>) {
        let host = choices.below(HOSTS);
        let address = choices.below(HOSTS + 1) as u32;
        let is_expected = choices.flag();
        match choices.below(6) {
            0 => _ = self.net.apply(host, &Input::Join { seeds: vec![address] }),
            1 => _ = self.net.command(host, |node, _| node.forget_seed(address)),
            2 => _ = self.net.command(host, |node, _| node.set_hints([address])),
            3 => _ = self.net.command(host, |node, _| node.expect_backends(is_expected)),
            _ => self.net.join_through(host, BALANCER, address),
        }
    }

    /// Makes a reliable send, and breaks a few connections of its sender.
    fn send_and_break(&mut self, choices: &mut Choices<'_>, number: u8) {
        use ConnectionOutcome::{Closed, Refused, Unanswered};

        let host = choices.below(HOSTS);
        let peer = id(choices.below(HOSTS));
        let payload = payload(number, choices.pick(&LENGTHS));
        let timeout = choices.pick(&TIMEOUTS);
        let earlier = self.in_flight(host).to_vec();
        let sent =
            self.net.command(host, |node, now| node.send_reliable(now, peer, &payload, timeout));
        if let Some(Ok(_)) = sent {
            self.sends.insert(number, 1);
        }
        let first_attempt = self.in_flight(host).iter().copied().find(|it| !earlier.contains(it));
        let is_open =
            |run: &Self| first_attempt.is_some_and(|it| run.in_flight(host).contains(&it));
        for _ in 0..choices.below(4) {
            let outcome = choices.pick(&[Closed, Refused, Unanswered]);
            let was_open = is_open(self);
            self.net.break_connection(host, outcome);
            // The break may hit an older request, and after `Closed` the frame still arrives.
            if was_open && !is_open(self) && outcome != Closed {
                self.lost.insert(number);
            }
            self.run_for(Duration::from_millis(choices.byte().into()));
        }
    }

    fn in_flight(&self, host: usize) -> &[RequestId] {
        &self.net.hosts[host].driven.in_flight
    }

    /// Writes a few shared keys, and checks that a dry run predicts the first write that fails.
    fn write_checked(&mut self, choices: &mut Choices<'_>, number: u8) {
        let host = choices.below(HOSTS);
        let writes =
            [b"a", b"b", b"d"].map(|key| (&key[..], payload(number, choices.pick(&LENGTHS))));
        let writes = writes.each_ref().map(|(key, value)| (*key, &value[..]));
        let is_genuine = self.net.edited.is_empty();
        self.net.command(host, |node, now| {
            let predicted = node.keys().check_shared(writes).map_err(|it| (it.key, it.error));
            let actual = writes.iter().try_for_each(|&(key, value)| {
                node.set_key(now, Scope::Shared, key, value, None).map_err(|error| (key, error))
            });
            // A dry run checks only sizes and limits, so it misses a leaving node, and a key that an edit has frozen.
            if is_genuine && !matches!(actual, Err((_, CommandError::Stopped))) {
                assert_eq!(predicted, actual);
            }
            self.outcome.has_refused_dry_run |= predicted.is_err();
        });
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
        self.record_optional_fields();
        for node in self.net.nodes() {
            check_waiting(node);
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

    fn record_optional_fields(&mut self) {
        let packets = self.net.tapped.replace(Vec::new()).unwrap_or_default();
        // An edited message may be malformed.
        if !self.net.edited.is_empty() {
            return;
        }
        for (kind, body) in packets.iter().flat_map(|packet| messages(&packet.bytes)) {
            match kind {
                kind::WELCOME => self.outcome.has_join_status |= has_join_status(body),
                kind::PIECE_WANT => self.outcome.has_versioned_want |= has_version(body),
                kind::COPY => self.outcome.has_batched_copy |= body[0] & BATCHED != 0,
                _ => {}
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
            Event::Message(MessageEvent::Received { payload, .. }) => {
                check_intact(payload);
                let open = self.sends.entry(payload[0]).or_default();
                assert!(*open > 0, "a reliable send arrived twice");
                *open -= 1;
                self.outcome.has_retried_send |= self.lost.contains(&payload[0]);
            }
            Event::Topic(TopicEvent::Published { payload, .. }) => check_intact(payload),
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
        self.net.command(host, |node, _| node.expect_backends(false));
        self.net.apply(host, &Input::SetSeeds { seeds: (0..HOSTS as u32).collect() });
    }
}
