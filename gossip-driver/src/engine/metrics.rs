//! Collects the metrics from all parts of the engine.

use super::Engine;
use crate::metrics::MetricsSnapshot;

impl Engine {
    pub(crate) fn metrics_snapshot(&self) -> MetricsSnapshot {
        let connections = self.connection_stats();
        let streams = self.streams.stats();
        self.shared.view(|state| {
            MetricsSnapshot::new(
                &state.node,
                state.is_settled(),
                &state.warning_filter,
                &connections,
                &self.link.sockets,
                &streams,
                &state.lease_status(self.now()),
            )
        })
    }

    #[cfg(feature = "metrics")]
    pub(crate) fn export_metrics(&self) {
        let snapshot = self.metrics_snapshot();
        self.exporter.follow_id(self.id(), &snapshot);
        self.exporter.export(self.now(), &snapshot);
    }
}
