//! Estimates of what a plan's links and the documented limits can carry. In doubt, they err on the low side.

use std::time::Duration;

use super::{FaultKind, Load, LoadKind, Plan, Rate, Target};

/// What a datagram needs besides a call's payload. A key or a fragment of a message needs no more.
pub(super) const DATAGRAM_OVERHEAD: usize = 150;

/// The bytes that a packet typically adds to its payload on the wire.
const WIRE_OVERHEAD: usize = 100;

/// The payload of a TCP segment.
const SEGMENT: usize = 1_460;

/// The limits in `docs/guarantees.md`.
const CALLS_PER_CALLEE_AND_TOPIC: f64 = 96.0;
const CALLS_ADMITTED_PER_TOPIC: f64 = 512.0;
const REQUESTS_PER_PEER: f64 = 16.0;
const REQUEST_BYTES_PER_PEER: f64 = 1_048_576.0;
const SEND_BUFFER_FRAGMENTS: usize = 768;
const RETRANSMIT_BUFFER_SECONDS: f64 = 30.0;
const SLOWEST_MEMBER: f64 = 800_000.0;

/// The copies of a small write that each member sends and receives, counting adverts and barriers.
const COPIES_PER_WRITE: f64 = 4.0;

/// The share of the capacity up to which the loads together are light.
const LIGHT: f64 = 0.1;

impl Rate {
    fn bytes_per_second(self) -> f64 {
        self.mbit * 125_000.0
    }
}

impl Plan {
    /// Returns the longest RTT on idle links. Timers round each direction up to a millisecond.
    pub(crate) fn rtt(&self) -> Duration {
        let latency = self.sites.map_or(self.latency, |sites| sites.latency);
        2 * (latency + self.jitter + Duration::from_millis(1))
    }

    /// Returns the RTT if a host's queue and a site's queue are full in each direction.
    pub(crate) fn loaded_rtt(&self) -> Duration {
        let site = self.sites.and_then(|sites| sites.link);
        self.rtt() + 2 * (self.host_link.queue + site.map_or(Duration::ZERO, |link| link.queue))
    }

    /// Returns the largest payload that fits into one datagram.
    pub(crate) fn fragment(&self) -> usize {
        self.mtu - DATAGRAM_OVERHEAD
    }

    /// Returns the number of packets that carry one copy of a payload.
    pub(super) fn packets(&self, load: &Load) -> usize {
        let is_streamed = load.kind != LoadKind::Publish && load.size > self.fragment();
        load.size.div_ceil(if is_streamed { SEGMENT } else { self.fragment() })
    }

    pub(crate) fn wire_bytes(&self, load: &Load) -> f64 {
        (load.size + WIRE_OVERHEAD * self.packets(load)) as f64
    }

    /// Returns the bytes per second that get through if a host's link and a site's link each carry so many copies.
    fn bottleneck(&self, host_copies: f64, site_copies: f64) -> f64 {
        let host = self.host_link.bytes_per_second() / host_copies;
        let site = self.sites.and_then(|sites| sites.link);
        site.map_or(host, |link| host.min(link.bytes_per_second() / site_copies))
    }

    /// Returns the copies of a message or a large value that cross a site's link.
    fn remote_copies(&self) -> f64 {
        match self.sites {
            Some(sites) if sites.has_zone_tags => sites.count as f64 - 1.0,
            _ => self.members() as f64 - 1.0,
        }
    }

    /// Returns whether a site's link makes remote members slower than local ones, and too slow for a publisher to wait.
    pub(crate) fn has_slow_members(&self) -> bool {
        let remote = self.bottleneck(1.0, self.remote_copies());
        remote < self.host_link.bytes_per_second().min(SLOWEST_MEMBER)
    }

    /// Returns the seconds for which one operation of each member of a load occupies the bottleneck.
    pub(crate) fn round_seconds(&self, load: &Load) -> f64 {
        let active = load.active() as f64;
        let peers = self.members() as f64 - 1.0;
        let remote_copies = self.remote_copies();
        let bytes_per_second = match load.kind {
            LoadKind::Publish => self.bottleneck(1.0, remote_copies),
            LoadKind::Write(_) if load.size > self.fragment() => {
                self.bottleneck(1.0, remote_copies)
            }
            LoadKind::Write(_) | LoadKind::Tag | LoadKind::Lease { .. } => {
                self.bottleneck(COPIES_PER_WRITE, COPIES_PER_WRITE * peers)
            }
            LoadKind::Call { to, .. } | LoadKind::Send { to, .. } => match to {
                Target::Server => self.bottleneck(1.0, 1.0),
                Target::Next => {
                    let callers_per_callee = load.active().div_ceil(self.founders.count) as f64;
                    self.bottleneck(callers_per_callee / active, 1.0)
                }
            },
        };
        active * self.wire_bytes(load) / bytes_per_second
    }

