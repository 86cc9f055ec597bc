//! `gossip lease` without a command: shows who holds leases, and who grants them.

use super::claim;
use crate::api_types::lease::{Holder, LeaseList};
use crate::client::{CliResult, Client};
use crate::command::output::{Table, print_json, print_line, short, status};
use crate::util::text::sanitize;

pub(super) async fn holder(client: &Client, lease: &str, is_json: bool) -> CliResult {
    let holder: Holder = client.get(&claim::path(lease)).await?;
    if is_json {
        return print_json(&holder);
    }
    print_line(format_args!("holder {} ({})", sanitize(&holder.name), short(&holder.member)))?;
    print_line(format_args!("term   {}", holder.term))
}

/// Prints the holders, the voters and the quorum.
pub(super) async fn list(client: &Client, is_json: bool) -> CliResult {
    let list: LeaseList = client.get("/v1/leases").await?;
    if is_json {
        return print_json(&list);
    }
    let mut holders = Table::new(["LEASE", "HOLDER", "TERM"]);
    for (lease, holder) in &list.holders {
        holders.row([sanitize(lease), sanitize(&holder.name), holder.term.to_string()]);
    }
    if list.holders.is_empty() {
        print_line("no lease is held")?;
    } else {
        holders.print()?;
    }
    let mut voters = Table::new(["SEAT", "VOTER", "STATUS"]);
    for voter in &list.voters {
        voters.row([sanitize(&voter.seat), sanitize(&voter.name), status(&voter.status)]);
    }
    if !list.voters.is_empty() {
        print_line("")?;
        voters.print()?;
    }
    let available =
        format!("a quorum needs {} of {} voters, and is available", list.quorum, list.seats);
    print_line(format_args!("\n{}", sanitize(&list.fault.unwrap_or(available))))
}
