//! The counters and gauges of streams.

/// The [metrics](crate::metrics) of the pools.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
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

impl StreamStats {
    /// Calls `visit` with the name and value of each counter.
    pub(crate) fn each(&self, mut visit: impl FnMut(&'static str, u64)) {
        visit("dialed", self.dialed);
        visit("accepted", self.accepted);
        visit("failed", self.failed);
        visit("evicted", self.evicted);
        visit("datagrams_dropped", self.datagrams_dropped);
    }
}
