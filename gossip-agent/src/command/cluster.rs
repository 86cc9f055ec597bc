//! Commands that show or change the agent, its cluster or one member.

use hyper::Method;

use super::input::pairs;
use super::members::retain_named;
use super::output::{
    self, Table, age, cluster_name, done, health, print_json, print_json_list, print_line, status,
};
use crate::api_types::{
    self, CheckStatus, HealthCheck, Info, Join, Joined, LIVE_STATUSES, STATUSES, TagChange, Why,
};
use crate::cli::{ClientOptions, OneMember, Seeds, Stale, Tags};
use crate::client::{Body, CliError, CliResult, Client, url_encode};
use crate::util::text::{print_stderr, sanitize};

/// Prints the agent's status.
pub(super) async fn info(common: &ClientOptions) -> CliResult {
    let info: Info = Client::new(common)?.get("/v1/info").await?;
    if common.json {
        return print_json(&info);
    }
    let count = |status| info.members.get(status).map(|count| format!("{count} {status}"));
    let counts: Vec<_> = STATUSES.into_iter().filter_map(count).collect();
    let encryption = match &info.key {
        Some(key) => format!("{}, mode {}, primary key {key}", info.encryption(), info.seal),
        None => info.encryption().to_string(),
    };
    let network = info.transport.as_ref().map(ToString::to_string).unwrap_or_default();
    let expiry = info.transport.as_ref().and_then(|it| it.certificate_expiry.as_ref());
    let ready = if info.ready { "yes" } else { "no" };
    let lines = [
        ("name", info.name.clone()),
        ("id", info.id.clone()),
        ("cluster", cluster_name(&info.cluster)),
        ("address", format!("{}, bound to {}", info.address, info.bind)),
        ("network", network),
        ("tls", expiry.map(|time| format!("certificate expiry {time}")).unwrap_or_default()),
        ("members", counts.join(", ")),
        ("state", state(&info).into()),
        ("ready", ready.into()),
        ("health", health(&info)),
        ("encryption", encryption),
        ("seat", info.seat.unwrap_or_default()),
        ("data", info.data_dir.unwrap_or_default()),
        ("epoch", info.epoch.to_string()),
        ("agent", format!("{}, pid {}, up {}", info.version, info.pid, age(info.uptime_s))),
    ];
    let checks = info.checks.iter().map(|it| ("check", check(it)));
    for (name, value) in lines.into_iter().chain(checks) {
        if !value.is_empty() {
            print_line(format_args!("{name:<10} {}", sanitize(&value)))?;
        }
    }
    for problem in &info.problems {
        print_line(format_args!("\n{}", output::problem(problem)))?;
    }
    Ok(())
}

/// Describes a health check.
fn check(check: &HealthCheck) -> String {
    let tag = &check.tag;
    let age = age(check.since_s);
    let reason = check.reason.as_deref().unwrap_or_default();
    match check.status {
        CheckStatus::Pending => format!("{tag} has no result yet"),
        CheckStatus::Passing => format!("{tag} has been passing for {age}"),
        CheckStatus::Failing => format!("{tag} has been failing for {age}: {reason}"),
    }
}

/// Describes whether the agent has peers, and whether it has converged with them.
fn state(info: &Info) -> &'static str {
    let live: usize = LIVE_STATUSES.iter().filter_map(|status| info.members.get(*status)).sum();
    if info.isolated {
        "isolated: no other member responds"
    } else if live == 1 {
        "alone: there is no other live member"
    } else if info.settled {
        "converged"
    } else {
        "converging"
    }
}

/// Prints why a member is suspect or dead.
pub(super) async fn why(options: &OneMember) -> CliResult {
    let client = Client::gated(&options.common, Stale { stale: false })?;
    let path = format!("/v1/members/{}/why", url_encode(&options.member));
    let why: Why = match client.get(&path).await {
        Err(CliError::Refused(text)) => return print_unsuspected(&client, options, text).await,
        why => why?,
    };
    if options.common.json {
        return print_json(&why);
    }
    print_line(format_args!("{} is {}", sanitize(&why.member.name), status(&why.member.status)))?;
    print_line(sanitize(&why.text))
}

