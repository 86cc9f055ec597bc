//! The agent's current problems. Every view shows this one list, and derives no health status of its own.
//!
//! The list is computed from the present state on each request, so a problem disappears with its cause, and an idle
//! agent does no work for it.

mod codes;
pub(crate) mod observed;

use std::collections::BTreeMap;

use gossip_tokio::error::{JoinError, NotReadyCause};
use gossip_tokio::{Node, Status, Warning};

use self::codes::CODES;
use super::Agent;
use super::leases::voters::Voters;
use crate::api_types::{Clock, HealthCheck, Problem};

/// Number of causes that a problem names. All members of a large cluster may have the same one.
const MAX_CAUSES: usize = 3;

/// Returns one problem per code.
pub(crate) fn current(agent: &Agent) -> Vec<Problem> {
    let mut causes = Causes::default();
    for warning in agent.gossip.current_warnings() {
        causes.add(code_of(&warning), warning);
    }
    causes.check_network(agent);
    causes.check_leases(agent);
    causes.check_services(agent);
    let describe = |(code, action): (&str, &str)| {
        let cause = summarize(causes.0.remove(code)?);
        Some(Problem { code: code.into(), cause, action: action.into() })
    };
    CODES.into_iter().filter_map(describe).collect()
}

fn summarize(mut causes: Vec<String>) -> String {
    let count = causes.len();
    if count > MAX_CAUSES {
        causes.truncate(MAX_CAUSES);
        causes.push(format!("and {} more", count - MAX_CAUSES));
    }
    causes.join("; ")
}

fn code_of(warning: &Warning) -> &'static str {
    match warning {
        Warning::NoSeed { seeds } if seeds.iter().any(|seed| seed.1 == JoinError::OtherCluster) => {
            "wrong-cluster"
        }
        Warning::NoSeed { .. } | Warning::Unresolved { .. } => "seed-failed",
        Warning::DiscoveryFailed { .. } => "discovery-failed",
        Warning::NotDialed { .. } => "unreachable-address",
        Warning::ConnectionRefused { .. } => "connection-rejected",
        Warning::OutdatedMember { .. } => "outdated-member",
        Warning::TooManyOpenFiles => "out-of-files",
        Warning::FileNotWritten { .. } => "file-unwritable",
        Warning::Dropped(_) | Warning::MessagesUnsent { .. } => "data-dropped",
        // The rest are packets of another cluster or version, or with an unknown encryption key.
        _ => "packets-rejected",
    }
}

