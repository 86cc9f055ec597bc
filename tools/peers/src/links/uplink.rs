//! A member's uplink: a token bucket filter (`tc tbf`) on its interface, and its counters.

use serde::Deserialize;
use testkit::namespace::Namespace;

use crate::Error;

/// The name of each member's interface.
pub(super) const INTERFACE: &str = "eth0";

/// Bytes of the largest Ethernet frame.
const FRAME: u32 = 1_514;

/// Size of the bucket as time at the uplink's rate. It makes up for timers that fire late.
const BURST_MS: u32 = 4;

/// The limits of an uplink.
#[derive(Clone, Copy, Debug)]
pub(super) struct Uplink {
    pub(super) mbit: u32,
    pub(super) queue_ms: u32,
}

impl Uplink {
    pub(super) fn bytes_per_second(self) -> u32 {
        self.mbit * 125_000
    }

    /// Returns the bytes that leave in this time, but at least two frames.
    fn bytes_in(self, ms: u32) -> u32 {
        (self.bytes_per_second() / 1_000 * ms).max(2 * FRAME)
    }

    pub(super) fn limit(self, host: &Namespace) -> Result<(), Error> {
        let burst = self.bytes_in(BURST_MS);
        let limit = self.bytes_in(self.queue_ms);
        let bucket = format!("rate {}mbit burst {burst} limit {limit}", self.mbit);
        // A second bucket of one frame makes tbf split GSO packets, so it queues and drops single frames.
        let peak = format!("peakrate 1gbit mtu {FRAME}");
        host.run(&format!("tc qdisc add dev {INTERFACE} root tbf {bucket} {peak}")).map(drop)
    }
}

/// The counters of a limited uplink.
#[derive(Clone, Copy, Debug, Deserialize)]
pub(super) struct Counters {
    #[serde(rename = "bytes")]
    pub(super) sent_bytes: u64,
    #[serde(rename = "packets")]
    sent_packets: u64,
    #[serde(rename = "drops")]
    pub(super) dropped_packets: u64,
}

impl Counters {
    pub(super) fn read(host: &Namespace) -> Result<Self, Error> {
        let output = host.run(&format!("tc -statistics -json qdisc show dev {INTERFACE}"))?;
        let [counters] = serde_json::from_slice::<[Self; 1]>(&output)?;
        Ok(counters)
    }

    /// Estimates the dropped bytes from the mean size of the packets sent. The kernel counts drops in packets only.
    pub(super) fn dropped_bytes(&self) -> u64 {
        self.dropped_packets * self.sent_bytes / self.sent_packets.max(1)
    }
}
