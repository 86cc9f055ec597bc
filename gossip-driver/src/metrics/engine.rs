//! The part of the engine for metrics.

use super::{Metric, Reading};
use crate::node::engine::Engine;

impl Engine {
    /// Returns all counters and gauges.
    pub(crate) fn metrics(&self) -> Vec<Metric> {
        self.reading().list()
    }

    fn reading(&self) -> Reading {
        let connections = self.connection_stats();
        self.shared.view(|state| {
            Reading::new(&state.node, state.is_settled(), &connections, &self.link.sockets)
        })
    }

    /// Exports the metrics.
    #[cfg(feature = "metrics")]
    pub(crate) fn export_metrics(&self) {
        self.exporter.export(self.now(), &self.reading());
    }
}
