//! The acks of copies, sent and received.

use core::time::Duration;

use smallvec::SmallVec;

use super::delegate::{Delegation, direct_packet, packet_id};
use crate::Address;
use crate::congestion::RecentAcks;
use crate::swarm::Swarm;
use crate::swarm::output::Draft;
use crate::swarm::subtree::{LEVELS, Name, Subtree};
use crate::swarm::wire::{AckFeedback, CopyAck, CopyMessage};

impl<A: Address> Swarm<A> {
    /// Acknowledges a copy. The ack of a fragment also repeats earlier acks, in case those were lost.
    pub(super) fn acknowledge(&mut self, to: Name, message: &CopyMessage<'_>) {
        let CopyMessage { token: echo, level, copy, .. } = *message;
        let origin = copy.origin;
        let sequence = copy.sequence;
        let now = self.state.now;
        // With validation, the lag includes the applications' processing time, so it does not indicate load.
        let is_lagging = !self.state.config.judge && self.journal.lag.is_lagging(now);
        let load = self.sender.load(is_lagging);
        // Level 0 delegates the whole swarm, and `LEVELS` nothing. Only the levels between name one subtree of the
        // sender.
        let cannot_forward = (1..LEVELS).contains(&level) && self.table.below(level).is_empty();
        let mut feedback = AckFeedback { load, cannot_forward, ..AckFeedback::default() };
        if copy.class().is_bulk() {
            let id = packet_id(origin, sequence, level);
            let same_stream =
                self.acks.of(to).filter(|(it, _)| (it.origin, it.level) == (id.origin, level));
            let distances = same_stream.filter_map(|(it, _)| {
                i16::try_from(id.sequence.wrapping_sub(it.sequence) as i32).ok()
            });
            for (slot, distance) in feedback.earlier.iter_mut().zip(distances) {
                *slot = distance;
            }
            self.acks.push(now, to, id);
        }
        if let Some(peer) = self.table.get_mut(to) {
            peer.on_exchange();
        }
        self.send(to, Draft::CopyAck(CopyAck { echo, level, origin, sequence, feedback }));
    }

    pub(crate) fn on_copy_ack(&mut self, from: Name, copy_ack: CopyAck, rtt: Duration) {
        let CopyAck { level, origin, sequence, feedback, .. } = copy_ack;
        self.record_rtt(from, rtt);
        if let Some(peer) = self.table.get_mut(from) {
            peer.on_exchange();
        }
        // The ack covers its own copy, and repeats the acks at the nonzero distances.
        let distances = [0].into_iter().chain(feedback.earlier.into_iter().filter(|it| *it != 0));
        let sequences = distances.map(|distance| sequence.wrapping_sub(i64::from(distance) as u64));
        // The ack of an earlier delegate counts as well.
        sequences.clone().for_each(|sequence| self.mark_acked(origin, sequence));
        let ids = sequences.map(|sequence| packet_id(origin, sequence, level));
        let mut done = SmallVec::<Delegation, { 1 + RecentAcks::<Name>::REPEATED }>::new();
        self.sender.on_acks(self.state.now, from, feedback.load, ids, Some(rtt), |packet| {
            done.extend(packet.is_delegated.then_some(packet.route.delegation));
        });
        for delegation in done {
            if feedback.cannot_forward && delegation.subtree != Subtree::ALL {
                self.push_to_other_peers(delegation, from);
            }
            self.announce_later(delegation, from);
        }
    }

    /// Sends a message directly to the other peers in a subtree, because its `delegate` has no peers there.
    fn push_to_other_peers(&mut self, delegation: Delegation, delegate: Name) {
        let Delegation { origin, sequence, subtree } = delegation;
        let Some(kept) = self.kept(origin, sequence) else { return };
        let packet = direct_packet(self.state.now, origin, kept);
        for index in 0..self.table.in_subtree(subtree).len() {
            let to = self.table.in_subtree(subtree)[index].name;
            if to != delegate && to != origin && !self.sender.is_outstanding(to, packet.id) {
                self.push(to, packet);
            }
        }
    }
}
