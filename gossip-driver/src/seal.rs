//! Encryption (`seal` in the API) and key rotation.
//!
//! Create a key with [`generate_key`], pass it to [`Builder::key_ring`](crate::Builder::key_ring), and rotate it with
//! [`Seal`].

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::entropy::entropy;
use crate::{Engine, NodeId};

pub use gossip_core::security::{
    ParseKeyRingError, ParseSealKeyError, ParseSealKeyIdError, ParseSealModeError, SealError,
    SealKeyId, SealKeyStatus, SealMode,
};
pub use gossip_core::{KeyRing, SealKey, Suite};

/// A running node's keyring, returned by [`Gossip::seal`](crate::Gossip::seal).
///
/// The node encrypts with the primary key and decrypts with any key in the keyring. Each method affects only this node
/// and is not persisted, so also update the keyring that you pass at startup.
///
/// To rotate keys, [`add`](Self::add) the new key on all nodes, [`promote`](Self::promote) it on all nodes, then
/// [`remove`](Self::remove) the old key. A node rejects a step that would cut it off from a live member, unless you use
/// the `force_` variant.
///
/// # Examples
///
/// ```no_run
/// use gossip_driver::seal::SealError;
/// use gossip_driver::{Gossip, SealKey};
///
/// fn rotate(nodes: &[Gossip], old: &SealKey, new: &SealKey) -> Result<(), SealError> {
///     nodes.iter().try_for_each(|node| node.seal().add(new.clone()))?;
///     // Wait until `keys` reports that no member is missing the new key.
///     nodes.iter().try_for_each(|node| node.seal().promote(new.id()))?;
///     // Wait until no member uses the old key.
///     nodes.iter().try_for_each(|node| node.seal().remove(old.id()))
/// }
/// ```
#[doc(alias = "encryption")]
#[derive(Clone, Copy, Debug)]
pub struct Seal<'a>(pub(crate) &'a Arc<Engine>);

impl Seal<'_> {
    /// Returns the installed keys, primary key first, with each key's last use and the members that are missing it.
    ///
    /// The list is empty if encryption is off.
    #[must_use]
    pub fn keys(self) -> Vec<SealKeyStatus> {
        self.0.read(|node| node.seal_keys())
    }

    /// Returns the other live members that accept each key, including keys that this node does not have.
    ///
    /// A rotation has finished once the old key is neither here nor in [`keys`](Self::keys).
    #[must_use]
    pub fn holders(self) -> BTreeMap<SealKeyId, Vec<NodeId>> {
        self.0.read(|node| node.seal_key_holders())
    }

    /// Returns the encryption mode. Only [`SealMode::Require`] rejects all plaintext.
    #[must_use]
    pub fn mode(self) -> SealMode {
        self.0.read(|node| node.seal_mode())
    }

    /// Adds a key, which is used only for decryption until it is promoted.
    ///
    /// A node that started without a keyring stays in [`SealMode::Plain`] until you call [`set_mode`](Self::set_mode).
    ///
    /// # Errors
    ///
    /// Returns [`SealError::Known`] if the key is already installed, or [`SealError::Full`] if the keyring is full.
    pub fn add(&self, key: SealKey) -> Result<(), SealError> {
        self.0.shared.command(|state, now| state.node.add_seal_key(now, key))
    }

    /// Makes a key the primary key, which the node uses for encryption.
    ///
    /// # Errors
    ///
    /// Returns [`SealError::Unknown`] if the key is not installed, or [`SealError::NotAccepted`] if a live member may
    /// be missing it.
    pub fn promote(self, id: SealKeyId) -> Result<(), SealError> {
        self.0.shared.command(|state, now| state.node.promote_seal_key(now, id, false))
    }

    /// Makes a key the primary key, even if some members are missing it.
    ///
    /// Members that share no key with this node lose contact with it and are marked as dead.
    ///
    /// # Errors
    ///
    /// Returns [`SealError::Unknown`] if the key is not installed.
    pub fn force_promote(self, id: SealKeyId) -> Result<(), SealError> {
        self.0.shared.command(|state, now| state.node.promote_seal_key(now, id, true))
    }

    /// Removes a key from the keyring.
    ///
    /// # Errors
    ///
    /// - [`SealError::Unknown`] if the key is not installed.
    /// - [`SealError::Primary`] if it is the primary key.
    /// - [`SealError::LastCommonKey`] if it may be the only key shared with a live member.
    pub fn remove(self, id: SealKeyId) -> Result<(), SealError> {
        self.0.shared.command(|state, now| state.node.remove_seal_key(now, id, false))
    }

    /// Removes a key, even if it is the only key shared with some members.
    ///
    /// Those members lose contact with this node and are marked as dead.
    ///
    /// # Errors
    ///
    /// Returns [`SealError::Unknown`] if the key is not installed, or [`SealError::Primary`] if it is the primary key.
    pub fn force_remove(self, id: SealKeyId) -> Result<(), SealError> {
        self.0.shared.command(|state, now| state.node.remove_seal_key(now, id, true))
    }

    /// Switches to a stricter mode, to enable encryption in a running cluster.
    ///
    /// The order is [`Plain`](SealMode::Plain), [`Prefer`](SealMode::Prefer), [`Require`](SealMode::Require). Beyond
    /// loopback, a node needs [`insecure`](crate::Builder::insecure) until it starts with a keyring in the last mode.
    ///
    /// # Errors
    ///
    /// - [`SealError::NoKey`] if the keyring is empty.
    /// - [`SealError::Downgrade`] if `mode` is less strict than the current mode.
    /// - [`SealError::NotSealing`] if the node would reject traffic from a live member.
    pub fn set_mode(self, mode: SealMode) -> Result<(), SealError> {
        self.0.shared.command(|state, now| state.node.set_seal_mode(now, mode, false))
    }

    /// Switches to a stricter mode, even if that cuts off some members.
    ///
    /// # Errors
    ///
    /// Returns [`SealError::NoKey`] if the keyring is empty, or [`SealError::Downgrade`] if `mode` is less strict than
    /// the current mode.
    pub fn force_mode(self, mode: SealMode) -> Result<(), SealError> {
        self.0.shared.command(|state, now| state.node.set_seal_mode(now, mode, true))
    }

    /// Reseeds the nonce generator with fresh entropy.
    ///
    /// Call this after the process's memory has been cloned or restored, as with a VM snapshot, because the copy would
    /// otherwise repeat nonces.
    ///
    /// The node reseeds automatically when the wall clock jumps by more than a second, the machine resumes from sleep,
    /// it becomes isolated, its peers mark it as dead, or another process claims its id. Calling this method covers the
    /// time until one of those happens.
    pub fn reseed(self) {
        self.0.shared.update(|state, _| state.reseed());
    }
}

/// Generates a random encryption key for the given cipher suite.
///
/// # Errors
///
/// Returns an error if the operating system's random number generator fails.
///
/// # Examples
///
/// ```
/// # use gossip_driver::seal::generate_key;
/// let key = generate_key(Default::default())?;
/// let text = key.reveal().to_string(); // store this securely, and give it to all nodes
/// # Ok::<(), std::io::Error>(())
/// ```
pub fn generate_key(suite: Suite) -> std::io::Result<SealKey> {
    Ok(SealKey::new(suite, entropy()?))
}
