//! The options that limit the links of members.

use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};
use gossip_sim::{Access, Link};

/// The links of the members during the messages. Members join without limits.
#[derive(Clone, Copy, Debug, Args)]
pub struct Limits {
    /// Rate of each limited uplink in Mbit/s, including headers.
    #[arg(long, value_name = "MBIT", value_parser = mbit)]
    pub uplink: Option<f64>,
    /// Rate of each limited downlink in Mbit/s, including headers.
    #[arg(long, value_name = "MBIT", value_parser = mbit)]
    pub downlink: Option<f64>,
    /// Length of each limited link's drop-tail queue, in milliseconds.
    #[arg(long, value_name = "MS", default_value_t = 300, value_parser = value_parser!(u32).range(..=60_000))]
    pub queue: u32,
    /// Which members have limited links.
    #[arg(long, value_enum, default_value_t = Limited::All)]
    pub limit: Limited,
    /// Add a competing TCP flow (NewReno, at the network's RTT) to each limited link.
    #[arg(long)]
    pub tcp: bool,
    /// Crash the last member as the first message is published, and count the bytes sent to it.
    #[arg(long)]
    pub crash_last: bool,
}

/// The members whose links are limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Limited {
    /// All members.
    All,
    /// The publishers, which are the first members.
    Publishers,
    /// All members except the publishers.
    Relays,
    /// The last member.
    Last,
}

impl Limits {
    /// Returns whether a link has a limit.
    pub(crate) const fn has_rate(&self) -> bool {
        self.uplink.is_some() || self.downlink.is_some()
    }

    /// Returns the access of a limited member in a network with this RTT.
    pub(super) fn access(&self, rtt: Duration) -> Access {
        let link = |rate| {
            let link = Link::mbit(rate).queue(Duration::from_millis(self.queue.into()));
            if self.tcp { link.tcp_flow(rtt) } else { link }
        };
        let mut access = Access::default();
        if let Some(rate) = self.uplink {
            access = access.uplink(link(rate));
        }
        if let Some(rate) = self.downlink {
            access = access.downlink(link(rate));
        }
        access
    }
}

fn mbit(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(rate) if (0.01..=100_000.0).contains(&rate) => Ok(rate),
        _ => Err("must be from 0.01 to 100,000".into()),
    }
}
