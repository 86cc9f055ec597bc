//! The seal around datagrams and frames, and the commands that change its keys.

use alloc::vec::Vec;
use core::time::Duration;

use sha2::{Digest, Sha256};

use super::key::SealKey;
use super::message::{KeyShare, Message};
use super::ring::{SealError, SealMode};
use super::{Announcement, Held, Receiver};
use crate::events::seal::SealEvent;
use crate::id::{SealKeyId, ShortId};
use crate::keys::store::reserved::ANNOUNCED;
use crate::keys::store::{Holder, Scope};
use crate::member::{Slot, Table};
use crate::membership::effect::Effect;
use crate::node::Node;
use crate::transport::source::Source;
use crate::util::rng::Rng;
use crate::wire::kind::KEY_SHARE;
use crate::wire::{Carrier, ENVELOPE, Envelope, Form, SEALED, SealTag, Unsealed, Writer};
use crate::{Address, Event, Instant, Member, NodeId, Reject, wire};

/// A key of this node's ring, and its use.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SealKeyStatus {
    /// The key.
    pub key: SealKey,
    /// Whether this node seals with it.
    pub is_primary: bool,
    /// When this node last received something sealed with it.
    pub last_used: Option<Instant>,
    /// The live members that may lack it. One that announces nothing is taken to have the key that this node holds
    /// alone, or held before a rotation. Only forced steps can make that wrong.
    pub missing: Vec<NodeId>,
}

impl<A: Address> Node<A> {
    /// Returns the keys of this node, the primary one first. An open cluster has no key.
    #[must_use]
    pub fn seal_keys(&self) -> Vec<SealKeyStatus> {
        let status = |(index, held): (usize, &Held)| SealKeyStatus {
            key: held.key.clone(),
            is_primary: index == 0,
            last_used: held.last_used,
            missing: self.lacking(held.key.id()).map(Member::id).collect(),
        };
        self.seal.keys().iter().enumerate().map(status).collect()
    }

    /// Returns the use of the keys: [`SealMode::Plain`] without any.
    #[must_use]
    pub fn seal_mode(&self) -> SealMode {
        if self.seal.is_off() { SealMode::Plain } else { self.seal.mode() }
    }

    /// Adds a key, which opens from now on, and seals once it is
    /// [promoted](Self::promote_seal_key). The first key of an open node begins with
    /// [`SealMode::Plain`].
    ///
    /// # Errors
    ///
    /// [`SealError::Known`] or [`SealError::Full`].
    pub fn add_seal_key(&mut self, now: Instant, key: SealKey) -> Result<(), SealError> {
        self.advance(now);
        self.seal.add(key)?;
        self.announce_keys();
        self.run_effects();
        Ok(())
    }

    /// Makes a key the primary one, with which this node seals from now on.
    ///
    /// # Errors
    ///
    /// [`SealError::Unknown`]; [`SealError::NotAccepted`] if a live member may lack the key, unless
    /// `force` is set.
    pub fn promote_seal_key(
        &mut self,
        now: Instant,
        id: SealKeyId,
        force: bool,
    ) -> Result<(), SealError> {
        self.advance(now);
        let is_known = self.seal.keys().iter().any(|held| held.key.id() == id);
        if is_known
            && !force
            && let Some((members, first)) = count(self.lacking(id))
        {
            return Err(SealError::NotAccepted { members, first });
        }
        self.seal.promote(id)?;
        self.announce_keys();
        self.run_effects();
        Ok(())
    }

    /// Removes a key, which opens nothing any more. A member that slept through a rotation, and knows
    /// this key alone, then needs the new one from its operator.
    ///
    /// # Errors
    ///
    /// [`SealError::Unknown`] or [`SealError::Primary`]; [`SealError::LastCommonKey`] if a live member may
    /// know this key alone, unless `force` is set.
    pub fn remove_seal_key(
        &mut self,
        now: Instant,
        id: SealKeyId,
        force: bool,
    ) -> Result<(), SealError> {
        self.advance(now);
        let is_spare = self.seal.keys().iter().skip(1).any(|held| held.key.id() == id);
        if is_spare
            && !force
            && let Some((members, first)) =
                count(self.live_peers().filter(|member| !self.shares_key(member, Some(id))))
        {
            return Err(SealError::LastCommonKey { members, first });
        }
        self.seal.remove(id)?;
        self.announce_keys();
        self.run_effects();
        Ok(())
    }

