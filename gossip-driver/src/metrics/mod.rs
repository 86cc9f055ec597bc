//! Counters and gauges for monitoring a node.
//!
//! [`Gossip::metrics`](crate::Gossip::metrics) returns the current values. To serve them to Prometheus, use
//! [the `metrics` feature](#the-metrics-feature).
//!
//! # Counters
//!
//! Each counter in [`Stats`] is exported by group and name, as in `gossip_traffic_datagrams_sent_total`. Byte counters
//! end with their unit, as in `gossip_traffic_datagram_sent_bytes_total`. `gossip_messages_sent_total` and
//! `gossip_messages_received_total` have a `kind` label, such as `detector_ping`. Each counter in [`ConnectionStats`]
//! is exported as in `gossip_connections_displaced_total`. The driver adds these:
//!
//! | Counter | Meaning |
//! | --- | --- |
//! | `gossip_sockets_full_total` | Datagrams delayed because the socket's send buffer was full |
//! | `gossip_sockets_errors_total` | Socket errors |
//! | `gossip_streams_dialed_total` | Datagram streams dialed by a node with a [transport](crate::Builder::over) |
//! | `gossip_streams_failed_total` | Failed dials, and outgoing streams that stalled or were closed by the peer |
//! | `gossip_streams_accepted_total` | Incoming streams that delivered a valid datagram |
//! | `gossip_streams_evicted_total` | Streams closed at the limit of 512 per direction |
//! | `gossip_streams_datagrams_dropped_total` | Datagrams dropped because a queue was full or they had waited 1 s |
//! | `gossip_dropped_messages_total` | Topic messages dropped for a slow subscriber, once per subscriber |
//! | `gossip_dropped_ranges_total` | Ranges of messages that the node could not recover, and reported as gaps |
//! | `gossip_dropped_queries_total` | Incoming queries that expired or were declined because their handler was too slow |
//! | `gossip_dropped_events_total` | Events and direct messages dropped for a slow reader, once per reader |
//! | `gossip_leases_acquired_total`, `gossip_leases_lost_total` | Leases acquired, and lost before their release |
//!
//! # Gauges
//!
//! | Gauge | Meaning |
//! | --- | --- |
//! | `gossip_members` | Known members by `status`, including this node |
//! | `gossip_live_peers` | Live members, excluding this node |
//! | `gossip_local_health` | Lifeguard's local health score, where 0 is healthy |
//! | `gossip_backoff_level` | The [backoff level](gossip_core::Node::backoff_level), from 0 (normal) to 4 |
//! | `gossip_isolated` | 1 if no member responds to this node |
//! | `gossip_settled` | 1 if the member list has converged and the key-value store has caught up |
//! | `gossip_keys` | Keys in the store, including tombstones |
//! | `gossip_keys_usage_percent` | How full the store is, by `keys.max` or `keys.max_bytes`. Writes fail at 100 |
//! | `gossip_keys_settled` | 1 if the store has converged, including this node's last write |
//! | `gossip_clocks_differing` | Members whose clock is skewed relative to this node |
//! | `gossip_files_unwritten` | Files (the snapshot and the keys file) whose last write failed |
//! | `gossip_streams_outgoing`, `gossip_streams_incoming` | Open datagram streams |
//! | `gossip_streams_queued_bytes` | Bytes queued on outgoing streams |
//! | `gossip_leases_held`, `gossip_leases_waiting` | Callers on this node that hold a lease, and that wait for one |
//! | `gossip_leases_voters`, `gossip_leases_seats` | Seats with a live voter, and all seats |
//! | `gossip_leases_abstaining` | 1 if this node is a voter that currently grants nothing |
//! | `gossip_leases_no_quorum` | 1 if this node's lease requests reach no quorum |
//!
//! # The `metrics` feature
//!
//! With the `metrics` feature, the node also publishes these values through [metrics](https://docs.rs/metrics) 0.25,
//! once per second and when it stops. Each series has the node's id in the `node` label.
//!
//! Install your recorder before starting the node. It must use the same version of `metrics`, as
//! `metrics-exporter-prometheus` 0.19 does. A recorder of another version receives nothing, and reports no error.

