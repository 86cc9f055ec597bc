//! The keyring that the application gives to a node, and the encryption modes.

use alloc::vec::Vec;
use core::fmt::{self, Display};
use core::str::FromStr;

use serde::Serialize;

use super::key::{ParseSealKeyError, SealKey};
use crate::NodeId;
use crate::id::SealKeyId;

/// Number of keys in a keyring: the primary key and seven others.
pub(super) const MAX_KEYS: usize = 8;

/// The encryption mode of a node.
///
/// The modes are the steps from a plaintext cluster to an encrypted one. Adjacent modes interoperate, so you can
/// migrate a running cluster one node at a time. Only [`Require`](Self::Require) keeps outsiders out, so beyond
/// loopback an adapter needs `insecure()` on its builder until every node starts in that mode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[non_exhaustive]
pub enum SealMode {
    /// The node accepts both encrypted and plaintext packets, and sends plaintext.
    Plain,
    /// The node accepts both forms, and encrypts what it sends to members that have a key. Once a member has sent an
    /// encrypted packet, its plaintext is rejected.
    Prefer,
    /// The node accepts and sends only encrypted packets.
    #[default]
    Require,
}

/// Formats the mode in lower case, the form that [`FromStr`] parses.
impl Display for SealMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Plain => "plain",
            Self::Prefer => "prefer",
            Self::Require => "require",
        })
    }
}

/// An error from parsing a [`SealMode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the encryption mode must be `plain`, `prefer` or `require`")]
#[non_exhaustive]
pub struct ParseSealModeError;

impl FromStr for SealMode {
    type Err = ParseSealModeError;

    fn from_str(text: &str) -> Result<Self, ParseSealModeError> {
        match text {
            "plain" => Ok(Self::Plain),
            "prefer" => Ok(Self::Prefer),
            "require" => Ok(Self::Require),
            _ => Err(ParseSealModeError),
        }
    }
}

/// A keyring: the encryption keys of a cluster.
///
/// The primary key encrypts, and all keys decrypt. A keyring holds up to eight keys. Your application passes the
/// keyring to the node at every start, and none of the node's files overrides it.
///
/// # Examples
///
/// ```
/// use gossip_core::{KeyRing, SealKey, Suite};
///
/// let key = SealKey::new(Suite::default(), [7; 32]); // in production, 32 random bytes
/// let ring = KeyRing::from(key);
/// // The same keyring as text: one key per line, with the primary key first.
/// let text = "# keys of the orders cluster\nBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc=\n";
/// assert_eq!(text.parse(), Ok(ring));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[doc(alias = "encryption")]
pub struct KeyRing {
    /// The primary key is the first one.
    pub(crate) keys: Vec<SealKey>,
    pub(super) mode: SealMode,
    pub(super) is_automatic: bool,
    pub(super) learns: bool,
    pub(super) retired: Vec<SealKeyId>,
}

impl KeyRing {
    /// Creates a keyring whose first key is the primary key.
    ///
    /// # Errors
    ///
    /// Returns [`SealError::NoKey`] if there are no keys, [`SealError::Full`] if there are more than eight, and
    /// [`SealError::Known`] if two keys have the same id.
    pub fn new(keys: impl IntoIterator<Item = SealKey>) -> Result<Self, SealError> {
        let mut ring = Self::default();
        for key in keys {
            if ring.keys.contains(&key) {
                return Err(SealError::Known);
            }
            if ring.keys.len() == MAX_KEYS {
                return Err(SealError::Full);
            }
            ring.keys.push(key);
        }
        if ring.keys.is_empty() { Err(SealError::NoKey) } else { Ok(ring) }
    }

    /// Sets the encryption mode. The default is [`SealMode::Require`].
    #[must_use]
    pub fn mode(self, mode: SealMode) -> Self {
        Self { mode, ..self }
    }

    /// Makes the node accept [shareable](SealKey::shareable) keys from other members.
    ///
    /// This is off by default, because an attacker who has stolen one key could distribute further keys, and so keep
    /// access after the stolen key is removed.
    #[must_use]
    pub fn learning(self) -> Self {
        Self { learns: true, ..self }
    }

    /// Names keys that a [learning](Self::learning) node must not accept from other members, the most recent first.
    ///
    /// A node remembers the last 32 keys that it removed, but only until it stops. Pass their ids at the next start, or
    /// a member that missed the rotation can distribute one of them again.
    #[must_use]
    pub fn retired(self, ids: impl IntoIterator<Item = SealKeyId>) -> Self {
        Self { retired: ids.into_iter().collect(), ..self }
    }

    /// Makes the node promote a key that is added at runtime automatically.
    ///
    /// The node promotes the key once all other live members have accepted it for two probe intervals. A node that is
    /// alone promotes nothing. This is off by default.
    #[must_use]
    pub fn automatic(self) -> Self {
        Self { is_automatic: true, ..self }
    }

    /// Returns the keys, with the primary key first. The slice is empty if encryption is off.
    #[must_use]
    pub fn keys(&self) -> &[SealKey] {
        &self.keys
    }

    /// Returns `true` if the keyring keeps outsiders out: it has a key, and its mode is [`SealMode::Require`].
    #[must_use]
    pub fn rejects_plaintext(&self) -> bool {
        !self.keys.is_empty() && self.mode == SealMode::Require
    }
}

impl From<SealKey> for KeyRing {
    fn from(key: SealKey) -> Self {
        Self { keys: Vec::from([key]), ..Self::default() }
    }
}

