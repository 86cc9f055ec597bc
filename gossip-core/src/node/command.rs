//! Commands of the application.

use alloc::vec::Vec;

use super::{Node, max_meta};
use crate::id::fits;
use crate::member::{Accusation, Level, Phase};
use crate::transport::draft::{DirectDraft, Draft, RequestKind};
use crate::wire::{ENVELOPE, HEADER, SEAL};
use crate::{Address, CommandError, Instant, JoinId, MAX_ADDRESS, NodeId, SendId, Tags};

/// Bytes of a payload message besides header and payload: the sender's id, the target tag and a
/// length, in a datagram with a number.
const PAYLOAD_OVERHEAD: usize = 16 + 4 + 5;

/// The way in which a payload travels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Delivery {
    /// In one datagram, which may be lost without notice. It is reported once, also if the network doubles it.
    Datagram,
    /// As a request, followed by [`MessageEvent::Delivered`](crate::MessageEvent::Delivered) or
    /// [`MessageEvent::Failed`](crate::MessageEvent::Failed).
    Request,
}

impl<A: Address> Node<A> {
    /// Asks all seeds at once to admit this node, then learns about the other members.
    ///
    /// The join ends with [`JoinEvent::Finished`](crate::JoinEvent::Finished), after
    /// [`JoinConfig::timeout`](crate::JoinConfig::timeout) at the latest. One seed that answers is
    /// enough to become part of the cluster.
    ///
    /// The node keeps the seeds that did not answer: the newest 64 of all joins. It contacts them
    /// like those of [`set_seeds`](Self::set_seeds), so it finds a seed that starts late.
    pub fn join(&mut self, now: Instant, seeds: impl IntoIterator<Item = A>) -> JoinId {
        self.advance(now);
        let addresses = seeds.into_iter().map(A::canonical).collect();
        let id = self.seeds.join(&mut self.state.cx(), addresses);
        if self.stopped {
            self.seeds.stop(&mut self.state.cx());
        }
        self.run_effects();
        id
    }

    /// Replaces the addresses that this node keeps contacting as long as no live member is there:
    /// seeds that start late, or the other half of a partitioned cluster. Silent seeds of a
    /// [`join`](Self::join) stay.
    ///
    /// A node without a live peer contacts the new addresses at once.
    pub fn set_seeds(&mut self, now: Instant, seeds: impl IntoIterator<Item = A>) {
        self.advance(now);
        self.seeds.set(&mut self.state.cx(), seeds.into_iter().map(A::canonical).collect());
        self.run_effects();
    }

    /// Leaves the cluster: waits until all members have the messages that this node published, and tells a
    /// few members, which tell the others.
    ///
    /// Ends with [`LocalEvent::Left`](crate::LocalEvent::Left) when enough members have
    /// acknowledged, after [`Config::leave_timeout`](crate::Config::leave_timeout) at the latest.
    /// First it waits until members have its messages, and until one that stays has its shared keys, or it reports
    /// [`KeyEvent::NotHandedOver`](crate::KeyEvent::NotHandedOver).
    /// The other members see this node leave, not fail. A join in progress ends, and its seeds hear
    /// that this node left. A second call changes nothing.
    pub fn leave(&mut self, now: Instant) {
        self.advance(now);
        if !self.stopped {
            for seed in self.seeds.unanswered() {
                // The seed may have admitted this node. The record is written when it leaves.
                self.enqueue(seed, None, Draft::record(self.own_id));
            }
            self.broadcast.leave(&mut self.state.cx());
            if self.claim.is_waiting().is_none() {
                self.hand_over();
            }
            let is_waiting = self.has_undelivered_data();
            self.claim.leave(&mut self.state, is_waiting);
            self.run_effects();
        }
    }

    /// Stops this node without leaving: the other members will mark it as dead. It [owns](Self::owner_of) nothing
    /// from now on. Queued datagrams are dropped, and events report the end of the joins, queries and reliable
    /// deliveries in progress. Does nothing if the node has stopped.
    ///
    /// A driver needs this only if the application can still read the node afterwards.
    pub fn shutdown(&mut self) {
        if !self.stopped {
            self.stop();
        }
    }

    /// Changes this node's metadata, which all members will see.
    ///
    /// A node that hears from no member, or waits before it returns from death, makes the change when
    /// that is over: a new claim would hide from others that they cannot reach this node.
    ///
    /// # Errors
    ///
    /// [`CommandError::TooLarge`], or [`CommandError::Stopped`].
    pub fn set_meta(&mut self, now: Instant, meta: &[u8]) -> Result<(), CommandError> {
        self.advance(now);
        let limit = max_meta(&self.state.config, self.state.table.proofs.is_some());
        if meta.len() > limit {
            return Err(CommandError::TooLarge { limit });
        }
        self.ensure_running()?;
        let situation = self.situation();
        self.claim.set_meta(&mut self.state, meta, situation);
        self.run_effects();
        Ok(())
    }

