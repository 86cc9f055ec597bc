//! Encryption (`seal` in the API): authenticated encryption of all traffic, and key management.
//!
//! An accepted packet comes from a key holder, was made for this node, and is not a replay. Each packet is encrypted
//! for one generation of its receiver, so a recording is useless at any other node. The receiver remembers what it has
//! decrypted in [replay windows](window), so no clock is needed.
//!
//! Members [announce](announcement) their key ids in a node-owned key, so key rotation needs no dissemination of its
//! own. `docs/protocol/encryption.md` specifies the wire format, and `docs/security.md` the guarantees.
//!
//! # Key selection
//!
//! A node encrypts with the first of these that applies:
//!
//! 1. The key of the packet that it is answering.
//! 2. Its first key that the receiver has announced.
//! 3. The key that the receiver last used.
//! 4. For a member without an announcement, the key that this node held alone before the rotation.
//! 5. Its primary key. In [`SealMode::Prefer`] it sends plaintext instead.
//!
//! If either side has no key-value protocol, there are no announcements, and a node uses its primary key except in
//! answers. A seed may not have the primary key, so half of all joins use a random key. In [`SealMode::Prefer`], half
//! of all joins are plaintext. A node promotes no new key until all live members have announced it, unless it is forced
//! to.

mod announcement;
mod cipher;
pub(crate) mod envelope;
pub(crate) mod handle;
pub(crate) mod key;
pub(crate) mod message;
pub(crate) mod ring;
mod rotation;
mod session;
#[cfg(test)]
mod tests;
mod window;
#[cfg(feature = "seal-ring")]
mod xchacha;

use alloc::collections::VecDeque;
use alloc::vec::Vec;

pub(crate) use announcement::Announcement;
use cipher::Cipher;
use key::SealKey;
use ring::{KeyRing, MAX_KEYS, SealError, SealMode};
use rotation::Rotation;
pub(crate) use session::NonceParts;
use session::Session;
use window::Windows;

use crate::id::{SealKeyId, ShortId};
use crate::transport::requests::REPLAY_WINDOW;
use crate::util::hash::HashKey;
use crate::util::index_map::IndexMap;
use crate::util::rng::Rng;
use crate::wire::{
    Channel, ENVELOPE, Protection, SEAL_HEADER, SEAL_TAG, SealHeader, SealTag, Unsealed,
};
use crate::{Instant, Reject};

/// Bytes of a nonce.
const NONCE: usize = 24;

/// Bytes before the encrypted messages: the envelope, the key id and the nonce.
const HEAD: usize = ENVELOPE + SEAL_HEADER;

/// Number of removed keys that a node remembers, so that it does not learn them again.
const MAX_REMOVED: usize = 32;

/// Words of the replay window for datagrams: at least 960 of a sender, to whatever members, may overtake another.
const DATAGRAM_WINDOW_WORDS: usize = 16;

/// Words of the replay window for requests: a large one may take seconds.
const REQUEST_WINDOW_WORDS: usize = REPLAY_WINDOW.div_ceil(64) as usize + 1;

/// Number of sessions with a window for their requests.
const MAX_REQUESTERS: usize = 1_024;

/// Number of sessions in which one member encrypts for another.
const SESSIONS_PER_MEMBER: usize = 2;

/// Number of sessions that a node remembers besides those of all members: each restart or reseed ends some.
const ENDED_SESSIONS: usize = 256;

/// The receiver of a datagram or frame, as far as the choice of a key needs it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Receiver<'a> {
    /// The member and the tag of its generation, if it is known.
    pub(crate) member: Option<(ShortId, u32)>,
    /// Selects one of the receiver's sessions: a secret hash of its address, or 0.
    pub(crate) place: u64,
    /// The keys that the member has announced.
    pub(crate) announced: Option<Announcement<'a>>,
    /// The protection of the packet that is being answered.
    pub(crate) answered: Option<Protection>,
    /// Whether this node or the receiver lacks replicated keys, so that no announcement can pass between them.
    pub(crate) is_manual: bool,
}

/// A key in use.
#[derive(Clone, Debug)]
pub(crate) struct KeyringEntry {
    pub(crate) key: SealKey,
    cipher: Cipher,
    /// When a packet encrypted with this key last arrived.
    last_used: Option<Instant>,
}

impl KeyringEntry {
    fn new(key: SealKey) -> Self {
        Self { cipher: Cipher::new(&key), key, last_used: None }
    }
}

