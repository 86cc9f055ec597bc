//! The commands that manage encryption keys.

use std::path::PathBuf;

use gossip_tokio::seal::generate_key;
use gossip_tokio::{SealKey, Suite};
use hyper::Method;

use super::input::read_text;
use super::output::{Table, age, done, print_json, print_line};
use crate::api_types::{self, NewSealKey, SealMode};
use crate::cli::{ClientOptions, KeyChoice, Seal};
use crate::client::{Body, CliError, CliResult, Client, url_encode};
use crate::util::text::sanitize;

pub(super) async fn run(command: Seal) -> CliResult {
    match command {
        Seal::Generate { aes } => generate(aes),
        Seal::List(common) => list(&common).await,
        Seal::Add { file, shareable, common } => add(file, shareable, &common).await,
        Seal::Promote(choice) => {
            change(&choice, Method::POST, "/promote", "the agent now encrypts with this key").await
        }
        Seal::Remove(choice) => {
            let text = "removed; if the key file still has this key, the next reload or restart adds it back";
            change(&choice, Method::DELETE, "", text).await
        }
        Seal::Mode { mode, force, common } => {
            let text = format!("encryption mode set to {mode}");
            let body = Body::json(&SealMode { mode, force });
            Client::new(&common)?.request(Method::PUT, "/v1/seal/mode", body).await?;
            done(&common, &text)
        }
    }
}

fn generate(aes: bool) -> CliResult {
    let suite = if aes { Suite::Aes256GcmSiv } else { Suite::default() };
    print_line(generate_key(suite)?.reveal())
}

async fn list(common: &ClientOptions) -> CliResult {
    let seal: api_types::Seal = Client::new(common)?.get("/v1/seal").await?;
    if common.json {
        return print_json(&seal);
    }
    if seal.keys.is_empty() {
        return print_line(
            "the agent has no encryption key: create one with `gossip seal generate`, and install \
             it with `gossip seal add`",
        );
    }
    print_line(format_args!("mode {}", seal.mode))?;
    let mut table = Table::new(["KEY", "ROLE", "LAST USED", "CIPHER", "MISSING ON"]);
    for key in &seal.keys {
        let mut uses = vec![if key.primary { "primary" } else { "secondary" }];
        uses.extend(key.shareable.then_some("shareable"));
        table.row([
            key.id.clone(),
            uses.join(", "),
            key.last_used_s.map_or("never".to_owned(), |seconds| age(seconds) + " ago"),
            key.suite.clone(),
            if key.missing.is_empty() {
                "none".to_owned()
            } else {
                sanitize(&key.missing.join(", "))
            },
        ]);
    }
    table.print()
}

/// Adds a key from a file. The key is validated locally, so the contents of a wrong file never leave the machine.
async fn add(file: PathBuf, shareable: bool, common: &ClientOptions) -> CliResult {
    let text = read_text(&file)?;
    let mut lines =
        text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let (Some(line), None) = (lines.next(), lines.next()) else {
        return Err(CliError::Usage(format!("{} must contain exactly one key", file.display())));
    };
    let key: SealKey =
        line.parse().map_err(|error| CliError::Usage(format!("{}: {error}", file.display())))?;
    let body = Body::json(&NewSealKey { key: key.reveal().to_string(), shareable });
    Client::new(common)?.request(Method::POST, "/v1/seal/keys", body).await?;
    let text = format!(
        "added key {}: `gossip seal list` shows which members are missing it. Also add it to the \
         key file, or it is lost when the agent restarts",
        key.id()
    );
    done(common, &text)
}

async fn change(choice: &KeyChoice, method: Method, action: &str, text: &str) -> CliResult {
    let force = if choice.force { "?force=true" } else { "" };
    let path = format!("/v1/seal/keys/{}{action}{force}", url_encode(&choice.id));
    Client::new(&choice.common)?.request(method, &path, Body::None).await?;
    done(&choice.common, text)
}
