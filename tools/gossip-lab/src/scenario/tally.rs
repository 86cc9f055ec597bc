//! Compares what nodes received with what was published.

use std::collections::HashMap;

use gossip_core::{Instant, NodeId};

use super::listener::{Gap, Listener, Published, Received};
use super::statistics::quantile;
use super::{Curve, Error};
use gossip_sim::Sim;

/// The reports of some nodes, compared with all messages of one topic.
#[derive(Debug, Default)]
pub(super) struct Tally {
    /// Seconds from each message until each other node reported it.
    pub(super) delays: Vec<f64>,
    /// The longest time of each node without a report, in seconds.
    pub(super) pauses: Vec<f64>,
    /// Messages that a node did not report although another node did.
    pub(super) missed: usize,
    /// Repeated reports of a message by the same node.
    pub(super) duplicates: usize,
    /// Messages and gaps reported after a later message, or a later gap, of their publisher.
    pub(super) out_of_order: usize,
    pub(super) gaps: usize,
    /// Messages that a node missed without a gap, although it reported earlier and later ones from their publisher.
    pub(super) unreported: u64,
    pub(super) last_hop: u8,
}

/// The period in which nodes should receive messages.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) begin: Instant,
    pub(super) end: Instant,
}

impl Tally {
    /// Counts the reports of some nodes, which must have run since the first message. Pauses count only within the
    /// span.
    pub(super) fn new(
        sim: &Sim,
        survivors: &[usize],
        sent: &[Published],
        span: Span,
    ) -> Result<Self, Error> {
        let mut tally = Self::default();
        let mut holders = vec![0; sent.len()];
        for &node in survivors {
            let listener = sim.app(node).ok_or_else(|| format!("node {node} does not listen"))?;
            tally.add(sim, node, listener, sent, &mut holders);
            tally.pauses.push(longest_pause(&listener.received, span));
        }
        let received_somewhere = holders.iter().filter(|&&holders| holders > 0);
        tally.missed = received_somewhere.map(|holders| survivors.len() - holders).sum();
        Ok(tally)
    }

    fn add(
        &mut self,
        sim: &Sim,
        node: usize,
        listener: &Listener,
        sent: &[Published],
        holders: &mut [usize],
    ) {
        let mut is_reported = vec![false; sent.len()];
        let mut last_reported = HashMap::new();
        let mut gaps = listener.gaps.iter().peekable();
        for (index, received) in listener.received.iter().enumerate() {
            while let Some(gap) = gaps.next_if(|gap| gap.after <= index) {
                self.add_gap(gap, &mut last_reported);
            }
            let Published { sender, sequence, at } = sent[received.number as usize];
            if is_reported[received.number as usize] {
                self.duplicates += 1;
                continue;
            }
            is_reported[received.number as usize] = true;
            holders[received.number as usize] += 1;
            if sender != node {
                self.delays.push(received.at.saturating_duration_since(at).as_secs_f64());
            }
            self.last_hop = self.last_hop.max(received.hops);
            self.advance(sim.id(sender), sequence, sequence, &mut last_reported);
        }
        for gap in gaps {
            self.add_gap(gap, &mut last_reported);
        }
    }

    fn add_gap(&mut self, gap: &Gap, last_reported: &mut HashMap<NodeId, u64>) {
        self.gaps += 1;
        self.advance(gap.origin, gap.first, gap.last, last_reported);
    }

    /// Counts the report of a range of sequence numbers. `last_reported` has the last one for each publisher.
    fn advance(
        &mut self,
        origin: NodeId,
        first: u64,
        last: u64,
        last_reported: &mut HashMap<NodeId, u64>,
    ) {
        let before = last_reported.entry(origin).or_insert(first - 1);
        if first <= *before {
            self.out_of_order += 1;
        } else {
            self.unreported += first - *before - 1;
        }
        *before = last.max(*before);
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

/// Returns the longest time between two reports, or between one and the end, in seconds.
fn longest_pause(received: &[Received], span: Span) -> f64 {
    let times = received.iter().map(|received| received.at).filter(|at| *at <= span.end);
    let mut longest = 0.0_f64;
    let mut before = span.begin;
    for at in times.chain([span.end]) {
        if at > span.begin {
            longest = longest.max(at.saturating_duration_since(before).as_secs_f64());
        }
        before = at;
    }
    longest
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use gossip_core::Config;

    use super::super::Conditions;
    use super::super::listener;
    use super::*;

    fn received(number: u32) -> Received {
        let at = Instant::ORIGIN + Duration::from_secs(number.into());
        Received { number, hops: 1, at }
    }

    /// Returns the tally of a node that reports these of node 0's eight messages.
    fn tally(numbers: &[u32], gaps: &[(u64, u64, usize)]) -> Tally {
        let sim = listener::cluster(Conditions::lan(0.0), 1, 2, &Config::lan()).unwrap();
        let at = Instant::ORIGIN;
        let sent: Vec<_> = (1..=8).map(|sequence| Published { sender: 0, sequence, at }).collect();
        let origin = sim.id(0);
        let gap = |&(first, last, after)| Gap { origin, first, last, after };
        let listener = Listener {
            received: numbers.iter().copied().map(received).collect(),
            gaps: gaps.iter().map(gap).collect(),
        };
        let mut tally = Tally::default();
        tally.add(&sim, 1, &listener, &sent, &mut [0; 8]);
        tally
    }

    fn faults(tally: &Tally) -> (usize, usize, u64) {
        (tally.duplicates, tally.out_of_order, tally.unreported)
    }

    #[test]
    fn counts_duplicates_reordering_and_silent_loss() {
        assert_eq!(faults(&tally(&[0, 1, 2], &[])), (0, 0, 0));
        assert_eq!(faults(&tally(&[0, 1, 1, 2], &[])), (1, 0, 0));
        assert_eq!(faults(&tally(&[0, 2, 1, 3], &[])), (0, 1, 1));
        assert_eq!(faults(&tally(&[0, 3], &[])), (0, 0, 2));
        assert_eq!(faults(&tally(&[0, 3], &[(2, 3, 1)])), (0, 0, 0));
        assert_eq!(faults(&tally(&[0, 3], &[(2, 3, 1), (2, 3, 2)])), (0, 1, 0));
        assert_eq!(faults(&tally(&[0, 1], &[(2, 2, 1)])), (0, 1, 0));
    }

    #[test]
    fn pauses_are_limited_to_the_span() {
        let at = |seconds| Instant::ORIGIN + Duration::from_secs(seconds);
        let all = [0, 1, 4, 6].map(received);
        let pause = |begin, end| longest_pause(&all, Span { begin: at(begin), end: at(end) });
        assert_eq!([pause(0, 6), pause(5, 6), pause(4, 20), pause(2, 3)], [3.0, 2.0, 14.0, 2.0]);
    }
}