    /// Moves on to a later [`SealMode`].
    ///
    /// # Errors
    ///
    /// [`SealError::NoKey`] or [`SealError::Downgrade`]; [`SealError::NotSealing`] if a live member would
    /// be heard no more, unless `force` is set.
    pub fn set_seal_mode(
        &mut self,
        now: Instant,
        mode: SealMode,
        force: bool,
    ) -> Result<(), SealError> {
        self.advance(now);
        let plain = |member: &&Member<A>| {
            let seals = self.announcement(&member.id()).is_some_and(Announcement::seals);
            !(seals && self.shares_key(member, None))
        };
        if mode == SealMode::Require
            && self.seal_mode() < mode
            && !force
            && let Some((members, first)) = count(self.live_peers().filter(plain))
        {
            return Err(SealError::NotSealing { members, first });
        }
        self.seal.set_mode(mode)?;
        self.announce_keys();
        self.run_effects();
        Ok(())
    }

    /// Draws new nonces, and a new name for the writes of shared keys, from fresh entropy. Call it after the
    /// memory of this process may have been copied or restored, as when a virtual machine returns to a snapshot,
    /// and so after each sleep or jump of the wall clock: nothing that others have seen may be used twice.
    ///
    /// [Tell](Self::set_wall_clock) the wall clock first. A machine that returns to one image twice may draw the
    /// same entropy both times.
    pub fn reseed(&mut self, entropy: &[u8; 32]) {
        let wall = self.state.store.clock.wall(self.state.now).unwrap_or(0);
        let fresh = Sha256::new_with_prefix(entropy).chain_update(wall.to_le_bytes()).finalize();
        let fresh = fresh.into();
        self.seal.reseed(&fresh);
        let name = Rng::new(&fresh, "writer").next_u32();
        self.state.store.rename(ShortId(name));
    }

    /// Returns whether a frame that begins with these bytes can be readable: it has the marks of this
    /// cluster and of a key of this node. A driver closes the connection if not, before it reads the rest.
    ///
    /// # Errors
    ///
    /// The reason. A beginning of less than 13 bytes is not refused.
    pub fn check_frame(&self, start: &[u8]) -> Result<(), Reject> {
        let Some((envelope, marks)) = start.split_first_chunk::<ENVELOPE>() else { return Ok(()) };
        if envelope[1..5] != self.stamp.tag {
            return Err(Reject::Cluster);
        }
        if envelope[0] != SEALED {
            let is_refused = self.seal_mode() == SealMode::Require;
            return if is_refused { Err(Reject::Unsealed) } else { Ok(()) };
        }
        match marks.first_chunk() {
            Some(&id) if !self.seal.holds(SealKeyId(id)) => Err(Reject::UnknownKey(SealKeyId(id))),
            _ => Ok(()),
        }
    }

