//! A fuzz target with a few swarm members on a faulty network, and a malicious peer (the liar). The network checks the
//! contract of each call, the history checks what applications receive, and the liar checks the amplification limit.

mod history;
mod liar;
mod lie;

use std::collections::BTreeSet;
use std::time::Duration;

use gossip_core::Order;
use gossip_core::swarm::{Config, Stats, Swarm, Verdict};
use history::History;
use liar::Liar;

use super::bounds::allocated;
use crate::choices::Choices;
use crate::swarm::Net;
use crate::swarm::security::Security;

/// A run ends after this many steps, or once a member has sent this many datagrams.
const MAX_STEPS: u8 = 200;
const MAX_DATAGRAMS: u64 = 1_500;

/// The most heap that a member may use.
const MAX_HEAP: usize = 2 << 20;

/// What a run has covered.
pub struct Outcome {
    pub stats: Vec<Stats>,
    /// The kinds of the forged messages that a member has accepted.
    pub believed: BTreeSet<u8>,
}

/// Runs the target.
pub fn swarm(input: &[u8]) -> Outcome {
    let choices = &mut Choices(input);
    let mut run = Run::new(choices);
    for step in 0..MAX_STEPS {
        let is_over_budget = |swarm: &Swarm<u32>| swarm.stats().datagrams.sent > MAX_DATAGRAMS;
        if choices.is_empty() || run.net.members.iter().any(is_over_budget) {
            break;
        }
        run.step(step, choices);
        run.observe();
    }
    run.finish()
}

struct Run {
    net: Net,
    history: History,
    liar: Option<Liar>,
}

impl Run {
    fn new(choices: &mut Choices<'_>) -> Self {
        // Encryption and signatures are slow, so they are rare.
        let is_sealed = choices.below(8) == 1;
        let is_signed = choices.below(16) == 1;
        let count = 2 + choices.below(5) as u8;
        let has_liar = choices.flag();
        let mut net = Net::joined(count, Security { is_sealed, is_signed }, &config(choices));
        let liar = if has_liar { Some(Liar::new(&mut net)) } else { None };
        Self { history: History::new(&net, has_liar), net, liar }
    }

    fn step(&mut self, step: u8, choices: &mut Choices<'_>) {
        let member = choices.below(self.net.members.len());
        if let Some(liar) = &mut self.liar
            && choices.flag()
        {
            return liar.act(&mut self.net, member, choices);
        }
        match choices.below(32) {
            0..8 => self.publish(member, step, choices),
            8..14 => self.validate_pending(choices),
            14..22 => self.inject_fault(choices),
            22..28 => {
                self.net.run_for(Duration::from_millis(choices.pick(&[0, 5, 40, 200, 1_100])));
            }
            28 | 29 => {
                // The time in a token wraps after 2^32 microseconds.
                let jump =
                    choices.pick(&[0, 9_000, 400_000, 3_000_000, 11_000_000, 1 << 32, 1 << 48]);
                self.net.now = self.net.now + Duration::from_micros(jump);
                self.net.wake(member);
            }
            30 => self.restart(member, step),
            _ if step % 2 == 1 => self.net.call(member, Swarm::network_changed),
            _ => self.net.call(member, Swarm::leave),
        }
    }

    fn publish(&mut self, member: usize, step: u8, choices: &mut Choices<'_>) {
        let len = choices.pick(&[0, 8, 8, 300, 700, 1_024, 4_096]);
        let order = choices.pick(&[Order::Fifo, Order::None]);
        for turn in 0..choices.pick(&[1, 1, 2, 6]) {
            let payload: Vec<u8> = (turn..turn + len).map(|at| (at % 251) as u8 ^ step).collect();
            let result = self.net.call(member, |swarm, now| swarm.publish(now, &payload, order));
            if let Ok(sequence) = result {
                self.history.on_published(&self.net.members[member], sequence, order, payload);
            } else {
                // A small window lowers the rate limit, so let time pass.
                self.net.now = self.net.now + Duration::from_millis(300);
                self.net.wake(member);
            }
        }
    }

