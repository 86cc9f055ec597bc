//! The report that an agent gives about its own links.

use std::iter::{from_fn, once};
use std::time::{Duration, Instant};

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use gossip_tokio::{Member, NodeId, Status};
use rand::seq::SliceRandom;
use siphasher::sip::SipHasher13;
use tokio::time::sleep;

use super::probe::{Link, PROBE_INTERVAL, Prober};
use super::query::peers;
use crate::state::Agent;

/// The query for the members that the responder marks as suspect or dead. The response is a list of ids.
pub(super) const LOST: &str = "gossip-agent/lost";

/// The query that makes an agent probe the others. The answer has a [`Digest`] and a [`Link`] for each probed member.
pub(super) const LINKS: &str = "gossip-agent/links";

/// Maximum number of ids in a response, whose size is limited.
const MAX_LOST: usize = 4_000;

/// Number of members that one agent probes, and of other agents that it asks to probe.
const SAMPLE_SIZE: usize = 100;

/// Timeout for a run. A link whose probe has not ended by then counts as not probed.
pub(super) const RUN_TIMEOUT: Duration = Duration::from_secs(7);

/// The latency above which a successful probe counts as slow: half the probe timeout.
const SLOW: Duration = Duration::from_millis(1_500);

/// A hash of a member's id. With it a report takes half a datagram at most, and so passes the black hole that it
/// reports.
pub(super) type Digest = [u8; 4];

pub(super) fn digest(id: &NodeId) -> Digest {
    (SipHasher13::new().hash(&id.0) as u32).to_le_bytes()
}

/// Returns the ids of the members that this agent marks as suspect or dead.
pub(super) fn write_lost(agent: &Agent) -> Vec<u8> {
    agent.gossip.read(|node| {
        let is_lost = |status| matches!(status, Status::Suspect | Status::Dead);
        let lost = node.members().filter(|member| is_lost(member.status()));
        lost.take(MAX_LOST).flat_map(|member| member.id().0).collect()
    })
}

pub(super) fn read_lost(answer: &[u8]) -> impl Iterator<Item = NodeId> {
    answer.as_chunks().0.iter().copied().map(NodeId)
}

/// Probes the other members on request, until the node stops. Requests that arrive during a run share its report.
pub(super) async fn answer_with_links(agent: &Agent) {
    let mut questions = agent.gossip.questions(LINKS);
    while let Some(first) = questions.next().await {
        let report = write_links(&probe_sample(agent).await);
        let waiting: Vec<_> = from_fn(|| questions.next().now_or_never().flatten()).collect();
        for query in once(first).chain(waiting) {
            // The query may have timed out.
            let _ = query.answer(&report);
        }
    }
}

/// Returns the other live members that can be probed, or a sample of them. The random order keeps the probes of all
/// agents from arriving at one member together.
pub(super) fn sample(agent: &Agent) -> Vec<NodeId> {
    let mut ids = peers(agent);
    agent.gossip.read(|node| ids.retain(|id| node.member(id).is_some_and(Member::has_topics)));
    ids.shuffle(&mut rand::rng());
    ids.truncate(SAMPLE_SIZE);
    ids
}

async fn probe_sample(agent: &Agent) -> Vec<(NodeId, Link)> {
    let prober = &Prober::new(agent);
    let probe = |(id, turn)| async move {
        sleep(PROBE_INTERVAL * turn).await;
        let started = Instant::now();
        (id, prober.link(id).await, started.elapsed())
    };
    let probes: FuturesUnordered<_> = sample(agent).into_iter().zip(0..).map(probe).collect();
    conclusive(probes.take_until(sleep(RUN_TIMEOUT)).collect().await)
}

/// Omits the failed probes if most successful ones were slow. Then the host or the network is overloaded, and a timeout
/// says nothing about one link.
fn conclusive(probes: Vec<(NodeId, Link, Duration)>) -> Vec<(NodeId, Link)> {
    let working = || probes.iter().filter(|(_, link, _)| *link == Link::Working);
    let is_overloaded = 2 * working().filter(|(.., time)| *time > SLOW).count() > working().count();
    let links = probes.into_iter().map(|(id, link, _)| (id, link));
    links.filter(|(_, link)| *link == Link::Working || !is_overloaded).collect()
}

/// The states of a link, indexed by their codes in a report.
const STATES: [Link; 3] = [Link::Working, Link::SmallOnly, Link::Missing];

fn write_links(links: &[(NodeId, Link)]) -> Vec<u8> {
    links.iter().flat_map(|(id, link)| digest(id).into_iter().chain([*link as u8])).collect()
}

/// Reads a report. It skips states that a later version has added.
pub(super) fn read_links(answer: &[u8]) -> impl Iterator<Item = (Digest, Link)> {
    let (entries, _) = answer.as_chunks::<{ size_of::<Digest>() + 1 }>();
    entries
        .iter()
        .filter_map(|&[digest @ .., state]| Some((digest, *STATES.get(usize::from(state))?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_proves_nothing_if_most_answers_are_slow() {
        let is_reported = |times: &[Duration]| {
            let id = NodeId::from_u128(1);
            let working = times.iter().map(|time| (id, Link::Working, *time));
            let probes = working.chain([(id, Link::Missing, RUN_TIMEOUT)]).collect();
            conclusive(probes).contains(&(id, Link::Missing))
        };
        assert!(is_reported(&[]) && is_reported(&[Duration::ZERO, 2 * SLOW]));
        assert!(!is_reported(&[Duration::ZERO, 2 * SLOW, 2 * SLOW]));
    }

    #[test]
    fn report_is_read_without_unknown_states_and_partial_entries() {
        let links = STATES.map(|link| (NodeId::from_u128(link as u128), link));
        let report = [&[0, 0, 0, 0, 9][..], &write_links(&links), &[0, 0]].concat();
        let read: Vec<_> = read_links(&report).collect();
        assert_eq!(read, links.map(|(id, link)| (digest(&id), link)));
    }
}
