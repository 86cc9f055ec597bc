//! Queries to other agents, with the RTT of each response.

use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt, stream};
use gossip_tokio::queries::Answers;
use gossip_tokio::{CommandError, Member, NodeId, Query};

use crate::state::Agent;

/// Timeout for the responses to a query.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a query waits for a free slot. A node limits its open queries.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);

const BUSY_RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Number of members in one timed query.
pub(super) const GROUP_SIZE: usize = 8;

/// A timed response to a query.
pub(super) struct Reply {
    pub(super) from: NodeId,
    pub(super) payload: Vec<u8>,
    pub(super) sent_at: Instant,
    pub(super) rtt: Duration,
}

/// Returns the other live members.
pub(super) fn peers(agent: &Agent) -> Vec<NodeId> {
    let own = agent.gossip.id();
    agent.gossip.read(|node| node.live_members().map(Member::id).filter(|id| *id != own).collect())
}

/// Queries members in small groups, because the recipients of a large query add jitter to their responses.
pub(super) async fn query_in_groups(
    agent: &Agent,
    topic: &str,
    payload: &[u8],
    members: &[NodeId],
) -> Result<Vec<Reply>, CommandError> {
    let groups: Vec<Vec<NodeId>> = members.chunks(GROUP_SIZE).map(<[NodeId]>::to_vec).collect();
    let query =
        |group| collect_replies(agent, agent.gossip.query(topic).payload(payload).members(group));
    stream::iter(groups).map(query).buffer_unordered(GROUP_SIZE).try_concat().await
}

/// Queries a few members, and records each response as an RTT sample.
pub(super) async fn collect_replies(
    agent: &Agent,
    query: Query,
) -> Result<Vec<Reply>, CommandError> {
    let (mut answers, sent_at) = start_query(query.within(QUERY_TIMEOUT)).await?;
    let mut replies = Vec::new();
    while let Some((from, payload)) = answers.next().await {
        let rtt = sent_at.elapsed();
        agent.record_rtt(&from, rtt);
        replies.push(Reply { from, payload, sent_at, rtt });
    }
    Ok(replies)
}

/// Sends a query as soon as the node has capacity for it, and returns the send time.
pub(super) async fn start_query(query: Query) -> Result<(Answers, Instant), CommandError> {
    let started = Instant::now();
    loop {
        let sent_at = Instant::now();
        match query.clone().ask() {
            Err(CommandError::Busy) if started.elapsed() < BUSY_TIMEOUT => {
                tokio::time::sleep(BUSY_RETRY_INTERVAL).await;
            }
            answers => return answers.map(|answers| (answers, sent_at)),
        }
    }
}
