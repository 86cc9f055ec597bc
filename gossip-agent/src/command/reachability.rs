//! `gossip reachability`: the faulty links, the members that did not probe, and a summary.

use std::collections::BTreeMap;

use super::output::{print_json_list, print_line};
use crate::api_types::{Info, Links, Probing, Reach};
use crate::cli::Reachability;
use crate::client::{CliError, CliResult, Client};
use crate::util::prose::{agree, list};
use crate::util::text::sanitize;

/// Maximum number of names to list in full. A longer list is abbreviated.
const MAX_NAMES: usize = 8;

/// Prints which members cannot reach others, and fails if there are any.
pub(super) async fn run(Reachability { stale, common }: &Reachability) -> CliResult {
    let reaches: Vec<Reach> = Client::gated(common, *stale)?.get("/v1/reachability").await?;
    let totals = Totals::new(&reaches);
    if common.json {
        print_json_list("members", &reaches)?;
    } else {
        let info: Info = Client::new(common)?.get("/v1/info").await?;
        let dead = info.members.get("dead").copied().unwrap_or(0);
        let mut lines = findings(&reaches);
        lines.push(totals.summary(dead));
        for line in &lines {
            print_line(sanitize(line))?;
        }
    }
    totals.failure().map_or(Ok(()), |text| Err(CliError::Refused(text)))
}

/// Returns one line for each finding, which names all members that have it.
fn findings(reaches: &[Reach]) -> Vec<String> {
    // The rank of a finding, and its words after one member and after several.
    let mut findings: BTreeMap<(u8, [String; 2]), Vec<String>> = BTreeMap::new();
    for reach in reaches {
        let Links { missing, small_only, .. } = &reach.links;
        let mut add = |rank, verbs: [&str; 2], rest: &str| {
            let words = verbs.map(|verb| format!("{verb} {rest}"));
            findings.entry((rank, words)).or_default().push(reach.name.clone());
        };
        if !missing.is_empty() {
            add(0, ["has", "have"], &format!("no link to {}", names(missing)));
        }
        if !small_only.is_empty() {
            let rest = format!("full-size datagrams to or from {}", names(small_only));
            add(1, ["loses", "lose"], &rest);
        }
        // Missing links explain the silence.
        let is_explained = reach.is_silent() && !missing.is_empty();
        if let Some(note) = note(reach)
            && !is_explained
        {
            add(2, ["did"; 2], note);
        }
    }
    let mut lines = Vec::new();
    for ((_, [one, many]), members) in findings {
        lines.push(format!("{} {}", names(&members), agree(members.len(), &one, &many)));
    }
    lines
}

/// Returns what a member did not do, and why.
fn note(reach: &Reach) -> Option<&'static str> {
    Some(match reach.probing {
        _ if reach.is_silent() => "not report (no answer)",
        Probing::Done => return None,
        Probing::OlderVersion => "not probe (older version)",
        Probing::NotAnAgent => "not probe (not an agent)",
        Probing::NoTopics => "not probe and cannot be probed (no topics)",
        Probing::NotSampled => "not probe (not in the random sample of 101 members)",
        Probing::NoReport => "not report in time",
    })
}

fn names(names: &[String]) -> String {
    if names.len() <= MAX_NAMES {
        return list(names);
    }
    let (shown, rest) = names.split_at(MAX_NAMES / 2);
    format!("{} and {} others", shown.join(", "), rest.len())
}

/// The numbers of members, and of links in each state.
struct Totals {
    members: usize,
    silent: usize,
    working: usize,
    unprobed: usize,
    missing: usize,
    small_only: usize,
}

impl Totals {
    fn new(reaches: &[Reach]) -> Self {
        let sum = |count: fn(&Links) -> usize| {
            reaches.iter().map(|reach| count(&reach.links)).sum::<usize>()
        };
        Self {
            members: reaches.len(),
            silent: reaches.iter().filter(|reach| reach.is_silent()).count(),
            working: sum(|links| links.working) / 2,
            unprobed: sum(|links| links.unprobed) / 2,
            missing: sum(|links| links.missing.len()),
            small_only: sum(|links| links.small_only.len()),
        }
    }

    fn summary(&self, dead: usize) -> String {
        let Self { members, working, unprobed, missing, small_only, .. } = *self;
        let all = working + unprobed + missing + small_only;
        let work = agree(working, "works", "work");
        let links = if all == 1 { "link works".into() } else { format!("links {work}") };
        let summary = if all == 0 && members <= 1 {
            "there is no other live member".into()
        } else if all == 0 {
            "no link was probed".into()
        } else if all == working {
            format!("all {members} live members reach each other")
        } else if unprobed == 0 {
            format!("{working} of {all} {links}")
        } else {
            format!("{working} of {all} {links}, {unprobed} not probed")
        };
        match dead {
            0 => summary,
            _ => format!("{summary}; {dead} {} dead", agree(dead, "member is", "members are")),
        }
    }

    /// Returns the reason why the command fails, if it does.
    fn failure(&self) -> Option<String> {
        let advice =
            "full-size datagrams: lower `datagram-budget` on all agents to fit the path MTU";
        let mut faults = Vec::new();
        let mut add = |count, one, many, rest| {
            if count > 0 {
                faults.push(format!("{count} {} {rest}", agree(count, one, many)));
            }
        };
        add(self.missing, "link is", "links are", "missing");
        add(self.small_only, "link loses", "links lose", advice);
        if self.missing == 0 {
            add(self.silent, "member", "members", "did not respond");
        }
        (!faults.is_empty()).then(|| faults.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reach(number: usize, probing: Probing, links: Links) -> Reach {
        let member = String::new();
        let name = format!("n{number}");
        Reach { member, name, answered: true, unreachable: Vec::new(), probing, links }
    }

    #[test]
    fn members_with_the_same_finding_share_a_line() {
        let other_side: Vec<_> = (50..100).map(|number| format!("n{number}")).collect();
        let cut = Links { missing: other_side, ..Links::default() };
        let reaches: Vec<_> = (0..50)
            .map(|number| reach(number, Probing::Done, cut.clone()))
            .chain((50..60).map(|number| reach(number, Probing::NotSampled, Links::default())))
            .collect();
        let expected = [
            "n0, n1, n2, n3 and 46 others have no link to n50, n51, n52, n53 and 46 others",
            "n50, n51, n52, n53 and 6 others did not probe \
             (not in the random sample of 101 members)",
        ];
        assert_eq!(findings(&reaches), expected);
    }

    #[test]
    fn totals_count_missing_links_or_else_silent_members() {
        let totals = |answered, missing: &[&str]| {
            let missing = missing.iter().map(ToString::to_string).collect();
            let reach = reach(0, Probing::NoReport, Links { missing, ..Links::default() });
            Totals::new(&vec![Reach { answered, ..reach }; 2])
        };
        let healthy = totals(true, &[]);
        assert_eq!(healthy.summary(1), "no link was probed; 1 member is dead");
        assert_eq!(healthy.failure(), None);
        assert_eq!(totals(false, &["b"]).failure().unwrap(), "2 links are missing");
        assert_eq!(totals(false, &[]).failure().unwrap(), "2 members did not respond");
    }
}