/// The encryption keys of a node, and its replay windows.
#[derive(Clone, Debug)]
pub(crate) struct Seal {
    /// The primary key is the first one. An unencrypted cluster has no key.
    secrets: Vec<KeyringEntry>,
    mode: SealMode,
    pub(crate) is_automatic: bool,
    rotation: Rotation,
    /// Whether this node takes keys from other members.
    learns: bool,
    /// The key that was added last, until it is promoted.
    newest: Option<SealKeyId>,
    removed: VecDeque<SealKeyId>,
    session: Session,
    pub(crate) datagrams: Windows<DATAGRAM_WINDOW_WORDS>,
    requests: Windows<REQUEST_WINDOW_WORDS>,
    /// The key with which each member last encrypted, recorded only while negotiation is needed.
    peer_keys: IndexMap<ShortId, SealKeyId>,
    max_members: usize,
    rng: Rng,
}

impl Seal {
    /// Creates the state for a keyring. `process` must differ between all processes that have this entropy.
    pub(crate) fn new(
        ring: KeyRing,
        entropy: &[u8; 32],
        process: &[u8],
        secret: HashKey,
        max_members: usize,
        max_pending: usize,
    ) -> Self {
        let max_evicted = SESSIONS_PER_MEMBER * max_members + ENDED_SESSIONS.min(max_pending);
        Self {
            secrets: ring.keys.into_iter().map(KeyringEntry::new).collect(),
            mode: ring.mode,
            is_automatic: ring.is_automatic,
            rotation: Rotation::default(),
            learns: ring.learns,
            newest: None,
            removed: ring.retired.into(),
            session: Session::new(entropy, process),
            datagrams: Windows::new(max_members, max_evicted, secret),
            requests: Windows::new(max_members.min(MAX_REQUESTERS), max_evicted, secret),
            peer_keys: IndexMap::new(secret),
            max_members,
            rng: Rng::new(entropy, "seal"),
        }
    }

    /// Returns whether this node has no key.
    pub(crate) fn is_off(&self) -> bool {
        self.secrets.is_empty()
    }

    pub(crate) fn mode(&self) -> SealMode {
        self.mode
    }

    /// Returns the keys, the primary one first.
    pub(crate) fn secrets(&self) -> &[KeyringEntry] {
        &self.secrets
    }

    /// Returns whether a key is in the keyring.
    pub(crate) fn holds(&self, id: SealKeyId) -> bool {
        self.position(id).is_some()
    }

    fn position(&self, id: SealKeyId) -> Option<usize> {
        self.key_ids().position(|held| held == id)
    }

    /// Iterates over the ids of the keys, the primary one first.
    fn key_ids(&self) -> impl Iterator<Item = SealKeyId> {
        self.secrets.iter().map(|entry| entry.key.id())
    }

    /// Draws new nonces, after the memory of this process was copied or restored.
    pub(crate) fn reseed(&mut self, entropy: &[u8; 32]) {
        self.session.renew(entropy);
    }

    /// Returns whether this node refuses plaintext from this sender.
    fn refuses_plain(&self, sender: ShortId) -> bool {
        match self.mode {
            _ if self.is_off() => false,
            SealMode::Plain => false,
            SealMode::Prefer => self.peer_keys.contains_key(&sender),
            SealMode::Require => true,
        }
    }

    /// Returns why a member without keys refuses encrypted bytes.
    pub(crate) fn refusal_without_keys(bytes: &[u8], cluster: [u8; 4]) -> Reject {
        match bytes.first_chunk().map(|head| Header::read(head, cluster)) {
            Some(Ok(header)) => Reject::UnknownKey(header.key),
            Some(Err(reject)) => reject,
            None => Reject::TooShort,
        }
    }

