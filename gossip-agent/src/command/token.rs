//! `gossip token` and `gossip ui`.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use serde_json::json;

use super::output::{print_line, print_secret};
use crate::api_types::Http;
use crate::cli::{ClientOptions, Token};
use crate::client::{Address, CliError, CliResult, Client, url_encode};

pub(super) async fn print(options: &Token) -> CliResult {
    let http: Http = Client::new(&options.common)?.get("/v1/http").await?;
    let token = if options.monitoring { http.monitoring_token } else { http.token };
    let Some(token) = token else {
        return Err(CliError::Refused("the agent's HTTP API needs no token".into()));
    };
    if options.common.json { print_secret(json!({ "token": token })) } else { print_secret(token) }
}

pub(super) async fn ui(common: &ClientOptions) -> CliResult {
    let client = Client::new(common)?;
    let http: Http = client.get("/v1/http").await?;
    let host = match client.address() {
        Address::Http(host) => host.clone(),
        Address::Socket(_) => reachable(http.address).to_string(),
    };
    // A browser does not send the fragment, so the token reaches no proxy's log.
    let fragment = http.token.as_ref().map(|token| format!("#token={}", url_encode(token)));
    let url = format!("http://{host}/{}", fragment.unwrap_or_default());
    let line = if common.json { json!({ "url": url }).to_string() } else { url };
    if http.token.is_some() { print_secret(line) } else { print_line(line) }
}

/// Returns the address at which this machine reaches a listener.
fn reachable(listener: SocketAddr) -> SocketAddr {
    match listener {
        _ if !listener.ip().is_unspecified() => listener,
        SocketAddr::V4(_) => (Ipv4Addr::LOCALHOST, listener.port()).into(),
        SocketAddr::V6(_) => (Ipv6Addr::LOCALHOST, listener.port()).into(),
    }
}
