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
/// Both ciphers provide authenticated encryption with a 256-bit key. Every node in a cluster must support the cipher of
/// every key in use.
///
/// The ciphers differ in how they fail if a nonce repeats, which can happen when a process continues from a cloned or
/// restored memory image without a call to [`Node::reseed`](crate::Node::reseed).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Suite {
    /// XChaCha20-Poly1305, which needs no special CPU instructions and little code.
    ///
    /// A repeated nonce reveals the XOR of the two plaintexts, and allows forgeries under that nonce.
    #[default]
    XChaCha20Poly1305,
    /// AES-256-GCM-SIV (RFC 8452), which is faster on CPUs with AES instructions.
    ///
    /// A repeated nonce reveals only whether the two plaintexts are equal.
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

/// An encryption key for datagrams and frames, consisting of 32 random bytes and a [`Suite`].
///
/// The text form is base64, as printed by `serf keygen`, or 64 hexadecimal digits. The prefix `aes:` selects
/// AES-256-GCM-SIV.
///
/// Two keys are equal if their ids are equal. [`Debug`] shows only the id, and the secret is zeroed when the key is
/// dropped.
///
/// Encryption provides no forward secrecy: a stolen key decrypts all traffic that was recorded under it.
#[derive(Clone)]
#[doc(alias = "encryption")]
pub struct SealKey {
    id: SealKeyId,
    suite: Suite,
    is_shareable: bool,
    secret: Zeroizing<[u8; 32]>,
}

impl SealKey {
    /// Creates a key from 32 secret bytes.
    ///
    /// The bytes must come from a cryptographic random number generator. Do not use a password.
    #[must_use]
    pub fn new(suite: Suite, mut secret: [u8; 32]) -> Self {
        let mut id = [0; 4];
        derive(&secret, &[b"gossip key id", &[suite.number()]], &mut id);
        let key =
            Self { id: SealKeyId(id), suite, is_shareable: false, secret: Zeroizing::new(secret) };
        secret.zeroize();
        key
    }

    /// Allows nodes to send this key to members that do not have it, encrypted with a key that both sides have.
    ///
    /// Members accept the key if their keyring is [learning](crate::KeyRing::learning), so you only need to add it on
    /// one node. **Never** share a key that replaces a stolen one, because the attacker could decrypt it.
    #[must_use]
    pub fn shareable(mut self) -> Self {
        self.is_shareable = true;
        self
    }

    /// Returns the key id, which is not secret.
    #[must_use]
    pub fn id(&self) -> SealKeyId {
        self.id
    }

    /// Returns the cipher.
    #[must_use]
    pub fn suite(&self) -> Suite {
        self.suite
    }

    /// Returns whether nodes may send this key to other members.
    #[must_use]
    pub fn is_shareable(&self) -> bool {
        self.is_shareable
    }

    /// Returns the secret bytes, for example to save them in a secret store.
    #[must_use]
    pub fn secret(&self) -> &[u8; 32] {
        &self.secret
    }

    /// Returns a value that displays the secret in the form that [`FromStr`] parses.
    #[must_use]
    pub fn reveal(&self) -> Revealed<'_> {
        Revealed(self)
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

/// An error from parsing a [`SealKey`].
///
/// The error does not include the input, which may be secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ParseSealKeyError {
    /// The input is neither 32 bytes in base64 nor 64 hexadecimal digits.
    #[error("an encryption key must be 32 bytes in base64, or 64 hexadecimal digits")]
    Form,
    /// The key is for AES-256-GCM-SIV, but the `seal-aes` feature is disabled.
    #[error("the key is for AES-256-GCM-SIV, which requires the `seal-aes` feature")]
    Suite,
}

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
        for (byte, &[high, low]) in secret.iter_mut().zip(text.as_bytes().as_chunks().0) {
            let digit = |digit: u8| char::from(digit).to_digit(16);
            *byte = (digit(high)? << 4 | digit(low)?) as u8;
        }
        return Some(secret);
    }
    let len = Base64::decode(text, &mut *secret).ok()?.len();
    (len == secret.len()).then_some(secret)
}

/// A wrapper that displays the secret of a [`SealKey`].
///
/// Returned by [`SealKey::reveal`].
#[derive(Clone, Copy)]
pub struct Revealed<'a>(&'a SealKey);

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
    fn keys_round_trip_through_text() {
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
