//! Broadcast down the subtrees (El-Ansary et al., IPTPS 2003), with an ack for each delegation.
//!
//! This file decides who gets a copy. [Congestion control](crate::congestion) decides when.

use alloc::collections::VecDeque;

use crate::congestion::{Class, Estimate, Loss, Packet, PacketId};
use crate::journal::kept::KeptMessage;
use crate::journal::message::Part;
use crate::swarm::event::{ContactEvent, Event};
use crate::swarm::output::Draft;
use crate::swarm::peers::contact::{Contact, MIN_ACK_TIMEOUT, Role};
use crate::swarm::peers::table::WANTED;
use crate::swarm::subtree::{LEVELS, Name, Subtree};
use crate::swarm::token::Token;
use crate::swarm::wire::{COPY, Help};
use crate::swarm::{Swarm, author};
use crate::wire::Writer;
use crate::{Address, Instant};

/// Number of transmissions for a subtree in addition to one per peer in it.
///
/// With fewer, more losses are left to the slower announcements and anti-entropy. More add load to a path that fails.
const EXTRA_TRIES: u8 = 6;

/// Maximum number of a subtree's peers that each earn a transmission. With overflow peers, there can be dozens.
const MAX_PEER_TRIES: usize = 2 * WANTED;

/// Time for which the small messages of an origin go to the same peers.
///
/// With less, a burst takes several paths, and its messages share fewer datagrams. With more, a peer that drops
/// messages cuts off its subtree for longer.
const ROTATION_MICROS: u64 = 47_000;

/// Number of neighbours that are asked for help. With fewer, a subtree is more often missed after a mass failure. Each
/// one that succeeds sends the subtree another copy.
const HELPERS: usize = 3;

/// Maximum number of [`PinnedPeers`]. A payload that is evicted early may be split between peers, and then none of them
/// can validate it without requesting the rest.
const MAX_PINNED_PEERS: usize = 64;

/// A message for a subtree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Delegation {
    pub(super) origin: Name,
    pub(super) sequence: u64,
    pub(super) subtree: Subtree,
}

/// The routing state of a copy. The subtree is meaningful only if the copy delegates it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route {
    pub(super) delegation: Delegation,
    /// Whether the copy results from a help request or has already caused one. Either prevents further help requests.
    has_used_help: bool,
}

/// The delegate for each recent payload and subtree, by the payload's first fragment. A peer can validate a payload
/// only if it receives all fragments.
pub(crate) type PinnedPeers = VecDeque<(Delegation, Name)>;

/// Returns a copy for one peer alone, which it does not forward.
pub(super) fn direct_packet(now: Instant, origin: Name, kept: &KeptMessage) -> Packet<Route> {
    let delegation = Delegation { origin, sequence: kept.sequence, subtree: Subtree::ALL };
    let mut packet = kept.packet(origin, now, Route { delegation, has_used_help: true });
    packet.id.level = LEVELS;
    packet
}

pub(super) fn packet_id(origin: Name, sequence: u64, level: u8) -> PacketId {
    PacketId { origin: origin.short, sequence: sequence as u32, level }
}

pub(super) fn estimate<A: Clone>(peer: &Contact<A>) -> Estimate {
    Estimate { timeout: peer.ack_timeout(), rtt: Some(peer.round_trip()), is_verified: true }
}

impl<A: Address> Swarm<A> {
    /// Returns a retained message, unless it is held back for validation.
    pub(crate) fn kept(&self, origin: Name, sequence: u64) -> Option<&KeptMessage> {
        self.journal.window.message(&origin, sequence).filter(|kept| !kept.is_held())
    }

    /// Sends a message to one delegate in each of the `subtrees`.
    pub(super) fn delegate(
        &mut self,
        origin: Name,
        sequence: u64,
        subtrees: impl IntoIterator<Item = Subtree>,
    ) {
        for subtree in subtrees {
            self.start_delegation(Route {
                delegation: Delegation { origin, sequence, subtree },
                has_used_help: false,
            });
        }
    }

    fn start_delegation(&mut self, route: Route) {
        let Delegation { origin, sequence, subtree } = route.delegation;
        let Some(kept) = self.kept(origin, sequence) else { return };
        let mut packet = kept.packet(origin, self.state.now, route);
        packet.id.level = subtree.depth();
        packet.is_delegated = true;
        packet.is_own = origin == self.name;
        if self.state.config.judge && subtree != Subtree::ALL {
            // Stagger the subtrees, so that each can validate and forward a whole payload while the next receives it.
            packet.since = Instant::from_micros(packet.since.as_micros() + u64::from(subtree.0));
        }
        if let Some(to) = self.assign_delegate(&packet, None)
            && !self.push(to, packet)
        {
            self.state.stats.broadcast.not_passed_on += 1;
        }
    }

