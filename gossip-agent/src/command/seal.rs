//! The commands that manage encryption keys.

use std::path::PathBuf;

use gossip_tokio::Suite;
use gossip_tokio::seal::generate_key;
use hyper::Method;

use super::input::read_text;
use super::output::{Table, age, done, print_json, print_line, print_secret};
use crate::api_types::{self, NewSealKey, SealMode};
use crate::cli::{ClientOptions, KeyChoice, Seal};
use crate::client::{Body, CliError, CliResult, Client, url_encode};
use crate::util::key_file;
use crate::util::text::{print_stderr, sanitize};

pub(super) async fn run(command: Seal) -> CliResult {
    match command {
        Seal::Generate { aes } => generate(aes),
        Seal::List(common) => list(&common).await,
        Seal::Add { file, shareable, common } => add(file, shareable, &common).await,
        Seal::Promote(choice) => {
            change(&choice, Method::POST, "/promote", "the agent now encrypts with this key").await
        }
        Seal::Remove(choice) => change(&choice, Method::DELETE, "", "removed").await,
        Seal::Mode { mode, force, common } => {
            let text = format!("encryption mode set to {mode}");
            let body = Body::json(&SealMode { mode, force });
            send(&common, Method::PUT, "/v1/seal/mode", body, &text).await
        }
    }
}

fn generate(aes: bool) -> CliResult {
    let suite = if aes { Suite::Aes256GcmSiv } else { Suite::default() };
    print_secret(generate_key(suite)?.reveal())
}

async fn list(common: &ClientOptions) -> CliResult {
    let seal: api_types::Seal = Client::new(common)?.get("/v1/seal").await?;
    if common.json {
        return print_json(&seal);
    }
    if seal.keys.is_empty() && seal.peer_keys.is_empty() {
        return print_line(
            "the agent has no encryption key: install the cluster's key with `gossip seal add`, or \
             create its first one with `gossip seal generate`",
        );
    }
    print_line(format_args!("mode {}", seal.mode))?;
    let mut table = Table::new(["KEY", "ROLE", "LAST USED", "CIPHER", "MISSING ON", "ACCEPTED BY"]);
    for key in &seal.keys {
        let mut uses = vec![if key.primary { "primary" } else { "secondary" }];
        uses.extend(key.shareable.then_some("shareable"));
        table.row([
            key.id.clone(),
            uses.join(", "),
            key.last_used_s.map_or("never".to_owned(), |seconds| age(seconds) + " ago"),
            key.suite.clone(),
            names(&key.missing),
            if key.missing.is_empty() {
                "all".to_owned()
            } else {
                with_this_agent(&key.accepted_by)
            },
        ]);
    }
    for key in &seal.peer_keys {
        let unknown = || "-".to_owned();
        let role = "not installed".to_owned();
        table.row([key.id.clone(), role, unknown(), unknown(), unknown(), names(&key.accepted_by)]);
    }
    table.print()
}

fn names(members: &[String]) -> String {
    if members.is_empty() { "none".to_owned() } else { sanitize(&members.join(", ")) }
}

fn with_this_agent(peers: &[String]) -> String {
    names(&[&["this agent".to_owned()], peers].concat())
}

/// Adds a key from a file. The key is validated locally, so the contents of a wrong file never leave the machine.
async fn add(file: PathBuf, shareable: bool, common: &ClientOptions) -> CliResult {
    let ring = key_file::parse(&read_text(&file)?)
        .map_err(|error| CliError::Usage(format!("{}: {error}", file.display())))?;
    let [key] = ring.keys() else {
        return Err(CliError::Usage(format!("{} must contain exactly one key", file.display())));
    };
    let body = Body::json(&NewSealKey { key: key.reveal().to_string(), shareable });
    let text =
        format!("added key {}: `gossip seal list` shows which members are missing it", key.id());
    send(common, Method::POST, "/v1/seal/keys", body, &text).await
}

async fn change(choice: &KeyChoice, method: Method, action: &str, text: &str) -> CliResult {
    let force = if choice.force { "?force=true" } else { "" };
    let path = format!("/v1/seal/keys/{}{action}{force}", url_encode(&choice.id));
    send(&choice.common, method, &path, Body::None, text).await
}

/// Requests a change, and prints `text` once the agent has made it.
async fn send(
    common: &ClientOptions,
    method: Method,
    path: &str,
    body: Body,
    text: &str,
) -> CliResult {
    let seal: api_types::Seal = Client::new(common)?.request_json(method, path, body).await?;
    if seal.persistent != Some(true) {
        let reason = if seal.persistent.is_some() { "has no data directory" } else { "runs 0.1.4" };
        print_stderr(format_args!(
            "warning: the change is temporary, because the agent {reason}: make it in the key file or the settings \
             as well"
        ));
    }
    done(common, text)
}
