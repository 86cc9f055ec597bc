//! The keyring that the application gives to a node, and how the node uses it.

use alloc::vec::Vec;
use core::fmt::{self, Display};
use core::str::FromStr;

use serde::Serialize;

use super::key::{ParseSealKeyError, SealKey};
use crate::NodeId;
use crate::id::SealKeyId;

/// Number of keys in a keyring: the primary key and seven others.
pub(super) const MAX_KEYS: usize = 8;

/// Use of a keyring: the steps from an unencrypted cluster to an encrypted one.
///
/// Neighbouring steps understand each other, so a cluster changes its mode node by node. Only
/// [`Require`](Self::Require) keeps outsiders away.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[non_exhaustive]
pub enum SealMode {
    /// The node reads encrypted and plain datagrams, and sends plain ones.
    Plain,
    /// The node reads both, and encrypts what it sends to members with keys. Once a member has encrypted, its plaintext
    /// is refused.
    Prefer,
    /// The node reads and sends encrypted datagrams alone.
    #[default]
    Require,
}

/// Writes the mode in lower case, as [`FromStr`] reads it.
impl Display for SealMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Plain => "plain",
            Self::Prefer => "prefer",
            Self::Require => "require",
        })
    }
}

/// A text that is no [`SealMode`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParseSealModeError;

impl Display for ParseSealModeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the mode of seals is `plain`, `prefer` or `require`")
    }
}

impl core::error::Error for ParseSealModeError {}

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

/// The encryption keys of a cluster: a primary key, which encrypts, and up to seven others, which also decrypt.
///
/// ```
/// use gossip_core::{KeyRing, SealKey, Suite};
///
/// let key = SealKey::new(Suite::default(), [7; 32]); // in production, 32 random bytes
/// let ring = KeyRing::from(key);
/// // The same from a file or a variable: a key per line, the primary one first.
/// let text = "# keys of the orders cluster\nBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc=\n";
/// assert_eq!(text.parse(), Ok(ring));
/// ```
///
/// The application gives the keyring to each node at each start. No file of the node overrides it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyRing {
    /// The primary key is the first one.
    pub(crate) keys: Vec<SealKey>,
    pub(super) mode: SealMode,
    pub(super) is_automatic: bool,
    pub(super) learns: bool,
}

impl KeyRing {
    /// Creates a keyring. The first key is the primary one.
    ///
    /// # Errors
    ///
    /// [`SealError::Full`] above eight keys, [`SealError::Known`] if two have one id, or
    /// [`SealError::NoKey`] without any.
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

    /// Sets the use of the keys, [`SealMode::Require`] by default.
    #[must_use]
    pub fn mode(self, mode: SealMode) -> Self {
        Self { mode, ..self }
    }

    /// Lets the node take [shareable](SealKey::shareable) keys that other members pass on. Off by default:
    /// a thief of one key could otherwise hand out further ones, and so outlast its removal.
    #[must_use]
    pub fn learning(self) -> Self {
        Self { learns: true, ..self }
    }

    /// Lets the node promote a key that was added while it runs, once all live members, and at least one,
    /// have accepted it for a while. Off by default.
    #[must_use]
    pub fn automatic(self) -> Self {
        Self { is_automatic: true, ..self }
    }

    /// Returns the keys, the primary one first. An unencrypted cluster has no key.
    #[must_use]
    pub fn keys(&self) -> &[SealKey] {
        &self.keys
    }
}

impl From<SealKey> for KeyRing {
    fn from(key: SealKey) -> Self {
        Self { keys: Vec::from([key]), ..Self::default() }
    }
}

/// Fault of a text with a keyring. It names the line, and does not repeat it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ParseKeyRingError {
    /// A line holds no key.
    Key {
        /// The number of the line, from 1 on.
        line: usize,
        /// The fault.
        error: ParseSealKeyError,
    },
    /// The keys make no keyring.
    Ring(SealError),
}