    /// Decrypts a packet in place. `generation_tag` is the tag of this node's generation.
    pub(crate) fn open<'b>(
        &mut self,
        now: Instant,
        bytes: &'b mut [u8],
        cluster: [u8; 4],
        channel: Channel,
        generation_tag: u32,
    ) -> Result<Unsealed<'b>, Reject> {
        let (head, rest) = bytes.split_first_chunk_mut::<HEAD>().ok_or(Reject::TooShort)?;
        let (text, tag) = rest.split_last_chunk_mut::<SEAL_TAG>().ok_or(Reject::TooShort)?;
        let Header { sender, key: id, nonce } = Header::read(head, cluster)?;
        let index = self.position(id).ok_or(Reject::UnknownKey(id))?;
        let origin = NonceParts::read(&nonce);
        let is_for_us = origin.target == generation_tag || matches!(channel, Channel::Reply(_));
        if origin.is_frame == channel.is_datagram() {
            return Err(Reject::Forged(id));
        }
        // The cheap check comes first. Packets for other nodes are not recorded: they prove nothing, and a flood of
        // them must not evict a window.
        if is_for_us && !self.is_new(channel, &origin) {
            return Err(Reject::Replayed);
        }
        let entry = &mut self.secrets[index];
        if !entry.cipher.open(&nonce, &associated_data(head, channel), text, tag) {
            return Err(Reject::Forged(id));
        }
        if is_for_us {
            entry.last_used = Some(now);
            self.mark_seen(now, channel, &origin);
            if self.needs_negotiation() {
                self.record_peer_key(sender, id);
            }
        }
        Ok(Unsealed {
            sender,
            messages: text,
            protection: Protection::Sealed(id),
            is_for_us,
            tag: *tag,
        })
    }

    fn is_new(&self, channel: Channel, origin: &NonceParts) -> bool {
        match channel {
            Channel::Datagram => self.datagrams.is_new(origin.session, origin.number),
            Channel::Request => self.requests.is_new(origin.session, origin.number),
            // The tag of its request makes it unique.
            Channel::Reply(_) => true,
        }
    }

    fn mark_seen(&mut self, now: Instant, channel: Channel, origin: &NonceParts) {
        match channel {
            Channel::Datagram => self.datagrams.mark(now, origin.session, origin.number),
            Channel::Request => self.requests.mark(now, origin.session, origin.number),
            Channel::Reply(_) => {}
        }
    }

    /// Returns whether the key or encryption of what this node sends depends on the receiver.
    fn needs_negotiation(&self) -> bool {
        self.mode != SealMode::Require || self.secrets.len() > 1
    }

    fn record_peer_key(&mut self, sender: ShortId, id: SealKeyId) {
        if self.peer_keys.len() >= self.max_members && !self.peer_keys.contains_key(&sender) {
            self.peer_keys.clear();
        }
        self.peer_keys.insert(sender, id);
    }

    /// Returns the key id and nonce of the next datagram or frame, or `None` if it is sent in plaintext.
    pub(crate) fn marks(&mut self, receiver: Receiver<'_>, channel: Channel) -> Option<SealHeader> {
        let id = self.choose_key(receiver, channel)?;
        let generation_tag = receiver.member.map_or(0, |(_, generation_tag)| generation_tag);
        let nonce = self.session.next(generation_tag, receiver.place, !channel.is_datagram());
        let mut marks = [0; SEAL_HEADER];
        marks[..4].copy_from_slice(&id.0);
        marks[4..].copy_from_slice(&nonce);
        Some(marks)
    }

    /// Returns the key for a receiver, or `None` for plaintext.
    fn choose_key(&mut self, receiver: Receiver<'_>, channel: Channel) -> Option<SealKeyId> {
        let primary = self.key_ids().next()?;
        if self.mode == SealMode::Plain {
            return None;
        }
        if receiver.member.is_none() && receiver.answered.is_none() {
            // A seed may lack the primary key, or accept only plaintext, so each join chooses at random. A request is
            // sent only once, and tests whether the seed belongs to this cluster.
            let is_plain = self.mode == SealMode::Prefer && self.rng.next_u32() & 1 == 0;
            let is_primary = !channel.is_datagram() || self.rng.next_u32() & 1 == 0;
            let index = if is_primary { 0 } else { self.rng.below(self.secrets.len()) };
            return (!is_plain).then(|| self.secrets[index].key.id());
        }
        let is_held = |id: &SealKeyId| self.holds(*id);
        // A node that missed a rotation can still decrypt with the key that it used itself.
        let answered = match receiver.answered {
            Some(Protection::Sealed(id)) => Some(id).filter(is_held),
            _ => None,
        };
        if receiver.is_manual {
            // The operator has added the key on all members before the promotion.
            return answered.or(Some(primary));
        }
        let announced = receiver
            .announced
            .and_then(|announced| self.key_ids().find(|id| announced.accepts(*id)));
        let last_used = || {
            let (short, _) = receiver.member?;
            self.peer_keys.get(&short).copied().filter(is_held)
        };
        let implicit =
            self.rotation.implicit_key.filter(|id| receiver.announced.is_none() && is_held(id));
        let known = answered.or(announced).or_else(last_used).or(implicit);
        if self.mode == SealMode::Require { known.or(Some(primary)) } else { known }
    }

    /// Encrypts the messages of a finished datagram or frame in place, and writes its tag.
    pub(crate) fn close(&self, bytes: &mut [u8], channel: Channel) -> SealTag {
        let Some((head, rest)) = bytes.split_first_chunk_mut::<HEAD>() else {
            return [0; SEAL_TAG];
        };
        let Some((text, tag)) = rest.split_last_chunk_mut::<SEAL_TAG>() else {
            return [0; SEAL_TAG];
        };
        let header = Header::of(head);
        if let Some(index) = self.position(header.key) {
            *tag = self.secrets[index].cipher.seal(
                &header.nonce,
                &associated_data(head, channel),
                text,
            );
        }
        *tag
    }

    /// Adds a key, which decrypts from now on.
    pub(crate) fn add(&mut self, key: SealKey) -> Result<(), SealError> {
        if self.holds(key.id()) {
            return Err(SealError::Known);
        }
        if self.secrets.len() == MAX_KEYS {
            return Err(SealError::Full);
        }
        if self.is_off() {
            // The first key of a running node changes nothing that it sends.
            self.mode = SealMode::Plain;
        }
        self.rotation.implicit_key = self.implicit_key();
        self.removed.retain(|removed| *removed != key.id());
        self.newest = Some(key.id());
        self.secrets.push(KeyringEntry::new(key));
        Ok(())
    }

    /// Returns the keys to share: the primary key and the newest, if they are shareable. An older key may be about to
    /// be removed.
    fn keys_to_share(&self) -> impl Iterator<Item = &SealKey> {
        let is_current = |(index, entry): &(usize, &KeyringEntry)| {
            *index == 0 || Some(entry.key.id()) == self.newest
        };
        let current =
            self.secrets.iter().enumerate().filter(is_current).map(|(_, entry)| &entry.key);
        current.filter(|key| key.is_shareable())
    }

    /// Returns whether this node would learn a key from another member.
    fn would_learn(&self, id: SealKeyId) -> bool {
        self.learns
            && !self.holds(id)
            && !self.removed.contains(&id)
            && self.secrets.len() < MAX_KEYS
    }

    /// Makes a key the primary one.
    pub(crate) fn promote(&mut self, id: SealKeyId) -> Result<(), SealError> {
        let index = self.position(id).ok_or(SealError::Unknown(id))?;
        self.secrets[..=index].rotate_right(1);
        self.newest.take_if(|newest| *newest == id);
        Ok(())
    }

    /// Removes a key, which no longer decrypts.
    pub(crate) fn remove(&mut self, id: SealKeyId) -> Result<(), SealError> {
        match self.position(id).ok_or(SealError::Unknown(id))? {
            0 => Err(SealError::Primary),
            index => {
                self.secrets.remove(index);
                self.newest.take_if(|newest| *newest == id);
                self.removed.truncate(MAX_REMOVED - 1);
                self.removed.push_front(id);
                Ok(())
            }
        }
    }

    /// Moves on to a later mode.
    fn set_mode(&mut self, mode: SealMode) -> Result<(), SealError> {
        if self.is_off() {
            return Err(SealError::NoKey);
        }
        if mode < self.mode {
            return Err(SealError::Downgrade);
        }
        self.mode = mode;
        Ok(())
    }
}