    /// Queues a packet for a peer. Returns whether there was space.
    pub(super) fn push(&mut self, to: Name, packet: Packet<Route>) -> bool {
        let peer = self.table.get(to);
        peer.is_some_and(|it| self.sender.push(self.state.now, to, packet, || estimate(it)))
    }

    /// Chooses the delegate for a packet, avoiding the `last` one if possible.
    fn assign_delegate(&mut self, packet: &Packet<Route>, last: Option<Name>) -> Option<Name> {
        let delegation @ Delegation { origin, sequence, .. } = packet.route.delegation;
        let choose = |turn| self.choose_delegate(delegation, turn, packet.is_bulk(), last);
        if !packet.is_bulk() {
            // A burst takes a single path, so that its messages share datagrams.
            return choose(self.state.now.as_micros() / ROTATION_MICROS);
        }
        // Stripes spread the upload over all members, but validation needs all fragments of a payload at one peer.
        // Small messages need no pinned peer, and would evict those of large payloads.
        if !self.state.config.judge || packet.class == Class::Batched {
            return choose(self.sender.stripe(packet));
        }
        let payload = Delegation { sequence: self.kept(origin, sequence)?.base(), ..delegation };
        let pinned =
            self.pinned_peers.iter().find(|(other, _)| *other == payload).map(|(_, to)| *to);
        let is_usable = |to: &Name| self.table.get(*to).is_some() && !self.sender.is_silent(*to);
        if let Some(to) = pinned.filter(is_usable) {
            return Some(to);
        }
        let to = choose(payload.sequence)?;
        self.pinned_peers.truncate(MAX_PINNED_PEERS - 1);
        self.pinned_peers.push_front((payload, to));
        Some(to)
    }

    /// Chooses a responsive peer with low load and RTT, avoiding the `last` one if possible. Equal peers take turns, so
    /// that a peer that drops messages cannot cut off its subtree indefinitely.
    pub(super) fn choose_delegate(
        &self,
        delegation: Delegation,
        turn: u64,
        is_bulk: bool,
        last: Option<Name>,
    ) -> Option<Name> {
        let peers = self.table.in_subtree(delegation.subtree);
        // The lower bound keeps tiny differences between short RTTs from deciding.
        let nearest = peers.iter().map(Contact::round_trip).min()?.max(MIN_ACK_TIMEOUT / 4);
        let rank = |peer: &&Contact<A>| {
            let cost = self.sender.cost(self.state.now, peer.name).of(is_bulk);
            let is_slow = peer.round_trip() > 4 * nearest;
            // A slow peer counts as two missed acks, and the last delegate as one. The load decides between equal
            // penalties.
            let penalty = u32::from(peer.missed_acks())
                + 2 * u32::from(is_slow)
                + u32::from(Some(peer.name) == last);
            (penalty, cost, peer.role == Role::Overflow, peer.round_trip() > 2 * nearest)
        };
        // The origin shifts the rotation, so that concurrent publishers start at different peers.
        let first = (turn + u64::from(delegation.origin.generation_tag)) % peers.len() as u64;
        let (before, after) = peers.split_at(first as usize);
        let candidates = after.iter().chain(before).filter(|peer| peer.name != delegation.origin);
        Some(candidates.min_by_key(rank)?.name)
    }

    /// Sends the copies for which the congestion windows have space.
    pub(crate) fn transmit(&mut self) {
        loop {
            let is_wanted = |to, packet: &Packet<Route>| {
                let Delegation { origin, sequence, .. } = packet.route.delegation;
                self.journal.window.has(&origin, sequence) && self.table.get(to).is_some()
            };
            let Some((to, packet)) = self.sender.poll_transmit(self.state.now, is_wanted) else {
                return;
            };
            let Delegation { origin, sequence, .. } = packet.route.delegation;
            self.send(to, Draft::Copy { origin, sequence, level: packet.id.level });
        }
    }

