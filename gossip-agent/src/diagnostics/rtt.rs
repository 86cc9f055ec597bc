//! RTTs to other members, in the background and on demand.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use gossip_tokio::{CommandError, NodeId};
use tokio::sync::broadcast::error::RecvError;
use tokio::time::sleep;

use super::probe::{PING, Prober};
use super::query::{GROUP_SIZE, collect_replies, peers};
use crate::api_types::{Event, RoundTrip};
use crate::state::{Agent, millis};

/// Number of members that are probed at a time on demand.
const MAX_OPEN_PROBES: usize = 64;

/// Time between two measurements in the background.
const PING_INTERVAL: Duration = Duration::from_secs(10);

/// How long to wait for more new members to batch with the first.
const BATCH_DELAY: Duration = Duration::from_secs(1);

/// Number of new members that may wait for their first measurement.
const MAX_ARRIVALS: usize = 1_024;

/// Measures RTTs until the node stops: once for each new member, and then for random members while clients are listing
/// members. An agent without clients stays idle.
pub(crate) fn measure_rtts(agent: Arc<Agent>) -> impl Future<Output = ()> + Send {
    let mut arrivals = agent.events.subscribe_filtered(MAX_ARRIVALS, |event| {
        event.kind == "member-up" && !event.is_about_self()
    });
    let id = |event: Arc<Event>| event.member.as_ref()?.id.parse::<NodeId>().ok();
    async move {
        // If the query limit is reached, the samples are taken later.
        let to_arrivals = async {
            loop {
                let first = match arrivals.recv().await {
                    Ok(event) => id(event),
                    // Random sampling eventually covers the members that were missed.
                    Err(RecvError::Lagged(_)) => None,
                    Err(RecvError::Closed) => return,
                };
                sleep(BATCH_DELAY).await;
                let others = std::iter::from_fn(|| arrivals.try_recv().ok()).filter_map(id);
                let new: Vec<NodeId> = first.into_iter().chain(others).take(GROUP_SIZE).collect();
                let _ = collect_replies(&agent, agent.gossip.query(PING).members(new)).await;
            }
        };
        let to_random_members = async {
            loop {
                agent.listed.notified().await;
                let _ = collect_replies(&agent, agent.gossip.query(PING).random(GROUP_SIZE)).await;
                sleep(PING_INTERVAL).await;
            }
        };
        tokio::select! {
            () = to_arrivals => {}
            () = to_random_members => {}
        }
    }
}

/// Measures the RTTs to all other live members now, or only until the `first` has responded.
pub(crate) async fn round_trips(
    agent: &Agent,
    first: bool,
) -> Result<Vec<RoundTrip>, CommandError> {
    let prober = Prober::new(agent);
    let probes = stream::iter(peers(agent)).map(|id| round_trip(agent, &prober, id));
    let mut probes = probes.buffer_unordered(MAX_OPEN_PROBES);
    let mut trips = Vec::new();
    while let Some(trip) = probes.next().await {
        let is_last = first && trip.rtt_ms.is_some();
        trips.push(trip);
        if is_last {
            break;
        }
    }
    if agent.gossip.read(|node| node.is_stopped()) {
        return Err(CommandError::Stopped);
    }
    trips.sort_by(|a, b| (&a.name, &a.member).cmp(&(&b.name, &b.member)));
    Ok(trips)
}

async fn round_trip(agent: &Agent, prober: &Prober<'_>, id: NodeId) -> RoundTrip {
    let no_topics = agent.gossip.member(&id).is_some_and(|member| !member.has_topics());
    let rtt = if no_topics { None } else { prober.ping(id).await };
    let rtt_ms = rtt.inspect(|rtt| agent.record_rtt(&id, *rtt)).map(millis);
    RoundTrip { member: id.to_string(), name: agent.name(&id), rtt_ms, no_topics }
}
