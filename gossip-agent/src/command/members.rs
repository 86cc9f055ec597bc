//! Commands that list members.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::input::tag_filters;
use super::output::{
    Table, age, duplicate_names, millis, name, print_json, print_json_list, print_line, status,
    tags,
};
use crate::api_types::{Event, Info, LIVE_STATUSES, MIN_ID_PREFIX, Member, RoundTrip, STATUSES};
use crate::cli::{Members, RoundTrips};
use crate::client::{CliError, CliResult, Client};
use crate::util::text::{print_stderr, sanitize};

/// The codes of the problems that keep the member list from being current.
const STALE_LIST: [&str; 3] = ["not-ready", "isolated", "congested"];

/// The JSON of `gossip members`.
#[derive(Serialize)]
struct MemberList<'a> {
    members: &'a [Member],
    ready: bool,
    isolated: bool,
    backoff_level: u8,
}

/// Prints the members, and again after each change if wanted.
pub(super) async fn list(options: Members) -> CliResult {
    let filter = Filter::new(&options)?;
    let client = Client::new(&options.common)?;
    // Subscribe before fetching the list, so that no change is missed.
    let mut events =
        if options.watch { Some(client.get_stream("/v1/events").await?) } else { None };
    let mut shown = None;
    loop {
        let info: Info = client.get("/v1/info").await?;
        let mut members = client.members(&info).await?;
        let duplicate_names = duplicate_names(&members);
        members.retain(|member| filter.matches(member));
        let outline = Some((members.iter().map(outline).collect::<Vec<_>>(), info.isolated));
        if outline != shown {
            let terminal = console::Term::stdout();
            if options.watch && !options.common.json && terminal.is_term() {
                terminal.clear_screen()?;
            }
            if options.common.json {
                let Info { ready, isolated, backoff_level, .. } = info;
                print_json(&MemberList { members: &members, ready, isolated, backoff_level })?;
            } else {
                print(&members, &duplicate_names)?;
                notes(&info).into_iter().for_each(print_stderr);
            }
        }
        shown = outline;
        let Some(events) = &mut events else { return Ok(()) };
        events.next::<Event>().await?;
    }
}

/// Returns the reasons why the list may be out of date.
fn notes(info: &Info) -> Vec<String> {
    let problems = info.problems.iter().filter(|it| STALE_LIST.contains(&&*it.code));
    problems.map(|it| sanitize(&format!("note: {}; {}", it.cause, it.action))).collect()
}

/// Returns the fields of a member whose changes `--watch` reprints.
fn outline(member: &Member) -> ([String; 3], BTreeMap<String, String>) {
    ([&member.id, &member.status, &member.address].map(Clone::clone), member.tags.clone())
}

pub(super) fn print(members: &[Member], duplicate_names: &BTreeSet<String>) -> CliResult {
    if members.is_empty() {
        return print_line("no members match");
    }
    let mut table = Table::new(["NAME", "STATUS", "SINCE", "RTT", "ADDRESS", "TAGS"]);
    for member in members {
        table.row([
            name(member, duplicate_names) + if member.is_self { " *" } else { "" },
            status(&member.status),
            age(member.since_s),
            member.rtt_ms.map(millis).unwrap_or_default(),
            sanitize(&member.address),
            tags(&member.tags),
        ]);
    }
    table.print()
}

/// Keeps the members with this name or, if there are none, those with this id prefix.
pub(super) fn retain_named<T>(
    members: &mut Vec<T>,
    text: &str,
    name_and_id: impl Fn(&T) -> [&str; 2],
) {
    let is_name = members.iter().any(|member| name_and_id(member)[0] == text);
    let digits = text.to_ascii_lowercase();
    members.retain(|member| match name_and_id(member) {
        [name, _] if is_name => name == text,
        [_, id] => text.len() >= MIN_ID_PREFIX && id.starts_with(&digits),
    });
}

/// The members that a list shows.
struct Filter {
    statuses: Vec<String>,
    tags: BTreeMap<String, Option<String>>,
    name: String,
}

impl Filter {
    fn new(options: &Members) -> CliResult<Self> {
        let statuses: Vec<_> = options.status.iter().flat_map(|word| statuses_of(word)).collect();
        if let Some(unknown) = statuses.iter().find(|status| !STATUSES.contains(status)) {
            let known = STATUSES.join(", ");
            return Err(CliError::Usage(format!(
                "unknown status `{unknown}`: expected one of {known}, live"
            )));
        }
        let name = options.name.clone().unwrap_or_default();
        let statuses = statuses.into_iter().map(Into::into).collect();
        Ok(Self { statuses, tags: tag_filters(&options.tags)?, name })
    }

    fn matches(&self, member: &Member) -> bool {
        let has_tag = |(key, wanted): (&String, &Option<String>)| {
            member.tags.get(key).is_some_and(|value| wanted.as_ref().is_none_or(|it| it == value))
        };
        (self.statuses.is_empty() || self.statuses.contains(&member.status))
            && self.tags.iter().all(has_tag)
            && member.name.contains(&self.name)
    }
}

/// Expands a status filter, including Serf's names `alive` and `failed`.
fn statuses_of(word: &str) -> Vec<&str> {
    match word {
        "live" => LIVE_STATUSES.into(),
        "alive" => vec!["up"],
        "failed" => vec!["dead"],
        status => vec![status],
    }
}

/// Probes all live members and prints their RTTs, lowest first and unresponsive members last.
pub(super) async fn round_trips(options: &RoundTrips) -> CliResult {
    let RoundTrips { member, common, .. } = options;
    let mut trips: Vec<RoundTrip> = Client::gated(common, options.stale)?.get("/v1/rtt").await?;
    if let Some(member) = member {
        retain_named(&mut trips, member, |trip| [&trip.name, &trip.member]);
        if trips.is_empty() {
            let text = format!("no other live member is named {member}: see `gossip members`");
            return Err(CliError::Refused(text));
        }
    }
    let order = |trip: &RoundTrip| trip.rtt_ms.unwrap_or(f64::INFINITY);
    trips.sort_by(|a, b| order(a).total_cmp(&order(b)));
    if common.json {
        return print_json_list("members", &trips);
    }
    if trips.is_empty() {
        return print_line("there is no other live member");
    }
    let mut table = Table::new(["NAME", "RTT"]);
    for trip in &trips {
        let reason = if trip.no_topics { "(cannot be probed: no topics)" } else { "(no answer)" };
        let rtt = trip.rtt_ms.map_or(reason.to_owned(), millis);
        table.row([sanitize(&trip.name), rtt]);
    }
    table.print()
}
