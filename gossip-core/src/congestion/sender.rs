//! The sender: all packets that are queued or in flight, and the order in which peers take turns.
//!
//! Each packet is stored once, in the queue or among the sent packets of its peer's [`Path`], and [`Outstanding`] finds
//! it by its ack. A path with queued packets is in the `ready` heap, unless its own window blocks it. A blocked path
//! therefore delays no other peer, whereas a blocked [`Uplink`] stops all of them.
//!
//! [`recovery`](super::recovery) and [`backpressure`](super::backpressure) hold the other methods of [`Sender`].

use alloc::boxed::Box;
use alloc::collections::{BinaryHeap, VecDeque};
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::hash::Hash;
use core::time::Duration;

use super::outstanding::Outstanding;
use super::own::OwnPackets;
use super::path::Path;
use super::sent_packets::Slot;
use super::uplink::Uplink;
use super::{Cost, Estimate, Micros, Packet, PacketId, micros};
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::{BroadcastConfig, Instant, time};

/// The sender has room for one packet per this many bytes of `broadcast.window_bytes`, within bounds of 4 and 32 times
/// `queues.max_pending`. With more, it refuses packets sooner, and their receivers must request them. With fewer, its
/// queues take more memory.
const BYTES_PER_PACKET: usize = 256;

/// A sender frees its idle paths early if it has more than one for this many packets of its capacity. That saves memory
/// on small devices, but a freed path has to measure its RTT and window again.
const PACKETS_PER_PATH: usize = 8;

/// Number of sweeps in a packet's lifetime. Each visits all queued packets, and expired ones stay until the next.
const SWEEPS_PER_LIFETIME: u32 = 32;

/// The packets of one member. Its host names peers by a `P`, and routes packets by a `T`.
#[derive(Clone, Debug)]
pub(crate) struct Sender<P, T> {
    pub(super) uplink: Uplink,
    /// Number of packets that may wait or be in flight. One peer takes a quarter at most.
    pub(super) capacity: usize,
    /// Sorted by peer.
    pub(super) paths: Vec<(P, Box<Path<T>>)>,
    pub(super) outstanding: Outstanding<P>,
    /// The peers that are ready to send: interactive packets first, then the one that has waited longest.
    pub(super) ready: BinaryHeap<Reverse<(bool, Instant, P)>>,
    pub(super) timers: Deadlines<P>,
    /// Delegated packets that were taken out of a queue, and have yet to return to the host.
    pub(super) unsent: VecDeque<(P, Packet<T>)>,
    /// When the newest packet that has left a queue was queued. A peer whose packets are much older is behind.
    pub(super) newest_served: Instant,
    /// Number of packets in flight.
    pub(super) in_flight: usize,
    pub(super) own: OwnPackets,
    /// The moving average of the bytes in a batched packet, or zero.
    pub(super) batched_size: u64,
    /// How long a new packet would wait.
    pub(super) backlog: Micros,
    pub(super) backlog_updated_at: Instant,
    /// Until when publishing pauses, because most peers report an overload or no peer takes packets.
    pub(super) overloaded_until: Option<Instant>,
    /// The last peer that acknowledged a packet after its timeout. Its further late acks are ignored until another peer
    /// sends one, because one slow peer must not raise the timeouts of all paths.
    pub(super) late_peer: Option<P>,
    swept_at: Instant,
}

impl<P: Copy + Ord + Hash, T: Copy> Sender<P, T> {
    /// Creates a sender whose memory is in proportion to `window_bytes`, within bounds that `max_pending` sets.
    pub(crate) fn new(
        datagram_budget: usize,
        config: &BroadcastConfig,
        max_pending: usize,
        secret: HashKey,
    ) -> Self {
        let capacity =
            (config.window_bytes / BYTES_PER_PACKET).clamp(4 * max_pending, 32 * max_pending);
        let uplink = Uplink::new(datagram_budget as u64, micros(config.min_rto));
        Self::with_capacity(uplink, capacity, secret)
    }

