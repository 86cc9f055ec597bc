//! One poll of the agent's state.

use std::time::Instant;

use hyper::Method;
use serde::Serialize;

use crate::api_types::{Info, Member};
use crate::client::{Body, CliResult, Client};

/// The agent and its members at one moment.
#[derive(Serialize)]
pub(super) struct Snapshot {
    pub(super) info: Info,
    pub(super) members: Vec<Member>,
    pub(super) traffic: Traffic,
    #[serde(skip)]
    pub(super) taken: Instant,
}

/// Datagrams and their bytes since the agent started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub(super) struct Traffic {
    pub(super) datagrams_sent: f64,
    pub(super) datagrams_received: f64,
    pub(super) bytes_sent: f64,
    pub(super) bytes_received: f64,
}

pub(super) async fn poll(client: &Client) -> CliResult<Snapshot> {
    let info = client.get("/v1/info").await?;
    let members = client.members(&info).await?;
    let metrics = client.request(Method::GET, "/metrics", Body::None).await?;
    let traffic = Traffic::read(&String::from_utf8_lossy(&metrics));
    Ok(Snapshot { info, members, traffic, taken: Instant::now() })
}

impl Traffic {
    /// Parses the counters from the `/metrics` response.
    fn read(page: &str) -> Self {
        let value = |name: &str| {
            let lines = page.lines().filter_map(|line| line.strip_prefix(name));
            let values = lines.filter(|rest| rest.starts_with(['{', ' ']));
            values.filter_map(|rest| rest.split_whitespace().next_back()?.parse::<f64>().ok()).sum()
        };
        Self {
            datagrams_sent: value("gossip_traffic_datagrams_sent_total"),
            datagrams_received: value("gossip_traffic_datagrams_received_total"),
            bytes_sent: value("gossip_traffic_datagram_sent_bytes_total"),
            bytes_received: value("gossip_traffic_datagram_received_bytes_total"),
        }
    }

    /// Returns the growth per second since an earlier moment.
    pub(super) fn rate(self, earlier: Self, seconds: f64) -> Self {
        let rate = |now: f64, then: f64| (now - then).max(0.0) / seconds.max(0.001);
        Self {
            datagrams_sent: rate(self.datagrams_sent, earlier.datagrams_sent),
            datagrams_received: rate(self.datagrams_received, earlier.datagrams_received),
            bytes_sent: rate(self.bytes_sent, earlier.bytes_sent),
            bytes_received: rate(self.bytes_received, earlier.bytes_received),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traffic_comes_from_metrics() {
        let page = "# TYPE gossip_traffic_datagrams_sent counter\n\
            gossip_traffic_datagrams_sent_total 30\n\
            gossip_traffic_datagram_sent_bytes_total{node=\"a\"} 900\n";
        let traffic = Traffic::read(page);
        let expected = Traffic { datagrams_sent: 30.0, bytes_sent: 900.0, ..Traffic::default() };
        assert_eq!(traffic, expected);
        assert_eq!(traffic.rate(Traffic::default(), 2.0).bytes_sent, 450.0);
    }
}