#[cfg(feature = "metrics")]
pub(crate) mod exporter;
mod metric;

pub use gossip_core::Stats;
use std::sync::atomic::Ordering;

use gossip_core::Status;
use gossip_core::stats::MessageStats;

pub use self::metric::{Kind, Metric, Sample};
use crate::Node;
pub use crate::connections::admission::ConnectionStats;
use crate::connections::streams::stats::StreamStats;
use crate::queues::lease_status::LeaseStatus;
use crate::sockets::SocketStats;
use crate::warnings::dropped::DropReason;
use crate::warnings::filter::WarningFilter;

/// The values of all metrics, copied under the node's lock and formatted after it is released.
pub(crate) struct MetricsSnapshot {
    /// The name, help text and value of each gauge.
    gauges: Vec<(&'static str, &'static str, usize)>,
    members: [(Status, usize); 5],
    /// The group, name and value of each counter.
    counters: Vec<(&'static str, &'static str, u64)>,
    sent: MessageStats,
    received: MessageStats,
}

impl MetricsSnapshot {
    pub(crate) fn new(
        node: &Node,
        is_settled: bool,
        warnings: &WarningFilter,
        connections: &ConnectionStats,
        sockets: &SocketStats,
        streams: &StreamStats,
        leases: &LeaseStatus,
    ) -> Self {
        let gauges = vec![
            (
                "gossip_live_peers",
                "Number of live members, excluding this node.",
                node.live_peer_count(),
            ),
            ("gossip_local_health", "Local health score: 0 is healthy.", node.health().into()),
            (
                "gossip_backoff_level",
                "Backoff level, from 0 to 4: each level doubles the failure detector's timeouts.",
                node.backoff_level().into(),
            ),
            ("gossip_isolated", "1 if no member responds to this node.", node.is_isolated().into()),
            (
                "gossip_settled",
                "1 if the member list has converged and the key-value store has caught up.",
                (is_settled && node.keys().is_caught_up()).into(),
            ),
            ("gossip_keys", "Number of keys, including tombstones.", node.keys().records()),
            (
                "gossip_keys_usage_percent",
                "How full the key-value store is, in percent of its nearest limit.",
                node.keys().usage_percent(),
            ),
            (
                "gossip_keys_settled",
                "1 if the key-value store has converged.",
                node.keys().is_settled().into(),
            ),
            (
                "gossip_clocks_differing",
                "Number of members whose clock is skewed relative to this node.",
                node.clock_differences().count(),
            ),
            (
                "gossip_files_unwritten",
                "Number of files whose last write failed.",
                warnings.write_failures().count(),
            ),
            (
                "gossip_streams_outgoing",
                "Open datagram streams that this node has dialed.",
                streams.outgoing,
            ),
            (
                "gossip_streams_incoming",
                "Open datagram streams that this node has accepted.",
                streams.incoming,
            ),
            (
                "gossip_streams_queued_bytes",
                "Bytes queued on outgoing streams.",
                streams.queued_bytes,
            ),
            ("gossip_leases_held", "Number of leases that this node holds.", leases.held),
            ("gossip_leases_waiting", "Number of callers that wait for a lease.", leases.waiting),
            ("gossip_leases_voters", "Number of seats with a live voter.", leases.voters),
            ("gossip_leases_seats", "Number of seats, according to the live voters.", leases.seats),
            (
                "gossip_leases_abstaining",
                "1 if this node is a voter that currently grants nothing.",
                leases.is_abstaining.into(),
            ),
            (
                "gossip_leases_no_quorum",
                "1 if this node's lease requests reach no quorum.",
                leases.missing_voters.is_some().into(),
            ),
        ];
        let stats = node.stats();
        let mut counters = Vec::new();
        stats.each(|group, name, value| counters.push((group, name, value)));
        connections.each(|name, value| counters.push(("connections", name, value)));
        counters.extend([
            ("sockets", "full", sockets.full.load(Ordering::Relaxed)),
            ("sockets", "errors", sockets.errors.load(Ordering::Relaxed)),
            ("streams", "dialed", streams.dialed),
            ("streams", "accepted", streams.accepted),
            ("streams", "failed", streams.failed),
            ("streams", "evicted", streams.evicted),
            ("streams", "datagrams_dropped", streams.datagrams_dropped),
        ]);
        for (name, value) in DropReason::COUNTERS.into_iter().zip(warnings.dropped) {
            counters.push(("dropped", name, value));
        }
        counters.push(("leases", "acquired", leases.acquired));
        counters.push(("leases", "lost", leases.lost));
        Self {
            gauges,
            members: members(node),
            counters,
            sent: stats.sent,
            received: stats.received,
        }
    }