/// Prints that no member suspects a member, which counts as success. Returns the error unless that member is up.
async fn print_unsuspected(client: &Client, options: &OneMember, text: String) -> CliResult {
    let mut members = client.members(&client.get("/v1/info").await?).await?;
    retain_named(&mut members, &options.member, |member| [&member.name, &member.id]);
    match &members[..] {
        [member] if member.status != "up" => Err(CliError::Refused(text)),
        [member] if options.common.json => {
            let member = member.clone();
            print_json(&Why { member, text, ..Why::default() })
        }
        [_] => {
            print_line(sanitize(&text))?;
            note_isolation(client, &options.common, "its view may be out of date").await
        }
        _ => Err(CliError::Refused(text)),
    }
}

/// Joins through seeds. Fails if none of them responds.
pub(super) async fn join(seeds: Seeds) -> CliResult {
    let client = Client::new(&seeds.common)?;
    if !seeds.common.json {
        let asked = sanitize(&seeds.seeds.join(", "));
        print_stderr(format_args!(
            "contacting {asked}; an unreachable seed takes several seconds to time out"
        ));
    }
    let body = Body::json(&Join { seeds: seeds.seeds });
    let outcomes: Vec<Joined> = client.request_json(Method::POST, "/v1/join", body).await?;
    if seeds.common.json {
        print_json_list("seeds", &outcomes)?;
    } else {
        let mut table = Table::new(["SEED", "RESULT"]);
        for Joined { seed, id, error } in &outcomes {
            let joined = id.as_ref().map(|id| format!("joined through node {id}"));
            let outcome = joined.or_else(|| error.clone()).unwrap_or_default();
            table.row([sanitize(seed), sanitize(&outcome)]);
        }
        table.print()?;
    }
    if outcomes.iter().any(|outcome| outcome.id.is_some()) {
        return Ok(());
    }
    Err(CliError::Refused("cannot join through any seed: see each seed's result".into()))
}

/// Makes all members forget a dead one, or an isolated agent forget any peer.
pub(super) async fn forget(options: &OneMember) -> CliResult {
    let path = format!("/v1/members/{}", url_encode(&options.member));
    let client = Client::new(&options.common)?;
    client.request(Method::DELETE, &path, Body::None).await?;
    done(&options.common, &format!("removed {} from the cluster", sanitize(&options.member)))?;
    note_isolation(&client, &options.common, "other members may still list it").await
}

/// Adds a note if the result of a command holds only for an isolated agent.
async fn note_isolation(client: &Client, common: &ClientOptions, consequence: &str) -> CliResult {
    if !common.json && client.get::<Info>("/v1/info").await.is_ok_and(|info| info.isolated) {
        print_line(format!("note: this agent is isolated, so {consequence}"))?;
    }
    Ok(())
}

/// Changes the tags of the agent's node, and prints all.
pub(super) async fn tags(tags: Tags) -> CliResult {
    let change = TagChange { set: pairs(&tags.set)?, remove: tags.remove };
    let client = Client::new(&tags.common)?;
    let api_types::Tags(all) =
        client.request_json(Method::PATCH, "/v1/tags", Body::json(&change)).await?;
    if tags.common.json {
        return print_json(&all);
    }
    for (key, value) in &all {
        print_line(sanitize(&format!("{key}={value}")))?;
    }
    let info: Info = client.get("/v1/info").await?;
    for check in info.checks.iter().filter(|it| it.reason.is_some() && all.contains_key(&it.tag)) {
        let tag = sanitize(&check.tag);
        print_stderr(format_args!(
            "note: the tag {tag} is withdrawn while its health check is failing"
        ));
    }
    Ok(())
}
