//! The network and the configuration of a scenario, and the options that several scenarios share.

use std::time::Duration;

use clap::{Args, ValueEnum};
use gossip_core::Config;

use gossip_sim::{App, Cx, Latency, Network, Sim, SimConfig};

use super::{Error, seconds_or_timeout};

/// The network of a scenario, and the configuration of its nodes.
#[derive(Clone, Copy, Debug, Args)]
pub struct Conditions {
    /// Configuration preset for all nodes.
    #[arg(long, value_enum, default_value_t = Preset::Lan)]
    pub preset: Preset,
    /// Packet loss probability, 0 to 1.
    #[arg(long, default_value_t = 0.0, value_parser = probability)]
    pub loss: f64,
    /// One-way latency in milliseconds: a number, or a range such as 0.5-2.
    #[arg(long, default_value = "0.5-2", value_parser = latency)]
    pub latency: Latency,
    /// Whether nodes can use reliable delivery (TCP) in addition to datagrams.
    #[arg(long, value_enum, default_value_t = OnOff::On)]
    pub requests: OnOff,
}

impl Conditions {
    /// The largest cluster whose invariants are checked at every event, which costs 24 bytes per pair of nodes.
    const MAX_CHECKED_NODES: usize = 2_000;

    /// Returns a healthy local network with this loss.
    #[must_use]
    pub const fn lan(loss: f64) -> Self {
        Self { preset: Preset::Lan, loss, latency: Network::lan().latency, requests: OnOff::On }
    }

    pub(super) fn network(&self) -> Network {
        Network { latency: self.latency, ..Network::lan().loss(self.loss) }
    }

    pub(super) fn sim(&self, seed: u64, nodes: usize) -> SimConfig {
        let checks = nodes <= Self::MAX_CHECKED_NODES;
        SimConfig { checks, ..SimConfig::new(seed).network(self.network()) }
    }

    pub(super) fn config(&self) -> Config {
        let preset = match self.preset {
            Preset::Lan => Config::lan(),
            Preset::Wan => Config::wan(),
            Preset::Local => Config::local(),
        };
        preset.with(|config| config.requests.enabled = self.requests == OnOff::On)
    }

    /// Returns a converged cluster, formed without loss.
    pub(super) fn settled_cluster(
        &self,
        seed: u64,
        nodes: usize,
        config: &Config,
    ) -> Result<Sim, Error> {
        let lossless = Self { loss: 0.0, ..*self };
        self.settle(Sim::cluster(nodes, lossless.sim(seed, nodes), config))
    }

    /// Like [`settled_cluster`](Self::settled_cluster), but each node runs an application.
    pub(super) fn settled_apps<A: App>(
        &self,
        seed: u64,
        nodes: usize,
        config: &Config,
        make: impl FnMut(&mut Cx<'_>) -> A + Send + 'static,
    ) -> Result<Sim, Error> {
        let lossless = Self { loss: 0.0, ..*self };
        self.settle(Sim::with_apps(nodes, lossless.sim(seed, nodes), config, make))
    }

    /// Joins all nodes of a lossless simulation, waits until they converge, and then enables the loss.
    pub(super) fn settle(&self, mut sim: Sim) -> Result<Sim, Error> {
        sim.join_all(Duration::ZERO);
        seconds_or_timeout(
            sim.run_until(Duration::from_mins(5), Sim::all_know_all),
            "all know all",
        )?;
        sim.run_for(Duration::from_secs(10));
        sim.set_network(self.network());
        Ok(sim)
    }
}

/// On or off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum OnOff {
    /// On.
    On,
    /// Off.
    Off,
}

/// A preset of `Config`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Preset {
    /// `Config::lan`.
    Lan,
    /// `Config::wan`.
    Wan,
    /// `Config::local`.
    Local,
}

/// Parses a number of nodes, at least two.
pub(super) fn nodes(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(nodes @ 2..=100_000) => Ok(nodes),
        _ => Err("must be from 2 to 100,000".into()),
    }
}

pub(super) fn probability(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(probability) if (0.0..=1.0).contains(&probability) => Ok(probability),
        _ => Err("must be from 0 to 1".into()),
    }
}

/// Parses messages per second. A slower publisher would look like a stalled one.
pub(super) fn rate(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(rate) if rate >= 0.02 && rate.is_finite() => Ok(rate),
        _ => Err("must be at least 0.02".into()),
    }
}

pub(super) fn latency(text: &str) -> Result<Latency, String> {
    let milliseconds = |text: &str| match text.parse::<f64>() {
        Ok(number) if (0.0..=60_000.0).contains(&number) => {
            Ok(Duration::from_secs_f64(number / 1e3))
        }
        _ => Err("expected milliseconds: a number, or a range such as 0.5-2".to_owned()),
    };
    let Some((min, max)) = text.split_once('-') else {
        return milliseconds(text).map(Latency::Constant);
    };
    let min = milliseconds(min)?;
    let max = milliseconds(max)?;
    if min > max {
        return Err("the minimum must come first".into());
    }
    Ok(Latency::Uniform { min, max })
}
