//! Backpressure: whether a publisher may move another message from its send buffer to the [`Sender`].
//!
//! [`Sender::has_room`] is false in four cases. The [send buffer](crate::journal::publisher) then fills, and refuses
//! the application's messages.
//!
//! | Bottleneck | Evidence | Ends when |
//! | --- | --- | --- |
//! | The uplink, or most paths | Own packets of the class queue behind the windows. | Acks open the windows. |
//! | The relays | Most peers in use report an overload in their acks. | The reported [load](super::load) has faded. |
//! | No peer takes packets | An own message could not be queued at all. | A fallback rate limit allows the next. |
//! | This sender's memory | A quarter of its capacity is in flight. | Packets are acknowledged or lost. |
//!
//! A single slow peer among several is deliberately not on this list: bulk packets take other relays, and interactive
//! ones wait only for a majority. A node waits for such a member by other means, which [`crate::topics::broadcast`]
//! describes.
//!
//! This file also measures the *backlog*, which is how long a new packet would wait here. A member reports it in its
//! own acks, and so slows down the publishers that use it as a relay. The same queues decide when
//! [batching](super::batching) starts.

use core::time::Duration;

use smallvec::SmallVec;

use super::path::{LOAD_LIFETIME, Path};
use super::sender::Sender;
use super::uplink::LONG_DELAY;
use super::window::INITIAL_WINDOW;
use super::{Class, Load, MILLISECOND, Micros, Packet, SECOND, micros, micros_between};
use crate::Instant;

/// A queue is standing once it has lasted for this time and this many RTTs. With less, a short burst is batched and
/// pays for an extra hop. With more, a saturated uplink carries several copies of each message for longer.
const BURST_TIME: Micros = 10 * MILLISECOND;
const BURST_RTTS: u64 = 2;

/// The number of RTTs instead in slow start, where the growing window may still drain the queue.
const SLOW_START_RTTS: u64 = 16;

/// The rate limit in bytes per second while no peer takes packets and the uplink is not measured yet, and its burst.
/// Peers must fetch these messages later, so at a higher rate more of them expire first. A lower rate stalls the
/// publisher while its peers are down.
const OUTAGE_RATE: u64 = 512 << 10;
const OUTAGE_BURST: Duration = Duration::from_millis(100);

/// Number of consecutive bulk datagrams that take the same route, so that GSO and GRO can batch them. Longer stripes
/// make more payloads late on a link with a shallow queue.
const STRIPE: u64 = 16;

/// The stripe under a backlog, where one slow relay would stall a payload. Later acks still reveal most losses. With
/// single datagrams, the sender gets less of an uplink that it shares with TCP.
const SHORT_STRIPE: u64 = 4;

/// Time for which a computed backlog is cached, because computing it visits all paths. With more, acks report a stale
/// load.
const BACKLOG_REFRESH: Micros = 5 * MILLISECOND;

/// Maximum number of peers whose load decides on an overload. It bounds the work for each ack that reports a load.
const MAX_SAMPLED_PEERS: usize = 16;

/// A relay is the busiest if its backlog is more than this many times that of each peer.
const BUSIEST_RATIO: u64 = 4;

impl<P, T: Copy> Sender<P, T> {
    /// Returns whether a publisher may add a packet of a class.
    pub(crate) fn has_room(&self, class: Class) -> bool {
        !self.is_full(class) && self.has_capacity()
    }

    /// Returns the class in which a publisher may add a small message, or `None` if it must wait.
    pub(crate) fn room_for_small(&self, now: Instant) -> Option<Class> {
        let class =
            if self.own.batching.is_active(now) { Class::Batched } else { Class::Interactive };
        self.has_room(class).then_some(class)
    }

    /// Returns whether enough own packets of a class wait that the link never idles.
    fn is_full(&self, class: Class) -> bool {
        let queued = self.own.queued[class as usize];
        if queued < self.uplink.window.queue_limit() {
            return false;
        }
        if class.is_bulk() {
            return queued >= self.own.reserved;
        }
        // Bulk packets avoid a slow member, but interactive ones cannot. So that its queue alone does not block the
        // publisher, most first hops must have a queue, and the queues must add up to as many full ones. Each counts
        // for 100% at most.
        let mut percent = 0;
        let mut hops = 0;
        let mut waiting = 0;
        for (_, path) in &self.paths {
            let queued = path.queue.own_interactive;
            percent += (100 * queued / path.window.queue_limit()).min(100);
            if path.last_own == self.own.last_interactive {
                hops += 1;
                waiting += u64::from(queued > 0);
            }
        }
        waiting.min(percent / 100) > hops / 2
    }

    /// Iterates over the *first hops*: the paths that took a copy of the last own interactive message.
    fn first_hops(&self) -> impl Iterator<Item = &Path<T>> {
        self.paths
            .iter()
            .map(|(_, path)| &**path)
            .filter(|path| path.last_own == self.own.last_interactive)
    }

    /// Starts batching, or continues it while its queue stands, unless that is the fault of slow relays.
    fn update_batching(&mut self, now: Instant) {
        if !self.own.batching.is_active(now) {
            self.start_batching(now);
        } else if self.is_full(Class::Batched) {
            self.own.batching.on_blocked(now, now, self.uplink.window.rtt);
        }
    }