/// An error from parsing a [`KeyRing`].
///
/// The error includes the line number but not the line, which may be secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ParseKeyRingError {
    /// A line is not a valid key.
    #[error("line {line}: {error}")]
    Key {
        /// The line number, starting at 1.
        line: usize,
        /// The reason why the key is invalid.
        error: ParseSealKeyError,
    },
    /// The keys do not form a valid keyring.
    #[error(transparent)]
    Ring(SealError),
}

/// Parses one key per line, with the primary key first. Empty lines and lines that start with `#` are ignored.
impl FromStr for KeyRing {
    type Err = ParseKeyRingError;

    fn from_str(text: &str) -> Result<Self, ParseKeyRingError> {
        let lines = (1..).zip(text.lines().map(str::trim));
        let lines = lines.filter(|(_, text)| !text.is_empty() && !text.starts_with('#'));
        let read = |(line, text): (usize, &str)| {
            text.parse().map_err(|error| ParseKeyRingError::Key { line, error })
        };
        let keys = lines.map(read).collect::<Result<Vec<SealKey>, _>>()?;
        Self::new(keys).map_err(ParseKeyRingError::Ring)
    }
}

/// An error from creating or changing a keyring. The keyring and the mode are unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SealError {
    /// The keyring is empty.
    #[error("there is no encryption key: add one first")]
    NoKey,
    /// The keyring already holds eight keys.
    #[error("the keyring already holds eight keys: remove one first")]
    Full,
    /// The keyring already contains a key with this id.
    #[error("the keyring already contains a key with this id")]
    Known,
    /// The keyring contains no key with this id.
    #[error("the keyring contains no key with id {0}")]
    Unknown(SealKeyId),
    /// The primary key cannot be removed. Promote another key first.
    #[error("cannot remove the primary key: promote another key first")]
    Primary,
    /// Some live members have announced none of this node's other keys. If the key were removed, they could no longer
    /// decrypt this node's packets.
    #[error("this may be the only key shared with {}: {WAIT_OR_FORCE}", LiveMembers(*members, *first))]
    LastCommonKey {
        /// The number of affected members.
        members: usize,
        /// One of the affected members.
        first: NodeId,
    },
    /// Some live members have not announced the key. If it were promoted, they could no longer decrypt this node's
    /// packets.
    #[error("the key is not yet accepted by {}: {WAIT_OR_FORCE}", LiveMembers(*members, *first))]
    NotAccepted {
        /// The number of affected members.
        members: usize,
        /// One of the affected members.
        first: NodeId,
    },
    /// Some live members send plaintext, or have no key in common with this node. If encryption were required, this
    /// node would reject their packets.
    #[error("encryption is still off, or uses other keys, on {}: set the mode to `prefer` there, then retry", LiveMembers(*members, *first))]
    NotSealing {
        /// The number of affected members.
        members: usize,
        /// One of the affected members.
        first: NodeId,
    },
    /// Returning to an earlier mode requires a restart, because members that have received this node's encrypted
    /// packets reject its plaintext.
    #[error("cannot return to an earlier encryption mode at runtime: restart the node")]
    Downgrade,
    /// The node was built without [`seal`](crate::NodeBuilder::seal).
    #[error("this node was built without encryption: add `.seal()` to its builder")]
    NotAttached,
}

/// The advice for a rotation that a member blocks. That member may be the very one that the rotation excludes.
const WAIT_OR_FORCE: &str = "retry once all members that you trust have the new key, and force the change only to \
                             exclude the others";

/// A number of members, and the id of one of them.
struct LiveMembers(usize, NodeId);

impl Display for LiveMembers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self(1, only) => write!(f, "the live member {only:.8}"),
            Self(count, first) => write!(f, "{count} live members, including {first:.8}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::format;

    use super::*;
    use crate::Suite;

    fn key(byte: u8) -> SealKey {
        SealKey::new(Suite::default(), [byte; 32])
    }

    #[test]
    fn error_names_an_affected_member() {
        let first = NodeId::from_u128(7 << 96);
        assert_eq!(
            [1, 2].map(|members| format!("{}", SealError::NotAccepted { members, first })),
            [
                format!("the key is not yet accepted by the live member 00000007: {WAIT_OR_FORCE}"),
                format!(
                    "the key is not yet accepted by 2 live members, including 00000007: {WAIT_OR_FORCE}"
                ),
            ]
        );
    }

    #[test]
    fn keyring_is_parsed_from_lines() {
        let lines = [1, 2].map(|byte| format!("{}", key(byte).reveal()));
        let text = format!("# primary\n{}\n\n  {}\n", lines[0], lines[1]);
        assert_eq!(text.parse(), Ok(KeyRing::new([key(1), key(2)]).unwrap()));
        let error = ParseSealKeyError::Form;
        let bad = format!("{}\nsecret\n", lines[0]);
        assert_eq!(bad.parse::<KeyRing>(), Err(ParseKeyRingError::Key { line: 2, error }));
        assert_eq!("#\n".parse::<KeyRing>(), Err(ParseKeyRingError::Ring(SealError::NoKey)));
    }

    #[test]
    fn keyring_rejects_a_ninth_key_and_duplicates() {
        assert_eq!(KeyRing::new((0..9).map(key)), Err(SealError::Full));
        assert_eq!(KeyRing::new([key(1), key(1)]), Err(SealError::Known));
    }
}
