//! Derives the state of each link from the reports of its two ends.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use gossip_tokio::NodeId;

use super::probe::Link;
use crate::api_types::{Links, Probing, Reach};

/// The reports that one agent has collected.
pub(super) struct Survey {
    pub(super) own: NodeId,
    /// One for each live member, in the order of the result.
    pub(super) reports: Vec<Report>,
    /// The members that this agent marks as dead.
    pub(super) dead: Vec<NodeId>,
}

/// What one member has reported.
pub(super) struct Report {
    pub(super) id: NodeId,
    pub(super) probing: Probing,
    /// Whether it answered or declined a query.
    pub(super) has_responded: bool,
    /// The members that it marks as suspect or dead.
    pub(super) lost: Vec<NodeId>,
    pub(super) probed: HashMap<NodeId, Link>,
}

impl Report {
    fn has_reached(&self, id: &NodeId) -> bool {
        self.probed.get(id).is_some_and(|link| *link != Link::Missing)
    }
}

/// The links of each member whose state is known. Each link appears at both ends.
type Graph = HashMap<NodeId, BTreeMap<NodeId, Link>>;

impl Survey {
    /// Returns the findings for each live member.
    pub(super) fn conclude(&self, name: impl Fn(&NodeId) -> String) -> Vec<Reach> {
        let live: HashSet<NodeId> = self.reports.iter().map(|report| report.id).collect();
        let cut_off = self.cut_off();
        let graph = self.graph(&live, &cut_off);
        let [mut missing, mut small_only] =
            [Link::Missing, Link::SmallOnly].map(|fault| self.attribute(&graph, fault));
        let names = |ids: Option<BTreeSet<NodeId>>| {
            let mut names: Vec<_> = ids.iter().flatten().map(&name).collect();
            names.sort();
            names
        };
        let reach = |report: &Report| {
            let unreachable = (report.probed.keys().chain(&report.lost)).filter(|id| {
                !report.has_reached(id) && (live.contains(id) || cut_off.contains(id))
            });
            let known = || graph.get(&report.id).into_iter().flatten();
            Reach {
                member: report.id.to_string(),
                name: name(&report.id),
                answered: self.has_answered(report),
                unreachable: names(Some(unreachable.copied().collect())),
                probing: report.probing,
                links: Links {
                    working: known().filter(|(_, link)| **link == Link::Working).count(),
                    unprobed: live.len() - 1 - known().filter(|(id, _)| live.contains(id)).count(),
                    missing: names(missing.remove(&report.id)),
                    small_only: names(small_only.remove(&report.id)),
                },
            }
        };
        self.reports.iter().map(reach).collect()
    }

    /// Returns whether a member responded to a query or to a probe of this agent.
    fn has_answered(&self, report: &Report) -> bool {
        report.has_responded
            || self.reports.iter().any(|it| it.id == self.own && it.has_reached(&report.id))
    }

    /// Returns the dead members that may only be cut off from this agent: those that another agent has reached, or all
    /// if no other member answers.
    fn cut_off(&self) -> HashSet<NodeId> {
        let mut others = self.reports.iter().filter(|report| report.id != self.own);
        let is_alone = !others.any(|it| self.has_answered(it) || it.probing == Probing::NoTopics);
        let is_reached = |id: &NodeId| self.reports.iter().any(|report| report.has_reached(id));
        self.dead.iter().copied().filter(|id| is_alone || is_reached(id)).collect()
    }

    /// Returns the links that were probed, each in the worse state that its ends report. A suspicion says nothing about
    /// one link, because it spreads by gossip.
    fn graph(&self, live: &HashSet<NodeId>, cut_off: &HashSet<NodeId>) -> Graph {
        let probed = self.reports.iter().flat_map(|report| {
            let links = report.probed.iter().filter(|(to, _)| live.contains(to));
            links.map(|(to, link)| (report.id, *to, *link))
        });
        let cut = cut_off.iter().map(|id| (self.own, *id, Link::Missing));
        let mut graph = Graph::new();
        for (from, to, link) in probed.chain(cut).filter(|(from, to, _)| from != to) {
            for (one, other) in [(from, to), (to, from)] {
                let known = graph.entry(one).or_default().entry(other).or_insert(link);
                *known = link.max(*known);
            }
        }
        graph
    }

