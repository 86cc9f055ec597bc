//! The methods of a node for encryption.

use alloc::vec::Vec;

use sha2::{Digest, Sha256};

use crate::membership::Membership;
use crate::seal::Seal;
use crate::{Address, Instant, Node, SealError, SealKey, SealKeyId, SealKeyStatus, SealMode};

/// Encryption keys. Without the protocol, commands return [`SealError::NotAttached`] and there is no key.
impl<A: Address> Node<A> {
    /// Returns the keys of this node, the primary one first. An open cluster has no key.
    #[must_use]
    pub fn seal_keys(&self) -> Vec<SealKeyStatus> {
        self.attached.seal.get().map_or(Vec::new(), |seal| seal.key_statuses(&self.membership))
    }

    /// Returns the use of the keys: [`SealMode::Plain`] without any.
    #[must_use]
    pub fn seal_mode(&self) -> SealMode {
        self.attached.seal.get().map_or(SealMode::Plain, Seal::effective_mode)
    }

    /// Adds a key, which opens from now on, and seals once it is
    /// [promoted](Self::promote_seal_key). The first key of an open node begins with
    /// [`SealMode::Plain`].
    ///
    /// # Errors
    ///
    /// [`SealError::Known`] or [`SealError::Full`].
    pub fn add_seal_key(&mut self, now: Instant, key: SealKey) -> Result<(), SealError> {
        self.command_seal(now, |seal, _| seal.add(key))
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
        self.command_seal(now, |seal, base| seal.promote_checked(base, id, force))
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
        self.command_seal(now, |seal, base| seal.remove_checked(base, id, force))
    }

    /// Moves on to a later [`SealMode`].
    ///
    /// # Errors
    ///
    /// [`SealError::NoKey`] or [`SealError::Downgrade`]; unless `force` is set, [`SealError::NotSealing`] if a live
    /// member would be heard no more, and [`SealError::NotAccepted`] if this node or a member was built without
    /// [keys](crate::NodeBuilder::keys), so that it is unknown whether that member can decrypt.
    pub fn set_seal_mode(
        &mut self,
        now: Instant,
        mode: SealMode,
        force: bool,
    ) -> Result<(), SealError> {
        self.command_seal(now, |seal, base| seal.set_mode_checked(base, mode, force))
    }

    /// Draws new nonces, and a new name for the writes of shared keys, from fresh entropy. Call it after the
    /// memory of this process may have been copied or restored, as when a virtual machine returns to a snapshot,
    /// and so after each sleep or jump of the wall clock: nothing that others have seen may be used twice.
    ///
    /// [Tell](Self::set_wall_clock) the wall clock first. A machine that returns to one image twice may draw the
    /// same entropy both times.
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