/// The causes that were found for each code.
#[derive(Default)]
struct Causes(BTreeMap<&'static str, Vec<String>>);

impl Causes {
    fn add(&mut self, code: &'static str, cause: impl ToString) {
        self.0.entry(code).or_default().push(cause.to_string());
    }

    fn add_any(&mut self, code: &'static str, cause: Option<String>) {
        if let Some(cause) = cause {
            self.add(code, cause);
        }
    }

    fn check_network(&mut self, agent: &Agent) {
        let gossip = &agent.gossip;
        self.add_any("not-ready", agent.why_not_ready());
        match gossip.why_not_ready() {
            Some(NotReadyCause::UdpBlocked(seed)) => {
                self.add(
                    "udp-blocked",
                    format!("the seed {seed} responds over TCP, but not to datagrams"),
                );
            }
            Some(NotReadyCause::SharedAddress(address)) => {
                self.add(
                    "unreachable-address",
                    format!("another member also advertises {address}"),
                );
            }
            _ => {}
        }
        // A name must not be looked up under the node's lock.
        if let Some(id) = gossip.read(Node::blocked_member) {
            self.add(
                "udp-blocked",
                format!("{} responds over TCP, but not to datagrams", agent.name(&id)),
            );
        }
        for Clock { name, ahead_s } in agent.clocks() {
            let side = if ahead_s < 0.0 { "behind" } else { "ahead" };
            self.add("clock-skew", format!("the clock of {name} is {:.0} s {side}", ahead_s.abs()));
        }
        gossip.read(|node| self.check_detector(node));
    }

    fn check_detector(&mut self, node: &Node) {
        if node.is_unreachable() {
            let address = node.local().address();
            self.add(
                "unreachable-address",
                format!("other members cannot reach {address}, so they mark this agent as dead"),
            );
        }
        // A node with one peer marks it as dead instead of becoming isolated.
        let has_lost_last_peer =
            node.live_peer_count() == 0 && node.members().any(|it| it.status() == Status::Dead);
        if node.is_isolated() || has_lost_last_peer {
            self.add("isolated", "this agent is isolated: no other member responds");
        }
        if let score @ 1.. = node.health() {
            self.add(
                "degraded",
                format!("this agent is slow or is losing packets (local health score {score})"),
            );
        }
        if let level @ 1.. = node.backoff_level() {
            let cause = format!(
                "this agent is at backoff level {level}: timeouts are {} times as long, so crashes are detected later",
                1 << level
            );
            self.add("congested", cause);
        }
    }

    fn check_leases(&mut self, agent: &Agent) {
        let voters = Voters::of(agent);
        self.add_any("seat-conflict", voters.conflict());
        // A cluster that uses no leases needs no voter.
        if voters.seats().is_some() || agent.gossip.lease_status().missing_voters.is_some() {
            self.add_any("no-quorum", voters.shortfall());
        }
    }

    fn check_services(&mut self, agent: &Agent) {
        let observed = agent.observed().clone();
        // The node lists its own drops for as long.
        let period = agent.gossip.read(|node| node.config().join.timeout) * 3;
        if let Some((cause, at)) = observed.last_drop
            && at.elapsed() < period
        {
            self.add("data-dropped", cause);
        }
        if agent.gossip.read(|node| node.keys().is_refusing()) {
            let cause = observed.key_refusal.as_deref();
            self.add(
                "keys-refused",
                cause.unwrap_or("this agent refuses some of the cluster's keys"),
            );
        }
        if let Some(setting) = agent.gossip.read(|node| node.keys().restore_limit()) {
            self.add(
                "keys-refused",
                format!("some saved keys exceed `{setting}`: raise the limit or delete `keys.overflow*`, and restart"),
            );
        }
        self.add_any("file-unwritable", observed.unsaved_tags);
        self.add_any("file-unwritable", observed.unsaved_keyring);
        self.add_any("certificate-expiring", observed.certificate_warning);
        self.add_any("tls-files-invalid", observed.tls_failure);
        let tags = agent.own_tags();
        for HealthCheck { tag, reason, .. } in tags.checks() {
            // The service of a drained member is expected to be down.
            if let Some(reason) = reason
                && tags.all.get(&tag).is_some()
            {
                self.add("check-failing", format!("the health check of `{tag}` fails: {reason}"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn manual_explains_exactly_the_codes() {
        let manual = include_str!("../../../../docs/agent/troubleshooting.md");
        let (_, table) = manual.split_once("| Code | Meaning |").unwrap();
        let (table, _) = table.split_once("\n\n").unwrap();
        let cells = table.lines().filter_map(|row| row.split('|').nth(1));
        let documented = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
        assert_eq!(BTreeSet::from_iter(documented), BTreeSet::from(CODES.map(|(code, _)| code)));
    }

    #[test]
    fn checks_use_exactly_the_codes() {
        let (checks, _) = include_str!("mod.rs").split_once("#[cfg(test)]").unwrap();
        let mut literals = BTreeSet::from_iter(checks.split('"').skip(1).step_by(2));
        literals.retain(|text| !text.contains(' ') && !["ahead", "behind"].contains(text));
        assert_eq!(literals, BTreeSet::from(CODES.map(|(code, _)| code)));
    }

    #[test]
    fn problem_names_at_most_three_causes() {
        let cause = |count| summarize((1..=count).map(|n: u8| n.to_string()).collect());
        assert_eq!(cause(3), "1; 2; 3");
        assert_eq!(cause(200), "1; 2; 3; and 197 more");
    }
}