    /// Assigns each link with a fault to one of its ends, as a greedy vertex cover. One firewalled member then has all
    /// of its links, and so has one side of a partition.
    fn attribute(&self, graph: &Graph, fault: Link) -> HashMap<NodeId, BTreeSet<NodeId>> {
        let faults = |report: &Report| {
            let links = graph.get(&report.id)?.iter().filter(|(_, link)| **link == fault);
            Some((report.id, links.map(|(id, _)| *id).collect()))
        };
        // Reversed, because `max_by_key` returns the last of equals.
        let mut open: Vec<(NodeId, BTreeSet<NodeId>)> =
            self.reports.iter().rev().filter_map(faults).collect();
        let mut assigned = HashMap::new();
        loop {
            open.retain(|(_, others)| !others.is_empty());
            let worst = (0..open.len()).max_by_key(|index| open[*index].1.len());
            let Some((id, others)) = worst.map(|index| open.remove(index)) else { return assigned };
            for (_, others) in &mut open {
                others.remove(&id);
            }
            assigned.insert(id, others);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u8) -> NodeId {
        NodeId([number; 16])
    }

    /// Returns a survey by member 0, in which each member probes each other one.
    fn survey(members: u8, link: impl Fn(u8, u8) -> Link) -> Survey {
        let report = |from| Report {
            id: id(from),
            probing: Probing::Done,
            has_responded: true,
            lost: Vec::new(),
            probed: (0..members).map(|to| (id(to), link(from, to))).collect(),
        };
        Survey { own: id(0), reports: (0..members).map(report).collect(), dead: Vec::new() }
    }

    fn missing_if(is_missing: bool) -> Link {
        if is_missing { Link::Missing } else { Link::Working }
    }

    fn conclude(survey: &Survey) -> Vec<Reach> {
        survey.conclude(|id| id.0[0].to_string())
    }

    /// Returns the members that have missing links, each with their number.
    fn missing(survey: &Survey) -> Vec<(usize, usize)> {
        let counts = conclude(survey).into_iter().map(|reach| reach.links.missing.len());
        counts.enumerate().filter(|(_, count)| *count > 0).collect()
    }

    #[test]
    fn faults_are_attributed_to_few_members() {
        assert_eq!(missing(&survey(100, |_, to| missing_if(to == 42))), [(42, 99)]);
        let partition = survey(6, |from, to| missing_if(from % 2 != to % 2));
        assert_eq!(missing(&partition), [(0, 3), (2, 3), (4, 3)]);
    }

    #[test]
    fn dead_member_counts_only_if_a_probe_reached_it() {
        let mut survey = survey(4, |from, to| missing_if(to == 3 || (from, to) == (0, 2)));
        survey.reports.truncate(2);
        survey.dead = vec![id(2), id(3)];
        assert_eq!(missing(&survey), [(0, 1)]);
        let unreachable: Vec<_> = conclude(&survey).into_iter().map(|it| it.unreachable).collect();
        assert_eq!(unreachable, [vec!["2"], vec![]]);
    }

    #[test]
    fn suspicion_does_not_count_as_a_probe() {
        let mut survey = survey(3, |_, _| Link::Working);
        survey.reports.iter_mut().for_each(|report| report.lost = vec![id(2)]);
        survey.reports[1..].iter_mut().for_each(|report| report.probed.clear());
        let reaches = conclude(&survey);
        assert!(reaches[0].unreachable.is_empty());
        assert_eq!(reaches[1].unreachable, ["2"]);
        assert_eq!(reaches[1].links, Links { working: 1, unprobed: 1, ..Links::default() });
    }
}
