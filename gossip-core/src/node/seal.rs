//! The encryption API of a node.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use sha2::{Digest, Sha256};

use crate::membership::Membership;
use crate::seal::Seal;
use crate::{
    Address, Instant, Node, NodeId, SealError, SealKey, SealKeyId, SealKeyStatus, SealMode,
};

/// **Encryption** (`seal` in the API): managing the keyring. If encryption is not attached, commands return
/// [`SealError::NotAttached`] and the keyring is empty.
impl<A: Address> Node<A> {
    /// Returns the encryption keys in this node's keyring, starting with the primary key.
    #[must_use]
    pub fn seal_keys(&self) -> Vec<SealKeyStatus> {
        self.attached.seal.get().map_or(Vec::new(), |seal| seal.key_statuses(&self.membership))
    }

    /// Returns the other live members that accept each encryption key, including keys that this node does not have.
    ///
    /// A rotation has finished once the old key is neither here nor in [`seal_keys`](Self::seal_keys). Members without
    /// a [key-value store](crate::NodeBuilder::keys) cannot announce their keys, as [`SealKeyStatus::missing`]
    /// explains.
    #[must_use]
    pub fn seal_key_holders(&self) -> BTreeMap<SealKeyId, Vec<NodeId>> {
        self.attached.seal.get().map(|seal| seal.key_holders(&self.membership)).unwrap_or_default()
    }

    /// Returns the current encryption mode, which is [`SealMode::Plain`] if the keyring is empty.
    #[must_use]
    pub fn seal_mode(&self) -> SealMode {
        self.attached.seal.get().map_or(SealMode::Plain, Seal::effective_mode)
    }

    /// Adds an encryption key to the keyring.
    ///
    /// The node uses the key for decryption immediately, and for encryption once it is
    /// [promoted](Self::promote_seal_key). A node that had no key remains in [`SealMode::Plain`] until you call
    /// [`set_seal_mode`](Self::set_seal_mode).
    ///
    /// # Errors
    ///
    /// - [`SealError::Known`] if the key is already in the keyring.
    /// - [`SealError::Full`] if the keyring is full.
    pub fn add_seal_key(&mut self, now: Instant, key: SealKey) -> Result<(), SealError> {
        self.command_seal(now, |seal, _| seal.add(key))
    }

    /// Makes an encryption key the primary key, which this node uses for encryption.
    ///
    /// # Errors
    ///
    /// - [`SealError::Unknown`] if the key is not in the keyring.
    /// - [`SealError::NotAccepted`] if a live member may not have the key, unless `force` is set.
    pub fn promote_seal_key(
        &mut self,
        now: Instant,
        id: SealKeyId,
        force: bool,
    ) -> Result<(), SealError> {
        self.command_seal(now, |seal, base| seal.promote_checked(base, id, force))
    }

    /// Removes an encryption key from the keyring, so that packets encrypted with it are rejected.
    ///
    /// A member that was offline during a rotation and has only this key must then be given the new key manually.
    ///
    /// # Errors
    ///
    /// - [`SealError::Unknown`] if the key is not in the keyring.
    /// - [`SealError::Primary`] if it is the primary key.
    /// - [`SealError::LastCommonKey`] if it may be the only key that a live member has, unless `force` is set.
    pub fn remove_seal_key(
        &mut self,
        now: Instant,
        id: SealKeyId,
        force: bool,
    ) -> Result<(), SealError> {
        self.command_seal(now, |seal, base| seal.remove_checked(base, id, force))
    }

    /// Advances to a stricter [`SealMode`].
    ///
    /// # Errors
    ///
    /// - [`SealError::NoKey`] if the keyring is empty.
    /// - [`SealError::Downgrade`] if `mode` is less strict than the current mode.
    /// - [`SealError::NotSealing`] if the change would cut off a live member, unless `force` is set.
    /// - [`SealError::NotAccepted`] if this node or a member has no [key-value store](crate::NodeBuilder::keys), unless
    ///   `force` is set. The node cannot then check that the member is able to decrypt.
    pub fn set_seal_mode(
        &mut self,
        now: Instant,
        mode: SealMode,
        force: bool,
    ) -> Result<(), SealError> {
        self.command_seal(now, |seal, base| seal.set_mode_checked(base, mode, force))
    }

    /// Derives new encryption nonces and a new writer id for shared keys from fresh entropy.
    ///
    /// Neither may be reused, so call this whenever the process's memory may have been copied or restored, as when a
    /// virtual machine reverts to a snapshot. In practice, call it after every system sleep and every wall clock jump.
    ///
    /// Call [`set_wall_clock`](Self::set_wall_clock) first. The time is mixed into the entropy, because a machine
    /// restored twice from one image may produce the same entropy both times.
    pub fn reseed(&mut self, entropy: &[u8; 32]) {
        let wall = self.wall_clock.get(self.membership.state.now).unwrap_or(0);
        let fresh =
            Sha256::new_with_prefix(entropy).chain_update(wall.to_le_bytes()).finalize().into();
        if let Some(seal) = self.attached.seal.get_mut() {
            seal.reseed(&fresh);
        }
        if let Some(keys) = self.attached.keys.get_mut() {
            keys.reseed(&fresh);
        }
    }

    fn command_seal(
        &mut self,
        now: Instant,
        command: impl FnOnce(&mut Seal, &Membership<A>) -> Result<(), SealError>,
    ) -> Result<(), SealError> {
        self.advance(now);
        let seal = self.attached.seal.get_mut().ok_or(SealError::NotAttached)?;
        command(seal, &self.membership)?;
        seal.on_keyring_changed(&mut self.membership);
        self.run_effects();
        Ok(())
    }
}