    fn with_capacity(uplink: Uplink, capacity: usize, secret: HashKey) -> Self {
        Self {
            uplink,
            capacity,
            paths: Vec::new(),
            outstanding: Outstanding::new(secret),
            ready: BinaryHeap::new(),
            timers: Deadlines::new(secret),
            unsent: VecDeque::new(),
            newest_served: Instant::ORIGIN,
            in_flight: 0,
            own: OwnPackets::default(),
            batched_size: 0,
            backlog: 0,
            backlog_updated_at: Instant::ORIGIN,
            overloaded_until: None,
            late_peer: None,
            swept_at: Instant::ORIGIN,
        }
    }

    pub(super) fn find(&self, peer: P) -> Result<usize, usize> {
        self.paths.binary_search_by(|(other, _)| other.cmp(&peer))
    }

    fn path(&self, peer: P) -> Option<&Path<T>> {
        self.find(peer).ok().map(|index| &*self.paths[index].1)
    }

    /// Returns the index of the path to a peer, which is created if need be.
    fn path_or_insert(&mut self, now: Instant, peer: P) -> usize {
        if self.paths.len() >= self.capacity / PACKETS_PER_PATH && self.find(peer).is_err() {
            self.paths.retain(|(_, path)| !path.is_disposable(now));
        }
        let index = self.find(peer).unwrap_or_else(|index| {
            self.paths.insert(index, (peer, Box::new(Path::new(self.uplink.window.datagram_size))));
            index
        });
        self.paths[index].1.used_at = now;
        index
    }

    /// Returns whether half of the capacity is in use.
    pub(crate) fn is_half_full(&self) -> bool {
        self.outstanding.len() >= self.capacity / 2
    }

    /// Queues a packet. Returns `false` if there is no room for it.
    pub(crate) fn push(
        &mut self,
        now: Instant,
        peer: P,
        packet: Packet<T>,
        estimate: impl FnOnce() -> Estimate,
    ) -> bool {
        let index = self.path_or_insert(now, peer);
        let path = &mut self.paths[index].1;
        // Unresponsive and slow peers leave room to the others.
        let room = if path.may_be_unreachable() {
            self.capacity / 4
        } else if path.queue.is_behind(self.newest_served) {
            self.capacity / 2
        } else {
            self.capacity
        };
        let is_full = self.outstanding.len() >= room || path.queue.len() >= self.capacity / 4;
        // Own and bulk packets must keep queueing during a short silence, or publishers would escape backpressure.
        // Queueing the others would only slow the recovery from a crash.
        let is_unreachable = if packet.is_own || packet.is_bulk() {
            path.is_unreachable()
        } else {
            path.may_be_unreachable()
        };
        // An unreachable peer gets one packet at a time, whose ack would show that it is back.
        if is_full || (is_unreachable && !path.is_empty()) {
            return false;
        }
        if !path.is_established() {
            path.set_estimate(estimate());
        }
        path.queue.push(packet);
        self.on_queued(now, index, &packet);
        self.outstanding.insert((peer, packet.id), packet.is_own);
        self.schedule(index);
        true
    }

    /// Adds a path to the ready queue if packets wait there.
    pub(super) fn schedule(&mut self, index: usize) {
        let (peer, path) = &mut self.paths[index];
        for is_bulk in [false, true] {
            let scheduled = path.scheduled.get_mut(is_bulk);
            if let Some(priority) = path.queue.peek(is_bulk).map(Packet::priority)
                && scheduled.is_none_or(|scheduled| priority < scheduled)
            {
                *scheduled = Some(priority);
                self.ready.push(Reverse((is_bulk, priority, *peer)));
            }
        }
    }

