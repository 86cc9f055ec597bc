//! The reachability check. The agent that serves the request collects a report from each member.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use futures_util::StreamExt;
use gossip_tokio::queries::QueryEnd;
use gossip_tokio::{CommandError, Member, NodeId, Query, Status};

use super::query::start_query;
use super::report::{LINKS, LOST, RUN_TIMEOUT, digest, read_links, read_lost, sample};
use super::survey::{Report, Survey};
use crate::api_types::{Probing, Reach};
use crate::state::{Agent, name_of};

/// Timeout for the reports. The CLI waits for 10 s.
const TIMEOUT: Duration = RUN_TIMEOUT.saturating_add(Duration::from_secs(1));

/// Asks the members to probe each other, and which others they mark as suspect or dead.
pub(crate) async fn reachability(agent: &Agent) -> Result<Vec<Reach>, CommandError> {
    let gossip = &agent.gossip;
    let own = agent.gossip.id();
    let before = gossip.members();
    let probers: HashSet<NodeId> = sample(agent).into_iter().chain([own]).collect();
    let (lost, links) = tokio::try_join!(
        Responses::collect(gossip.query(LOST)),
        Responses::collect(gossip.query(LINKS).members(probers.iter().copied())),
    )?;
    // A member that has since left or died is expected to be silent, and a member that has returned was not queried.
    let current = |before: &Member| {
        gossip.member(&before.id()).filter(|now| match now.status() {
            Status::Left => false,
            status => before.status().is_live() || status == Status::Dead,
        })
    };
    let mut members: Vec<_> = before.iter().filter_map(current).collect();
    members.sort_by_cached_key(|member| (name_of(member), member.id()));
    let ids: HashMap<_, _> = members.iter().map(|it| (digest(&it.id()), it.id())).collect();
    let report = |member: &Member| {
        let id = member.id();
        let probing = if !member.has_topics() {
            Probing::NoTopics
        } else if links.answers.contains_key(&id) {
            Probing::Done
        } else if lost.is_declined(&id) {
            Probing::NotAnAgent
        } else if !probers.contains(&id) {
            Probing::NotSampled
        } else if member.is_outdated() {
            Probing::OlderVersion
        } else {
            Probing::NoReport
        };
        let probed = read_links(links.answer(&id));
        Report {
            id,
            probing,
            has_responded: member.has_topics()
                && (lost.has_responded(&id) || (probers.contains(&id) && links.has_responded(&id))),
            lost: read_lost(lost.answer(&id)).collect(),
            probed: probed.filter_map(|(digest, link)| Some((*ids.get(&digest)?, link))).collect(),
        }
    };
    let (live, dead): (Vec<_>, Vec<_>) = members.iter().partition(|it| it.status().is_live());
    let survey = Survey {
        own,
        reports: live.into_iter().map(report).collect(),
        dead: dead.into_iter().map(Member::id).collect(),
    };
    Ok(survey.conclude(|id| agent.name(id)))
}

/// The responses of the members that a query asked.
struct Responses {
    answers: HashMap<NodeId, Vec<u8>>,
    silent: HashSet<NodeId>,
}

impl Responses {
    async fn collect(query: Query) -> Result<Self, CommandError> {
        let (mut stream, _) = start_query(query.within(TIMEOUT)).await?;
        let answers = stream.by_ref().collect().await;
        match stream.end() {
            Some(QueryEnd::Finished { silent, missed, .. }) => {
                Ok(Self { answers, silent: silent.into_iter().chain(missed).collect() })
            }
            Some(QueryEnd::Stopped) => Err(CommandError::Stopped),
            _ => Err(CommandError::Busy),
        }
    }

    /// Returns the answer of a member, which is empty if there is none.
    fn answer(&self, id: &NodeId) -> &[u8] {
        self.answers.get(id).map_or(&[], Vec::as_slice)
    }

    fn has_responded(&self, id: &NodeId) -> bool {
        !self.silent.contains(id)
    }

    fn is_declined(&self, id: &NodeId) -> bool {
        self.has_responded(id) && !self.answers.contains_key(id)
    }
}