    /// Validates some of the most recent pending messages, whether or not they are still pending.
    fn validate_pending(&mut self, choices: &mut Choices<'_>) {
        let verdict =
            choices.pick(&[Verdict::Accept, Verdict::Accept, Verdict::Ignore, Verdict::Reject]);
        let indices = (0..self.history.tickets.len()).rev().skip(choices.below(16));
        for index in indices.take(choices.pick(&[1, 1, 4, 64])) {
            let (member, ticket, _) = self.history.tickets[index];
            if self.net.call(member, |swarm, now| swarm.judge(now, ticket, verdict)) {
                assert!(!self.net.call(member, |swarm, now| swarm.judge(now, ticket, verdict)));
                self.history.on_validated(index, verdict);
            }
        }
    }

    fn inject_fault(&mut self, choices: &mut Choices<'_>) {
        let Net { packets, blackholed, loss_pattern, .. } = &mut self.net;
        let index = choices.below(packets.len().clamp(1, 256));
        match choices.below(8) {
            0 => drop(packets.remove(index)),
            1 => packets.extend(packets.get(index).cloned()),
            2 => packets.rotate_left(index),
            3 => packets.make_contiguous().reverse(),
            4 => *blackholed = choices.byte(),
            5 => *loss_pattern = choices.word(),
            6 => {
                *blackholed = 0;
                *loss_pattern = 0;
            }
            _ => {
                for _ in 0..=index {
                    self.net.step();
                }
            }
        }
    }

    fn restart(&mut self, member: usize, step: u8) {
        let net = &mut self.net;
        let local = net.security.local(member as u8);
        let config = net.members[member].config().clone();
        net.members[member] = Swarm::new(net.now, local, config, [!step; 32]).unwrap();
        net.call(member, |swarm, now| swarm.set_seeds(now, [0, 1]));
        self.history.on_restart(member);
    }

    fn observe(&mut self) {
        for (member, event) in self.net.events.drain(..) {
            self.history.on_event(member, event);
        }
        match &mut self.liar {
            Some(liar) => liar.listen(&mut self.net),
            None => assert!(self.net.outside.is_empty(), "a datagram goes to nobody"),
        }
    }

    /// Lets every missing message be recovered or reported as a gap.
    fn finish(mut self) -> Outcome {
        for swarm in &self.net.members {
            let (_clone, heap) = allocated(|| swarm.clone());
            assert!(heap <= MAX_HEAP, "{heap} bytes of heap");
        }
        self.net.blackholed = 0;
        self.net.loss_pattern = 0;
        self.net.run_for(Duration::from_millis(600));
        self.net.now = self.net.now + self.net.members[0].config().broadcast.window;
        self.net.run_for(Duration::ZERO);
        self.observe();
        let stats: Vec<_> = self.net.members.iter().map(|swarm| *swarm.stats()).collect();
        assert!(self.liar.is_some() || stats.iter().all(|stats| stats.broadcast.forged == 0));
        Outcome { stats, believed: self.liar.map(|liar| liar.believed).unwrap_or_default() }
    }
}

fn config(choices: &mut Choices<'_>) -> Config {
    Config::default().with(|config| {
        config.judge = choices.flag();
        config.datagram_budget = choices.pick(&[512, 1_200]);
        config.ping_interval = Duration::from_millis(choices.pick(&[500, 500, 100]));
        config.keep_alive = 8 * config.ping_interval;
        config.reconnect_interval = 4 * config.ping_interval;
        config.leave_timeout = Duration::from_millis(choices.pick(&[1_000, 0]));
        config.bytes_per_second = choices.pick(&[1 << 20, 1 << 30, 1 << 12]);
        config.queues.max_events = choices.pick(&[4_096, 4_096, history::FEW_EVENTS]);
        config.queues.max_transmits = choices.pick(&[4_096, 4_096, 16]);
        let broadcast = &mut config.broadcast;
        broadcast.window = Duration::from_secs(choices.pick(&[1, 3, 30]));
        broadcast.hold = Duration::from_millis(choices.pick(&[30_000, 300, 10]));
        broadcast.window_bytes = choices.pick(&[4_096, 16_384, 256 << 10]);
        broadcast.max_payload = broadcast.window_bytes / 4;
        broadcast.max_origins = choices.pick(&[history::ALL_ORIGINS, history::ALL_ORIGINS, 2, 4]);
    })
}