    /// Starts batching if interactive messages have a standing queue on most of their paths.
    fn start_batching(&mut self, now: Instant) {
        if !self.is_full(Class::Interactive) {
            return;
        }
        let window = &self.uplink.window;
        let may_grow = window.is_in_slow_start() && self.uplink.latest_delay < LONG_DELAY;
        let rtts = if may_grow { SLOW_START_RTTS } else { BURST_RTTS };
        let is_standing = |path: &&Path<T>| {
            path.queue.own_interactive > 0
                && micros_between(path.queued_since, now) > BURST_TIME + rtts * window.rtt
        };
        let standing = || self.first_hops().filter(is_standing);
        if standing().count() <= self.first_hops().count() / 2 {
            return;
        }
        // Measure from the newest queue. A slow peer's may date from a time of light load, and would dilute the rate.
        if let Some(newest) = standing().max_by_key(|it| it.queued_since)
            && let Some(rate) = self.delivery_rate(now, newest)
        {
            // If the messages are delegated anyway, there are no direct copies to fall back to.
            let needs_relays = self
                .first_hops()
                .filter_map(|path| path.queue.peek(false))
                .any(|it| it.is_delegated);
            // Direct copies go to all peers, even if the last message took a single relay.
            let direct_rate = (!needs_relays).then(|| rate / self.paths.len() as u64);
            self.own.batching.start(now, window.rtt, direct_rate);
        }
    }

    /// Returns the bytes per second that have arrived at all peers since own packets began to queue on a path. In slow
    /// start, the congestion window would suggest several times as many.
    fn delivery_rate(&self, now: Instant, path: &Path<T>) -> Option<u64> {
        let bytes = self.own.acked - path.acked_before_queue;
        let time = micros_between(path.queued_since, now);
        bytes.saturating_mul(SECOND).checked_div(time).filter(|rate| *rate > 0)
    }

    /// Counts a packet that was queued on the path with this index.
    pub(super) fn on_queued(&mut self, now: Instant, index: usize, packet: &Packet<T>) {
        if packet.class == Class::Batched {
            // A moving average with a gain of 1/16.
            self.batched_size = (15 * self.batched_size + packet.bytes()) / 16;
        }
        if packet.is_bulk() && !packet.is_repair {
            if packet.is_own {
                self.own.batching.on_relayed(packet.bytes());
            } else if self.own.queued.iter().any(|bytes| *bytes > 0) {
                // This member relays while its own packets queue.
                self.uplink.on_two_way_traffic(now);
            }
        }
        if !packet.is_own {
            return;
        }
        let path = &mut self.paths[index].1;
        let starts_queue = !packet.is_bulk() && path.queue.own_interactive == packet.bytes();
        if starts_queue {
            path.queued_since = now;
            path.acked_before_queue = self.own.acked;
        }
        self.own.queued[packet.class as usize] += packet.bytes();
        // A retransmitted or reassigned packet is not a new message.
        if packet.tries > 0 || packet.since < now {
            return;
        }
        self.own.last_queued = packet.id.sequence;
        if packet.class == Class::Interactive {
            self.own.last_interactive = packet.id.sequence;
            path.last_own = packet.id.sequence;
        }
    }

    /// Credits the relays with a new message or fragment of another publisher. Otherwise publishers that share the
    /// relays would each get a fraction of their throughput, and take them for slow.
    pub(crate) fn on_received<R>(&mut self, packet: &Packet<R>) {
        // Interactive messages may have come directly.
        if packet.is_bulk() {
            self.own.batching.on_relayed(packet.bytes());
        }
    }

    /// Notes that the host has pushed all copies of an own message. If no peer could take one, they will request it
    /// later, so the next messages must not leave the send buffer any faster than repair can follow.
    pub(crate) fn on_published(&mut self, now: Instant, packet: &Packet<T>) {
        // The queue is fullest now. If it were sampled only after acks, it might never look full.
        self.update_batching(now);
        let was_queued = self.own.last_queued == packet.id.sequence;
        if was_queued {
            return;
        }
        // No queue applies backpressure now, so a rate limit replaces it.
        let rate = self.uplink.rate().map_or(OUTAGE_RATE, |rate| rate / 2);
        self.own.outage_pacer.spend(now, packet.bytes(), rate);
        let ready_at = Some(self.own.outage_pacer.ready_at(OUTAGE_BURST)).filter(|at| *at > now);
        self.overloaded_until = self.overloaded_until.max(ready_at);
    }

    /// Returns whether the queued own fragments and some more `bytes` would leave within a time, at the measured rate.
    pub(crate) fn can_send_within(&self, bytes: usize, time: Duration) -> bool {
        let window = &self.uplink.window;
        let bytes = self.own.queued[Class::Fragment as usize] + bytes as u64;
        let is_measured = window.largest_acked > INITIAL_WINDOW;
        // The rate is the bytes in flight per RTT.
        is_measured && bytes * window.rtt <= window.in_flight * micros(time) && self.has_capacity()
    }

