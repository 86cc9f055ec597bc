//! The import of shared keys: a dry run of all writes, and then the writes.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::ACCEPT;
use axum::response::Response;
use gossip_core::RefusedWrite;
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::durability::{self, until_safe};
use super::error::{ApiError, ApiResult};
use super::input::AgentState;
use super::streams::{permit, serve};
use crate::api_types::{ImportProgress, SharedKey, max_import_len};
use crate::state::Agent;

/// How long the response waits for the outcome of an import, so that its status can report it.
const STATUS_DELAY: Duration = durability::TIMEOUT.saturating_add(Duration::from_secs(10));

/// Import shared keys
///
/// Writes nothing unless all keys are valid and fit within this agent's limits. The body can be
/// up to 2 GiB, or more if the limits are raised.
///
/// Streams the progress, and ends with the number of all keys once they are safe, as for a single write. Otherwise it
/// ends with an error, even for invalid JSON. The import continues if the client disconnects.
///
/// With `Accept: text/event-stream`, the stream begins at once. Otherwise it waits up to 40 s for the outcome, so that
/// the status can be 507 if the keys were written but are not safe.
#[utoipa::path(
    post,
    path = "/v1/kv-import",
    request_body = [SharedKey],
    responses((status = 200, body = ImportProgress, content_type = "text/event-stream"))
)]
pub(super) async fn import(
    State(agent): AgentState,
    headers: HeaderMap,
    body: Body,
) -> ApiResult<Response> {
    let permit = permit(&agent)?;
    let max_len = agent.gossip.read(|node| max_import_len(&node.config().keys));
    let json = to_bytes(body, max_len).await.map_err(|_| {
        ApiError::bad_request(format!("the body is incomplete, or larger than {max_len} bytes"))
    })?;
    let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    let report = move |progress| _ = sender.send(progress);
    // The API has only one thread, which must keep renewing leases.
    let job = tokio::task::spawn_blocking(move || {
        let total = match check_and_write(&agent, json, &report) {
            Ok(total) => total,
            Err(error) => {
                report(ImportProgress::Error(error));
                return Ok(());
            }
        };
        let safety = Handle::current().block_on(until_safe(&agent));
        report(match &safety {
            Ok(()) => ImportProgress::Imported(total),
            Err(error) => ImportProgress::Error(error.error.clone()),
        });
        safety
    });
    let accepted = headers.get(ACCEPT).and_then(|types| types.to_str().ok());
    let wants_progress = accepted.is_some_and(|types| types.contains("text/event-stream"));
    if !wants_progress && let Ok(Ok(safety)) = timeout(STATUS_DELAY, job).await {
        safety?;
    }
    Ok(serve(permit, futures_util::stream::poll_fn(move |context| receiver.poll_recv(context))))
}

