//! Who publishes what over which links, and the minimum time that this takes.

use std::time::Duration;

use gossip_sim::{Access, Latency, Network};

use super::{Limited, Limits};
use crate::scenario::Error;

/// The description of a transfer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    pub(crate) nodes: usize,
    /// Number of publishers, which are the first members.
    pub(crate) publishers: usize,
    /// Messages of all publishers together, rounded down to an equal share of at least one.
    pub(crate) messages: u64,
    pub(crate) bytes: usize,
    /// Messages per second of all publishers together. `None` is as fast as they are accepted.
    pub(crate) rate: Option<f64>,
    pub(crate) network: Network,
    pub(crate) limits: Limits,
}

impl Plan {
    /// Checks that the options fit together.
    pub(crate) fn check(&self) -> Result<(), Error> {
        if self.publishers > self.nodes {
            Err("there are more publishers than nodes".into())
        } else if self.publishers > self.live() || self.live() < 2 {
            Err("--crash-last must leave the publishers and a receiver".into())
        } else if !self.limits.has_rate() && (self.limits.tcp || self.limits.limit != Limited::All)
        {
            Err("--tcp and --limit need --uplink or --downlink".into())
        } else {
            Ok(())
        }
    }

    /// Iterates over the members that need an access link: the limited ones, and the crashed one for its counters.
    pub(crate) fn accesses(&self) -> impl Iterator<Item = (usize, Access)> {
        let access = self.limits.access(self.rtt());
        let limited = (0..self.live()).filter(|&member| self.is_limited(member));
        let crashed = self.crashed().map(|member| (member, Access::default()));
        limited.map(move |member| (member, access)).chain(crashed)
    }

    /// Returns the member that crashes.
    pub(crate) fn crashed(&self) -> Option<usize> {
        self.limits.crash_last.then_some(self.nodes - 1)
    }

    /// Returns the number of members that receive each message.
    pub(crate) fn receivers(&self) -> u64 {
        self.live() as u64 - 1
    }

    pub(crate) fn messages_each(&self) -> u64 {
        (self.messages / self.publishers as u64).max(1)
    }

    pub(super) fn is_limited(&self, member: usize) -> bool {
        self.limits.has_rate()
            && match self.limits.limit {
                Limited::All => true,
                Limited::Publishers => member < self.publishers,
                Limited::Relays => member >= self.publishers,
                Limited::Last => member == self.nodes - 1,
            }
    }

    /// Returns the seconds that the limited links need for the payloads alone, given the number that
    /// each member received. Returns `None` if a perfect protocol could avoid all limited links.
    ///
    /// It is the longest of three times:
    ///
    /// - The publishers' uplinks send each payload once.
    /// - All uplinks together send one copy for each delivery.
    /// - A downlink receives the payloads of its member.
    ///
    /// Random loss occurs between the links, so it lowers only the effective rate of uplinks.
    pub(super) fn least_seconds(&self, received: &[u64]) -> Option<f64> {
        let seconds = |payloads: f64, mbit: f64| payloads * self.bytes as f64 * 8.0 / (mbit * 1e6);
        let deliveries = received.iter().sum::<u64>() as f64;
        let through_uplinks = |payloads, senders: usize| {
            let mbit = self.limits.uplink? * (1.0 - self.network.loss) * senders as f64;
            (0..senders).all(|member| self.is_limited(member)).then(|| seconds(payloads, mbit))
        };
        let publishers = through_uplinks(deliveries / self.receivers() as f64, self.publishers);
        let all = through_uplinks(deliveries, self.live());
        let limited = (0..self.live()).filter(|&member| self.is_limited(member));
        let most = limited.map(|member| received[member]).max();
        let downlink =
            most.zip(self.limits.downlink).map(|(most, mbit)| seconds(most as f64, mbit));
        [publishers, all, downlink].into_iter().flatten().reduce(f64::max)
    }

    fn live(&self) -> usize {
        self.nodes - usize::from(self.limits.crash_last)
    }

    fn rtt(&self) -> Duration {
        match self.network.latency {
            Latency::Constant(one_way) | Latency::LogNormal { median: one_way, .. } => 2 * one_way,
            Latency::Uniform { min, max } => min + max,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the minimum time for five members, with payloads of 1 Mbit and 50% loss.
    fn min_seconds(publishers: usize, limit: Limited, rates: [Option<f64>; 2]) -> Option<f64> {
        let [uplink, downlink] = rates;
        let limits = Limits { uplink, downlink, queue: 0, limit, tcp: false, crash_last: false };
        let messages = publishers as u64;
        let network = Network::lan().loss(0.5);
        let plan =
            Plan { nodes: 5, publishers, messages, bytes: 125_000, rate: None, network, limits };
        plan.least_seconds(&[0, 1, 2, 3, 4].map(|member| messages - u64::from(member < publishers)))
    }

    #[test]
    fn tightest_bottleneck_sets_the_minimum_time() {
        let up = [Some(1.0), None];
        let down = [None, Some(1.0)];
        assert_eq!(min_seconds(1, Limited::Publishers, up), Some(2.0));
        assert_eq!(min_seconds(1, Limited::All, up), Some(2.0));
        assert_eq!(min_seconds(5, Limited::All, up), Some(8.0));
        assert_eq!(min_seconds(5, Limited::All, down), Some(4.0));
        assert_eq!(min_seconds(2, Limited::Last, down), Some(2.0));
        assert_eq!(min_seconds(5, Limited::All, [Some(1.0), Some(0.25)]), Some(16.0));
    }

    #[test]
    fn avoidable_links_set_no_minimum_time() {
        assert_eq!(min_seconds(1, Limited::Relays, [Some(1.0), None]), None);
        assert_eq!(min_seconds(1, Limited::All, [None, None]), None);
    }
}
