//! An encryption key of the cluster, and its id.

use core::fmt::{self, Debug, Display};
use core::str::FromStr;

use base64ct::{Base64, Encoding};
use hkdf::Hkdf;
use sha2::Sha256;
use zeroize::{Zeroize, Zeroizing};

use crate::id::SealKeyId;

/// The cipher of a [`SealKey`].
///
/// Both take 32 secret bytes and authenticate all that they encrypt. All nodes of a cluster must know
/// the cipher of each key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Suite {
    /// XChaCha20-Poly1305. It needs no special instructions, and little code.
    #[default]
    XChaCha20Poly1305,
    /// AES-256-GCM-SIV (RFC 8452). It is faster where the processor knows AES, and a repeated nonce
    /// shows no more than that two messages are equal.
    #[cfg(feature = "seal-aes")]
    Aes256GcmSiv,
}

/// The prefix of a key's text that names AES-256-GCM-SIV.
const AES: &str = "aes:";

impl Suite {
    /// Returns the number of this suite on the wire.
    pub(crate) const fn number(self) -> u8 {
        match self {
            Self::XChaCha20Poly1305 => 1,
            #[cfg(feature = "seal-aes")]
            Self::Aes256GcmSiv => 2,
        }
    }

    pub(crate) const fn from_number(number: u8) -> Option<Self> {
        match number {
            1 => Some(Self::XChaCha20Poly1305),
            #[cfg(feature = "seal-aes")]
            2 => Some(Self::Aes256GcmSiv),
            _ => None,
        }
    }
}

/// An encryption key for datagrams and frames: 32 random bytes and a [`Suite`].
///
/// It is written as text in base64 or as 64 hexadecimal digits, with `aes:` before a key for
/// AES-256-GCM-SIV. `serf keygen` prints such keys. [`Debug`] shows the id alone, two keys with one id
/// are equal, and the memory is overwritten when a key is dropped.
#[derive(Clone)]
pub struct SealKey {
    id: SealKeyId,
    suite: Suite,
    is_shareable: bool,
    secret: Zeroizing<[u8; 32]>,
}

impl SealKey {
    /// Creates a key of 32 secret bytes. They must be random, and no password.
    #[must_use]
    pub fn new(suite: Suite, mut secret: [u8; 32]) -> Self {
        let mut id = [0; 4];
        derive(&secret, &[b"gossip key id", &[suite.number()]], &mut id);
        let key =
            Self { id: SealKeyId(id), suite, is_shareable: false, secret: Zeroizing::new(secret) };
        secret.zeroize();
        key
    }

    /// Lets nodes pass this key on to members that lack it, encrypted under a key that both have. Members take it if
    /// their keyring is [learning](crate::KeyRing::learning).
    ///
    /// So it is enough to add a new key on one node. **Never** share a key that replaces a stolen one:
    /// the thief would read it.
    #[must_use]
    pub fn shareable(mut self) -> Self {
        self.is_shareable = true;
        self
    }

    /// Returns the id, which is no secret.
    #[must_use]
    pub fn id(&self) -> SealKeyId {
        self.id
    }

    /// Returns the cipher.
    #[must_use]
    pub fn suite(&self) -> Suite {
        self.suite
    }

    /// Returns whether nodes may pass this key on.
    #[must_use]
    pub fn is_shareable(&self) -> bool {
        self.is_shareable
    }

    /// Returns the secret bytes, for a store of the caller's.
    #[must_use]
    pub fn secret(&self) -> &[u8; 32] {
        &self.secret
    }

    /// Returns the key of the cipher, which is used for nothing else.
    pub(super) fn cipher_key(&self) -> Zeroizing<[u8; 32]> {
        let mut key = Zeroizing::new([0; 32]);
        derive(&*self.secret, &[b"gossip seal", &[self.suite.number()]], &mut *key);
        key
    }
}

/// Derives bytes from a secret, by HKDF-SHA-256 (RFC 5869).
pub(super) fn derive(secret: &[u8], purpose: &[&[u8]], bytes: &mut [u8]) {
    // Only more than 8,160 bytes are refused.
    let _ = Hkdf::<Sha256>::new(None, secret).expand_multi_info(purpose, bytes);
}

