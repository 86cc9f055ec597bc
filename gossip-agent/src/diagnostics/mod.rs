//! Queries between agents: for RTTs, for unreachable members, and for the age of an update.

mod probe;
pub(crate) mod propagation;
mod query;
mod reachability;
mod report;
mod rtt;
mod survey;

use std::sync::Arc;

use gossip_tokio::NodeId;

use self::probe::{PADDED_PING, PING, padded_answer};
use self::report::{LOST, answer_with_links, write_lost};
use crate::state::Agent;

pub(crate) use reachability::reachability;
pub(crate) use rtt::{measure_rtts, round_trips};

/// The query for the age of an update. Its payload is a member id and a state fingerprint. The response is the age in
/// microseconds, or empty if the responder has the member in a different state.
const AGE: &str = "gossip-agent/age";

/// Answers the queries of other agents until the node stops.
pub(crate) async fn answer_queries(agent: Arc<Agent>) {
    tokio::join!(answer_at_once(&agent), answer_with_links(&agent));
}

async fn answer_at_once(agent: &Agent) {
    let questions = |topic| agent.gossip.questions(topic);
    let [mut pings, mut padded_pings, mut losses, mut ages] =
        [PING, PADDED_PING, LOST, AGE].map(questions);
    loop {
        let (query, answer) = tokio::select! {
            query = pings.next() => (query, Vec::new()),
            query = padded_pings.next() => (query, padded_answer(agent)),
            query = losses.next() => (query, write_lost(agent)),
            query = ages.next() => {
                let age = query.as_ref().and_then(|it| age(agent, &it.payload));
                (query, age.unwrap_or_default())
            }
        };
        let Some(query) = query else { return };
        // The query may have timed out.
        let _ = query.answer(answer);
    }
}

/// Answers the query for the age of an update.
fn age(agent: &Agent, query: &[u8]) -> Option<Vec<u8>> {
    let (id, fingerprint) = query.split_first_chunk::<16>()?;
    let age = agent.age(&NodeId(*id), u64::from_le_bytes(fingerprint.try_into().ok()?))?;
    Some((age.as_micros() as u64).to_le_bytes().into())
}
