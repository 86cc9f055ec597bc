//! Export with the `metrics` crate.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use gossip_core::{Instant, NodeId};
use metrics::{Counter, Gauge, Label, counter, gauge};
use parking_lot::Mutex;

use super::{Kind, MetricsSnapshot};
use crate::Node;

/// Time between two exports.
const EXPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Publishes a node's metrics to the global recorder.
pub(crate) struct Exporter {
    /// The id in the labels, and the recorder's handles, one per sample, in the order of the list.
    registered: Mutex<(NodeId, Vec<Value>)>,
    /// When to export again, in microseconds of the node's time.
    due: AtomicU64,
}

enum Value {
    Counter(Counter),
    Gauge(Gauge),
}

impl Exporter {
    /// Registers the metrics of a node with the recorder.
    pub(crate) fn new(node: &Node) -> Self {
        let id = node.local().id();
        let snapshot = MetricsSnapshot::new(
            node,
            false,
            &Default::default(),
            &Default::default(),
            &Default::default(),
            &Default::default(),
            &Default::default(),
        );
        Self { registered: Mutex::new((id, register(id, &snapshot))), due: AtomicU64::new(0) }
    }

    /// Registers the metrics again if the node has a new id.
    pub(crate) fn follow_id(&self, id: NodeId, snapshot: &MetricsSnapshot) {
        let mut registered = self.registered.lock();
        if registered.0 != id {
            *registered = (id, register(id, snapshot));
        }
    }

    /// Returns when to export again.
    pub(crate) fn due(&self) -> Instant {
        Instant::from_micros(self.due.load(Ordering::Relaxed))
    }

    pub(crate) fn export(&self, now: Instant, snapshot: &MetricsSnapshot) {
        self.due.store((now + EXPORT_INTERVAL).as_micros(), Ordering::Relaxed);
        for (value, now) in self.registered.lock().1.iter().zip(snapshot.values()) {
            match value {
                Value::Counter(counter) => counter.absolute(now as u64),
                Value::Gauge(gauge) => gauge.set(now),
            }
        }
    }
}

/// Registers each sample of a snapshot, with the node's id as a label.
fn register(id: NodeId, snapshot: &MetricsSnapshot) -> Vec<Value> {
    let id = Label::new("node", id.to_string());
    let mut values = Vec::new();
    for metric in snapshot.list() {
        for sample in &metric.samples {
            let labels = sample.labels.iter().map(|(key, value)| Label::new(*key, value.clone()));
            let labels: Vec<_> = std::iter::once(id.clone()).chain(labels).collect();
            values.push(match metric.kind {
                Kind::Counter => Value::Counter(counter!(format!("{}_total", metric.name), labels)),
                Kind::Gauge | Kind::Info => Value::Gauge(gauge!(metric.name.clone(), labels)),
            });
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use gossip_core::{Config, Epoch, Local, NodeId, Order, Scope, Topic};
    use metrics_util::debugging::{DebugValue, DebuggingRecorder};

    use super::*;
    use crate::metrics::ConnectionStats;
    use crate::sockets::SocketStats;

    #[test]
    fn values_have_the_order_of_the_list() {
        let local =
            Local::new(NodeId::from_u128(1), Epoch::default(), "10.0.0.1:1".parse().unwrap());
        let mut node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
        for length in 0..9 {
            let from = "10.0.0.2:1".parse().unwrap();
            node.handle_datagram(Instant::ORIGIN, &from, &mut vec![16; length * length])
                .unwrap_err();
        }
        node.publish(Instant::ORIGIN, Topic::new("deploy"), b"now", Order::Fifo).unwrap();
        let connections = ConnectionStats { displaced: 2, ..ConnectionStats::default() };
        let snapshot = MetricsSnapshot::new(
            &node,
            true,
            &Default::default(),
            &connections,
            &SocketStats::default(),
            &Default::default(),
            &Default::default(),
        );
        let listed = snapshot.list();
        let samples = listed.iter().flat_map(|metric| &metric.samples).map(|sample| sample.value);
        assert_eq!(snapshot.values(), samples.collect::<Vec<_>>());
    }

    #[test]
    fn metrics_report_the_node_state() {
        let id = NodeId::from_u128(1);
        let local = Local::new(id, Epoch::default(), "10.0.0.1:1".parse().unwrap());
        let now = Instant::ORIGIN;
        let mut node = Node::new(now, local, Config::lan(), [0; 32]).unwrap();
        let recorder = DebuggingRecorder::new();
        let exporter = metrics::with_local_recorder(&recorder, || Exporter::new(&node));

        node.set_key(now, Scope::Shared, b"a", b"1", None).unwrap();
        node.publish(now, Topic::new("deploy"), b"now", Order::Fifo).unwrap();
        assert!(node.handle_datagram(now, &"10.0.0.2:1".parse().unwrap(), &mut [0]).is_err());
        let connections = ConnectionStats { displaced: 2, ..ConnectionStats::default() };
        let sockets = SocketStats::default();
        sockets.full.store(3, Ordering::Relaxed);
        exporter.export(
            now,
            &MetricsSnapshot::new(
                &node,
                node.is_settled(),
                &Default::default(),
                &connections,
                &sockets,
                &Default::default(),
                &Default::default(),
            ),
        );
        let published = recorder.snapshotter().snapshot().into_vec();
        let value = |name: &str, label: Option<(&str, &str)>| {
            let mut named = published.iter().filter_map(|(key, .., value)| {
                let labels = key.key().labels().map(|label| (label.key(), label.value()));
                let own = id.to_string();
                let expected = std::iter::once(("node", own.as_str())).chain(label);
                (key.key().name() == name && labels.eq(expected)).then_some(value)
            });
            named.next().unwrap_or_else(|| panic!("{name} is exported"))
        };
        for (name, expected) in [
            ("gossip_rejected_too_short_total", 1),
            ("gossip_connections_displaced_total", 2),
            ("gossip_sockets_full_total", 3),
            ("gossip_keys_learned_total", 0),
            ("gossip_broadcast_published_total", 1),
            ("gossip_traffic_datagram_sent_bytes_total", 0),
        ] {
            assert_eq!(*value(name, None), DebugValue::Counter(expected), "{name}");
        }
        for (name, expected) in
            [("gossip_keys", 1.0), ("gossip_keys_settled", 0.0), ("gossip_live_peers", 0.0)]
        {
            assert_eq!(*value(name, None), DebugValue::Gauge(expected.into()), "{name}");
        }
        let up = value("gossip_members", Some(("status", "up")));
        assert_eq!(*up, DebugValue::Gauge(1.0.into()));
        let pings = value("gossip_messages_sent_total", Some(("kind", "detector_ping")));
        assert_eq!(*pings, DebugValue::Counter(0));
    }
}
