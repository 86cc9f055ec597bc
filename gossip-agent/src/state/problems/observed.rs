//! What the agent's own tasks have observed, and the node's state does not show.

use std::time::{Duration, Instant};

/// Minimum time between two warnings about dropped events.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Clone, Default)]
pub(crate) struct Observed {
    /// The last event about refused keys, which names the limit.
    pub(crate) key_refusal: Option<String>,
    /// Set while the TLS certificate is about to expire, or has expired.
    pub(crate) certificate_warning: Option<String>,
    /// Why the TLS files on disk cannot be used.
    pub(crate) tls_failure: Option<String>,
    /// Why the last change of tags is not in the tags file.
    pub(crate) unsaved_tags: Option<String>,
    /// Why the last change of the keyring is not in the data directory.
    pub(crate) unsaved_keyring: Option<String>,
    /// The number of events that handlers and API clients have missed.
    pub(crate) dropped_events: u64,
    /// Which reader has missed events last, and when.
    pub(super) last_drop: Option<(String, Instant)>,
    logged_at: Option<Instant>,
}

impl Observed {
    /// Counts the events that a slow reader has missed, and logs a warning if one is due.
    pub(crate) fn on_events_dropped(&mut self, reader: &str, count: u64) {
        let now = Instant::now();
        let text =
            format!("{reader} is too slow: {}", gossip_tokio::Update::Lagged { lost: count });
        if self.logged_at.is_none_or(|at| now - at >= LOG_INTERVAL) {
            self.logged_at = Some(now);
            tracing::warn!("{text}");
        }
        self.dropped_events += count;
        self.last_drop = Some((text, now));
    }
}