    /// Retransmits lost copies, and replaces the delegates that are silent.
    pub(crate) fn retransmit(&mut self) {
        while let Some((from, mut packet, loss)) = self.sender.poll_lost(self.state.now) {
            if let Some(peer) = self.table.get_mut(from) {
                if loss == Loss::Timeout {
                    peer.missed_copies = peer.missed_copies.saturating_add(1);
                }
                if self.sender.take_black_hole(from) {
                    let address = peer.address().clone();
                    self.state.emit(Event::Contact(ContactEvent::LargeDatagramsLost { address }));
                }
            }
            // A packet that never left says nothing about the subtree.
            if !packet.route.has_used_help && loss != Loss::Unsent {
                packet.route.has_used_help = self.ask_for_help(packet.route.delegation);
            }
            if let Some(to) = self.retransmit_target(from, &packet, loss)
                && self.push(to, packet)
            {
                self.state.stats.broadcast.handed_over += 1;
            } else {
                self.state.stats.broadcast.abandoned += 1;
                self.maintenance.activity.on_loss();
            }
        }
    }

    /// Returns the target for retransmitting a packet that `last` has not acknowledged.
    fn retransmit_target(
        &mut self,
        last: Name,
        packet: &Packet<Route>,
        loss: Loss,
    ) -> Option<Name> {
        let Delegation { origin, sequence, subtree } = packet.route.delegation;
        self.kept(origin, sequence)?;
        let should_reassign = self.table.get(last).is_none()
            || self.sender.should_hand_over(self.state.now, last, packet, loss);
        let to = if packet.is_delegated && should_reassign {
            self.assign_delegate(packet, Some(last))?
        } else {
            last
        };
        let count = if packet.is_delegated {
            self.table.in_subtree(subtree).len().min(MAX_PEER_TRIES)
        } else {
            1
        };
        // A peer that is probably gone gets no retransmission.
        let tries = if self.table.get(to)?.is_silent() { 1 } else { count as u8 + EXTRA_TRIES };
        (packet.tries < tries).then_some(to)
    }

    /// Asks neighbours for help if all peers in a subtree are silent, and their number suggests that the subtree has
    /// further members. Returns whether it asked.
    fn ask_for_help(&mut self, Delegation { origin, sequence, subtree }: Delegation) -> bool {
        let peers = self.table.in_subtree(subtree);
        let may_have_other_members = subtree != Subtree::ALL && peers.len() >= WANTED - 1;
        if !may_have_other_members || peers.iter().any(|peer| peer.missed_acks() == 0) {
            return false;
        }
        // Subtree numbers are relative, so any member of the subtree serves to find its number at a helper.
        let lost = peers[0].name;
        for _ in 0..HELPERS {
            let helper = self.table.choose_random(&mut self.rng, subtree.level());
            if let Some(helper) = helper.filter(|helper| self.name.subtree_of(*helper) != subtree) {
                self.send(
                    helper,
                    Draft::Help(Help { subtree: helper.subtree_of(lost).0, origin, sequence }),
                );
            }
        }
        true
    }

    /// Delegates a subtree for a neighbour, unless this member has a backlog or has sent a copy there already.
    pub(crate) fn on_help(&mut self, Help { subtree, origin, sequence }: Help) {
        let delegation = Delegation { origin, sequence, subtree: Subtree(subtree) };
        if origin == self.name || self.sender.has_backlog() {
            return;
        }
        let id = packet_id(origin, sequence, delegation.subtree.depth());
        let mut peers = self.table.in_subtree(delegation.subtree).iter();
        if !peers.any(|peer| self.sender.is_outstanding(peer.name, id)) {
            self.start_delegation(Route { delegation, has_used_help: true });
        }
    }

    /// Writes a copy. Returns `false` if it does not fit.
    pub(crate) fn write_copy(
        &self,
        writer: &mut Writer<'_>,
        token: Token,
        origin: Name,
        sequence: u64,
        level: u8,
    ) -> bool {
        // A message that has left the window since it was queued is skipped.
        let Some((kept, known)) = self.kept(origin, sequence).zip(self.journal.window.get(&origin))
        else {
            return true;
        };
        let part = if level == LEVELS { Part::Answer } else { Part::Leaf };
        let copy = kept.signed_copy(origin, self.state.now, part);
        let fits = writer.put(COPY, &(token, level, author::to_wire(known.author.to_ref()), copy));
        if fits {
            self.journal.write_head_after_idle(self.state.now, known, sequence, writer);
        }
        fits
    }
}
