//! The ciphers, with their expanded keys.

use core::fmt::{self, Debug};

#[cfg(not(feature = "seal-ring"))]
use chacha20poly1305::XChaCha20Poly1305;
use chacha20poly1305::aead::{AeadInOut, KeyInit};

use super::NONCE;
use super::key::{SealKey, Suite};
#[cfg(feature = "seal-ring")]
use super::xchacha::XChaCha20Poly1305;
use crate::wire::SEAL_TAG;

/// A cipher with an expanded key.
#[derive(Clone)]
pub(super) enum Cipher {
    XChaCha(XChaCha20Poly1305),
    #[cfg(feature = "seal-aes")]
    Aes(alloc::boxed::Box<aes_gcm_siv::Aes256GcmSiv>),
}

impl Cipher {
    pub(super) fn new(key: &SealKey) -> Self {
        let secret = (*key.cipher_key()).into();
        match key.suite() {
            Suite::XChaCha20Poly1305 => Self::XChaCha(XChaCha20Poly1305::new(&secret)),
            #[cfg(feature = "seal-aes")]
            Suite::Aes256GcmSiv => {
                Self::Aes(alloc::boxed::Box::new(aes_gcm_siv::Aes256GcmSiv::new(&secret)))
            }
        }
    }

    /// Encrypts in place. Returns the authentication tag.
    pub(super) fn seal(
        &self,
        nonce: &[u8; NONCE],
        associated_data: &[u8],
        text: &mut [u8],
    ) -> [u8; SEAL_TAG] {
        let tag = match self {
            Self::XChaCha(cipher) => {
                cipher.encrypt_inout_detached(nonce.into(), associated_data, text.into())
            }
            #[cfg(feature = "seal-aes")]
            Self::Aes(cipher) => cipher.encrypt_inout_detached(
                short_nonce(nonce).into(),
                associated_data,
                text.into(),
            ),
        };
        // Only texts of gigabytes are refused.
        tag.map_or([0; SEAL_TAG], Into::into)
    }

    /// Decrypts in place. Returns `false` if the text is not authentic, and may then have overwritten it.
    pub(super) fn open(
        &self,
        nonce: &[u8; NONCE],
        associated_data: &[u8],
        text: &mut [u8],
        tag: &[u8; SEAL_TAG],
    ) -> bool {
        let opened = match self {
            Self::XChaCha(cipher) => cipher.decrypt_inout_detached(
                nonce.into(),
                associated_data,
                text.into(),
                tag.into(),
            ),
            #[cfg(feature = "seal-aes")]
            Self::Aes(cipher) => cipher.decrypt_inout_detached(
                short_nonce(nonce).into(),
                associated_data,
                text.into(),
                tag.into(),
            ),
        };
        opened.is_ok()
    }
}

/// Returns the part of a nonce that AES-256-GCM-SIV takes. The whole nonce is authenticated besides.
#[cfg(feature = "seal-aes")]
fn short_nonce(nonce: &[u8; NONCE]) -> &[u8; 12] {
    nonce.last_chunk().expect("it has 24 bytes")
}

impl Debug for Cipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cipher")
    }
}