    /// Returns whether the peers and this sender can take more packets at all.
    ///
    /// `overloaded_until` covers both the relays' overload and the [rate limit of an outage](Self::on_published).
    /// Stopping at a quarter of the capacity leaves the rest for queued packets and relayed copies.
    pub(crate) fn has_capacity(&self) -> bool {
        self.overloaded_until.is_none() && self.in_flight < self.capacity / 4
    }

    /// Finds the time until which most of the peers in use are overloaded.
    pub(super) fn update_overload(&mut self, now: Instant) {
        let recent = self
            .paths
            .iter()
            .filter(|(_, it)| micros_between(it.window.acked_at, now) < LOAD_LIFETIME);
        // When each peer's overload ends, latest first. More than half are overloaded until the middle one.
        let mut ends: SmallVec<Instant, MAX_SAMPLED_PEERS> = SmallVec::new();
        let mut backlogged = 0;
        for (_, path) in recent.take(MAX_SAMPLED_PEERS) {
            backlogged += usize::from(path.load.backlog(now) > 0);
            let end = path.overloaded_until();
            ends.insert(ends.partition_point(|other| *other > end), end);
        }
        self.overloaded_until = ends.get(ends.len() / 2).copied().filter(|end| *end > now);
        // Of two slow relays, often only one has a backlog at a time.
        if 2 * backlogged >= ends.len().max(1) {
            self.own.batching.on_relay_backlog(now);
        }
        if let Some(until) = self.overloaded_until {
            self.own.batching.on_blocked(now, until, self.uplink.window.rtt);
        }
    }

    /// Finds how long a new packet would wait. The queues of slow peers do not count, because one slow member would
    /// then throttle all publishers through this relay.
    pub(super) fn update_backlog(&mut self, now: Instant) {
        let is_nothing_queued = self.outstanding.len() == self.in_flight;
        if is_nothing_queued {
            self.backlog = 0;
            self.own.reserved = 0;
        } else if micros_between(self.backlog_updated_at, now) >= BACKLOG_REFRESH {
            // With an idle uplink, a lagging peer is the bottleneck, and it reports that to publishers itself.
            let is_slow = |path: &Path<T>| {
                path.queue.is_behind(self.newest_served)
                    || (self.ready.is_empty() && path.load.is_lagging(now))
            };
            let keeps_up = |path: &&Path<T>| !path.is_silent() && !is_slow(path);
            let paths = self.paths.iter().map(|(_, path)| &**path).filter(keeps_up);
            let bytes = paths.map(|it| it.queue.bytes).sum::<u64>();
            let window = &self.uplink.window;
            self.backlog = bytes * window.rtt / window.in_flight.max(window.size / 2);
            // At a relay that is far busier than its peers, their packets would crowd out its own.
            let is_busiest = self
                .paths
                .iter()
                .all(|(_, it)| BUSIEST_RATIO * it.load.backlog(now) < self.backlog);
            self.own.reserved =
                if is_busiest { bytes.div_ceil(self.paths.len() as u64 + 1) } else { 0 };
            self.backlog_updated_at = now;
            self.update_batching(now);
        }
    }

    /// Returns what this member reports in its acks, given whether copies reach it [late](crate::journal::lag).
    pub(crate) fn load(&self, is_lagging: bool) -> Load {
        Load::new(self.backlog, is_lagging)
    }

    /// Returns whether the uplink is known to send a datagram within a millisecond.
    pub(crate) fn has_fast_uplink(&self) -> bool {
        self.uplink.rate().is_some_and(|rate| rate > 1_000 * self.uplink.window.datagram_size)
    }

    /// Returns whether a new packet would wait long enough to show in this member's [`Load`].
    pub(crate) fn has_backlog(&self) -> bool {
        self.load(false) != Load::NONE
    }

    /// Returns the stripe of a bulk packet, which selects its relay, so that all members send about as much as they
    /// receive (SplitStream, SOSP 2003).
    pub(crate) fn stripe(&self, packet: &Packet<T>) -> u64 {
        let per_datagram = match packet.class {
            Class::Batched => {
                self.uplink.window.datagram_size / self.batched_size.max(packet.bytes() / 4)
            }
            _ => 1,
        };
        // With a power of two, relays agree on where a stripe ends, although their averages differ.
        let datagram = u64::from(packet.id.sequence) >> per_datagram.max(1).ilog2();
        datagram / if self.has_backlog() { SHORT_STRIPE } else { STRIPE }
    }

    /// Returns whether to upload an own message only once. On a congested uplink, further copies of interactive
    /// messages would starve the bulk packets that they overtake.
    pub(crate) fn prefers_one_relay(&self, now: Instant, packet: &Packet<T>) -> bool {
        packet.is_bulk()
            || (self.congested_rate().is_some() && !self.own.batching.avoids_relays(now))
    }

    /// Returns the bytes per second of the uplink while packets queue for it.
    pub(crate) fn congested_rate(&self) -> Option<u64> {
        let is_congested =
            !self.ready.is_empty() && self.has_backlog() && !self.uplink.window.is_in_slow_start();
        if is_congested { self.uplink.rate() } else { None }
    }
}