    /// Sets one of this node's [`Tags`], which all members will see. The other tags stay.
    ///
    /// # Errors
    ///
    /// - [`CommandError::NotTags`] if the metadata holds something else.
    /// - [`CommandError::TooLarge`] if the tags do not fit, with the limit for all of them together.
    /// - [`CommandError::Stopped`].
    pub fn set_tag(&mut self, now: Instant, key: &str, value: &str) -> Result<(), CommandError> {
        self.change_tags(now, |tags| _ = tags.insert(key, value))
    }

    /// Removes one of this node's [`Tags`]. Nothing changes if it has no such tag.
    ///
    /// # Errors
    ///
    /// [`CommandError::NotTags`] if the metadata holds something else, or [`CommandError::Stopped`].
    pub fn remove_tag(&mut self, now: Instant, key: &str) -> Result<(), CommandError> {
        self.change_tags(now, |tags| _ = tags.remove(key))
    }

    fn change_tags(
        &mut self,
        now: Instant,
        change: impl FnOnce(&mut Tags),
    ) -> Result<(), CommandError> {
        let meta = self.claim.meta(&self.state);
        let mut tags = Tags::from_meta(meta).ok_or(CommandError::NotTags)?;
        change(&mut tags);
        self.set_meta(now, &tags.to_meta())
    }

    /// Changes the address at which others reach this node; all members will see it.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the address encodes to more than [`MAX_ADDRESS`] bytes.
    /// - [`CommandError::NotAssignable`] if no node can have it.
    /// - [`CommandError::Stopped`].
    pub fn set_address(&mut self, now: Instant, address: A) -> Result<(), CommandError> {
        self.advance(now);
        let address = address.canonical();
        if !fits(&address) {
            return Err(CommandError::TooLarge { limit: MAX_ADDRESS });
        }
        if !address.is_assignable() {
            return Err(CommandError::NotAssignable);
        }
        self.ensure_running()?;
        self.claim.set_address(&mut self.state, address);
        self.run_effects();
        Ok(())
    }

    /// Sends `payload` to one member.
    ///
    /// # Errors
    ///
    /// - [`CommandError::TooLarge`] if the payload does not fit, with the limit.
    /// - [`CommandError::UnknownMember`], [`CommandError::NotLive`], or
    ///   [`CommandError::Ourselves`] for this node's own id.
    /// - [`CommandError::RequestsDisabled`] for [`Delivery::Request`] without requests.
    /// - [`CommandError::Busy`] if too many requests are open or datagrams queued.
    /// - [`CommandError::Stopped`].
    pub fn send(
        &mut self,
        now: Instant,
        to: NodeId,
        payload: &[u8],
        delivery: Delivery,
    ) -> Result<SendId, CommandError> {
        self.advance(now);
        self.ensure_running()?;
        let config = &self.state.config;
        let whole = match delivery {
            Delivery::Datagram => config.datagram_budget,
            Delivery::Request if config.requests.enabled => config.requests.max_frame,
            Delivery::Request => return Err(CommandError::RequestsDisabled),
        };
        let limit = whole - SEAL - ENVELOPE - HEADER - PAYLOAD_OVERHEAD;
        if payload.len() > limit {
            return Err(CommandError::TooLarge { limit });
        }
        if to == self.local().id() {
            return Err(CommandError::Ourselves);
        }
        let member = self.member(&to).ok_or(CommandError::UnknownMember)?;
        if !member.status().is_live() {
            return Err(CommandError::NotLive);
        }
        let address = member.address().clone();
        let target_tag = self.state.table.target_tag(&to, member.incarnation());
        let id = self.requests.next_send();
        let bytes = Vec::from(payload);
        let accepted = match delivery {
            Delivery::Datagram => {
                let number = (id.0 % u64::from(u16::MAX)) as u16 + 1;
                let draft = DirectDraft::Payload { target_tag, bytes, number };
                self.enqueue(address, Some(to), Draft::Direct(draft))
            }
            Delivery::Request => self.request(to, RequestKind::Payload { id, target_tag, bytes }),
        };
        self.run_effects();
        if accepted { Ok(id) } else { Err(CommandError::Busy) }
    }

    /// Removes a departed member before its retention is over, here and on all members. The order
    /// spreads, and repair brings it to members that it missed. They remember it for the rest of the
    /// retention, so the member stays removed unless it returns itself.
    ///
    /// # Errors
    ///
    /// [`CommandError::UnknownMember`], or [`CommandError::Live`].
    pub fn forget(&mut self, now: Instant, id: NodeId) -> Result<(), CommandError> {
        self.advance(now);
        let member = self.member(&id).ok_or(CommandError::UnknownMember)?;
        if member.status().is_live() || id == self.local().id() {
            return Err(CommandError::Live);
        }
        let accusation = Accusation::nobodys(member.incarnation(), Level::Forgotten);
        self.accuse(id, &accusation);
        self.run_effects();
        Ok(())
    }

    pub(crate) fn ensure_running(&self) -> Result<(), CommandError> {
        if self.stopped || self.local().claim.phase == Phase::Left {
            Err(CommandError::Stopped)
        } else {
            Ok(())
        }
    }
}