impl Display for ParseKeyRingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key { line, error } => write!(f, "line {line}: {error}"),
            Self::Ring(error) => Display::fmt(error, f),
        }
    }
}

impl core::error::Error for ParseKeyRingError {}

/// Reads a key per line, the primary one first. Empty lines do not matter, nor those that begin with `#`.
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

/// Reason why a node refused a change of its keys. Nothing changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SealError {
    /// The keyring has no key.
    NoKey,
    /// The keyring has eight keys: remove one first.
    Full,
    /// A key with this id is in the keyring.
    Known,
    /// No key in the keyring has this id.
    Unknown(SealKeyId),
    /// The primary key cannot be removed: promote another first.
    Primary,
    /// Some live members have said that they accept no other key of this node, or nothing at all. They would
    /// read nothing any more.
    LastCommonKey {
        /// Number of these members.
        members: usize,
        /// One of them.
        first: NodeId,
    },
    /// Some live members have not said that they accept the key. They would read nothing any more.
    NotAccepted {
        /// Number of these members.
        members: usize,
        /// One of them.
        first: NodeId,
    },
    /// Some live members send plaintext, or have no key in common with this node. It would not hear them any more.
    NotSealing {
        /// Number of these members.
        members: usize,
        /// One of them.
        first: NodeId,
    },
    /// A node goes back to an earlier mode only by a restart: members that have received its encrypted packets ignore
    /// its plaintext.
    Downgrade,
    /// The node was built without [`seal`](crate::NodeBuilder::seal).
    NotAttached,
}

impl Display for SealError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoKey => f.write_str("there is no key: add one first"),
            Self::Full => f.write_str("the ring holds eight keys: remove one first"),
            Self::Known => f.write_str("a key with this id is in the ring"),
            Self::Unknown(id) => write!(f, "no key {id} is in the ring"),
            Self::Primary => f.write_str("this is the primary key: promote another first"),
            Self::LastCommonKey { members, first } => write!(
                f,
                "this may be the only key of {}: add another there first",
                LiveMembers(*members, *first)
            ),
            Self::NotAccepted { members, first } => write!(
                f,
                "the key is not yet accepted by {}: add it there first",
                LiveMembers(*members, *first)
            ),
            Self::NotSealing { members, first } => write!(
                f,
                "encryption is still off, or uses other keys, on {}: set the mode to `prefer` there, and wait a moment",
                LiveMembers(*members, *first)
            ),
            Self::NotAttached => {
                f.write_str("this node was built without encryption: add `.seal()` to its builder")
            }
            Self::Downgrade => f.write_str("a node goes back to an earlier mode only by a restart"),
        }
    }
}

impl core::error::Error for SealError {}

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
    fn refusal_names_one_of_its_members() {
        let first = NodeId::from_u128(7 << 96);
        assert_eq!(
            [1, 2].map(|members| format!("{}", SealError::NotAccepted { members, first })),
            [
                "the key is not yet accepted by the live member 00000007: add it there first",
                "the key is not yet accepted by 2 live members, including 00000007: add it there first",
            ]
        );
    }

    #[test]
    fn ring_is_read_from_lines() {
        let lines = [1, 2].map(|byte| format!("{}", key(byte).reveal()));
        let text = format!("# primary\n{}\n\n  {}\n", lines[0], lines[1]);
        assert_eq!(text.parse(), Ok(KeyRing::new([key(1), key(2)]).unwrap()));
        let error = ParseSealKeyError::Form;
        let bad = format!("{}\nsecret\n", lines[0]);
        assert_eq!(bad.parse::<KeyRing>(), Err(ParseKeyRingError::Key { line: 2, error }));
        assert_eq!("#\n".parse::<KeyRing>(), Err(ParseKeyRingError::Ring(SealError::NoKey)));
    }

    #[test]
    fn ring_refuses_ninth_and_double_keys() {
        assert_eq!(KeyRing::new((0..9).map(key)), Err(SealError::Full));
        assert_eq!(KeyRing::new([key(1), key(1)]), Err(SealError::Known));
    }
}
