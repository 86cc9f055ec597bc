//! Queries between agents: for RTTs, for unreachable members, and for the age of an update.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt, stream};
use gossip_tokio::{Answers, CommandError, Member, NodeId, Query, Status};
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{MissedTickBehavior, sleep};

use crate::agent::state::{Agent, millis};
use crate::api::types::{Event, Reach, RoundTrip};

/// The query that measures RTTs.
const PING: &str = "gossip-agent/ping";

/// The query for the members that the asked one marks as suspect or dead. The answer is a list of ids.
const LOST: &str = "gossip-agent/lost";

/// The query for the age of an update: the id of a member, and the fingerprint of its state. The answer has
/// microseconds, or nothing if the asked agent holds the member in another state.
pub(crate) const AGE: &str = "gossip-agent/age";

/// Time for the answers to a query.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// Longest time in which a query waits for room: a node has a limited number of them.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);

/// Time between two measurements in the background.
const PING_INTERVAL: Duration = Duration::from_secs(10);

/// Time in which further new members may come that are asked together with the first one.
const BATCH_DELAY: Duration = Duration::from_secs(1);

/// Number of members that a measurement asks.
const SAMPLE_SIZE: usize = 8;

/// Number of ids in an answer, which has a limited size.
const MAX_LOST: usize = 4_000;

/// An answer to a question that few members got.
pub(crate) struct Reply {
    pub(crate) from: NodeId,
    pub(crate) payload: Vec<u8>,
    pub(crate) asked: Instant,
    pub(crate) rtt: Duration,
}

/// Answers the questions of other agents until the node stops.
pub(crate) async fn answer_queries(agent: Arc<Agent>) {
    let questions = |topic| agent.gossip.questions(topic);
    let (mut pings, mut losses, mut ages) = (questions(PING), questions(LOST), questions(AGE));
    loop {
        let (question, answer) = tokio::select! {
            question = pings.next() => (question, Vec::new()),
            question = losses.next() => (question, unreachable_ids(&agent)),
            question = ages.next() => {
                let age = question.as_ref().and_then(|it| age(&agent, &it.payload));
                (question, age.unwrap_or_default())
            }
        };
        let Some(question) = question else { return };
        // The asker may wait no longer.
        let _ = question.answer(answer);
    }
}

/// Answers the question for the age of an update.
fn age(agent: &Agent, question: &[u8]) -> Option<Vec<u8>> {
    let (id, fingerprint) = question.split_first_chunk::<16>()?;
    let age = agent.age(&NodeId(*id), u64::from_le_bytes(fingerprint.try_into().ok()?))?;
    Some((age.as_micros() as u64).to_le_bytes().into())
}

/// Returns the ids of the members that this agent marks as suspect or dead.
fn unreachable_ids(agent: &Agent) -> Vec<u8> {
    agent.gossip.read(|node| {
        let is_lost = |status| matches!(status, Status::Suspect | Status::Dead);
        let lost = node.members().filter(|member| is_lost(member.status()));
        lost.take(MAX_LOST).flat_map(|member| member.id().0).collect()
    })
}

/// Measures RTTs until the node stops: once to new members, and then to some at random while somebody looks at
/// the members. An agent that nobody asks sleeps.
pub(crate) fn measure_rtts(agent: Arc<Agent>) -> impl Future<Output = ()> + Send {
    let is_other = |event: &Event| event.member.as_ref().is_some_and(|member| !member.is_self);
    let mut arrivals =
        agent.events.subscribe_filtered(move |event| event.kind == "member-up" && is_other(event));
    let id = |event: Arc<Event>| event.member.as_ref()?.id.parse::<NodeId>().ok();
    async move {
        let mut periods = tokio::time::interval(PING_INTERVAL);
        periods.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            // A node without room for the query gets its samples later.
            tokio::select! {
                arrival = arrivals.recv() => {
                    let first = match arrival {
                        Ok(event) => id(event),
                        // Sooner or later, chance finds those that are lost.
                        Err(RecvError::Lagged(_)) => None,
                        Err(RecvError::Closed) => return,
                    };
                    sleep(BATCH_DELAY).await;
                    let others = std::iter::from_fn(|| arrivals.try_recv().ok()).filter_map(id);
                    let new: Vec<NodeId> = first.into_iter().chain(others).take(SAMPLE_SIZE).collect();
                    let _ = collect_replies(&agent, agent.gossip.query(PING).members(new)).await;
                }
                _ = periods.tick() => if agent.was_listed() {
                    let _ = collect_replies(&agent, agent.gossip.query(PING).random(SAMPLE_SIZE)).await;
                }
            }
        }
    }
}

/// Returns the other live members.
pub(crate) fn peers(agent: &Agent) -> Vec<NodeId> {
    let own = agent.gossip.id();
    agent.gossip.read(|node| node.live_members().map(Member::id).filter(|id| *id != own).collect())
}

/// Measures the RTTs to all other live members now.
pub(crate) async fn round_trips(agent: &Agent) -> Result<Vec<RoundTrip>, CommandError> {
    let peers = peers(agent);
    let replies = query_in_groups(agent, PING, &[], &peers).await?;
    let times: HashMap<NodeId, Duration> = replies.iter().map(|it| (it.from, it.rtt)).collect();
    let trip = |id: &NodeId| RoundTrip {
        member: id.to_string(),
        name: agent.name(id),
        rtt_ms: times.get(id).copied().map(millis),
    };
    let mut trips: Vec<_> = peers.iter().map(trip).collect();
    trips.sort_by(|a, b| (&a.name, &a.member).cmp(&(&b.name, &b.member)));
    Ok(trips)
}

/// Asks members in small groups: many that are asked at once spread their answers.
pub(crate) async fn query_in_groups(
    agent: &Agent,
    topic: &str,
    payload: &[u8],
    members: &[NodeId],
) -> Result<Vec<Reply>, CommandError> {
    let groups: Vec<Vec<NodeId>> = members.chunks(SAMPLE_SIZE).map(<[NodeId]>::to_vec).collect();
    let query =
        |group| collect_replies(agent, agent.gossip.query(topic).payload(payload).members(group));
    let replies = stream::iter(groups).map(query).buffer_unordered(SAMPLE_SIZE);
    let replies: Vec<Vec<Reply>> = replies.try_collect().await?;
    Ok(replies.into_iter().flatten().collect())
}

/// Asks a few members. Each answer is a sample of the RTT to its sender.
async fn collect_replies(agent: &Agent, query: Query) -> Result<Vec<Reply>, CommandError> {
    let (mut answers, asked) = start_query(query).await?;
    let mut replies = Vec::new();
    while let Some((from, payload)) = answers.next().await {
        let rtt = asked.elapsed();
        agent.record_rtt(&from, rtt);
        replies.push(Reply { from, payload, asked, rtt });
    }
    Ok(replies)
}

/// Asks a query as soon as the node has room for it, and returns the moment.
async fn start_query(query: Query) -> Result<(Answers, Instant), CommandError> {
    let (query, begun) = (query.within(QUERY_TIMEOUT), Instant::now());
    loop {
        let asked = Instant::now();
        match query.clone().ask() {
            Err(CommandError::Busy) if begun.elapsed() < BUSY_TIMEOUT => {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            answers => return answers.map(|answers| (answers, asked)),
        }
    }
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
