//! Commands that wait for the agent, reload it and stop it.

use std::time::Duration;

use hyper::{Method, StatusCode};
use tokio::time::{Instant, sleep, timeout};

use super::output::{done, print_json, print_line, problem};
use crate::api_types::{Info, Ready, Reloaded};
use crate::cli::{ClientOptions, Wait};
use crate::client::{Body, CliError, CliResult, Client};
use crate::util::prose::count;
use crate::util::text::{print_stderr, sanitize};

/// Time between two readiness requests.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Time for the answer to a readiness request, however little of the timeout is left.
const MIN_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Waits until the agent is ready. It need not have started yet.
pub(super) async fn wait(options: &Wait) -> CliResult {
    let started = Instant::now();
    let remaining = || options.timeout.saturating_sub(started.elapsed());
    loop {
        // An agent that starts meanwhile may create its socket at any of the usual paths.
        let client = Client::new(&options.common)?;
        let mut answer = probe(&client, "/v1/ready", remaining()).await;
        let is_last = remaining().is_zero();
        if is_last
            && let Ok(Err(reason)) = &answer
            && let Ok(Ok(ready)) = probe(&client, "/v1/ready?voting=false", Duration::ZERO).await
        {
            print_stderr(format!(
                "warning: {}; restarting another voter now can cost the quorum",
                sanitize(reason)
            ));
            answer = Ok(Ok(ready));
        }
        // An agent that does not respond has no problems to show.
        if matches!(answer, Ok(Ok(_))) || (is_last && answer.is_ok()) {
            print_problems(&client).await;
        }
        let error = match answer {
            Ok(Ok(ready)) if options.common.json => return print_json(&ready),
            Ok(Ok(_)) => return print_line("the agent is ready"),
            Ok(Err(reason)) => {
                CliError::Refused(format!("timed out waiting for the agent to be ready: {reason}"))
            }
            Err(
                error @ (CliError::NoAgent { .. }
                | CliError::Ended { .. }
                | CliError::Silent { .. }),
            ) => error,
            Err(error) => return Err(error),
        };
        if is_last {
            return Err(error);
        }
        sleep(POLL_INTERVAL.min(remaining())).await;
    }
}

/// Prints the agent's problems on standard error. A ready agent can have some too.
async fn print_problems(client: &Client) {
    if let Ok(Ok(Info { problems, .. })) =
        timeout(MIN_REQUEST_TIMEOUT, client.get("/v1/info")).await
    {
        // The outcome of the wait already says that.
        let others = problems.iter().filter(|it| it.code != "not-ready");
        others.map(problem).for_each(print_stderr);
    }
}

/// Makes the agent ready without its silent seeds.
pub(super) async fn bootstrap(common: &ClientOptions) -> CliResult {
    let client = Client::new(common)?;
    let had_joined = client.has_joined().await?;
    client.request(Method::POST, "/v1/bootstrap", Body::None).await?;
    done(
        common,
        if had_joined {
            "the agent was in a cluster already"
        } else {
            "the agent is in a cluster now"
        },
    )
}

/// Asks whether the agent is ready. The inner error is its reason why not.
async fn probe(client: &Client, path: &str, limit: Duration) -> CliResult<Result<Ready, String>> {
    let request = client.request_unless(&[StatusCode::SERVICE_UNAVAILABLE], Method::GET, path);
    let answer = timeout(limit.max(MIN_REQUEST_TIMEOUT), request).await;
    answer.unwrap_or_else(|_| Err(client.timeout_error()))
}

/// Makes the agent reload its settings. The command fails unless all changes are applied.
pub(super) async fn reload(common: &ClientOptions) -> CliResult {
    let client = Client::new(common)?;
    let outcome: Reloaded = client.request_json(Method::POST, "/v1/reload", Body::None).await?;
    let Reloaded { applied, not_applied, warnings } = &outcome;
    if common.json {
        print_json(&outcome)?;
    } else {
        if applied.is_empty() && not_applied.is_empty() {
            print_line("nothing changed")?;
        }
        let groups = [("applied", applied), ("not applied", not_applied), ("warning", warnings)];
        for (label, lines) in groups {
            for line in lines {
                print_line(format!("{label}: {}", sanitize(line)))?;
            }
        }
    }
    match not_applied.len() {
        0 => Ok(()),
        left => Err(CliError::Refused(format!("{} not applied", count(left as u64, "change")))),
    }
}

/// Makes the agent leave the cluster and stop.
pub(super) async fn leave(common: &ClientOptions) -> CliResult {
    Client::new(common)?.request(Method::POST, "/v1/leave", Body::None).await?;
    done(common, "the agent has left the cluster and is stopping")
}
