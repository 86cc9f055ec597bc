//! The acks of copies, sent and received.

use core::time::Duration;

use smallvec::SmallVec;

use super::delegate::{Delegation, packet_id, single};
use crate::Address;
use crate::congestion::RecentAcks;
use crate::swarm::Swarm;
use crate::swarm::contacts::contact::Contact;
use crate::swarm::output::Draft;
use crate::swarm::subtree::{LEVELS, Name, Subtree};
use crate::swarm::wire::{CopyAck, Parcel, Tail};

impl<A: Address> Swarm<A> {
    /// Acknowledges a copy.
    pub(super) fn acknowledge(&mut self, to: Name, parcel: &Parcel<'_>) {
        let Parcel { token: echo, level, copy, .. } = *parcel;
        let (origin, sequence, now) = (copy.origin, copy.sequence, self.state.now);
        // The time that applications take to validate is no load.
        let lag =
            if self.state.config.judge { Duration::ZERO } else { self.journal.lag.reported(now) };
        let is_alone = (1..LEVELS).contains(&level) && self.table.below(level).is_empty();
        let mut tail = Tail { load: self.sender.load(lag), is_alone, ..Tail::default() };
        if copy.fragment.is_some() {
            let id = packet_id(origin, sequence, level);
            let alike =
                self.acks.of(to).filter(|(it, _)| (it.origin, it.level) == (id.origin, level));
            let distances = alike.filter_map(|(it, _)| {
                i16::try_from(id.sequence.wrapping_sub(it.sequence) as i32).ok()
            });
            tail.earlier.iter_mut().zip(distances).for_each(|(slot, distance)| *slot = distance);
            self.acks.push(now, to, id);
        }
        self.table.get_mut(to).into_iter().for_each(Contact::on_exchange);
        self.send(to, Draft::CopyAck(CopyAck { echo, level, origin, sequence, tail }));
    }

    /// Handles an ack.
    pub(crate) fn on_copy_ack(&mut self, from: Name, copy_ack: CopyAck, round_trip: Duration) {
        let CopyAck { level, origin, sequence, tail, .. } = copy_ack;
        self.measure(from, round_trip);
        self.table.get_mut(from).into_iter().for_each(Contact::on_exchange);
        let distances = [0].into_iter().chain(tail.earlier.into_iter().filter(|it| *it != 0));
        let sequences = distances.map(|distance| sequence.wrapping_sub(i64::from(distance) as u64));
        // The ack of an earlier delegate counts as well.
        sequences.clone().for_each(|sequence| self.on_taken(origin, sequence));
        let ids = sequences.map(|sequence| packet_id(origin, sequence, level));
        let mut done = SmallVec::<[Delegation; 1 + RecentAcks::<Name>::REPEATED]>::new();
        self.sender.on_acks(self.state.now, (from, tail.load), (ids, Some(round_trip)), |packet| {
            done.extend(packet.has_duty.then_some(packet.route.delegation));
        });
        for delegation in done {
            if tail.is_alone && delegation.subtree != Subtree::ALL {
                self.serve_others(delegation, from);
            }
            self.check_later(delegation, from);
        }
    }

    /// Sends a message to the other contacts in a subtree, of which its `delegate` knows none.
    fn serve_others(
        &mut self,
        Delegation { origin, sequence, subtree }: Delegation,
        delegate: Name,
    ) {
        let Some(packet) = self.kept(origin, sequence).map(|it| single(self.state.now, origin, it))
        else {
            return;
        };
        for place in 0..self.table.within(subtree).len() {
            let to = self.table.within(subtree)[place].name;
            if to != delegate && to != origin && !self.sender.is_open(to, packet.id) {
                self.push(to, packet);
            }
        }
    }
}
