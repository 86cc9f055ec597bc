//! `gossip kv export` and `gossip kv import`.

use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use hyper::Method;

use super::export_file::{self, Import};
use crate::api_types::{
    BASE_IMPORT_LEN, ImportProgress, Info, KeyChange, KeyValue, RoundTrip, SharedKey,
};
use crate::cli::{ClientOptions, Stale};
use crate::client::{Body, CliError, CliResult, Client, url_encode};
use crate::command::input::{open, unreadable};
use crate::command::output::{done, print_line};
use crate::util::file::replace_file;
use crate::util::text::print_stderr;

pub(super) async fn export(
    path: &Path,
    prefix: &str,
    stale: Stale,
    common: &ClientOptions,
) -> CliResult {
    let client = Client::gated(common, stale)?;
    let is_unready = stale.stale && !Client::new(common)?.has_joined().await?;
    // Unlike the list of keys, a watch has no size limit, and the agent need not copy its whole store.
    let watch = format!("/v1/kv-watch?prefix={}", url_encode(prefix));
    let mut changes = client.get_stream(&watch).await?;
    let mut keys = Vec::new();
    loop {
        match changes.next().await? {
            KeyChange::Set(KeyValue { key, value, ttl_ms, owner: None, .. }) => {
                keys.push(SharedKey { key, value, ttl_ms });
            }
            KeyChange::Ready => break,
            _ => {}
        }
    }
    if is_unready {
        if keys.is_empty() && path.is_file() && !is_stdout(path) {
            let text = "the agent is not ready and has no keys to export, so the file is unchanged";
            return Err(CliError::Refused(text.into()));
        }
        print_stderr("warning: the agent is not ready, so keys may be missing");
    } else if !stale.stale {
        // An agent of 0.1.4, which may still run after an upgrade, lists its keys even if it is not ready.
        client.request(Method::GET, "/v1/ready?voting=false", Body::None).await?;
        ensure_complete(&["isolated", "keys-refused"], stale, common).await?;
        ensure_connected(&client).await?;
    }
    let total = keys.len();
    let json = export_file::write(keys);
    // Standard output must not get the summary below.
    if is_stdout(path) {
        return print_line(json);
    }
    replace_file(path, &json)
        .map_err(|error| CliError::Refused(format!("cannot write {}: {error}", path.display())))?;
    done(common, &format!("keys exported: {total}"))
}

/// Fails if the agent has been cut off, which it takes some seconds to notice by itself.
async fn ensure_connected(client: &Client) -> CliResult {
    let mut trips: Vec<RoundTrip> = client.get("/v1/rtt?first=true").await?;
    trips.retain(|trip| !trip.no_topics);
    if trips.is_empty() || trips.iter().any(|trip| trip.rtt_ms.is_some()) {
        return Ok(());
    }
    Err(incomplete("no other member responds"))
}

fn is_stdout(path: &Path) -> bool {
    let inode = |path: &Path| path.metadata().ok().map(|file| (file.dev(), file.ino()));
    path == Path::new("-") || (path.exists() && inode(path) == inode("/dev/stdout".as_ref()))
}

pub(super) async fn import(path: &Path, stale: Stale, common: &ClientOptions) -> CliResult {
    // A stream may be endless, but a file of any size may fit the agent's limits.
    let max_len = path.metadata().map_or(0, |file| file.len()).max(BASE_IMPORT_LEN as u64);
    let Import { keys, flagged } =
        export_file::read(open(path)?.take(max_len)).map_err(|error| unreadable(path, &error))?;
    if flagged > 0 {
        print_stderr(format!(
            "warning: only the values are imported, but {flagged} of the keys also have flags in Consul"
        ));
    }
    let total = keys.len();
    // Keys that the agent lacks would not count towards the limits.
    ensure_complete(&["keys-refused"], stale, common).await?;
    let client = Client::gated(common, stale)?;
    let mut progress = client.stream(Method::POST, "/v1/kv-import", Body::json(&keys)).await?;
    while let Ok(progress) = progress.next().await {
        match progress {
            ImportProgress::Imported(keys) if keys == total => {
                return done(common, &format!("keys imported: {total}"));
            }
            ImportProgress::Imported(keys) => print_stderr(format!("imported {keys} of {total}")),
            ImportProgress::Error(error) => return Err(CliError::Refused(error)),
        }
    }
    print_stderr("the import may be incomplete, and it is safe to run it again");
    Err(client.closed_error())
}

/// Fails if the agent has one of these problems, with which it stays ready although it may lack keys.
async fn ensure_complete(codes: &[&str], stale: Stale, common: &ClientOptions) -> CliResult {
    let info: Info = Client::new(common)?.get("/v1/info").await?;
    match info.problems.iter().find(|problem| codes.contains(&problem.code.as_str())) {
        Some(problem) if !stale.stale => Err(incomplete(&problem.cause)),
        _ => Ok(()),
    }
}

fn incomplete(cause: &str) -> CliError {
    CliError::Refused(format!(
        "cannot confirm that the agent has all keys: {cause}; --stale goes ahead with what it has"
    ))
}
