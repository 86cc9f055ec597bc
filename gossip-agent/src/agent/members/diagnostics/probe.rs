//! Probes of the direct link to one member.
//!
//! A probe is a call. As long as the call and its answer each fit into a datagram, the node sends them straight to the
//! other member and in one piece: it neither uses a relay nor falls back to TCP.

use std::future::ready;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use gossip_tokio::{CallError, NodeId};
use tokio::time::sleep;

use crate::agent::state::Agent;

/// The topic of small probes. The answer is empty.
pub(super) const PING: &str = "gossip-agent/ping";

/// The topic of full-size probes. A call cannot quite fill a datagram, but its answer does.
pub(super) const PADDED_PING: &str = "gossip-agent/padded-ping";

/// Time after which a probe has failed.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Number of calls after which a probe gives up. The node's own retransmissions are too few to tell a lossy link from
/// a missing one: the profile `wan` has none within the timeout.
const ATTEMPTS: u32 = 8;

/// Time between two attempts. Earlier ones stay open, so the RTT may be longer.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(300);

/// Bytes of a datagram that the node reserves beside an answer. With fewer, the answer would travel over TCP.
const ANSWER_OVERHEAD: usize = 65;

/// The state of a link, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Link {
    Working,
    /// It loses full-size datagrams, as a path MTU black hole does.
    SmallOnly,
    Missing,
}

/// Probes a member with small and with full-size datagrams.
pub(super) async fn probe_link(agent: &Agent, id: NodeId) -> Link {
    let padding = vec![0; agent.gossip.read(|node| node.max_question())];
    match tokio::join!(ping(agent, id), probe(agent, id, PADDED_PING, &padding)) {
        (_, Some(_)) => Link::Working,
        (Some(_), None) => Link::SmallOnly,
        (None, None) => Link::Missing,
    }
}

/// Returns the RTT of a small probe, if the member answers.
pub(super) async fn ping(agent: &Agent, id: NodeId) -> Option<Duration> {
    probe(agent, id, PING, &[]).await
}

/// Returns the answer to a full-size probe, which fills the datagram budget of this node.
pub(super) fn padded_answer(agent: &Agent) -> Vec<u8> {
    vec![0; agent.gossip.read(|node| node.config().datagram_budget) - ANSWER_OVERHEAD]
}

/// Returns the RTT of the first attempt that the member answers or declines. The member must have topics: otherwise
/// this node declines in its place.
async fn probe(agent: &Agent, id: NodeId, topic: &str, payload: &[u8]) -> Option<Duration> {
    let attempt = |number| async move {
        let delay = ATTEMPT_INTERVAL * number;
        sleep(delay).await;
        let sent = Instant::now();
        let answer = agent.gossip.call(id, topic, payload, TIMEOUT - delay).await;
        matches!(answer, Ok(_) | Err(CallError::Declined)).then(|| sent.elapsed())
    };
    let attempts: FuturesUnordered<_> = (0..ATTEMPTS).map(attempt).collect();
    attempts.filter_map(ready).next().await
}
