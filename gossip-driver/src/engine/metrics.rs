//! The part of the engine for metrics.

use super::Engine;
use crate::metrics::{Metric, MetricsSnapshot};

impl Engine {
    /// Returns all counters and gauges.
    pub(crate) fn metrics(&self) -> Vec<Metric> {
        self.metrics_snapshot().list()
    }

    fn metrics_snapshot(&self) -> MetricsSnapshot {
        let (connections, streams) = (self.connection_stats(), self.streams.stats());
        self.shared.view(|state| {
            MetricsSnapshot::new(
                &state.node,
                state.is_settled(),
                state.warning_filter.write_failures().count(),
                &connections,
                &self.link.sockets,
                &streams,
                &state.lease_status(self.now()),
            )
        })
    }

    /// Exports the metrics.
    #[cfg(feature = "metrics")]
    pub(crate) fn export_metrics(&self) {
        self.exporter.export(self.now(), &self.metrics_snapshot());
    }
}
