//! The evidence for a suspicion or a death.

use alloc::vec::Vec;
use core::fmt::{self, Display};
use core::time::Duration;

use crate::util::text::Count;
use crate::{Instant, NodeId};

/// The evidence for a suspicion or a death, as far as this node knows; see
/// [`Node::why`](crate::Node::why). Its `Display` is one line in words.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Verdict {
    /// The members that could not reach it: up to four, as far as this node knows them.
    pub accusers: Vec<NodeId>,
    /// When this node first heard of the suspicion. For a member that was dead when this node first
    /// heard of it, that moment.
    pub suspected: Instant,
    /// When this node declared it dead, or heard that another member did.
    pub declared: Option<Instant>,
    /// This node's own last probe of the member, if it failed.
    pub probe: Option<FailedProbe>,
}

impl Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.declared {
            None => f.write_str("suspected, no verdict yet")?,
            Some(at) if at == self.suspected => {
                f.write_str("no suspicion heard before the verdict")?;
            }
            Some(at) => {
                let time = at.saturating_duration_since(self.suspected).as_secs_f64();
                write!(f, "suspected {time:.1} s before the verdict")?;
            }
        }
        for (index, accuser) in self.accusers.iter().enumerate() {
            write!(f, "{} {accuser:.8}", if index == 0 { "; accused by" } else { "," })?;
        }
        match &self.probe {
            None => f.write_str("; no failed probe here"),
            Some(probe) => write!(f, "; {probe}"),
        }
    }
}

/// A failed probe: the ways in which it tried to reach the member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct FailedProbe {
    /// When it ended.
    pub ended: Instant,
    /// Number of direct pings without an ack. Zero if the evidence is another member that answers at
    /// the same address.
    pub pings: u8,
    /// Number of relays that were asked to ping the member.
    pub relays: u8,
    /// Number of those relays that reported no answer.
    pub nacks: u8,
    /// Whether a request was tried as well.
    pub by_request: bool,
    /// The smoothed round-trip time until then, if this node watched the member and measured one.
    pub rtt: Option<Duration>,
    /// `true` if a relay in the member's zone reported no answer: the member itself is silent. `false` if no word came
    /// from there: the whole zone may be down, or the link to it. `None` if the member has no zone or is alone in it,
    /// or if no word could have come in time.
    pub zone_answered: Option<bool>,
}

impl FailedProbe {
    /// Returns the evidence that another member answers at the member's address.
    pub(crate) const fn misdirected(now: Instant) -> Self {
        Self {
            ended: now,
            pings: 0,
            relays: 0,
            nacks: 0,
            by_request: false,
            rtt: None,
            zone_answered: None,
        }
    }
}

impl Display for FailedProbe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { pings, relays, nacks, .. } = *self;
        if pings == 0 {
            return f.write_str("another member answers at its address");
        }
        let count = |number: u8, noun| Count(number.into(), noun);
        let [pings, relays, nacks] =
            [count(pings, "ping"), count(relays, "relay"), count(nacks, "nack")];
        write!(f, "{pings}, {relays} asked, {nacks}")?;
        f.write_str(if self.by_request { ", a request tried" } else { ", no request tried" })?;
        f.write_str(match self.zone_answered {
            Some(true) => "; its zone answers",
            Some(false) => "; no word from its zone",
            None => "",
        })
    }
}