/// Returns the number of keys.
fn check_and_write(
    agent: &Agent,
    json: Bytes,
    report: impl Fn(ImportProgress),
) -> Result<usize, String> {
    let keys: Vec<_> = serde_json::from_slice(&json).map_err(|error| error.to_string())?;
    // The body can be as large as the store.
    drop(json);
    let mut unique = BTreeMap::new();
    for SharedKey { key, value, ttl_ms } in keys {
        let key = key.decode()?;
        let fault = |text: String| format!("the key `{}` {text}", key.escape_ascii());
        if ttl_ms == Some(0) {
            return Err(fault("has a ttl_ms of 0: omit it for no TTL".into()));
        }
        let value = value.decode().map_err(|error| fault(format!("has {error}")))?;
        if unique.insert(key.clone(), (value, ttl_ms)).is_some() {
            return Err(fault("appears twice".into()));
        }
    }
    let mut writes = Vec::from_iter(unique);

    let checked = agent.gossip.read(|node| {
        // Values that do not grow go first. After them the usage only rises, so it never exceeds the final usage.
        writes.sort_by_cached_key(|(key, (value, _))| {
            node.keys().get_shared(key).is_none_or(|old| old.value.len() < value.len())
        });
        node.keys().check_import(writes.iter().map(|(key, (value, _))| (&key[..], &value[..])))
    });
    if let Err(RefusedWrite { key, error, limit, .. }) = checked {
        let reason = ApiError::from_write_error(agent, error, limit).error;
        return Err(format!(
            "nothing was imported, because writing the keys would fail at the key `{}`: {reason}",
            key.escape_ascii()
        ));
    }

    let total = writes.len();
    // At most one report per tenth, so that they do not flood a log.
    let step = total.div_ceil(10).max(1_000);
    let store = agent.gossip.keys();
    for (done, (key, (value, ttl_ms))) in writes.into_iter().enumerate() {
        if done % step == 0 {
            report(ImportProgress::Imported(done));
        }
        let written = store.import(key, value, ttl_ms.map(Duration::from_millis));
        written.map_err(|error| format!("the import stopped after {done} keys: {error}"))?;
    }
    Ok(total)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::BTreeSet;
    use std::path::PathBuf;

    use gossip_tokio::{Config, Scope};
    use proptest::collection::vec;
    use proptest::option;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::state::leases::Leases;
    use crate::util::mutations::mutations;

    const MAX_KEYS: u32 = 3;
    const MAX_VALUE: usize = 16;

    /// Generates imports around the limits of the test's agent, some with empty or repeated keys.
    fn imports() -> impl Strategy<Value = String> + Clone {
        let key = select(vec![&b"old"[..], b"a", b"b", b"c", b"\xff", b"\0", b""]);
        let value = vec(any::<u8>(), 0..20);
        let ttl_ms = option::of(select(&[0, 3_600_000_000, u64::MAX]));
        vec((key, value, ttl_ms), 0..5).prop_map(|entries| {
            let mut keys = Vec::new();
            for (key, value, ttl_ms) in entries {
                keys.push(SharedKey { key: key.into(), value: value[..].into(), ttl_ms });
            }
            serde_json::to_string(&keys).unwrap()
        })
    }

    /// Returns whether the test's agent, which has the key `old`, must accept an import.
    fn is_valid(json: &[u8]) -> bool {
        let Ok(entries) = serde_json::from_slice::<Vec<SharedKey>>(json) else { return false };
        let mut keys = BTreeSet::new();
        for SharedKey { key, value, ttl_ms } in entries {
            let (Ok(key), Ok(value)) = (key.decode(), value.decode()) else { return false };
            if key.is_empty() || value.len() > MAX_VALUE || ttl_ms == Some(0) || !keys.insert(key) {
                return false;
            }
        }
        keys.insert(b"old".into());
        keys.len() <= MAX_KEYS as usize
    }

    fn contents(agent: &Agent) -> BTreeMap<Vec<u8>, Vec<u8>> {
        agent.gossip.keys().all().into_iter().map(|entry| (entry.key, entry.value)).collect()
    }

    #[tokio::main(flavor = "current_thread")]
    async fn check_import(json: Vec<u8>) {
        let config = Config::lan().with(|config| {
            config.keys.max = MAX_KEYS;
            config.keys.max_value = MAX_VALUE;
        });
        let builder = gossip_tokio::bind("127.0.0.1:0").cluster("test").config(config);
        let gossip = builder.start().await.unwrap();
        gossip.keys().set(Scope::Shared, "old", "value").unwrap();
        let agent = Agent::new(gossip, "test".into(), PathBuf::new(), None, Leases::default());
        let mut expected = contents(&agent);

        let reported = Cell::new(None);
        let result = check_and_write(&agent, json.clone().into(), |progress| {
            if let ImportProgress::Imported(count) = progress {
                reported.set(Some(count));
            }
        });

        assert_eq!(result.is_ok(), is_valid(&json), "{result:?}");
        let mut actual = contents(&agent);
        if result.is_ok() {
            let keys: Vec<SharedKey> = serde_json::from_slice(&json).unwrap();
            assert_eq!(result, Ok(keys.len()));
            for SharedKey { key, value, ttl_ms } in keys {
                let key = key.decode().unwrap();
                let value = value.decode().unwrap();
                // An edit can shorten a TTL so much that the key has expired.
                if ttl_ms.is_some_and(|ttl| ttl < 60_000) {
                    actual.insert(key.clone(), value.clone());
                }
                expected.insert(key, value);
            }
        } else {
            assert_eq!(reported.get(), None, "{result:?}");
        }
        assert_eq!(actual, expected, "{result:?}");
    }

    proptest! {
        #[test]
        fn any_import_writes_all_keys_or_none(json in mutations(imports())) {
            check_import(json);
        }
    }
}
