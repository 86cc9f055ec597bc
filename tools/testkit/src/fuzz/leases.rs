//! A fuzz target for leases: three voters and another member compete for two leases under loss, isolation and restarts.
//!
//! | Input so far | Invariant |
//! | --- | --- |
//! | Anything | No panic, and no timer that stays due |
//! | Forged requests, but no edited message | A lease has at most one holder |
//! | Neither | Each wanted lease has a holder in the end |

use std::collections::BTreeSet;
use std::time::Duration;

use gossip_core::lease::{Clocks, LeaseEvent, Leases, Seat};
use gossip_core::{Config, Event, Instant, QueryEvent, Targets, Topic};
use siphasher::sip::SipHasher13;

use super::edits::{self, EXTREMES};
use crate::choices::Choices;
use crate::driven::Input;
use crate::forge::{kind, put_varint};
use crate::loss::Loss;
use crate::net::Net;

const HOSTS: usize = 4;
const VOTERS: usize = 3;
const NAMES: [&str; 2] = ["janitor", "backup"];
const MAX_STEPS: usize = 48;
const DURATION: Duration = Duration::from_secs(1);

/// Number of lease durations within which each wanted lease must have a holder after the last fault.
const RECOVERY_DURATIONS: u32 = 300;

/// The wall clock at the origin of time, in milliseconds.
const WALL: u64 = 1_700_000_000_000;

/// The request actions that carry no number, or more than one.
const RELEASE: u8 = 2;
const ENQUEUE: u8 = 3;
const OFFER: u8 = 5;

/// What a run has covered.
#[derive(Debug, Default)]
pub struct Outcome {
    pub acquired: usize,
    pub lost: usize,
    /// The first decision of each response to a forged request.
    pub decisions: BTreeSet<u8>,
    /// The kinds of the edited messages.
    pub edited: Vec<u8>,
}

/// Runs the target.
pub fn leases(input: &[u8]) -> Outcome {
    let choices = &mut Choices(input);
    let mut run = Run::new();
    for _ in 0..MAX_STEPS {
        if !choices.is_empty() {
            run.step(choices);
        }
    }
    run.run_for(2 * DURATION);
    if !run.has_forged && run.net.edited.is_empty() {
        run.heal_and_check();
    }
    Outcome { edited: run.net.edited, ..run.outcome }
}

fn clocks(now: Instant) -> Clocks {
    Clocks::new(now, WALL + now.as_micros() / 1_000)
}

/// Returns a request of a process that does not exist, as specified in `docs/protocol/leases.md`.
fn forge_request(choices: &mut Choices<'_>, now: Clocks) -> Vec<u8> {
    let number = |choices: &mut Choices<'_>| match choices.below(3) {
        0 => choices.pick(&EXTREMES),
        1 => choices.byte().into(),
        _ => now.wall + u64::from(choices.byte()),
    };
    let process = choices.below(4) as u64;
    let mut request = process.to_le_bytes().to_vec();
    put_varint(&mut request, number(choices));
    put_varint(&mut request, choices.pick(&[DURATION.as_millis() as u64, 0, u32::MAX.into()]));
    for _ in 0..=choices.below(3) {
        let name = SipHasher13::new_with_keys(0, 3).hash(choices.pick(&NAMES).as_bytes());
        request.extend(name.to_le_bytes());
        let action = choices.byte() % (OFFER + 1);
        request.push(action);
        if action != RELEASE && action != OFFER {
            put_varint(&mut request, number(choices));
        }
        if action == ENQUEUE {
            let is_from_clock = choices.flag();
            let has_ticket = choices.flag();
            request.extend([is_from_clock, has_ticket].map(u8::from));
            if has_ticket {
                put_varint(&mut request, number(choices));
            }
        }
    }
    request
}

struct Run {
    net: Net,
    machines: Vec<Leases>,
    /// The leases that each host wants.
    wanted: BTreeSet<(usize, &'static str)>,
    /// Number of processes started, which makes the entropy of each unique.
    starts: u8,
    has_forged: bool,
    outcome: Outcome,
}

impl Run {
    fn new() -> Self {
        let mut run = Self {
            net: Net::joined(HOSTS, &Config::lan()),
            machines: Vec::new(),
            wanted: BTreeSet::new(),
            starts: 0,
            has_forged: false,
            outcome: Outcome::default(),
        };
        run.machines = (0..HOSTS).map(|host| run.start(host)).collect();
        run.run_for(DURATION);
        run
    }

