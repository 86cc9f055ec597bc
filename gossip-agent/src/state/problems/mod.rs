//! The agent's current problems. Every view shows this one list, and derives no health status of its own.
//!
//! The list is computed from the present state on each request, so a problem disappears with its cause, and an idle
//! agent does no work for it.

mod kind;
pub(crate) mod observed;

use std::collections::BTreeMap;

use gossip_tokio::error::NotReadyCause;
use gossip_tokio::{JoinError, Node, Status, Warning};

use self::kind::Kind;
use super::Agent;
use super::leases::voters::Voters;
use crate::api_types::{Clock, HealthCheck, Problem};

/// Number of causes that a problem names. All members of a large cluster may have the same one.
const MAX_CAUSES: usize = 3;

/// Returns one problem per code.
pub(crate) fn current(agent: &Agent) -> Vec<Problem> {
    let mut causes = Causes::default();
    for warning in agent.gossip.current_warnings() {
        causes.add(kind_of(&warning), warning);
    }
    causes.check_network(agent);
    causes.check_leases(agent);
    causes.check_services(agent);
    causes.0.into_iter().map(describe).collect()
}

fn describe((kind, mut causes): (Kind, Vec<String>)) -> Problem {
    let count = causes.len();
    if count > MAX_CAUSES {
        causes.truncate(MAX_CAUSES);
        causes.push(format!("and {} more", count - MAX_CAUSES));
    }
    let (code, action) = kind.describe();
    Problem { code: code.into(), cause: causes.join("; "), action: action.into() }
}

fn kind_of(warning: &Warning) -> Kind {
    match warning {
        Warning::NoSeed { seeds } if seeds.iter().any(|seed| seed.1 == JoinError::OtherCluster) => {
            Kind::WrongCluster
        }
        Warning::NoSeed { .. } | Warning::Unresolved { .. } => Kind::SeedFailed,
        Warning::NotDialed { .. } => Kind::UnreachableAddress,
        Warning::ConnectionRefused { .. } => Kind::ConnectionRejected,
        Warning::TooManyOpenFiles => Kind::OutOfFiles,
        Warning::FileNotWritten { .. } => Kind::FileUnwritable,
        Warning::Dropped(_) | Warning::MessagesUnsent { .. } => Kind::DataDropped,
        // The rest are packets of another cluster or version, or with an unknown encryption key.
        _ => Kind::PacketsRejected,
    }
}

/// The causes that were found for each kind of problem.
#[derive(Default)]
struct Causes(BTreeMap<Kind, Vec<String>>);

impl Causes {
    fn add(&mut self, kind: Kind, cause: impl ToString) {
        self.0.entry(kind).or_default().push(cause.to_string());
    }

    fn add_any(&mut self, kind: Kind, cause: Option<String>) {
        if let Some(cause) = cause {
            self.add(kind, cause);
        }
    }

    fn check_network(&mut self, agent: &Agent) {
        let gossip = &agent.gossip;
        self.add_any(Kind::NotReady, agent.why_not_ready());
        match gossip.why_not_ready() {
            Some(NotReadyCause::UdpBlocked(seed)) => {
                self.add(
                    Kind::UdpBlocked,
                    format!("the seed {seed} responds over TCP, but not to datagrams"),
                );
            }
            Some(NotReadyCause::SharedAddress(address)) => {
                self.add(
                    Kind::UnreachableAddress,
                    format!("another member also advertises {address}"),
                );
            }
            _ => {}
        }
        // A name must not be looked up under the node's lock.
        if let Some(id) = gossip.read(Node::blocked_member) {
            self.add(
                Kind::UdpBlocked,
                format!("{} responds over TCP, but not to datagrams", agent.name(&id)),
            );
        }
        for Clock { name, ahead_s } in agent.clocks() {
            let side = if ahead_s < 0.0 { "behind" } else { "ahead" };
            self.add(
                Kind::ClockSkew,
                format!("the clock of {name} is {:.0} s {side}", ahead_s.abs()),
            );
        }
        gossip.read(|node| self.check_detector(node));
    }

    fn check_detector(&mut self, node: &Node) {
        if node.is_unreachable() {
            let address = node.local().address();
            self.add(
                Kind::UnreachableAddress,
                format!("other members cannot reach {address}, so they mark this agent as dead"),
            );
        }
        // A node with one peer marks it as dead instead of becoming isolated.
        let has_lost_last_peer =
            node.live_peer_count() == 0 && node.members().any(|it| it.status() == Status::Dead);
        if node.is_isolated() || has_lost_last_peer {
            self.add(Kind::Isolated, "this agent is isolated: no other member responds");
        }
        if let score @ 1.. = node.health() {
            self.add(
                Kind::Degraded,
                format!("this agent is slow or is losing packets (local health score {score})"),
            );
        }
        if let level @ 1.. = node.backoff_level() {
            let cause = format!(
                "this agent is at backoff level {level}: timeouts are {} times as long, so crashes are detected later",
                1 << level
            );
            self.add(Kind::Congested, cause);
        }
    }

    fn check_leases(&mut self, agent: &Agent) {
        let voters = Voters::of(agent);
        self.add_any(Kind::SeatConflict, voters.conflict());
        // A cluster that uses no leases needs no voter.
        if voters.seats().is_some() || agent.gossip.lease_status().missing_voters.is_some() {
            self.add_any(Kind::NoQuorum, voters.shortfall());
        }
    }

    fn check_services(&mut self, agent: &Agent) {
        let observed = agent.observed().clone();
        let period = agent.gossip.read(|node| node.config().join.timeout) * 3;
        self.add_any(Kind::DataDropped, observed.recent_drop(period));
        if agent.gossip.read(|node| node.keys().is_refusing()) {
            self.add(Kind::KeysRefused, observed.key_refusal);
        }
        self.add_any(Kind::FileUnwritable, observed.unsaved_tags);
        self.add_any(Kind::CertificateExpiring, observed.certificate_warning);
        self.add_any(Kind::TlsFilesInvalid, observed.tls_failure);
        for HealthCheck { tag, reason, .. } in agent.own_tags().checks() {
            let describe = |reason| format!("the health check of `{tag}` fails: {reason}");
            self.add_any(Kind::CheckFailing, reason.map(describe));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn manual_explains_exactly_the_codes() {
        let source = include_str!("kind.rs").split('"').skip(1).step_by(4);
        let manual = include_str!("../../../../docs/agent/troubleshooting.md");
        let (_, table) = manual.split_once("| Code | Meaning |").unwrap();
        let (table, _) = table.split_once("\n\n").unwrap();
        let cells = table.lines().filter_map(|row| row.split('|').nth(1));
        let documented = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
        assert_eq!(BTreeSet::from_iter(documented), BTreeSet::from_iter(source));
    }

    #[test]
    fn problem_names_at_most_three_causes() {
        let cause =
            |count| describe((Kind::ClockSkew, (1..=count).map(|n: u8| n.to_string()).collect()));
        assert_eq!(cause(3).cause, "1; 2; 3");
        assert_eq!(cause(200).cause, "1; 2; 3; and 197 more");
    }
}
