//! Loss recovery: how the sender handles acks and timeouts, and which packets return to the host.

use core::hash::Hash;
use core::time::Duration;

use super::load::ReportedLoad;
use super::sender::Sender;
use super::uplink::DELAY_LIFETIME;
use super::{Load, Loss, Micros, Packet, PacketId, micros, micros_between};
use crate::Instant;
use crate::util::queue;

/// Number of transmissions of a bulk packet before a silent peer loses it. An overflowing queue often drops both a
/// burst of fragments and its first retransmission. With more, a crashed relay holds up its group for longer.
const BULK_TRIES: u8 = 3;

impl<P: Copy + Ord + Hash, T: Copy> Sender<P, T> {
    /// Brings the loss detection timer of a path forward, or stops it.
    pub(super) fn set_timer(&mut self, index: usize) {
        let (peer, path) = &mut self.paths[index];
        match path.loss_time(&self.uplink) {
            Some(due) if path.timer.is_some_and(|timer| timer <= due) => {}
            Some(due) => self.timers.set(*peer, *path.timer.insert(due), ()),
            None => {
                if path.timer.take().is_some() {
                    self.timers.remove(peer);
                }
            }
        }
    }

    /// Handles the acks in one message of a peer, the latest first, with the peer's load. `rtt` is the RTT of the
    /// latest one if the message shows it, and `on_acked` gets the packets that were in flight.
    ///
    /// Returns the RTT, unless a retransmission makes it ambiguous.
    pub(crate) fn on_acks(
        &mut self,
        now: Instant,
        peer: P,
        load: Load,
        ids: impl Iterator<Item = PacketId>,
        mut rtt: Option<Duration>,
        mut on_acked: impl FnMut(&Packet<T>),
    ) -> Option<Duration> {
        let index = self.find(peer).ok()?;
        let path = &mut self.paths[index].1;
        path.on_heard();
        if let Some(rtt) = rtt {
            path.on_rtt(micros(rtt));
        }
        for (index_in_message, id) in ids.enumerate() {
            // The other acks may be repetitions, so their timing shows nothing.
            let is_latest = index_in_message == 0;
            let slot = self.remove_outstanding(peer, id);
            let path = &mut self.paths[index].1;
            let Some(sent) = slot.and_then(|it| path.remove(it, &mut self.uplink)) else {
                // The ack of a packet that has timed out shows that the timeout was spurious.
                if let Some((_, sent_at)) = path.last_lost.take_if(|lost| lost.0 == id && is_latest)
                    && self.late_peer.replace(peer) != Some(peer)
                {
                    self.uplink
                        .lateness
                        .observe(now, rtt.unwrap_or(now.saturating_duration_since(sent_at)));
                }
                continue;
            };
            on_acked(&sent.packet);
            self.own.acked += sent.packet.bytes();
            // The ack of a retransmitted packet could be for either transmission (Karn's algorithm).
            if is_latest && rtt.is_none() && sent.packet.tries == 1 {
                path.on_rtt(micros(*rtt.insert(now.saturating_duration_since(sent.at))));
            }
            if let Some(external_delay) = path.on_ack(now, &sent, &mut self.uplink) {
                self.raise_min_rtts(now, external_delay);
            }
        }
        self.paths[index].1.load = ReportedLoad::new(now, load);
        // An ack without load cannot start an overload, but it can end one.
        if load != Load::NONE || self.overloaded_until.is_some() {
            self.update_overload(now);
        }
        self.set_timer(index);
        self.schedule(index);
        rtt
    }

    /// Adds a queueing delay that is not this member's to the minimum RTT of all paths in use.
    fn raise_min_rtts(&mut self, now: Instant, delay: Micros) {
        for (_, path) in &mut self.paths {
            if micros_between(path.window.acked_at, now) < DELAY_LIFETIME {
                path.rtt.raise_min(delay);
                path.window.resume_slow_start();
            }
        }
    }

    /// Drops the queue of a removed peer. [`Self::poll_lost`] returns its delegated packets.
    pub(crate) fn on_peer_removed(&mut self, peer: P) {
        if let Ok(index) = self.find(peer) {
            self.reclaim_queued(index, &|_| true);
        }
    }

    /// Returns the next packet that its peer will not acknowledge. The host may push it again.
    pub(crate) fn poll_lost(&mut self, now: Instant) -> Option<(P, Packet<T>, Loss)> {
        self.overloaded_until.take_if(|until| *until <= now);
        loop {
            if let Some((peer, packet)) = queue::pop(&mut self.unsent) {
                return Some((peer, packet, Loss::Unsent));
            }
            let (peer, ()) = self.timers.pop(now)?;
            let Ok(index) = self.find(peer) else { continue };
            let path = &mut self.paths[index].1;
            path.timer = None;
            let was_silent = path.is_silent();
            let was_unreachable = path.is_unreachable();
            // Acks only bring the timer forward, so it may fire early.
            let is_due = path.loss_time(&self.uplink).is_some_and(|due| due <= now);
            let lost = if is_due { path.declare_oldest_lost(now, &mut self.uplink) } else { None };
            if path.is_unreachable() && !was_unreachable {
                self.reclaim_queued(index, &|_| true);
            } else if path.is_silent() && !was_silent {
                // Other members depend on these packets, and another relay can take them.
                self.reclaim_queued(index, &|packet| packet.is_delegated);
            }
            self.set_timer(index);
            self.schedule(index);
            if let Some((mut packet, loss)) = lost {
                self.remove_outstanding(peer, packet.id);
                // The wait for an ack must not make the packet count as late in its next queue.
                packet.since = packet.since.max(self.newest_served);
                return Some((peer, packet, loss));
            }
        }
    }

    /// Removes the matching packets from a peer's queue. The delegated ones return to the host, and the rest are
    /// dropped.
    pub(super) fn reclaim_queued(&mut self, index: usize, is_taken: &dyn Fn(&Packet<T>) -> bool) {
        let peer = self.paths[index].0;
        for packet in self.paths[index].1.queue.take(is_taken) {
            self.own.queued[packet.class as usize] -= packet.own_bytes();
            self.drop_queued(peer, packet.id);
            if packet.is_delegated {
                self.unsent.push_back((peer, packet));
            }
        }
    }

    /// Returns whether a lost delegated packet should go to another relay. If only the ack was lost, a whole group then
    /// gets the message twice. That is worth it for a small message on a link with room, and if the peer is silent or
    /// slow.
    pub(crate) fn should_hand_over(
        &self,
        now: Instant,
        peer: P,
        packet: &Packet<T>,
        loss: Loss,
    ) -> bool {
        let is_cheap = !packet.is_bulk() && self.backlog == 0;
        let has_another_try = packet.is_bulk() && packet.tries < BULK_TRIES;
        if self.is_silent(peer) && !has_another_try {
            return true;
        }
        match loss {
            Loss::Dropped => self.cost(now, peer).delay > 0,
            Loss::Timeout => is_cheap,
            Loss::Unsent => true,
        }
    }
}