    fn start(&mut self, host: usize) -> Leases {
        self.starts += 1;
        let mut machine =
            Leases::new(&self.net.hosts[host].driven.node, DURATION, &[self.starts; 32]).unwrap();
        if let Ok(seat) = Seat::new(host, VOTERS) {
            self.net.command(host, |node, now| machine.take_seat(node, clocks(now), seat).unwrap());
        }
        machine
    }

    fn restart(&mut self, host: usize) {
        self.net.restart(host, host as u32);
        self.net.hosts[host].events.clear();
        self.wanted.retain(|&(other, _)| other != host);
        self.machines[host] = self.start(host);
        self.net.apply(host, &Input::Join { seeds: (0..HOSTS as u32).collect() });
    }

    fn step(&mut self, choices: &mut Choices<'_>) {
        let host = choices.below(HOSTS);
        let name = choices.pick(&NAMES);
        let now = clocks(self.net.now);
        match choices.below(14) {
            0..=2 => {
                self.machines[host].acquire(now, name).unwrap();
                self.wanted.insert((host, name));
            }
            3 => {
                self.net.command(host, |node, _| self.machines[host].release(node, now, name));
                self.wanted.remove(&(host, name));
            }
            4 => self.restart(host),
            5 => self.net.isolate(host),
            6 => self.net.isolated.clear(),
            7 => self.net.loss = Loss::new(choices.pick(&[0, 10, 40]), choices.byte().into()),
            8 => self
                .net
                .tampers
                .push(edits::draw(choices, &[kind::QUESTION, kind::ANSWER, kind::KEY])),
            9 => {
                self.has_forged = true;
                let request = forge_request(choices, now);
                let topic = Topic::new("gossip/lease");
                self.net.command(host, |node, now| {
                    node.query(now, topic, &request, &Targets::All, DURATION)
                });
            }
            _ => self.run_for(DURATION * choices.byte().into() / 128),
        }
    }

    fn run_for(&mut self, time: Duration) {
        /// Number of wake-ups that counts as an infinite loop.
        const MAX_WAKE_UPS: usize = 100_000;
        let end = self.net.now + time;
        for _ in 0..MAX_WAKE_UPS {
            for host in 0..HOSTS {
                self.drive(host);
            }
            self.check_exclusion();
            if self.net.now == end {
                return;
            }
            let timers = self.machines.iter().filter_map(Leases::poll_timeout);
            let next = timers.chain(self.net.next(true)).fold(end, Instant::min);
            self.net.run_for(next.saturating_duration_since(self.net.now), true);
        }
        panic!("a timer stays due");
    }

    /// Handles the timer and the events of a host's state machine.
    fn drive(&mut self, host: usize) {
        let now = clocks(self.net.now);
        let machine = &mut self.machines[host];
        if machine.poll_timeout().is_some_and(|due| due <= now.monotonic) {
            self.net.command(host, |node, _| machine.handle_timeout(node, now));
        }
        while !self.net.hosts[host].events.is_empty() {
            let event = self.net.hosts[host].events.remove(0);
            let is_consumed =
                self.net.command(host, |node, _| machine.handle_event(node, now, &event));
            if is_consumed == Some(false)
                && let Event::Query(QueryEvent::Answered { payload, .. }) = event
                && let [_ordinal, _count, decision, ..] = payload[..]
            {
                self.outcome.decisions.insert(decision);
            }
        }
        while let Some(event) = machine.poll_event() {
            match event {
                LeaseEvent::Acquired { .. } => self.outcome.acquired += 1,
                LeaseEvent::Lost { .. } => self.outcome.lost += 1,
                _ => {}
            }
        }
    }

    fn holders(&self, name: &str) -> usize {
        let tenures = self.machines.iter().filter_map(|machine| machine.tenure(name));
        tenures.filter(|tenure| tenure.is_held(clocks(self.net.now))).count()
    }

    fn check_exclusion(&self) {
        if self.net.edited.is_empty() {
            for name in NAMES {
                assert!(self.holders(name) <= 1, "{name} has several holders");
            }
        }
    }

    fn heal_and_check(&mut self) {
        self.net.tampers.clear();
        self.net.isolated.clear();
        self.net.loss = Loss::new(0, 0);
        for _ in 0..RECOVERY_DURATIONS {
            if self.wanted.iter().all(|(_, name)| self.holders(name) == 1) {
                return;
            }
            self.run_for(DURATION);
        }
        panic!("a lease has no holder: {:?}", self.wanted);
    }
}
