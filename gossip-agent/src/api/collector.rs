//! Passes metrics to the encoders of `prometheus-client`.

use std::fmt;

use gossip_tokio::metrics::{Kind, Metric, Sample};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Unit;

/// The metrics of one scrape.
#[derive(Debug)]
pub(super) struct Scrape(pub(super) Vec<Metric>);

impl Collector for Scrape {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for Metric { kind, name, help, samples } in &self.0 {
            // The encoder appends the unit to the name.
            let (name, unit) = match name.rsplit_once('_') {
                Some((name, "bytes")) => (name, Some(&Unit::Bytes)),
                Some((name, "seconds")) => (name, Some(&Unit::Seconds)),
                _ => (name.as_str(), None),
            };
            let metric_type = match kind {
                Kind::Counter => MetricType::Counter,
                Kind::Info => MetricType::Info,
                _ => MetricType::Gauge,
            };
            let mut family = encoder.encode_descriptor(name, help, unit, metric_type)?;
            for Sample { labels, value } in samples {
                // As a float, 3 would be written as `3.0`, which a shell script cannot compare.
                let integer = *value as u64;
                match kind {
                    Kind::Info => family.encode_info(labels),
                    Kind::Counter => family
                        .encode_family(labels)?
                        .encode_counter::<NoLabelSet, _, u64>(&integer, None),
                    _ if integer as f64 == *value => {
                        family.encode_family(labels)?.encode_gauge(&integer)
                    }
                    _ => family.encode_family(labels)?.encode_gauge(value),
                }?;
            }
        }
        Ok(())
    }
}
