//! One run of a health check.

use std::time::Duration;

use bytes::Bytes;
use gossip_tokio::Report;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::client::conn::http1;
use hyper::header::{ACCEPT, CONNECTION, HOST, USER_AGENT};
use hyper::{Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use super::write_first::WriteFirst;
use crate::agent::handlers::script::{Script, ScriptError};
use crate::settings::health_check::Probe;

/// Bytes of a response body that a check reads before it closes the connection.
const MAX_BODY: usize = 64 << 10;

/// Maximum length of a failure reason, in characters. Every member stores it.
const MAX_REASON: usize = 200;

/// Probes a service, and returns the reason if it fails.
pub(super) async fn run(probe: &Probe, timeout: Duration) -> Result<(), String> {
    let no_answer = |address| Err(format!("{address} did not respond within {timeout:?}"));
    let result = match probe {
        Probe::Tcp(address) => match tokio::time::timeout(timeout, connect(address)).await {
            Ok(stream) => stream.map(drop),
            Err(_) => no_answer(address),
        },
        Probe::Http { address, url } => {
            // The body may take longer than the timeout, and only the status counts.
            let mut status = None;
            let ended = tokio::time::timeout(timeout, get(address, url, &mut status)).await;
            match status {
                Some(status) if status.is_success() || status.is_redirection() => Ok(()),
                // The query may hold a secret.
                Some(status) => Err(format!("http://{address}{} returned {status}", url.path())),
                None => ended.unwrap_or_else(|_| no_answer(address)),
            }
        }
        Probe::Exec(command) => {
            let script = Script {
                command,
                env: &[],
                input: &[],
                timeout,
                merge_stderr: true,
                is_response: false,
            };
            script.run().await.map(drop).map_err(|error| match error {
                ScriptError::Status { status, errors } if !errors.is_empty() => {
                    format!("{errors} ({status})")
                }
                error => format!("the command failed: {}", Report(&error)),
            })
        }
    };
    result.map_err(|reason| reason.chars().take(MAX_REASON).collect())
}

async fn connect(address: &str) -> Result<TcpStream, String> {
    let stream = TcpStream::connect(address).await;
    stream.map_err(|error| format!("cannot connect to {address}: {error}"))
}

/// Requests a URL, sets `status` as soon as it has arrived, and reads the body.
async fn get(address: &str, url: &Uri, status: &mut Option<StatusCode>) -> Result<(), String> {
    let no_response =
        |error: hyper::Error| format!("{address} sent no HTTP response: {}", Report(&error));
    let target = url.query().map_or(url.path().into(), |query| format!("{}?{query}", url.path()));
    let request = Request::get(target)
        .header(HOST, url.authority().map_or("", |authority| authority.as_str()))
        .header(USER_AGENT, "gossip-health-check")
        .header(ACCEPT, "*/*")
        .header(CONNECTION, "close")
        .body(Empty::<Bytes>::new())
        .map_err(|error| format!("cannot build the request: {error}"))?;
    let stream = TokioIo::new(WriteFirst::new(connect(address).await?));
    let handshake = http1::Builder::new().title_case_headers(true).handshake(stream);
    let (mut sender, connection) = handshake.await.map_err(no_response)?;
    let exchange = async move {
        let response = sender.send_request(request).await.map_err(no_response)?;
        *status = Some(response.status());
        // Closing with unread data would reset the connection, which many servers log.
        drop(Limited::new(response.into_body(), MAX_BODY).collect().await);
        Ok(())
    };
    // The connection closes with the exchange, which also reports its errors.
    tokio::join!(exchange, connection).0
}