/// The header of an encrypted packet.
struct Header {
    sender: ShortId,
    key: SealKeyId,
    nonce: [u8; NONCE],
}

impl Header {
    fn read(head: &[u8; HEAD], cluster: [u8; 4]) -> Result<Self, Reject> {
        if head[1..5] == cluster { Ok(Self::of(head)) } else { Err(Reject::Cluster) }
    }

    fn of(head: &[u8; HEAD]) -> Self {
        let [_, _, _, _, _, a, b, c, d, e, f, g, h, nonce @ ..] = *head;
        Self { sender: ShortId::from_bytes([a, b, c, d]), key: SealKeyId([e, f, g, h]), nonce }
    }
}

/// Returns the associated data of the AEAD: all bytes before the messages, and the channel.
fn associated_data(head: &[u8; HEAD], channel: Channel) -> [u8; HEAD + 1 + SEAL_TAG] {
    let mut associated_data = [0; HEAD + 1 + SEAL_TAG];
    associated_data[..HEAD].copy_from_slice(head);
    let (number, request) = match channel {
        Channel::Datagram => (0, [0; SEAL_TAG]),
        Channel::Request => (1, [0; SEAL_TAG]),
        Channel::Reply(request) => (2, request),
    };
    associated_data[HEAD] = number;
    associated_data[HEAD + 1..].copy_from_slice(&request);
    associated_data
}
