//! Encryption as a protocol on top of membership: the rotation of keys, and the checks before a step of it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::key::SealKey;
use super::message::KeyShare;
use super::ring::{MAX_KEYS, SealError, SealMode};
use super::{Announcement, KeyringEntry, Seal};
use crate::events::seal::SealEvent;
use crate::id::SealKeyId;
use crate::member::Annotation;
use crate::membership::Membership;
use crate::membership::effect::Effect;
use crate::membership::protocol::{Notice, Protocol};
use crate::transport::source::{Reply, Source};
use crate::wire::kind::KEY_SHARE;
use crate::wire::{CHECKSUM, Protection, ReadError, SEAL, Writer};
use crate::{Address, Event, Instant, Member, NodeId};

/// The status of one key in this node's keyring.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SealKeyStatus {
    /// The encryption key.
    pub key: SealKey,
    /// Whether this is the primary key.
    pub is_primary: bool,
    /// When this node last received a packet encrypted with the key.
    pub last_used: Option<Instant>,
    /// The live members that may not have the key.
    ///
    /// A member that has announced no keys is assumed to have this node's only key, or its only key before the
    /// rotation. That assumption can be wrong only after a forced change.
    pub missing: Vec<NodeId>,
}

impl Seal {
    pub(crate) fn key_statuses<A: Address>(&self, base: &Membership<A>) -> Vec<SealKeyStatus> {
        let status = |(index, entry): (usize, &KeyringEntry)| SealKeyStatus {
            key: entry.key.clone(),
            is_primary: index == 0,
            last_used: entry.last_used,
            missing: self.members_lacking(base, entry.key.id()).map(Member::id).collect(),
        };
        self.secrets.iter().enumerate().map(status).collect()
    }

    pub(crate) fn key_holders<A: Address>(
        &self,
        base: &Membership<A>,
    ) -> BTreeMap<SealKeyId, Vec<NodeId>> {
        let mut holders = BTreeMap::<_, Vec<_>>::new();
        for member in live_peers(base) {
            let record = |key| holders.entry(key).or_default().push(member.id());
            match Announcement::of(&base.state.table, &member.id) {
                Some(announced) => announced.key_ids().take(MAX_KEYS).for_each(record),
                None => self.implicit_key().into_iter().for_each(record),
            }
        }
        holders
    }

    /// Returns the mode, which is [`SealMode::Plain`] if the keyring is empty.
    pub(crate) fn effective_mode(&self) -> SealMode {
        if self.is_off() { SealMode::Plain } else { self.mode }
    }

    pub(crate) fn promote_checked<A: Address>(
        &mut self,
        base: &Membership<A>,
        id: SealKeyId,
        force: bool,
    ) -> Result<(), SealError> {
        if self.holds(id)
            && !force
            && let Some((members, first)) = count_members(self.members_lacking(base, id))
        {
            return Err(SealError::NotAccepted { members, first });
        }
        self.promote(id)
    }

    pub(crate) fn remove_checked<A: Address>(
        &mut self,
        base: &Membership<A>,
        id: SealKeyId,
        force: bool,
    ) -> Result<(), SealError> {
        let is_spare = self.position(id).is_some_and(|index| index > 0);
        if is_spare
            && !force
            && let Some((members, first)) = count_members(
                live_peers(base).filter(|member| !self.shares_key(base, member, Some(id))),
            )
        {
            return Err(SealError::LastCommonKey { members, first });
        }
        self.remove(id)
    }

    pub(crate) fn set_mode_checked<A: Address>(
        &mut self,
        base: &Membership<A>,
        mode: SealMode,
        force: bool,
    ) -> Result<(), SealError> {
        let plain = |member: &&Member<A>| {
            let seals =
                Announcement::of(&base.state.table, &member.id).is_some_and(Announcement::seals);
            !(seals && self.shares_key(base, member, None))
        };
        if mode == SealMode::Require
            && self.effective_mode() < mode
            && !force
            && let Some((members, first)) = count_members(live_peers(base).filter(plain))
        {
            return Err(SealError::NotSealing { members, first });
        }
        // Without replicated keys on both sides there is no announcement, and `Prefer` encrypts without asking.
        let is_manual =
            |member: &&Member<A>| !member.has_keys() || !base.state.table.local().member.has_keys();
        if mode > self.effective_mode()
            && !self.is_off()
            && !force
            && let Some((members, first)) = count_members(live_peers(base).filter(is_manual))
        {
            return Err(SealError::NotAccepted { members, first });
        }
        self.set_mode(mode)
    }

    /// Sets the overhead of datagrams, and [announces](super::announcement) the keys that this node accepts, if that is
    /// needed.
    pub(crate) fn on_keyring_changed<A: Address>(&mut self, base: &mut Membership<A>) {
        base.state.transport.overhead =
            if self.effective_mode() == SealMode::Plain { 0 } else { SEAL - CHECKSUM };
        self.rotation.announces |= !self.is_off() && self.needs_negotiation();
        if self.rotation.announces && base.state.table.local().member.has_keys() {
            base.cx().push(Effect::Annotate {
                annotation: Annotation::Keyring,
                value: self.announcement().collect(),
            });
        }
    }

