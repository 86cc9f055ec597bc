//! The counters and gauges of streams.

/// The [metrics](crate::metrics) of the pools.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StreamStats {
    pub(crate) outgoing: usize,
    pub(crate) incoming: usize,
    pub(crate) queued_bytes: usize,
    pub(crate) dialed: u64,
    pub(crate) accepted: u64,
    pub(crate) failed: u64,
    pub(crate) evicted: u64,
    pub(crate) datagrams_dropped: u64,
}
