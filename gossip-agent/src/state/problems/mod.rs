//! The agent's current problems. Every view shows this one list, and derives no health status of its own.
//!
//! The list is computed from the present state on each request, so a problem disappears with its cause, and an idle
//! agent does no work for it.

mod kinds;
pub(crate) mod observed;

use gossip_tokio::error::NotReadyCause;
use gossip_tokio::{JoinError, Status, Warning};
use indexmap::IndexMap;

use self::kinds::*;
use super::Agent;
use super::leases::voters::Voters;
use crate::api_types::Problem;

/// Number of causes that a problem names. All members of a large cluster may have the same one.
const MAX_CAUSES: usize = 3;

/// Returns one problem per code. Those that can explain others come first.
pub(crate) fn current(agent: &Agent) -> Vec<Problem> {
    let mut found = Found::default();
    found.check_warnings(agent);
    found.check_network(agent);
    found.check_leases(agent);
    found.check_services(agent);
    found.add(NOT_READY, agent.why_not_ready());
    found.0.into_iter().map(|(kind, causes)| describe(kind, causes)).collect()
}

fn describe(kind: Kind, mut causes: Vec<String>) -> Problem {
    let count = causes.len();
    if count > MAX_CAUSES {
        causes.truncate(MAX_CAUSES);
        causes.push(format!("and {} more", count - MAX_CAUSES));
    }
    Problem { code: kind.code.into(), cause: causes.join("; "), action: kind.action.into() }
}

/// The causes that were found for each kind of problem.
#[derive(Default)]
struct Found(IndexMap<Kind, Vec<String>>);

impl Found {
    fn add(&mut self, kind: Kind, cause: Option<String>) {
        if let Some(cause) = cause {
            self.0.entry(kind).or_default().push(cause);
        }
    }

    fn check_warnings(&mut self, agent: &Agent) {
        for warning in agent.gossip.current_warnings() {
            let kind = match &warning {
                Warning::NoSeed { seeds } => {
                    let is_foreign = seeds.iter().any(|seed| seed.1 == JoinError::OtherCluster);
                    if is_foreign { WRONG_CLUSTER } else { SEED_FAILED }
                }
                Warning::Unresolved { .. } => SEED_FAILED,
                Warning::NotDialed { .. } => UNREACHABLE_ADDRESS,
                Warning::ConnectionRefused { .. } => CONNECTION_REJECTED,
                Warning::TooManyOpenFiles => OUT_OF_FILES,
                Warning::FileNotWritten { .. } => FILE_UNWRITABLE,
                Warning::Dropped(_) | Warning::MessagesUnsent { .. } => DATA_DROPPED,
                // The rest are packets of another cluster or version, or with an unknown encryption key.
                _ => PACKETS_REJECTED,
            };
            self.add(kind, Some(warning.to_string()));
        }
    }

    fn check_network(&mut self, agent: &Agent) {
        let gossip = &agent.gossip;
        let udp_blocked = |peer| format!("{peer} responds over TCP, but not to datagrams");
        match gossip.why_not_ready() {
            Some(NotReadyCause::UdpBlocked(seed)) => {
                self.add(UDP_BLOCKED, Some(udp_blocked(format!("the seed {seed}"))));
            }
            Some(NotReadyCause::SharedAddress(address)) => {
                let cause = format!("another member also advertises {address}");
                self.add(UNREACHABLE_ADDRESS, Some(cause));
            }
            _ => {}
        }
        let blocked = gossip.read(|node| node.blocked_member());
        self.add(UDP_BLOCKED, blocked.map(|id| udp_blocked(agent.name(&id))));

        let address = *gossip.local().address();
        let cause =
            format!("other members cannot reach {address}, so they mark this agent as dead");
        self.add(UNREACHABLE_ADDRESS, gossip.read(|node| node.is_unreachable()).then_some(cause));

        let is_isolated = gossip.read(|node| {
            // A node with one peer marks it as dead instead of becoming isolated.
            let has_lost_peer = || node.members().any(|member| member.status() == Status::Dead);
            node.is_isolated() || (node.live_peer_count() == 0 && has_lost_peer())
        });
        let cause = "this agent is isolated: no other member responds";
        self.add(ISOLATED, is_isolated.then(|| cause.into()));

        let score = gossip.read(|node| node.health());
        let cause = format!("this agent is slow or is losing packets (local health score {score})");
        self.add(DEGRADED, (score > 0).then_some(cause));

        let level = gossip.read(|node| node.backoff_level());
        let cause = format!(
            "this agent is at backoff level {level}: timeouts are {} times as long, so crashes are detected later",
            1 << level
        );
        self.add(CONGESTED, (level > 0).then_some(cause));

        for clock in agent.clocks() {
            let side = if clock.ahead_s < 0.0 { "behind" } else { "ahead" };
            let cause =
                format!("the clock of {} is {:.0} s {side}", clock.name, clock.ahead_s.abs());
            self.add(CLOCK_SKEW, Some(cause));
        }
    }

    fn check_leases(&mut self, agent: &Agent) {
        let voters = Voters::of(agent);
        self.add(SEAT_CONFLICT, voters.conflict());
        // A cluster that uses no leases needs no voter.
        if !voters.is_empty() || agent.gossip.lease_status().missing_voters.is_some() {
            self.add(NO_QUORUM, voters.shortfall());
        }
    }

    fn check_services(&mut self, agent: &Agent) {
        let observed = agent.observed().clone();
        let is_refusing = agent.gossip.read(|node| node.keys().is_refusing());
        self.add(KEYS_REFUSED, is_refusing.then(|| observed.key_refusal.clone()));
        let period = agent.gossip.read(|node| node.config().join.timeout) * 3;
        self.add(DATA_DROPPED, observed.recent_drop(period));
        self.add(FILE_UNWRITABLE, observed.unsaved_tags);
        self.add(CERTIFICATE_EXPIRING, observed.certificate_warning);
        self.add(TLS_FILES_INVALID, observed.tls_failure);
        let checks = agent.own_tags().checks();
        for check in checks {
            let describe = |reason| format!("the health check of `{}` fails: {reason}", check.tag);
            self.add(CHECK_FAILING, check.reason.map(describe));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_names_at_most_three_causes() {
        let cause = |count| describe(CLOCK_SKEW, (1..=count).map(|n: u8| n.to_string()).collect());
        assert_eq!(cause(3).cause, "1; 2; 3");
        assert_eq!(cause(200).cause, "1; 2; 3; and 197 more");
    }
}
