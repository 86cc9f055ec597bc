//! Keys, messages, queries and leaves among full nodes, in a cluster that also has membership-only nodes.

use std::time::Duration;

use clap::Args;
use gossip_core::{Event, QueryEvent, Scope, Targets, TopicEvent};
use serde::Serialize;

use super::statistics::{mean, quantile};
use super::{Conditions, Curve, Error, Outcome, listener, nodes, object, seconds_or_timeout};
use gossip_sim::{Sim, local};

/// Runs a mixed cluster, and then a cluster of its full nodes alone.
#[derive(Clone, Copy, Debug, Args)]
pub struct Protocols {
    /// Number of nodes.
    #[arg(long, default_value_t = 30, value_parser = nodes)]
    pub nodes: usize,
    /// Number of membership-only nodes, including the seed. At least two full nodes must remain.
    #[arg(long, default_value_t = 10)]
    pub light: usize,
    /// The network after the join.
    #[command(flatten)]
    pub conditions: Conditions,
}

/// Number of keys, of messages and of queries. The full nodes take turns.
const ROUNDS: usize = 20;

/// The time between two rounds.
const PAUSE: Duration = Duration::from_secs(5);

/// The time for which idle traffic is counted, in seconds.
const IDLE: u32 = 120;

/// The longest time for any step.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Serialize)]
struct Figures {
    nodes: usize,
    light: usize,
    /// Longest time until all full nodes have a key.
    key_s: f64,
    /// Longest time until all full nodes have reported a message.
    message_s: f64,
    /// Longest time of a query to all.
    query_s: f64,
    /// Time that a node takes to leave, right after it has written a key and published.
    leave_s: f64,
    /// Bytes that an idle full node sends per second.
    full_bytes_per_s: f64,
    /// The same for a membership-only node, if there is one.
    light_bytes_per_s: Option<f64>,
    /// Fraction of the idle time in which a full node reports its keys as converged.
    settled: f64,
}

impl Protocols {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let Self { nodes, light, .. } = *self;
        if light > nodes.saturating_sub(2) {
            return Err(format!("{light} of {nodes} nodes cannot have membership only"));
        }
        let mut outcome = Outcome::new(self.measure(seed)?, Curve::default())?;
        let alone = object(Self { nodes: nodes - light, light: 0, ..*self }.measure(seed)?)?;
        let alone = alone.into_iter().filter(|(name, _)| !name.starts_with("light"));
        outcome.figures.extend(alone.map(|(name, value)| (format!("alone_{name}"), value)));
        Ok(outcome)
    }

    fn measure(&self, seed: u64) -> Result<Figures, Error> {
        let Self { nodes, light, .. } = *self;
        let mut cluster = self.cluster(seed)?;
        let key_s = cluster.worst(Cluster::write)?;
        let message_s = cluster.worst(Cluster::publish)?;
        let query_s = cluster.worst(Cluster::query)?;
        // Members announce messages for as long as they retain them.
        cluster.sim.run_for(2 * self.conditions.config().broadcast.window);
        let (bytes, settled) = cluster.idle();
        Ok(Figures {
            nodes,
            light,
            key_s,
            message_s,
            query_s,
            leave_s: cluster.leave(light)?,
            full_bytes_per_s: mean(&bytes[light..]),
            light_bytes_per_s: (light > 0).then(|| mean(&bytes[..light])),
            settled,
        })
    }

    fn cluster(&self, seed: u64) -> Result<Cluster, Error> {
        let Self { nodes, light, conditions } = *self;
        let mut sim = Sim::new(Conditions { loss: 0.0, ..conditions }.sim(seed, nodes));
        for node in 0..nodes {
            let protocols =
                if node < light { gossip_sim::Protocols::NONE } else { gossip_sim::Protocols::ALL };
            sim.add_with(local(node), conditions.config(), protocols);
            sim.subscribe(node, listener::topic());
        }
        sim.record(|logged| {
            matches!(
                logged.event,
                Event::Topic(TopicEvent::Published { .. })
                    | Event::Query(QueryEvent::Finished { .. })
            )
        });
        Ok(Cluster { sim: conditions.settle(sim)?, full: (light..nodes).collect() })
    }
}

struct Cluster {
    sim: Sim,
    full: Vec<usize>,
}

impl Cluster {
    /// Runs a step in each round, with a full node and the round's number. Returns its longest time in seconds.
    fn worst(
        &mut self,
        step: fn(&mut Self, usize, usize) -> Result<f64, Error>,
    ) -> Result<f64, Error> {
        let mut seconds = Vec::new();
        for round in 0..ROUNDS {
            seconds.push(step(self, self.full[round % self.full.len()], round)?);
            self.sim.run_for(PAUSE);
            self.sim.take_log();
        }
        Ok(quantile(&seconds, 1.0))
    }

    fn write(&mut self, node: usize, round: usize) -> Result<f64, Error> {
        let key = self.set_key(node, round)?;
        let has_key = |sim: &Sim, node| sim.node(node).keys().get_shared(&key).is_some();
        let took = self.sim.run_until(TIMEOUT, |sim| self.full.iter().all(|&it| has_key(sim, it)));
        seconds_or_timeout(took, "all have the key")
    }

    fn set_key(&mut self, node: usize, round: usize) -> Result<Vec<u8>, Error> {
        let key = format!("key {round}").into_bytes();
        let set =
            self.sim.command(node, |it, now| it.set_key(now, Scope::Shared, &key, b"1", None));
        set.map(|()| key).map_err(|error| error.to_string())
    }

    fn publish(&mut self, node: usize, round: usize) -> Result<f64, Error> {
        listener::publish(&mut self.sim, node, round)?;
        let took = self.sim.run_until(TIMEOUT, |sim| sim.log().len() == self.full.len());
        seconds_or_timeout(took, "all report the message")
    }

    /// Queries all members. No member serves the topic, so the query completes when the last one has declined.
    fn query(&mut self, node: usize, _round: usize) -> Result<f64, Error> {
        let topic = listener::topic();
        let asked =
            self.sim.command(node, |it, now| it.query(now, topic, b"?", &Targets::All, TIMEOUT));
        asked.map_err(|error| error.to_string())?;
        let took = self.sim.run_until(2 * TIMEOUT, |sim| !sim.log().is_empty());
        seconds_or_timeout(took, "the query ends")
    }

    /// Returns each node's bytes per second, and the fraction of the time in which keys are converged.
    fn idle(&mut self) -> (Vec<f64>, f64) {
        let sent = |sim: &Sim, node| sim.traffic(node).bytes() as f64;
        let before: Vec<f64> = (0..self.sim.len()).map(|node| sent(&self.sim, node)).collect();
        let mut settled = Vec::new();
        for _ in 0..IDLE {
            self.sim.run_for(Duration::from_secs(1));
            let is_settled = |&node: &usize| f64::from(self.sim.node(node).keys().is_settled());
            settled.extend(self.full.iter().map(is_settled));
        }
        let rate = |(node, before)| (sent(&self.sim, node) - before) / f64::from(IDLE);
        (before.into_iter().enumerate().map(rate).collect(), mean(&settled))
    }

    fn leave(&mut self, node: usize) -> Result<f64, Error> {
        self.set_key(node, ROUNDS)?;
        listener::publish(&mut self.sim, node, ROUNDS)?;
        self.sim.leave(node);
        let took = self.sim.run_until(TIMEOUT, |sim| sim.node(node).is_stopped());
        seconds_or_timeout(took, "the node has left")
    }
}
