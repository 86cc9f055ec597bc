//! The voters that an agent knows, and whether they can grant leases.

use gossip_tokio::lease::Seat;
use gossip_tokio::{Node, NodeId, Status};

use crate::api_types;
use crate::state::Agent;

/// The node-owned key in which a voter announces its seat.
const SEAT_KEY: &str = "gossip/seat";

/// The members with a seat, by ordinal. A dead one is listed until it is forgotten.
pub(crate) struct Voters<'a> {
    agent: &'a Agent,
    all: Vec<Voter>,
}

struct Voter {
    seat: Seat,
    id: NodeId,
    status: Status,
}

impl<'a> Voters<'a> {
    pub(crate) fn of(agent: &'a Agent) -> Self {
        let keys = agent.gossip.keys().with_prefix(SEAT_KEY);
        let keys = keys.iter().filter(|key| key.key == SEAT_KEY.as_bytes());
        let mut all = Vec::from_iter(keys.filter_map(|key| {
            let seat = str::from_utf8(&key.value).ok()?.parse().ok()?;
            Some(Voter { seat, id: key.owner?, status: key.owner_status? })
        }));
        all.sort_by_key(|voter| voter.seat);
        Self { agent, all }
    }

    /// Returns the number of seats, or `None` without a voter. The counts differ while the voters are reconfigured.
    pub(crate) fn seats(&self) -> Option<usize> {
        let count = |voter: &Voter| voter.seat.count();
        self.live().map(count).min().or_else(|| self.all.iter().map(count).min())
    }

    /// Returns the number of votes that a lease needs.
    pub(crate) fn quorum(&self) -> Option<usize> {
        Some(self.seats()? / 2 + 1)
    }

    /// Returns why the voters cannot grant leases, as far as their seat keys and their last responses show.
    pub(crate) fn fault(&self) -> Option<String> {
        self.conflict().or_else(|| self.shortfall())
    }

    /// Describes two live voters that grant nothing, because their seats conflict.
    pub(crate) fn conflict(&self) -> Option<String> {
        let describe =
            |voter: &Voter| format!("seat {} of {}", voter.seat, self.agent.name(&voter.id));
        self.live().enumerate().find_map(|(index, voter)| {
            let rival = self.live().take(index).find(|it| it.seat.conflicts_with(voter.seat))?;
            Some(format!("{} conflicts with {}", describe(voter), describe(rival)))
        })
    }

    /// Describes why too few voters vote.
    pub(crate) fn shortfall(&self) -> Option<String> {
        let Some((needed, seats)) = self.quorum().zip(self.seats()) else {
            let text = "no member is a voter; start three agents with --seat 0/3, 1/3 and 2/3";
            return Some(text.into());
        };
        let gossip = &self.agent.gossip;
        // An isolated agent keeps its silent peers listed as live.
        let is_isolated = gossip.read(Node::is_isolated);
        let live = self.live().filter(|voter| !is_isolated || voter.id == gossip.id()).count();
        let reason = if live < needed {
            format!("live voters: {live}")
        } else {
            let missing = gossip.lease_status().missing_voters?;
            format!(
                "seats {missing:?} are unreachable, have just started, or have a shorter lease-duration"
            )
        };
        Some(format!("a quorum needs {needed} of {seats} voters ({reason})"))
    }

    /// Describes the voters for the API.
    pub(crate) fn describe(&self) -> Vec<api_types::lease::Voter> {
        let describe = |voter: &Voter| api_types::lease::Voter {
            seat: voter.seat.to_string(),
            member: voter.id.to_string(),
            name: self.agent.name(&voter.id),
            status: voter.status.to_string(),
        };
        self.all.iter().map(describe).collect()
    }

    fn live(&self) -> impl Iterator<Item = &Voter> {
        self.all.iter().filter(|voter| voter.status.is_live())
    }
}
