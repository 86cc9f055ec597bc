//! The requests that acquire, renew and release a lease.

use std::time::{Duration, Instant};

use hyper::{Method, StatusCode};
use tokio::time::{sleep, timeout};

use super::deadline::Deadline;
use crate::api_types::lease::{Grant, Holder, MAX_WAIT};
use crate::client::{Body, CliError, CliResult, Client, url_encode};
use crate::supervisor::Moment;

/// Longest pause between renewals. An agent that leaves waits for the next one, and then for the command.
const MAX_RENEWAL_INTERVAL: Duration = Duration::from_millis(250);

/// Timeout for the agent to confirm a release, or to report that a wait has expired.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Shortest time between two attempts to acquire a lease, which fail immediately while the agent restarts.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// A lease that the agent holds for this process.
pub(super) struct Claim {
    pub(super) name: String,
    pub(super) term: u64,
    pub(super) duration: Duration,
    client: Client,
    /// The path with this client's id.
    path: String,
}

/// Returns the path of a lease in the API.
pub(super) fn path(name: &str) -> String {
    format!("/v1/leases/{}", url_encode(name))
}

/// Returns the holder of a lease, or the agent's reason why there is none.
pub(super) async fn reason_to_wait(client: &Client, name: &str) -> String {
    match timeout(RESPONSE_TIMEOUT, client.get::<Holder>(&path(name))).await {
        Ok(Ok(holder)) => format!("{} holds it", holder.name),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the agent is not responding".into(),
    }
}

/// Returns whether an agent responds. A wait that ends with a closed connection does not show that.
async fn is_agent_present(client: &Client, name: &str) -> bool {
    let response = timeout(RESPONSE_TIMEOUT, client.get::<Holder>(&path(name))).await;
    matches!(response, Ok(Ok(_) | Err(CliError::Refused(_))))
}

impl Claim {
    /// Waits for a lease that has enough time left to start a command. The wait outlasts a restart of the agent.
    pub(super) async fn acquire(
        client: Client,
        name: &str,
        limit: Option<Duration>,
    ) -> CliResult<(Self, Deadline)> {
        let limit = limit.unwrap_or(Duration::MAX);
        let mut has_responded = is_agent_present(&client, name).await;
        let started = Instant::now();
        let left = || limit.saturating_sub(started.elapsed());
        loop {
            let pause = sleep(RETRY_INTERVAL.min(left()));
            let attempt = Self::attempt(&client, name, left().min(MAX_WAIT));
            match timeout(left().saturating_add(RESPONSE_TIMEOUT), attempt).await {
                Ok(Ok(Some(acquired))) => return Ok(acquired),
                Ok(Ok(None)) => has_responded = true,
                Ok(Err(error)) if !(has_responded && error.is_unreachable()) => return Err(error),
                Ok(Err(_)) | Err(_) => {}
            }
            pause.await;
            if left().is_zero() {
                let reason = reason_to_wait(&client, name).await;
                return Err(CliError::LeaseTimeout { name: name.into(), reason });
            }
        }
    }

    /// Waits for the next renewal that succeeds. Returns the agent's reason if it refuses one.
    pub(super) async fn next_renewal(&self) -> Result<Deadline, String> {
        loop {
            sleep(MAX_RENEWAL_INTERVAL.min(self.duration / 16)).await;
            match timeout(self.duration / 4, self.renew()).await {
                Ok(Ok(deadline)) => return Ok(deadline),
                Ok(Err(CliError::Refused(reason))) => return Err(reason),
                // The agent may answer again before the deadline.
                _ => {}
            }
        }
    }

    /// Releases the lease. If that fails, it expires.
    pub(super) async fn release(&self) {
        let release = self.client.request(Method::DELETE, &self.path, Body::None);
        let _ = timeout(RESPONSE_TIMEOUT, release).await;
    }

    /// Releases the lease, and tells the agent why the command was stopped.
    pub(super) async fn release_lost(&self, reason: &str) {
        let path = format!("{}&lost={}", self.path, url_encode(reason));
        let release = self.client.request(Method::DELETE, &path, Body::None);
        let _ = timeout(RESPONSE_TIMEOUT, release).await;
    }

    async fn attempt(
        client: &Client,
        name: &str,
        wait: Duration,
    ) -> CliResult<Option<(Self, Deadline)>> {
        let request = format!("{}?wait_ms={}", path(name), wait.as_millis().max(1));
        // The wait has expired, or the agent is leaving.
        let retryable = [StatusCode::CONFLICT, StatusCode::SERVICE_UNAVAILABLE];
        let Ok(grant) = client.request_unless::<Grant>(&retryable, Method::POST, &request).await?
        else {
            return Ok(None);
        };
        let claim = Self {
            name: name.into(),
            term: grant.term,
            duration: Duration::from_millis(grant.duration_ms),
            client: client.clone(),
            path: format!("{}?id={}", path(name), url_encode(&grant.id)),
        };
        // The wait counts against the time granted by the first response.
        match claim.renew().await {
            Ok(deadline) if !deadline.terminate.has_passed() => Ok(Some((claim, deadline))),
            Ok(_) | Err(CliError::Refused(_)) => {
                claim.release().await;
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    async fn renew(&self) -> CliResult<Deadline> {
        let sent_at = Moment::now();
        let grant =
            self.client.request_unless(&[StatusCode::CONFLICT], Method::PUT, &self.path).await?;
        let grant: Grant = grant.map_err(CliError::Refused)?;
        Ok(Deadline::new(sent_at, Duration::from_millis(grant.remaining_ms), self.duration))
    }
}