    /// Checks a datagram or frame, and decrypts it in place if it is sealed.
    pub(crate) fn unseal<'b>(
        &mut self,
        bytes: &'b mut [u8],
        carrier: Carrier,
    ) -> Result<Unsealed<'b>, Reject> {
        if bytes.first() == Some(&SEALED) {
            let (now, life) = (self.state.now, self.state.table.local_tag());
            let opened = self.seal.open(now, bytes, self.stamp.tag, carrier, life)?;
            self.state.stats.seal.opened += 1;
            return Ok(opened);
        }
        let (sender, messages) = wire::open(bytes, self.stamp)?;
        if self.seal.refuses_plain(sender) {
            return Err(Reject::Unsealed);
        }
        Ok(Unsealed::plain(sender, messages))
    }

    /// Chooses the marks of the next datagram or frame, which goes to the address that the receiver claims.
    pub(crate) fn envelope(
        &mut self,
        to: Option<NodeId>,
        answered: Option<Form>,
        carrier: Carrier,
    ) -> Envelope {
        let table = &self.state.table;
        let slot = to.and_then(|id| table.get(&id)).unwrap_or(table.local());
        let address = slot.member.claim.address.clone();
        self.envelope_at(&address, to, answered, carrier)
    }

    /// Does as [`envelope`](Self::envelope), for bytes to this address. An answer goes to the source of its question,
    /// and there another node than the receiver may read it.
    pub(crate) fn envelope_at(
        &mut self,
        address: &A,
        to: Option<NodeId>,
        answered: Option<Form>,
        carrier: Carrier,
    ) -> Envelope {
        if self.seal_mode() == SealMode::Plain {
            return Envelope::Check(self.stamp);
        }
        let state = &self.state;
        let slot = to.and_then(|id| state.table.get(&id));
        let life = |slot: &Slot<A>| {
            let Member { id, claim, .. } = &slot.member;
            (slot.short, state.table.target_tag(id, claim.incarnation))
        };
        let asked = to.filter(|_| self.seal.has_choice());
        let receiver = Receiver {
            member: slot.map(life),
            place: slot.map_or(0, |slot| place(&state.table, &slot.member, address)),
            announced: asked.and_then(|id| announcement(state, &id)),
            answered,
        };
        match self.seal.marks(receiver, carrier) {
            Some(marks) => Envelope::Seal { cluster: self.stamp.tag, marks },
            None => Envelope::Check(self.stamp),
        }
    }

    /// Encrypts a finished datagram or frame, if its marks are those of a seal. Returns its tag.
    pub(crate) fn close(&mut self, bytes: &mut [u8], carrier: Carrier) -> SealTag {
        if bytes.first() != Some(&SEALED) {
            return SealTag::default();
        }
        self.state.stats.seal.sealed += 1;
        self.seal.close(bytes, carrier)
    }

    /// Tells all members which keys this node accepts, unless it is [silent](super::announcement).
    pub(crate) fn announce_keys(&mut self) {
        self.seal.rotation.announces |= !self.seal.is_off() && self.seal.has_choice();
        if self.seal.rotation.announces {
            self.state.effects.push_back(Effect::Announce);
        }
    }

    pub(crate) fn write_announcement(&mut self) {
        let (now, value) = (self.state.now, self.seal.announcement());
        let result = self.state.store.set(now, Scope::Own, ANNOUNCED, &value, None);
        self.seal.rotation.is_unannounced = result.is_err();
        match result {
            Ok(Some(change)) => self.on_key_change(change, Some(0), None),
            Ok(None) => {}
            Err(_) => self.state.stats.seal.unannounced += 1,
        }
    }

    /// Ends the silence of this node if a member has announced a choice, or is too old to understand silence.
    pub(crate) fn on_announcement(&mut self, member: &NodeId) {
        if self.seal.is_off() || self.seal.rotation.announces {
            return;
        }
        let is_old = |slot: &Slot<A>| !slot.member.claim.understands_silence();
        if self.announcement(member).is_some_and(Announcement::has_choice)
            || self.state.table.get(member).is_some_and(is_old)
        {
            self.seal.rotation.announces = true;
            self.state.effects.push_back(Effect::Announce);
        }
    }

    fn announcement(&self, id: &NodeId) -> Option<Announcement<'_>> {
        announcement(&self.state, id)
    }

    fn live_peers(&self) -> impl Iterator<Item = &Member<A>> {
        self.state.table.live().map(|slot| &slot.member)
    }

    /// Returns whether a member accepts a key, by its announcement or its silence.
    fn accepts(&self, member: &Member<A>, key: SealKeyId) -> bool {
        match self.announcement(&member.id()) {
            Some(announced) => announced.accepts(key),
            None => self.seal.key_of_the_silent() == Some(key),
        }
    }

    /// Returns whether a member accepts a key of this node, besides this one.
    fn shares_key(&self, member: &Member<A>, besides: Option<SealKeyId>) -> bool {
        let mut others = self.seal.keys().iter().map(|held| held.key.id());
        others.any(|id| Some(id) != besides && self.accepts(member, id))
    }

    /// Returns the live members that may lack a key.
    fn lacking(&self, key: SealKeyId) -> impl Iterator<Item = &Member<A>> {
        self.live_peers().filter(move |member| !self.accepts(member, key))
    }

    /// Adds the keys to pass on that the receiver has not announced, if the datagram is sealed.
    pub(crate) fn pass_keys_on(&self, writer: &mut Writer<'_>, receiver: Option<NodeId>) {
        if !writer.is_sealed() || self.seal.shared().next().is_none() {
            return;
        }
        let announced = receiver.and_then(|id| self.announcement(&id));
        for key in self.seal.shared() {
            if announced.is_some_and(|announced| !announced.accepts(key.id())) {
                writer.put(KEY_SHARE, &KeyShare::of(key));
            }
        }
    }

    /// Takes a key from another member, if the message was sealed.
    pub(crate) fn on_seal_message(&mut self, message: Message, source: &Source<'_, A>) {
        let Message::KeyShare(share) = message;
        let is_sealed = matches!(source.form, Form::Sealed(_));
        let Some(key) = share.key().filter(|_| is_sealed && source.member.is_some()) else {
            return;
        };
        let id = key.id();
        if self.seal.wants(id) && self.seal.add(key).is_ok() {
            self.emit(Event::Seal(SealEvent::KeyLearned { id }));
            self.announce_keys();
        }
    }

    /// Announces the keys again if there was no room. Promotes a new key if all members accepted it now and
    /// two probe intervals ago.
    pub(crate) fn rotate_keys(&mut self) {
        let pause: Duration = 2 * self.state.config.detector.probe_interval;
        if self.seal.is_off() || !self.seal.rotation.is_due(self.state.now, pause) {
            return;
        }
        if self.seal.rotation.is_unannounced {
            self.announce_keys();
        }
        let has_announced = |member: &Member<A>| self.announcement(&member.id()).is_some();
        if self.seal.rotation.common.is_some()
            && (!self.seal.has_choice() || self.live_peers().all(has_announced))
        {
            self.seal.rotation.common = None;
        }
        if !self.seal.is_automatic || self.live_peer_count() == 0 {
            return;
        }
        let accepted = self.seal.newest().filter(|id| self.lacking(*id).next().is_none());
        if let Some(id) = self.seal.rotation.confirm(accepted)
            && self.seal.promote(id).is_ok()
        {
            self.emit(Event::Seal(SealEvent::KeyPromoted { id }));
            self.announce_keys();
        }
    }
}

/// Returns what selects the session for a member at an address.
///
/// A member has two. The private one is for the address that it claims, and for the one from which it has answered
/// behind a NAT. All other addresses share the second: anybody can replay or redirect a query from there, and a session
/// for each would flush the member's replay windows.
fn place<A: Address>(table: &Table<A>, member: &Member<A>, address: &A) -> u64 {
    let (hash, claimed) = (table.address_hash(address), &member.claim.address);
    if address == claimed {
        hash
    } else if table.proofs.as_ref().is_some_and(|proofs| proofs.answers_from(&member.id, hash)) {
        table.address_hash(claimed)
    } else {
        0
    }
}

/// Returns what a member has announced about its keys.
fn announcement<'a, A: Address>(
    state: &'a crate::membership::context::State<A>,
    id: &NodeId,
) -> Option<Announcement<'a>> {
    state.store.hidden(Holder::Owner(*id), ANNOUNCED).map(Announcement::read)
}

/// Returns the number of members and the id of the first, if there are any.
fn count<'a, A: 'a>(mut members: impl Iterator<Item = &'a Member<A>>) -> Option<(usize, NodeId)> {
    let first = members.next()?.id();
    Some((1 + members.count(), first))
}