    /// Returns the next packet to send now, and counts it as in flight.
    ///
    /// A packet is dropped if `is_wanted` returns `false`, because its message or its peer is gone.
    pub(crate) fn poll_transmit(
        &mut self,
        now: Instant,
        mut is_wanted: impl FnMut(P, &Packet<T>) -> bool,
    ) -> Option<(P, Packet<T>)> {
        self.uplink.paced_until = None;
        while let Some(&Reverse((is_bulk, priority, peer))) = self.ready.peek() {
            let index = self.find(peer).ok();
            // An entry is stale if its path was freed, or was scheduled again with an earlier priority.
            let is_current =
                |index: &usize| *self.paths[*index].1.scheduled.get_mut(is_bulk) == Some(priority);
            let Some(index) = index.filter(is_current) else {
                self.ready.pop();
                continue;
            };
            let path = &mut self.paths[index].1;
            let is_ready = path.queue.peek(is_bulk).is_some() && path.can_send(now, is_bulk);
            // The uplink blocks all paths alike, so this one keeps its place.
            if is_ready && !self.uplink.can_send(now, is_bulk) {
                break;
            }
            // A path that is limited by its own window is scheduled again on an ack or a loss.
            self.ready.pop();
            *path.scheduled.get_mut(is_bulk) = None;
            if !is_ready {
                continue;
            }
            // A standing queue of direct copies must not overtake older bulk packets, or they would expire.
            let is_bulk = is_bulk
                || (self.own.batching.is_bypassing(now)
                    && path.queue.peek(true).is_some_and(|it| it.priority() < priority));
            let Some(mut packet) = path.queue.pop(is_bulk, self.newest_served) else {
                continue;
            };
            self.own.queued[packet.class as usize] -= packet.own_bytes();
            // An interactive packet that overtakes others does not show how far the queues have advanced.
            if is_bulk || self.ready.is_empty() {
                self.newest_served = self.newest_served.max(packet.since);
            }
            let is_sent = !path.cuts_off_response(now, &packet)
                && is_wanted(peer, &packet)
                && self.send(now, index, &mut packet);
            self.schedule(index);
            if is_sent {
                return Some((peer, packet));
            }
            self.drop_queued(peer, packet.id);
        }
        self.update_backlog(now);
        None
    }

    /// Puts a packet in flight, unless the ack of an earlier try has come meanwhile.
    fn send(&mut self, now: Instant, index: usize, packet: &mut Packet<T>) -> bool {
        let (peer, path) = &mut self.paths[index];
        // An ack for an undelegated copy of the same message must not cancel the delegation.
        if packet.is_delegated && packet.tries == 0 {
            self.outstanding.insert((*peer, packet.id), packet.is_own);
        }
        let Some(slot) = self.outstanding.slot_mut((*peer, packet.id)) else { return false };
        packet.tries = packet.tries.saturating_add(1);
        // The same message may be in flight for another group. One ack covers both, and gives no RTT sample.
        if slot.is_some() {
            packet.tries = packet.tries.max(2);
        }
        match slot.replace(path.on_sent(now, *packet, &mut self.uplink)) {
            Some(former) => _ = path.remove(former, &mut self.uplink),
            None => self.in_flight += 1,
        }
        if path.timer.is_none() {
            self.set_timer(index);
        }
        true
    }

    /// Forgets a packet that was taken out of its queue unsent, unless another copy with its id is in flight.
    pub(super) fn drop_queued(&mut self, peer: P, id: PacketId) {
        if self.outstanding.slot_mut((peer, id)).is_some_and(|slot| slot.is_none()) {
            self.remove_outstanding(peer, id);
        }
    }

    /// Forgets a packet. Returns its slot if it was in flight.
    pub(super) fn remove_outstanding(&mut self, peer: P, id: PacketId) -> Option<Slot> {
        let slot = self.outstanding.remove((peer, id));
        self.in_flight -= usize::from(slot.is_some());
        slot
    }

    /// Returns whether the ack of a ping would raise a peer's limit, because the peer is unverified or silent.
    pub(crate) fn awaits_ping_ack(&self, peer: P) -> bool {
        self.path(peer).is_some_and(|path| !path.is_verified || path.is_silent())
    }