impl PartialEq for SealKey {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Eq for SealKey {}

impl Debug for SealKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SealKey({})", self.id)
    }
}

/// A text that is no [`SealKey`]. The error does not repeat the text, which may be a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ParseSealKeyError {
    /// The text has another form or length.
    Form,
    /// The key is for AES-256-GCM-SIV, and this build lacks the feature `seal-aes`.
    Suite,
}

impl Display for ParseSealKeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Form => "a key is 32 bytes in base64, or 64 hexadecimal digits",
            Self::Suite => "the key is for AES-256-GCM-SIV, which needs the feature `seal-aes`",
        })
    }
}

impl core::error::Error for ParseSealKeyError {}

impl FromStr for SealKey {
    type Err = ParseSealKeyError;

    fn from_str(text: &str) -> Result<Self, ParseSealKeyError> {
        let text = text.trim();
        let (number, digits) = text.strip_prefix(AES).map_or((1, text), |digits| (2, digits));
        let secret = read_secret(digits).ok_or(ParseSealKeyError::Form)?;
        let suite = Suite::from_number(number).ok_or(ParseSealKeyError::Suite)?;
        Ok(Self::new(suite, *secret))
    }
}

fn read_secret(text: &str) -> Option<Zeroizing<[u8; 32]>> {
    let mut secret = Zeroizing::new([0; 32]);
    if text.len() == 64 {
        for (byte, digits) in secret.iter_mut().zip(text.as_bytes().chunks_exact(2)) {
            let [high, low] = *digits else { return None };
            let digit = |digit: u8| char::from(digit).to_digit(16);
            *byte = (digit(high)? << 4 | digit(low)?) as u8;
        }
        return Some(secret);
    }
    let len = Base64::decode(text, &mut *secret).ok()?.len();
    (len == secret.len()).then_some(secret)
}

/// The text of a [`SealKey`], which shows its secret. [`SealKey::reveal`] returns it.
#[derive(Clone, Copy)]
pub struct Revealed<'a>(&'a SealKey);

impl SealKey {
    /// Returns a [`Display`] of the secret, which [`FromStr`] reads: for a file or a terminal.
    #[must_use]
    pub fn reveal(&self) -> Revealed<'_> {
        Revealed(self)
    }
}

impl Display for Revealed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.suite.number() == 2 {
            f.write_str(AES)?;
        }
        let mut text = Zeroizing::new([0; 44]);
        f.write_str(Base64::encode(&*self.0.secret, &mut *text).map_err(|_| fmt::Error)?)
    }
}

impl Debug for Revealed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Debug::fmt(self.0, f)
    }
}

#[cfg(test)]
mod tests {
    use crate::ParseSealKeyIdError;
    use crate::id::SealKeyId;
    use alloc::string::ToString;
    use std::format;

    use super::*;

    #[test]
    fn keys_survive_text() {
        let key = SealKey::new(Suite::default(), *b"a key of exactly thirty-two byte");
        let text = key.reveal().to_string();
        assert_eq!(text, "YSBrZXkgb2YgZXhhY3RseSB0aGlydHktdHdvIGJ5dGU=");
        assert_eq!(text.parse::<SealKey>().unwrap().secret(), key.secret());
        let hex: alloc::string::String =
            key.secret().iter().map(|byte| format!("{byte:02X}")).collect();
        assert_eq!(format!(" {hex}\n").parse::<SealKey>().unwrap().secret(), key.secret());
        assert_eq!(key.id().to_string().parse(), Ok(key.id()));
    }

    #[test]
    fn text_of_another_length_is_refused() {
        for text in ["", "YSBrZXk=", &"0".repeat(63), &"g".repeat(64), "password"] {
            assert_eq!(text.parse::<SealKey>(), Err(ParseSealKeyError::Form), "{text}");
        }
        let id = "+2345678".parse::<SealKeyId>();
        assert_eq!(id, Err(ParseSealKeyIdError));
    }

    #[test]
    fn debug_output_hides_secret() {
        let key = SealKey::new(Suite::default(), [0xab; 32]);
        let shown = format!("{key:?} {:?}", key.reveal());
        assert_eq!(shown, format!("SealKey({0}) SealKey({0})", key.id()));
    }
}
