//! Encryption of a swarm's datagrams, and the commands that rotate its keys.
//!
//! A member cannot keep replay windows for all senders: a swarm has any number of members, and each answers a replayed
//! ping from any address in a new session. A member therefore remembers at least 2,304 sessions, and pins the window of
//! the session in which each peer last sent a valid ack.
//!
//! Once it has forgotten any session, it treats datagrams in unpinned sessions as coming from non-peers. An ack in such
//! a session is valid only if it echoes a token that is newer than all forgotten sessions, and lower numbers are
//! rejected from then on. A recording from a forgotten session can therefore draw an ack or a ping, but it delivers no
//! message, and neither adds nor removes a peer.

use alloc::boxed::Box;

use super::subtree::Name;
use super::{Swarm, token};
use crate::seal::{Receiver, Seal};
use crate::util::hash::HashKey;
use crate::wire::{Channel, Envelope, Protection, SEALED, Unsealed};
use crate::{Address, ConfigError, KeyRing, Reject, SealError, SealKey, SealKeyId, SealMode, wire};

/// Number of senders whose datagrams may be reordered. Each takes the memory of a replay window.
const MAX_SESSIONS: usize = 1_024;

/// Returns the encryption state for a keyring, unless the keyring is empty. `process` is as in [`Seal::new`].
pub(super) fn from_keyring(
    keyring: KeyRing,
    entropy: &[u8; 32],
    process: &[u8],
    secret: HashKey,
) -> Result<Option<Box<Seal>>, ConfigError> {
    let seal = Seal::new(keyring, entropy, process, secret, MAX_SESSIONS, usize::MAX);
    if seal.is_off() {
        return Ok(None);
    }
    // `Prefer` and automatic rotation rely on members announcing their keyrings, which swarm members do not.
    if seal.mode() != SealMode::Require || seal.is_automatic {
        let bounds = "in the mode `require`, without automatic rotation, for a swarm";
        return Err(ConfigError::OutOfBounds { field: "key_ring", bounds });
    }
    Ok(Some(Box::new(seal)))
}

impl<A: Address> Swarm<A> {
    /// Adds an encryption key, which the member uses for decryption from now on.
    ///
    /// To rotate a swarm's key, add the new key on all members, then [promote](Self::promote_seal_key) it on all
    /// members, and finally [remove](Self::remove_seal_key) the old key. No member can tell whether all others are
    /// ready, so you must coordinate these steps yourself.
    ///
    /// # Errors
    ///
    /// Returns [`SealError::Known`] if the key is already in the keyring, [`SealError::Full`] if the keyring holds
    /// eight keys, and [`SealError::NoKey`] if the member was started without encryption.
    pub fn add_seal_key(&mut self, key: SealKey) -> Result<(), SealError> {
        self.seal.as_mut().ok_or(SealError::NoKey)?.add(key)
    }

    /// Makes a key the primary key, which the member uses for encryption from now on.
    ///
    /// # Errors
    ///
    /// Returns [`SealError::Unknown`] if the key is not in the keyring.
    pub fn promote_seal_key(&mut self, id: SealKeyId) -> Result<(), SealError> {
        self.seal.as_mut().ok_or(SealError::Unknown(id))?.promote(id)
    }

    /// Removes an encryption key. The member rejects datagrams encrypted with it from now on.
    ///
    /// # Errors
    ///
    /// Returns [`SealError::Unknown`] if the key is not in the keyring, and [`SealError::Primary`] if it is the primary
    /// key.
    pub fn remove_seal_key(&mut self, id: SealKeyId) -> Result<(), SealError> {
        self.seal.as_mut().ok_or(SealError::Unknown(id))?.remove(id)
    }

    /// Reseeds nonce generation with fresh entropy.
    ///
    /// Call this whenever the process may have been cloned or restored from a memory image. Otherwise encryption nonces
    /// can repeat.
    pub fn reseed(&mut self, entropy: &[u8; 32]) {
        if let Some(seal) = &mut self.seal {
            seal.reseed(entropy);
        }
    }

    /// Checks a datagram, and decrypts it in place if it is encrypted.
    pub(super) fn decrypt<'b>(&mut self, bytes: &'b mut [u8]) -> Result<Unsealed<'b>, Reject> {
        let tag = self.mark.tag;
        if bytes.first() == Some(&SEALED) {
            let seal = self.seal.as_mut().ok_or_else(|| Seal::refusal_without_keys(bytes, tag))?;
            return seal.open(
                self.state.now,
                bytes,
                tag,
                Channel::Datagram,
                self.name.generation_tag,
            );
        }
        let (sender, messages) = wire::open(bytes, self.mark)?;
        if self.seal.is_some() {
            Err(Reject::Unsealed)
        } else {
            Ok(Unsealed::plain(sender, messages))
        }
    }

    /// Returns the envelope of the next datagram to an address.
    pub(super) fn envelope(&mut self, to: &A, name: Option<Name>) -> Envelope {
        let marks = self.seal.as_mut().and_then(|seal| {
            let receiver = Receiver {
                member: name.map(|name| (name.short, name.generation_tag)),
                place: token::hash(self.secret, token::SESSION_DOMAIN, to),
                announced: None,
                is_manual: false,
                // Swarm members do not announce their keyrings, so assume that every receiver has the primary key.
                answered: seal
                    .secrets()
                    .first()
                    .map(|primary| Protection::Sealed(primary.key.id())),
            };
            seal.marks(receiver, Channel::Datagram)
        });
        marks.map_or(self.mark.into(), |marks| Envelope::Seal { cluster: self.mark.tag, marks })
    }
}

#[cfg(test)]
mod tests;
