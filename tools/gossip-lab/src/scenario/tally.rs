//! Compares what nodes received with what was published.

use super::listener::{Listener, Published};
use super::statistics::quantile;
use super::{Curve, Error};
use gossip_sim::Sim;

/// The reports of some nodes, compared with all messages of one topic.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// Seconds from each message until each other node reported it.
    pub(super) delays: Vec<f64>,
    /// Messages that a node did not report although another node did.
    pub(super) missed: usize,
    pub(super) last_hop: u8,
}

impl Tally {
    /// Counts the reports of some nodes, which must have run since the first message.
    pub(super) fn new(sim: &Sim, survivors: &[usize], sent: &[Published]) -> Result<Self, Error> {
        let mut tally = Self::default();
        let mut holders = vec![0; sent.len()];
        for &node in survivors {
            let listener = sim.app(node).ok_or_else(|| format!("node {node} does not listen"))?;
            tally.add(node, listener, sent, &mut holders);
        }
        let received_somewhere = holders.iter().filter(|&&holders| holders > 0);
        tally.missed = received_somewhere.map(|holders| survivors.len() - holders).sum();
        Ok(tally)
    }

    fn add(&mut self, node: usize, listener: &Listener, sent: &[Published], holders: &mut [usize]) {
        let mut is_reported = vec![false; sent.len()];
        for received in &listener.received {
            let Published { sender, at, .. } = sent[received.number as usize];
            if is_reported[received.number as usize] {
                continue;
            }
            is_reported[received.number as usize] = true;
            holders[received.number as usize] += 1;
            if sender != node {
                self.delays.push(received.at.saturating_duration_since(at).as_secs_f64());
            }
            self.last_hop = self.last_hop.max(received.hops);
        }
    }

    /// Returns a quantile of the delays.
    pub(super) fn delay(&self, share: f64) -> f64 {
        quantile(&self.delays, share)
    }

    /// Returns the share of reports by the time since the message, in percent.
    pub(super) fn curve(&mut self) -> Curve {
        self.delays.sort_unstable_by(f64::total_cmp);
        let last = self.delays.len().saturating_sub(1);
        let point =
            |percent: usize| Some((*self.delays.get(last * percent / 100)?, percent as f64));
        let points = (1..=100).filter_map(point).collect();
        Curve { label: "reports, percent", points }
    }
}
