//! Which members cannot reach which others.

use std::collections::{BTreeSet, HashMap, HashSet};

use gossip_tokio::{CommandError, Member, NodeId, Status};

use super::query::start_query;
use crate::agent::state::Agent;
use crate::api::types::Reach;

/// The query for the members that the asked one marks as suspect or dead. The answer is a list of ids.
pub(super) const LOST: &str = "gossip-agent/lost";

/// Number of ids in an answer, which has a limited size.
const MAX_LOST: usize = 4_000;

/// Returns the ids of the members that this agent marks as suspect or dead.
pub(super) fn unreachable_ids(agent: &Agent) -> Vec<u8> {
    agent.gossip.read(|node| {
        let is_lost = |status| matches!(status, Status::Suspect | Status::Dead);
        let lost = node.members().filter(|member| is_lost(member.status()));
        lost.take(MAX_LOST).flat_map(|member| member.id().0).collect()
    })
}

/// Asks all members which others they cannot reach.
pub(crate) async fn reachability(agent: &Agent) -> Result<Vec<Reach>, CommandError> {
    let (mut answers, _) = start_query(agent.gossip.query(LOST)).await?;
    let mut lost: HashMap<NodeId, BTreeSet<NodeId>> = HashMap::new();
    while let Some((id, answer)) = answers.next().await {
        let ids = answer.chunks_exact(16).filter_map(|id| id.try_into().ok().map(NodeId));
        lost.insert(id, ids.collect());
    }
    let gone = dead_for_all(&lost);
    let reach = |member: Member| {
        let unreachable = lost.get(&member.id()).into_iter().flatten();
        Reach {
            member: member.id().to_string(),
            name: agent.name(&member.id()),
            answered: lost.contains_key(&member.id()),
            unreachable: unreachable
                .filter(|id| !gone.contains(id))
                .map(|id| agent.name(id))
                .collect(),
        }
    };
    let mut reaches: Vec<_> = agent.gossip.live_members().into_iter().map(reach).collect();
    reaches.sort_by(|a, b| (&a.name, &a.member).cmp(&(&b.name, &b.member)));
    Ok(reaches)
}

/// Returns the members that all others mark as dead. They are no sign of a partition, unless they answer.
fn dead_for_all(lost: &HashMap<NodeId, BTreeSet<NodeId>>) -> HashSet<NodeId> {
    let mut accusers: HashMap<NodeId, usize> = HashMap::new();
    lost.values().flatten().for_each(|id| *accusers.entry(*id).or_default() += 1);
    let by_all = accusers.into_iter().filter(|(_, accusers)| *accusers == lost.len());
    by_all.map(|(id, _)| id).filter(|id| !lost.contains_key(id)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_that_all_hold_dead_is_gone() {
        let id = NodeId::from_u128;
        let lost = |by: u128, ids: &[u128]| (id(by), ids.iter().copied().map(id).collect());
        let answers = [lost(1, &[2, 8, 9]), lost(2, &[8, 9]), lost(3, &[2, 9])];
        assert_eq!(dead_for_all(&answers.into()), [id(9)].into());
        assert_eq!(dead_for_all(&[lost(1, &[2]), lost(2, &[2])].into()), [].into(), "it answers");
    }
}
