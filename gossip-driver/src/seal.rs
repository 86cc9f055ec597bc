//! The secret keys that seal the traffic.

use std::sync::Arc;

use crate::Engine;
use crate::entropy::entropy;

pub use gossip_core::{
    KeyRing, ParseKeyRingError, ParseSealKeyError, ParseSealKeyIdError, ParseSealModeError,
    SealError, SealKey, SealKeyId, SealKeyStatus, SealMode, Suite,
};

/// The keys with which a node seals all that it sends: [`Gossip::seal`](crate::Gossip::seal) returns it.
///
/// A rotation adds the new key on all nodes, promotes it on all, and removes the old one. A node refuses
/// a step that would cut it off from others.
///
/// ```no_run
/// use gossip_driver::api::{Gossip, SealError, SealKey};
///
/// fn rotate(nodes: &[Gossip], old: &SealKey, new: &SealKey) -> Result<(), SealError> {
///     nodes.iter().try_for_each(|node| node.seal().add(new.clone()))?;
///     // Once `keys` names no member that misses the new key:
///     nodes.iter().try_for_each(|node| node.seal().promote(new.id()))?;
///     // Once no member uses the old one:
///     nodes.iter().try_for_each(|node| node.seal().remove(old.id()))
/// }
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Seal<'a>(&'a Arc<Engine>);

impl<'a> Seal<'a> {
    pub(crate) fn new(engine: &'a Arc<Engine>) -> Self {
        Self(engine)
    }

    /// Returns the keys, the primary one first, each with its last use and the members that lack it.
    /// An open cluster has no key.
    #[must_use]
    pub fn keys(self) -> Vec<SealKeyStatus> {
        self.0.read(|node| node.seal_keys())
    }

    /// Returns the use of the keys. [`SealMode::Require`] alone keeps outsiders away.
    #[must_use]
    pub fn mode(self) -> SealMode {
        self.0.read(|node| node.seal_mode())
    }

    /// Adds a key, which opens from now on and seals once it is promoted.
    ///
    /// # Errors
    ///
    /// [`SealError::Known`] or [`SealError::Full`].
    pub fn add(&self, key: SealKey) -> Result<(), SealError> {
        self.0.shared.command(|state, now| state.node.add_seal_key(now, key))
    }

    /// Makes a key the primary one, with which this node seals from now on.
    ///
    /// # Errors
    ///
    /// [`SealError::Unknown`], or [`SealError::NotAccepted`] while a live member may lack the key.
    pub fn promote(self, id: SealKeyId) -> Result<(), SealError> {
        self.0.shared.command(|state, now| state.node.promote_seal_key(now, id, false))
    }

    /// Makes a key the primary one, even if members lack it. Those that have no key in common with
    /// this node lose it, and fail.
    ///
    /// # Errors
    ///
    /// [`SealError::Unknown`].
    pub fn force_promote(self, id: SealKeyId) -> Result<(), SealError> {
        self.0.shared.command(|state, now| state.node.promote_seal_key(now, id, true))
    }

    /// Removes a key, which opens nothing any more.
    ///
    /// # Errors
    ///
    /// [`SealError::Unknown`], [`SealError::Primary`], or [`SealError::LastCommonKey`] while a live member may
    /// know this key alone.
    pub fn remove(self, id: SealKeyId) -> Result<(), SealError> {
        self.0.shared.command(|state, now| state.node.remove_seal_key(now, id, false))
    }

    /// Removes a key, even if members know it alone. They are lost, and fail.
    ///
    /// # Errors
    ///
    /// [`SealError::Unknown`] or [`SealError::Primary`].
    pub fn force_remove(self, id: SealKeyId) -> Result<(), SealError> {
        self.0.shared.command(|state, now| state.node.remove_seal_key(now, id, true))
    }

    /// Moves on to a later mode: from plain traffic to sealed traffic alone.
    ///
    /// # Errors
    ///
    /// [`SealError::NoKey`], [`SealError::Downgrade`], or [`SealError::NotSealing`] while a live member
    /// would not be heard any more.
    pub fn set_mode(self, mode: SealMode) -> Result<(), SealError> {
        self.0.shared.command(|state, now| state.node.set_seal_mode(now, mode, false))
    }

    /// Moves on to a later mode, even if members are not heard any more.
    ///
    /// # Errors
    ///
    /// [`SealError::NoKey`] or [`SealError::Downgrade`].
    pub fn force_mode(self, mode: SealMode) -> Result<(), SealError> {
        self.0.shared.command(|state, now| state.node.set_seal_mode(now, mode, true))
    }

    /// Draws new nonces, after the memory of this process was copied or restored: as when a virtual
    /// machine returns to a snapshot.
    ///
    /// A node does so by itself when the wall clock jumps, when nobody answers it, when others hold it dead,
    /// and when another process claims its id. A caller that knows of the copy is sooner.
    pub fn reseed(self) {
        self.0.shared.update(|state, _| state.reseed());
    }
}

/// Generates a key from the entropy of the system.
///
/// # Errors
///
/// The system has no entropy.
pub fn generate_key(suite: Suite) -> std::io::Result<SealKey> {
    Ok(SealKey::new(suite, entropy()?))
}
