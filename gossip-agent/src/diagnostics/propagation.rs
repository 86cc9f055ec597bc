//! The time that an update about a member took to propagate.
//!
//! Each agent reports how long it has known the update, so clocks need not agree. The report was made between the query
//! and its response, so the midpoint is off by at most half an RTT.

use std::time::{Duration, Instant};

use gossip_tokio::{CommandError, Member, NodeId};

use super::AGE;
use super::query::{peers, query_in_groups};
use crate::api_types::Spread;
use crate::state::cache::fingerprint;
use crate::state::{Agent, millis};

/// Maximum number of members to query.
const MAX_QUERIED: usize = 256;

/// A member that knew the state this much earlier than the last member saw no change. For example, it may never have
/// marked a returning member as dead.
const MAX_PROPAGATION_TIME: Duration = Duration::from_secs(60);

/// Queries the other members for when they learned a member's current state.
pub(crate) async fn measure(agent: &Agent, member: &Member) -> Result<Spread, CommandError> {
    // Each measurement opens several queries, of which a node has a limited number.
    let _turn = agent.measuring.lock().await;
    let id = member.id();
    let fingerprint = fingerprint(member);
    let others: Vec<NodeId> =
        peers(agent).into_iter().filter(|peer| *peer != id).take(MAX_QUERIED).collect();
    let payload = [&id.0[..], &fingerprint.to_le_bytes()].concat();
    let replies = query_in_groups(agent, AGE, &payload, &others).await?;
    // The members that know the update, with the moments at which they learned it.
    let mut learned = Vec::new();
    for reply in replies {
        let Ok(age) = reply.payload.try_into().map(u64::from_le_bytes) else { continue };
        let answered = reply.sent_at + reply.rtt / 2;
        learned.push((reply.from, answered.checked_sub(Duration::from_micros(age))));
    }
    let own = agent.gossip.id();
    if let Some(age) = agent.age(&id, fingerprint)
        && own != id
    {
        learned.push((own, Instant::now().checked_sub(age)));
    }
    // A member that joined later learned old updates with all the rest.
    let times = learned.iter().filter_map(|&(by, at)| at.filter(|&at| agent.knew_at(&by, at)));
    Ok(Spread {
        member: agent.describe(member),
        asked: others.len() + usize::from(own != id),
        known: learned.len(),
        took_ms: time_span(times.collect()).map(millis),
    })
}

/// Returns the time between the first and the last member that learned the update.
fn time_span(mut times: Vec<Instant>) -> Option<Duration> {
    let last = *times.iter().max()?;
    times.retain(|&time| last - time < MAX_PROPAGATION_TIME);
    let first = *times.iter().min()?;
    (times.len() > 1).then(|| last - first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_span_ignores_members_that_saw_no_change() {
        let now = Instant::now();
        let time_span = |seconds: &[u64]| {
            let times = seconds.iter().map(|&second| now + Duration::from_secs(second));
            super::time_span(times.collect()).map(|time_span| time_span.as_secs())
        };
        assert_eq!(time_span(&[]), None);
        assert_eq!(time_span(&[3_600]), None);
        assert_eq!(time_span(&[3_600, 3_602, 3_601]), Some(2));
        assert_eq!(time_span(&[3_600, 3_602, 0]), Some(2));
        assert_eq!(time_span(&[3_600, 0]), None);
    }
}