    /// Lists the metrics. The set and its order never change.
    pub(crate) fn list(&self) -> Vec<Metric> {
        let gauge = |&(name, help, value): &(&str, &str, usize)| {
            Metric::new(Kind::Gauge, name, help, value as f64)
        };
        let mut metrics: Vec<_> = self.gauges.iter().map(gauge).collect();
        metrics.push(self.members());
        let counters = self.counters.iter();
        metrics.extend(counters.map(|&(group, name, value)| counter(group, name, value)));
        metrics.push(messages("sent", &self.sent));
        metrics.push(messages("received", &self.received));
        metrics
    }

    /// Returns the values of all samples in the order of [`list`](Self::list), without their names.
    #[cfg(feature = "metrics")]
    pub(crate) fn values(&self) -> Vec<f64> {
        let mut values: Vec<_> = self.gauges.iter().map(|(.., value)| *value as f64).collect();
        values.extend(self.members.iter().map(|(_, count)| *count as f64));
        values.extend(self.counters.iter().map(|(.., value)| *value as f64));
        for stats in [&self.sent, &self.received] {
            stats.each(|_, _, value| values.push(value as f64));
        }
        values
    }

    fn members(&self) -> Metric {
        let sample = |&(status, count): &(Status, usize)| Sample {
            labels: vec![("status", status.to_string())],
            value: count as f64,
        };
        Metric {
            kind: Kind::Gauge,
            name: "gossip_members".into(),
            help: "Number of known members by status, including this node.".into(),
            samples: self.members.iter().map(sample).collect(),
        }
    }
}

/// Counts the members by status.
fn members(node: &Node) -> [(Status, usize); 5] {
    let all = [Status::Up, Status::Leaving, Status::Suspect, Status::Dead, Status::Left];
    let mut counts = all.map(|status| (status, 0));
    for member in node.members() {
        if let Some((_, count)) = counts.iter_mut().find(|(status, _)| *status == member.status()) {
            *count += 1;
        }
    }
    counts
}

/// Returns the metric for a counter. The name of a byte counter ends with its unit.
fn counter(group: &str, name: &str, value: u64) -> Metric {
    let family = match name.split_once("_bytes") {
        Some((before, after)) => format!("gossip_{group}_{before}{after}_bytes"),
        None => format!("gossip_{group}_{name}"),
    };
    let help = format!("Counter of the {group} subsystem: {}.", name.replace('_', " "));
    Metric::new(Kind::Counter, family, help, value as f64)
}

/// Returns the metric of the messages that were sent or received, by kind.
fn messages(way: &str, stats: &MessageStats) -> Metric {
    let mut samples = Vec::new();
    stats.each(|module, kind, value| {
        let labels = vec![("kind", format!("{module}_{kind}"))];
        samples.push(Sample { labels, value: value as f64 });
    });
    let name = format!("gossip_messages_{way}");
    let help = format!("Messages {way}, by kind.");
    Metric { kind: Kind::Counter, name, help, samples }
}