    /// Returns the highest rate of a load that the links and the limits on open operations allow.
    pub(crate) fn capacity(&self, load: &Load) -> f64 {
        self.open_limit(load, self.rtt()).min(1.0 / self.round_seconds(load))
    }

    /// Returns the highest rate of a load that the limits on open operations allow at an RTT.
    pub(crate) fn open_limit(&self, load: &Load, rtt: Duration) -> f64 {
        let rtt = rtt.as_secs_f64();
        let requests = REQUESTS_PER_PEER.min((REQUEST_BYTES_PER_PEER / load.size as f64).max(1.0));
        match load.kind {
            LoadKind::Call { work, .. } => {
                let admitted = CALLS_ADMITTED_PER_TOPIC / load.active() as f64;
                let calls = CALLS_PER_CALLEE_AND_TOPIC.min(admitted) / (rtt + work.as_secs_f64());
                if load.size > self.fragment() { calls.min(requests / rtt) } else { calls }
            }
            LoadKind::Send { .. } => requests / rtt,
            _ => f64::INFINITY,
        }
    }

    /// Returns the rate of a load as a multiple of its capacity.
    pub(crate) fn utilization(&self, load: &Load) -> f64 {
        load.rate / self.capacity(load)
    }

    /// Returns the seconds for which the bottleneck is busy with the copies of all writes.
    fn store_seconds(&self) -> f64 {
        let writes = self.loads.iter().filter(|load| load.kind.is_write());
        writes.map(|load| load.operations().ceil() * self.round_seconds(load)).sum()
    }

    /// Returns whether these loads, and the key transfers to starting members, never keep a link full for long.
    pub(crate) fn are_light(&self, is_counted: impl Fn(&Load) -> bool) -> bool {
        let loads = || self.loads.iter().filter(|load| is_counted(load));
        let utilization: f64 = loads().map(|load| self.utilization(load)).sum();
        let burst: f64 = loads().map(|load| self.round_seconds(load)).sum();
        let transfers = if self.has_late_starts() { self.store_seconds() } else { 0.0 };
        utilization <= LIGHT && burst <= 0.1 && transfers <= 1.0
    }

    pub(crate) fn is_light(&self) -> bool {
        self.are_light(|_| true)
    }

    /// Returns whether calls, sends or messages exceed the capacity of a cluster that does not change, and the run is
    /// cheap enough to make hundreds of them.
    pub(crate) fn is_overloaded(&self) -> bool {
        const MAX_PACKETS: f64 = 150_000.0;
        let is_bulk =
            |load: &&Load| load.kind.request().is_some() || load.kind == LoadKind::Publish;
        let utilization: f64 =
            self.loads.iter().filter(is_bulk).map(|load| self.utilization(load)).sum();
        let cost: f64 = self.loads.iter().map(|load| self.cost(load)).sum();
        utilization > 1.0
            && self.faults.is_empty()
            && self.newcomers.is_none()
            && cost <= MAX_PACKETS
    }

    /// Returns the seconds that the bottleneck needs for what the publishers may accept before they slow down.
    pub(crate) fn initial_burst_seconds(&self) -> f64 {
        let burst = |load: &Load| {
            // The last message may exceed the send buffer.
            let buffered = SEND_BUFFER_FRAGMENTS / self.packets(load) + 1;
            load.operations().ceil().min(buffered as f64) * self.round_seconds(load)
        };
        self.loads.iter().filter(|load| load.kind == LoadKind::Publish).map(burst).sum()
    }

    /// Returns whether the links carry the initial bursts before those expire.
    pub(crate) fn carries_initial_bursts(&self) -> bool {
        self.initial_burst_seconds() <= RETRANSMIT_BUFFER_SECONDS
    }

    /// Returns the time that the cluster gets to come to rest after its last load and fault.
    pub(super) fn recovery_time(&self) -> Duration {
        let has_loss = self.faults.iter().any(|fault| matches!(fault.kind, FaultKind::Loss(_)));
        if self.is_light() && !has_loss {
            return Duration::from_secs(5);
        }
        // "Membership recovers from overload within two minutes", and "a slow link only delays keys".
        // Accepted messages leave the send buffers at the link's rate too, and their gaps come after that.
        let backlog_seconds = self.store_seconds() + self.initial_burst_seconds();
        Duration::from_secs(120 + 4 * backlog_seconds as u64)
    }

    /// Returns the packets that a load causes, as a measure of its CPU time.
    pub(crate) fn cost(&self, load: &Load) -> f64 {
        let packets = self.packets(load) as f64;
        let members = self.members() as f64;
        let operation = match load.kind {
            // Backpressure holds back what exceeds the capacity.
            LoadKind::Publish => members * packets / self.utilization(load).max(1.0),
            LoadKind::Write(_) | LoadKind::Tag | LoadKind::Lease { .. } => {
                members * (8.0 + packets / 2.0)
            }
            LoadKind::Call { .. } | LoadKind::Send { .. } => 3.0 + packets / 2.0,
        };
        load.active() as f64 * load.operations() * operation
    }
}
