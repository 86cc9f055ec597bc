//! A fuzz target with a malicious member (the liar) among honest nodes. It knows everything that a member can know.
//! Once it goes silent, the honest nodes must converge, whatever it has sent.

mod lie;

use std::time::Duration;

use gossip_core::{Config, Epoch, Member, NodeId, Stats};

use crate::choices::Choices;
use crate::driven::Input;
use crate::forge::{Forge, kind, messages, put_message};
use crate::loss::Loss;
use crate::net::{CLUSTER, Net, Packet, PendingRequest, id};
use lie::{LIARS, Truth};

/// Number of datagrams that the liar remembers.
const MAX_REMEMBERED: usize = 32;

/// Time after the last forged packet within which the honest nodes must converge.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_mins(20);

/// An input length that is enough for every run.
pub const ENOUGH: usize = 1 << 15;

/// The end of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The honest nodes converged this long after the liar went silent.
    Agreement(Duration),
    /// The honest nodes did not converge.
    Disagreement(String),
    /// An honest node has stopped.
    Silence(usize),
}

/// Runs the target. Returns the outcome, and the counters of the nodes.
pub fn liar(input: &[u8]) -> (Outcome, Vec<Stats>) {
    let mut choices = Choices(input);
    let mut run = Run::new(&mut choices);
    for _ in 0..20 + choices.below(101) {
        if choices.is_empty() {
            break;
        }
        run.round(&mut choices);
    }
    let outcome = run.await_convergence();
    (outcome, run.net.hosts.iter().map(|host| *host.driven.node.stats()).collect())
}

struct Run {
    net: Net,
    forge: Forge,
    /// The hosts that were told to leave.
    leavers: Vec<usize>,
    seen: Vec<Packet>,
    max_meta: usize,
}

impl Run {
    fn new(choices: &mut Choices<'_>) -> Self {
        let hosts = 3 + choices.below(5);
        let epoch = choices.pick(&[1, 1_700_000_000_000, Epoch::MAX.get() - 1]);
        let config = config(choices);
        let max_meta = if choices.flag() { config.datagram_budget - 200 } else { 0 };
        let mut net = Net::new(&(0..hosts).map(id).collect::<Vec<_>>(), epoch, &config);
        net.checked = choices.below(16) == 0;
        net.loss = Loss::new(choices.pick(&[0, 0, 5, 10, 20, 30]), choices.word());
        net.tapped = Some(Vec::new());
        let mut run = Self {
            net,
            forge: Forge::new(CLUSTER),
            leavers: Vec::new(),
            seen: Vec::new(),
            max_meta,
        };
        for host in 0..hosts {
            run.join_host(host);
        }
        run.run_for(Duration::from_secs(3), None);
        run
    }

    /// Lets a host join, with all others as its seeds.
    fn join_host(&mut self, host: usize) {
        let seeds: Vec<u32> = (0..self.net.hosts.len() as u32).collect();
        self.net.apply(host, &Input::SetSeeds { seeds: seeds.clone() });
        self.net.apply(host, &Input::Join { seeds });
    }