    /// Returns whether a member accepts a key, by its announcement or implicitly.
    fn accepts<A: Address>(
        &self,
        base: &Membership<A>,
        member: &Member<A>,
        key: SealKeyId,
    ) -> bool {
        match Announcement::of(&base.state.table, &member.id) {
            Some(announced) => announced.accepts(key),
            None => self.implicit_key() == Some(key),
        }
    }

    /// Returns whether a member accepts a key of this node, besides this one.
    fn shares_key<A: Address>(
        &self,
        base: &Membership<A>,
        member: &Member<A>,
        besides: Option<SealKeyId>,
    ) -> bool {
        self.key_ids().any(|id| Some(id) != besides && self.accepts(base, member, id))
    }

    /// Returns the live members that may lack a key.
    fn members_lacking<'a, A: Address>(
        &'a self,
        base: &'a Membership<A>,
        key: SealKeyId,
    ) -> impl Iterator<Item = &'a Member<A>> {
        live_peers(base).filter(move |member| !self.accepts(base, member, key))
    }
}

/// Returns the number of members and the id of the first, if there are any.
fn count_members<'a, A: 'a>(
    mut members: impl Iterator<Item = &'a Member<A>>,
) -> Option<(usize, NodeId)> {
    let first = members.next()?.id();
    Some((1 + members.count(), first))
}

fn live_peers<A: Address>(base: &Membership<A>) -> impl Iterator<Item = &Member<A>> {
    base.state.table.live().map(|slot| &slot.member)
}

impl<A: Address> Protocol<A> for Seal {
    fn check(&self, kind: u8, body: &[u8]) -> Result<(), ReadError> {
        KeyShare::read(kind, body).map(drop)
    }

    /// Learns a key from another member, if the message was encrypted.
    fn on_message(
        &mut self,
        base: &mut Membership<A>,
        kind: u8,
        body: &[u8],
        source: &Source<'_, A>,
        _: &mut Reply,
    ) {
        let is_sealed = matches!(source.protection, Protection::Sealed(_));
        if !is_sealed || source.member.is_none() {
            return;
        }
        let Ok(share) = KeyShare::read(kind, body) else { return };
        let Some(key) = share.key() else { return };
        let id = key.id();
        if self.would_learn(id) && self.add(key).is_ok() {
            base.emit(Event::Seal(SealEvent::KeyLearned { id }));
            self.on_keyring_changed(base);
        }
    }

    /// Starts announcing if a member needs negotiation.
    fn on_notice(&mut self, base: &mut Membership<A>, notice: &Notice<'_>) {
        let Notice::Annotated { id: member, annotation: Annotation::Keyring } = notice else {
            return;
        };
        if self.is_off() || self.rotation.announces {
            return;
        }
        if Announcement::of(&base.state.table, member).is_some_and(Announcement::needs_negotiation)
        {
            self.rotation.announces = true;
            self.on_keyring_changed(base);
        }
    }

    /// Announces the keys again if there was no space. Promotes a new key if all members accepted it now and
    /// two probe intervals ago.
    fn on_timeout(&mut self, base: &mut Membership<A>) {
        let pause = 2 * base.state.config.detector.probe_interval;
        if self.is_off() || !self.rotation.is_due(base.state.now, pause) {
            return;
        }
        let own = base.state.table.annotation(&base.local_id(), Annotation::Keyring);
        if self.rotation.announces
            && !own.is_some_and(|own| own.iter().copied().eq(self.announcement()))
        {
            self.on_keyring_changed(base);
        }
        let has_announced =
            |member: &Member<A>| Announcement::of(&base.state.table, &member.id).is_some();
        if self.rotation.implicit_key.is_some()
            && (!self.needs_negotiation() || live_peers(base).all(has_announced))
        {
            self.rotation.implicit_key = None;
        }
        if !self.is_automatic || base.state.table.live_count() == 0 {
            return;
        }
        let accepted = self.newest.filter(|id| self.members_lacking(base, *id).next().is_none());
        if let Some(id) = self.rotation.confirm(accepted)
            && self.promote(id).is_ok()
        {
            base.emit(Event::Seal(SealEvent::KeyPromoted { id }));
            self.on_keyring_changed(base);
        }
    }

    /// Appends the shareable keys that the receiver has not announced, if the datagram is encrypted.
    fn piggyback(
        &mut self,
        base: &mut Membership<A>,
        to: Option<NodeId>,
        _: bool,
        writer: &mut Writer<'_>,
    ) {
        if !writer.is_sealed() || self.keys_to_share().next().is_none() {
            return;
        }
        let announced = to.and_then(|id| Announcement::of(&base.state.table, &id));
        for key in self.keys_to_share() {
            if announced.is_some_and(|announced| !announced.accepts(key.id())) {
                writer.put(KEY_SHARE, &KeyShare::of(key));
            }
        }
    }
}
