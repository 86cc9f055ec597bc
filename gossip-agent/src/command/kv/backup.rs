//! `gossip kv export` and `gossip kv import`.

use std::path::Path;

use hyper::Method;

use super::export_file;
use crate::api_types::{ImportProgress, KeyChange, KeyValue, SharedKey};
use crate::cli::ClientOptions;
use crate::client::{Body, CliError, Client, url_encode};
use crate::command::input::{open, unreadable};
use crate::command::output::done;
use crate::util::text::print_stderr;

pub(super) async fn export(
    path: &Path,
    prefix: &str,
    common: &ClientOptions,
) -> Result<(), CliError> {
    let client = connect(common).await?;
    // Unlike the list of keys, a watch has no size limit, and the agent need not copy its whole store.
    let watch = format!("/v1/kv-watch?prefix={}", url_encode(prefix));
    let mut changes = client.stream(Method::GET, &watch, Body::None).await?;
    let mut keys = Vec::new();
    loop {
        match changes.next().await?.ok_or_else(|| client.closed_error())? {
            KeyChange::Set(KeyValue { key, value, ttl_ms, owner: None, .. }) => {
                keys.push(SharedKey { key, value, ttl_ms });
            }
            KeyChange::Ready => break,
            _ => {}
        }
    }
    if path.as_os_str() == "-" {
        return Ok(export_file::write(std::io::stdout(), keys)?);
    }
    let total = keys.len();
    // The file is opened only now, so that a failing agent does not cost the previous export.
    export_file::write(std::fs::File::create(path)?, keys)?;
    done(common, &format!("keys exported: {total}"))
}

pub(super) async fn import(path: &Path, common: &ClientOptions) -> Result<(), CliError> {
    let keys = export_file::read(open(path)?).map_err(|error| unreadable(path, &error))?;
    let total = keys.len();
    let client = connect(common).await?;
    let mut progress = client.stream(Method::POST, "/v1/kv-import", Body::json(&keys)).await?;
    while let Ok(Some(progress)) = progress.next().await {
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

/// Returns a client of an agent that is ready. Any other may lack keys, which an export would omit, and an import would
/// not count towards the limits.
async fn connect(common: &ClientOptions) -> Result<Client, CliError> {
    let client = Client::new(common)?;
    match client.text("/v1/ready?voting=false").await {
        Err(CliError::Refused(reason)) => Err(CliError::Refused(format!(
            "cannot confirm that the agent is ready and has all keys: {reason}"
        ))),
        ready => ready.and(Ok(client)),
    }
}