    fn truth(&self) -> Truth<'_> {
        Truth { forge: self.forge, net: &self.net, seen: &self.seen }
    }

    /// Lets time pass, sometimes lets an honest host act, and then sends one forged packet.
    fn round(&mut self, choices: &mut Choices<'_>) {
        let millis = choices.pick(&[0, 1, 20, 100, 500, 1_000, 2_000, 4_000]);
        let answers = choices.below(2) == 0;
        self.run_for(Duration::from_millis(millis), answers.then_some(&mut *choices));
        if choices.below(8) == 0 {
            self.act_honestly(choices);
        }
        let host = choices.below(self.net.hosts.len());
        let truth = self.truth();
        let from = truth.address(choices);
        let bytes = match choices.below(8) {
            0 => truth.replay(choices),
            1 => truth.flip(choices),
            _ => truth.compose(choices, self.max_meta),
        };
        if choices.below(4) == 0 {
            self.net.apply(host, &Input::Request { from, frame: bytes });
        } else {
            self.net.apply(host, &Input::Datagram { from, bytes });
        }
    }

    /// Lets time pass while the liar records datagrams. If it has choices, it also responds at its addresses.
    fn run_for(&mut self, time: Duration, mut answers: Option<&mut Choices<'_>>) {
        let end = self.net.now + time;
        while self.net.next(true).is_some_and(|next| next <= end) {
            self.net.step(true);
            if let Some(choices) = &mut answers {
                self.reply(choices);
            }
            let tapped = self.net.tapped.as_mut().map(std::mem::take).unwrap_or_default();
            for packet in tapped {
                if answers.is_some() && LIARS.contains(&packet.to) {
                    self.answer(&packet);
                }
                self.seen.push(packet);
            }
            self.seen.drain(..self.seen.len().saturating_sub(MAX_REMEMBERED));
        }
        self.net.now = end;
    }

    /// Replies to the requests that are made to the liar.
    fn reply(&mut self, choices: &mut Choices<'_>) {
        let is_asked = |call: &PendingRequest| LIARS.contains(&call.to());
        while let Some(index) = self.net.requests.iter().position(is_asked) {
            let frame = self.truth().compose(choices, self.max_meta);
            if let Some(call) = self.net.requests.remove(index) {
                self.net.reply(call, frame);
            }
        }
    }

    /// Acks a ping.
    fn answer(&mut self, packet: &Packet) {
        let Some((_, ping)) = messages(&packet.bytes).find(|(kind, _)| *kind == kind::PING) else {
            return;
        };
        // The nonce of the ping, its digest, acquainted, and no appointment.
        let body = [&ping[..4], &ping[8..12], &[1, 0, 0]].concat();
        let mut ack = Vec::new();
        put_message(&mut ack, kind::ACK, &body);
        let bytes = self.forge.datagram(0, &ack);
        self.net.send(packet.to, packet.from, bytes);
    }

    /// Lets an honest host act. At least two always keep running.
    fn act_honestly(&mut self, choices: &mut Choices<'_>) {
        let host = choices.below(self.net.hosts.len());
        let running = self.running();
        let may_go = running.len() > 2 && running.contains(&host);
        match choices.below(6) {
            0 if may_go => self.net.hosts[host].up = false,
            1 if may_go => {
                self.leavers.push(host);
                self.net.apply(host, &Input::Leave);
            }
            2 if !self.leavers.contains(&host) => {
                self.net.restart(host, host as u32);
                self.join_host(host);
            }
            3 => {
                let meta = vec![7; choices.below(64).min(self.max_meta)];
                self.net.apply(host, &Input::SetMeta { meta });
            }
            _ => {
                let id = self.truth().member(choices);
                self.net.apply(host, &Input::Forget { id });
            }
        }
    }

    /// Returns the hosts that must converge.
    fn running(&self) -> Vec<usize> {
        let hosts = 0..self.net.hosts.len();
        hosts.filter(|host| self.net.hosts[*host].up && !self.leavers.contains(host)).collect()
    }

    /// The liar can pose as an older process with a node's id. A node with a fixed id must then stop, as a clone does.
    fn restart_if_it_yielded_to_the_liar(&mut self, host: usize) {
        let winner = self.net.hosts[host].driven.node.conflict_winner();
        if winner.is_some_and(|address| LIARS.contains(address)) {
            self.net.restart(host, host as u32);
            self.join_host(host);
        }
    }

    fn await_convergence(&mut self) -> Outcome {
        const STEP: Duration = Duration::from_secs(1);
        self.net.tapped = None;
        let running = self.running();
        let begin = self.net.now;
        loop {
            running.iter().for_each(|host| self.restart_if_it_yielded_to_the_liar(*host));
            let stopped = |host: &&usize| self.net.hosts[**host].driven.node.is_stopped();
            if let Some(host) = running.iter().find(stopped) {
                return Outcome::Silence(*host);
            }
            let silence = self.net.now.saturating_duration_since(begin);
            match self.difference(&running) {
                None => return Outcome::Agreement(silence),
                Some(difference) if silence >= CONVERGENCE_TIMEOUT => {
                    return Outcome::Disagreement(difference);
                }
                Some(_) => self.net.run_for(STEP, true),
            }
        }
    }

    /// Returns the first error in the member lists of the running hosts.
    fn difference(&self, running: &[usize]) -> Option<String> {
        let mut fingerprints = Vec::new();
        for &host in running {
            let node = &self.net.hosts[host].driven.node;
            let is_running = |of: NodeId| running.iter().any(|&host| id(host) == of);
            let listed = |member: &&Member<u32>| member.status().is_live();
            if let Some(stale) =
                node.members().filter(listed).find(|member| !is_running(member.id()))
            {
                return Some(format!("host {host} lists a dead member: {}", describe(stale)));
            }
            for &other in running {
                let own = self.net.hosts[other].driven.node.local();
                let known = node.member(&own.id());
                if !known.is_some_and(|member| member.status().is_live()) {
                    let known = known.map_or_else(|| "nothing".into(), describe);
                    let own = describe(own);
                    return Some(format!("host {host} does not list {own}, it knows {known}"));
                }
            }
            fingerprints.push(node.fingerprint());
        }
        fingerprints.dedup();
        (fingerprints.len() > 1).then(|| format!("the fingerprints of {running:?} differ"))
    }
}

/// Describes a record in one line.
fn describe(member: &Member<u32>) -> String {
    let id = member.id();
    let status = member.status();
    let address = member.address();
    let incarnation = member.incarnation();
    let meta = member.meta().len();
    format!("{id} {status:?} {incarnation:?} at {address} with {meta} B")
}

/// Chooses a detector and limits.
fn config(choices: &mut Choices<'_>) -> Config {
    let lan = Config::lan();
    let mut config = match choices.below(4) {
        0 => lan.lifeguard(),
        1 => lan.swim(),
        _ => lan,
    };
    config.requests.enabled = choices.below(2) == 0;
    config.datagram_budget = choices.pick(&[700, 1_200, 1_400]);
    config.members.retention = Duration::from_secs(choices.pick(&[20, 60, 3_600]));
    if choices.below(4) == 0 {
        config.members.max = 24;
        config.members.retention = Duration::from_secs(20);
        config.queues.max_events = 16;
        config.queues.max_transmits = 16;
        config.requests.max_in_flight = 1;
        config.requests.max_frame = 4_096;
    }
    config
}
