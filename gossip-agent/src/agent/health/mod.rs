//! Health checks of local services.
//!
//! A failing check withdraws its tag from the member, so the service disappears wherever tags are read. The reason
//! travels in a key that the member owns.

mod probe;
mod write_first;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use gossip_tokio::{CommandError, Scope};
use tokio::task::AbortHandle;
use tokio::time::sleep;

use crate::settings::health::HealthSettings;
use crate::settings::health_check::Probe;
use crate::state::Agent;
use crate::state::events::event;
use crate::state::health::CheckState;

/// Prefix of the keys that hold the reasons of failing checks. The tag follows.
const KEY_PREFIX: &str = "gossip/health/";

/// Shortest time between two writes of a reason while a check keeps failing. Its text may differ in every run.
const REASON_INTERVAL: Duration = Duration::from_secs(10);

/// The tasks that run the checks, by their tags.
#[derive(Default)]
pub(super) struct Health(BTreeMap<String, AbortHandle>);

impl Health {
    /// Starts or restarts these checks. Every tag stays advertised or withheld until the first new result.
    pub(super) fn start(&mut self, agent: &Arc<Agent>, settings: &HealthSettings) {
        for (tag, probe) in &settings.probes {
            agent.update_tags(|tags| tags.add_check(tag));
            let task = run(
                Arc::clone(agent),
                tag.clone(),
                probe.clone(),
                settings.interval,
                settings.timeout,
            );
            if let Some(old) = self.0.insert(tag.clone(), tokio::spawn(task).abort_handle()) {
                old.abort();
            }
        }
    }

    /// Stops the checks that are not in `settings`, and advertises the tags that they withheld.
    pub(super) fn retain(&mut self, agent: &Agent, settings: &HealthSettings) {
        self.0.retain(|tag, task| {
            let stays = settings.probes.contains_key(tag);
            if !stays {
                task.abort();
                agent.update_tags(|tags| tags.remove_check(tag));
                publish_reason(agent, tag, None);
            }
            stays
        });
    }
}

impl Drop for Health {
    fn drop(&mut self) {
        self.0.values().for_each(AbortHandle::abort);
    }
}

/// Runs a check until the agent leaves.
async fn run(agent: Arc<Agent>, tag: String, probe: Probe, interval: Duration, timeout: Duration) {
    let mut published: Option<Instant> = None;
    loop {
        let result = probe::run(&probe, timeout).await;
        if agent.is_stopping() {
            return;
        }
        let record =
            |state: &mut CheckState| (state.record(result), state.failure().map(String::from));
        let Some((has_changed, failure)) = agent.update_tags(|tags| tags.check(&tag).map(record))
        else {
            return;
        };
        if has_changed {
            report(&agent, &tag, failure.as_deref());
        }
        if has_changed || published.is_none_or(|at| at.elapsed() >= REASON_INTERVAL) {
            publish_reason(&agent, &tag, failure.as_deref());
            published = Some(Instant::now());
        }
        sleep(interval).await;
    }
}

/// Logs the new status of a check. A failure is also an event.
fn report(agent: &Agent, tag: &str, failure: Option<&str>) {
    let Some(reason) = failure else {
        return tracing::info!("the health check of `{tag}` is passing");
    };
    let text = format!("the health check of `{tag}` is failing, so the tag is withdrawn: {reason}");
    tracing::warn!("{text}");
    agent.events.publish(event("warning", text));
}

/// Writes a check's failure reason to its key, or removes the key if the check passes.
fn publish_reason(agent: &Agent, tag: &str, reason: Option<&str>) {
    let keys = agent.gossip.keys();
    let key = format!("{KEY_PREFIX}{tag}");
    let held = keys.get(&agent.gossip.id(), &key);
    if held.as_ref().map(|held| &*held.value) == reason.map(str::as_bytes) {
        return;
    }
    let result = match reason {
        Some(reason) => keys.set(Scope::Own, &key, reason),
        None => keys.remove(Scope::Own, &key).map(drop),
    };
    if let Err(error) = result
        && error != CommandError::Stopped
    {
        tracing::debug!("cannot write the key {key}: {error}");
    }
}
