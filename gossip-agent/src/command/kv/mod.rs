//! The key-value commands.

mod backup;
mod export_file;

use std::io::Write;

use console::{Term, style};
use hyper::Method;

use super::input::argument;
use super::output::{
    self, Table, age, done, member, payload, print_json, print_json_list, print_line,
};
use crate::api_types::{KeyChange, KeyValue};
use crate::cli::{KeyName, Kv, Prefix, RemoveKey, SetKey};
use crate::client::{Body, CliError, CliResult, Client, url_encode};
use crate::util::text::print_stderr;

pub(super) async fn run(command: Kv) -> CliResult {
    match command {
        Kv::Get(name) => get(&name).await,
        Kv::Set(key) => set(key).await,
        Kv::Rm(key) => remove(&key).await,
        Kv::Ls(prefix) => list(&prefix).await,
        Kv::Watch(prefix) => watch(&prefix).await,
        Kv::Export { file, prefix, stale, common } => {
            backup::export(&file, &prefix, stale, &common).await
        }
        Kv::Import { file, stale, common } => backup::import(&file, stale, &common).await,
    }
}

/// Prints a value unchanged, followed by a newline on a terminal.
async fn get(name: &KeyName) -> CliResult {
    let owner = name.own.as_ref().map(|owner| format!("?owner={}", url_encode(owner)));
    let path = format!("/v1/kv/{}{}", url_encode(&name.key), owner.unwrap_or_default());
    let value: KeyValue = Client::gated(&name.common, name.stale)?.get(&path).await?;
    if let Some((owner, status)) = owner_of(&value).zip(departed_status(&value)) {
        print_stderr(format_args!(
            "note: the owner of this key, {owner}, is not live: its status is {status}"
        ));
    }
    if name.common.json {
        return print_json(&value);
    }
    let mut output = std::io::stdout().lock();
    output.write_all(&value.value.decode().map_err(CliError::Refused)?)?;
    if Term::stdout().is_term() {
        output.write_all(b"\n")?;
    }
    Ok(output.flush()?)
}

async fn set(key: SetKey) -> CliResult {
    let mut path = format!("/v1/kv/{}?own={}", url_encode(&key.key), key.own);
    if let Some(ttl) = key.ttl {
        path += &format!("&ttl_ms={}", ttl.as_millis());
    }
    if key.default {
        path += "&default=true";
    }
    let value = Body::Raw(argument(key.value)?);
    Client::gated(&key.common, key.stale)?.request(Method::PUT, &path, value).await?;
    done(&key.common, if key.default { "set, unless the key has a value" } else { "set" })
}

async fn remove(key: &RemoveKey) -> CliResult {
    let path = format!("/v1/kv/{}?own={}", url_encode(&key.key), key.own);
    Client::gated(&key.common, key.stale)?.request(Method::DELETE, &path, Body::None).await?;
    done(&key.common, "removed")
}

async fn list(prefix: &Prefix) -> CliResult {
    let keys: Vec<KeyValue> = Client::gated(&prefix.common, prefix.stale)?
        .get(&format!("/v1/kv?prefix={}", url_encode(&prefix.prefix)))
        .await?;
    if prefix.common.json {
        return print_json_list("keys", &keys);
    }
    if keys.is_empty() {
        return print_line("no keys found");
    }
    // Scripts treat everything after the second column as the value, so only a terminal gets a TTL column.
    if Term::stdout().is_term() && keys.iter().any(|key| key.ttl_ms.is_some()) {
        let mut table = Table::new(["KEY", "OWNER", "TTL", "VALUE"]);
        for key in &keys {
            let ttl = key.ttl_ms.map_or_else(|| "-".to_owned(), |ms| age(ms as f64 / 1e3));
            table.row([payload(&key.key), owner_cell(key), ttl, payload(&key.value)]);
        }
        return table.print();
    }
    let mut table = Table::new(["KEY", "OWNER", "VALUE"]);
    for key in &keys {
        table.row([payload(&key.key), owner_cell(key), payload(&key.value)]);
    }
    table.print()
}

/// Returns the owner for a table. The mark of a dead one adds no space, at which a script would split the line.
fn owner_cell(key: &KeyValue) -> String {
    match (owner_of(key), departed_status(key)) {
        (None, _) => "(shared)".to_owned(),
        (Some(owner), None) => owner,
        (Some(owner), Some(status)) => format!("{owner}({})", output::status(status)),
    }
}

fn owner_of(key: &KeyValue) -> Option<String> {
    key.owner.as_deref().map(|id| member(key.owner_name.as_deref(), id))
}

/// Returns the status of an owner that is not live.
fn departed_status(key: &KeyValue) -> Option<&str> {
    key.owner_status.as_deref().filter(|status| matches!(*status, "dead" | "left"))
}

/// Prints the keys, and then their changes.
async fn watch(prefix: &Prefix) -> CliResult {
    let client = Client::gated(&prefix.common, prefix.stale)?;
    let path = format!("/v1/kv-watch?prefix={}", url_encode(&prefix.prefix));
    let mut changes = client.get_stream(&path).await?;
    loop {
        let change: KeyChange = changes.next().await?;
        if prefix.common.json {
            print_json(&change)?;
            continue;
        }
        let (key, owner, name, change) = match change {
            KeyChange::Set(KeyValue { key, value, owner, owner_name, .. }) => {
                (key, owner, owner_name, format!("= {}", payload(&value)))
            }
            KeyChange::Removed { key, owner, owner_name } => {
                (key, owner, owner_name, "removed".to_owned())
            }
            KeyChange::Ready => {
                print_line(style("(watching for changes)").dim())?;
                continue;
            }
        };
        let owner =
            owner.map(|id| format!(" of {}", member(name.as_deref(), &id))).unwrap_or_default();
        print_line(format_args!("{}{owner} {change}", payload(&key)))?;
    }
}