    /// Notes that a peer has answered a ping. It has proven its address, and is not silent.
    pub(crate) fn on_ping_ack(&mut self, peer: P) {
        let Ok(index) = self.find(peer) else { return };
        let path = &mut self.paths[index].1;
        path.is_verified = true;
        path.on_heard();
        self.schedule(index);
    }

    /// Resets the minimum RTT, because one end of the path has a new address. A longer route would look like a queue.
    pub(crate) fn on_new_route(&mut self, peer: P) {
        if let Ok(index) = self.find(peer) {
            self.paths[index].1.rtt.min = None;
        }
    }

    /// Drops the packets that have waited for a `lifetime`, and frees the paths that were idle for half of one.
    pub(crate) fn sweep(&mut self, now: Instant, lifetime: Duration) {
        if now < self.swept_at + lifetime / SWEEPS_PER_LIFETIME || self.paths.is_empty() {
            return;
        }
        self.swept_at = now;
        for index in 0..self.paths.len() {
            self.reclaim_queued(index, &|packet| packet.since + lifetime <= now);
        }
        self.unsent.retain(|(_, packet)| packet.since + lifetime > now);
        self.paths.retain(|(_, path)| !path.is_empty() || now < path.used_at + lifetime / 2);
        // Free the memory of all tables, and measure the uplink afresh.
        if self.paths.is_empty() {
            let uplink = Uplink::new(self.uplink.window.datagram_size, self.uplink.min_rto);
            *self = Self::with_capacity(uplink, self.capacity, self.outstanding.secret);
        }
    }

    /// Returns when to call [`Self::poll_lost`] and [`Self::poll_transmit`].
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        let unsent = self.unsent.front().map(|(_, packet)| packet.since);
        time::earliest([self.timers.next(), self.uplink.paced_until, self.overloaded_until, unsent])
    }

    /// Extends all timeouts by a pause of this member, during which it could not read acks.
    pub(crate) fn postpone(&mut self, pause: Duration) {
        self.timers.postpone(pause, |()| ());
        self.paths.iter_mut().for_each(|(_, path)| path.postpone(micros(pause)));
    }

    /// Returns whether a packet waits for a peer, or is in flight.
    pub(crate) fn is_outstanding(&self, peer: P, id: PacketId) -> bool {
        self.outstanding.contains((peer, id))
    }

    /// Returns whether own packets wait or are in flight.
    pub(crate) fn has_own(&self) -> bool {
        self.outstanding.has_own()
    }

    /// Returns whether a peer has timed out twice in a row.
    pub(crate) fn is_silent(&self, peer: P) -> bool {
        self.path(peer).is_some_and(Path::is_silent)
    }

    /// Returns whether packets wait for a peer until it has proven its address, and it is time for another ping.
    pub(crate) fn needs_ping(&mut self, now: Instant, peer: P) -> bool {
        self.find(peer).is_ok_and(|index| self.paths[index].1.needs_ping(now))
    }

    /// Returns `true` once per detected black hole: the peer sends requests, but loses all large packets.
    pub(crate) fn take_black_hole(&mut self, peer: P) -> bool {
        self.find(peer).is_ok_and(|index| self.paths[index].1.black_hole.take_detected())
    }

    pub(crate) fn cost(&self, now: Instant, peer: P) -> Cost {
        self.path(peer).map_or_else(Cost::default, |path| path.cost(now, &self.uplink))
    }

    /// Queues a packet that a peer has requested, unless it is already outstanding. Returns `false` if the peer's queue
    /// is full, or if it exceeds a `rate` in bytes per second.
    pub(crate) fn answer(
        &mut self,
        now: Instant,
        peer: P,
        packet: Packet<T>,
        rate: u32,
        estimate: impl FnOnce() -> Estimate,
    ) -> bool {
        let index = self.path_or_insert(now, peer);
        self.paths[index].1.black_hole.on_request();
        if self.is_outstanding(peer, packet.id) {
            return true;
        }
        self.paths[index].1.admit_response(now, packet.bytes(), rate)
            && self.push(now, peer, Packet { is_repair: true, ..packet }, estimate)
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.outstanding.len()
    }
}
