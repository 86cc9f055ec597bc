//! Tracks the last write to each key, in order to detect lost writes and resurrected keys.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_core::{Instant, Scope};

use crate::report::notes::format_seconds;

/// The time before and after a key expires in which it may be either visible or absent.
const EXPIRY_SLACK: Duration = Duration::from_secs(1);

/// A write that a node accepted.
pub(crate) struct Write {
    writer: usize,
    at: Instant,
    /// The value, or `None` for a removal.
    value: Option<Box<[u8]>>,
    ttl: Option<Duration>,
}

impl Write {
    pub(crate) fn set(writer: usize, at: Instant, value: &[u8], ttl: Option<Duration>) -> Self {
        Self { writer, at, value: Some(value.into()), ttl }
    }

    pub(crate) fn removal(writer: usize, at: Instant) -> Self {
        Self { writer, at, value: None, ttl: None }
    }

    /// Returns whether a node may have the value `shown` now, if this is the key's last write.
    pub(crate) fn allows(&self, now: Instant, shown: Option<&[u8]>) -> bool {
        let age = now.saturating_duration_since(self.at);
        let ttl = self.ttl.unwrap_or(Duration::MAX);
        match shown {
            Some(_) => shown == self.value.as_deref() && age.saturating_sub(EXPIRY_SLACK) < ttl,
            None => self.value.is_none() || age + EXPIRY_SLACK > ttl,
        }
    }
}

/// The last write of each key, by its owner if it has one.
#[derive(Default)]
pub(crate) struct Writes(BTreeMap<(Option<usize>, Box<[u8]>), Write>);

impl Writes {
    pub(crate) fn record(&mut self, scope: Scope, key: &[u8], write: Write) {
        let owner = (scope == Scope::Own).then_some(write.writer);
        self.0.insert((owner, key.into()), write);
    }

    /// Iterates over the keys, each with its owner and its last write.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Option<usize>, &[u8], &Write)> {
        self.0.iter().map(|((owner, key), write)| (*owner, &**key, write))
    }

    /// Forgets the keys owned by a node whose process has ended.
    pub(crate) fn on_stop(&mut self, node: usize) {
        self.0.retain(|(owner, _), _| *owner != Some(node));
    }
}

/// Describes how a node's value of a key differs from the last write.
pub(crate) fn describe_mismatch(
    key: &[u8],
    write: &Write,
    node: usize,
    shown: Option<&[u8]>,
) -> String {
    let quote = |bytes: &[u8]| format!("\"{}\"", bytes.escape_ascii());
    let writer = write.writer;
    let at = format_seconds(write.at);
    let key = quote(key);
    let ttl = write.ttl.map(|ttl| format!(" for {ttl:?}")).unwrap_or_default();
    let operation = match &write.value {
        Some(value) => format!("set {key} to {}{ttl}", quote(value)),
        None => format!("removed {key}"),
    };
    let shown = shown.map_or("nothing".into(), quote);
    format!("node {writer} {operation} at {at} s, but node {node} shows {shown}")
}
