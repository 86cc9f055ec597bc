//! XChaCha20-Poly1305 as HChaCha20 followed by the ChaCha20-Poly1305 of `ring`.
//!
//! The default implementation is slower because the `poly1305` crate calls AVX2 intrinsics that are not inlined.

use chacha20::{R20, hchacha};
use chacha20poly1305::aead::inout::InOutBuf;
use chacha20poly1305::aead::{AeadCore, AeadInOut, KeyInit, KeySizeUser, TagPosition};
use chacha20poly1305::consts::{U16, U24, U32};
use chacha20poly1305::{Error, Key, Tag, XNonce};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::error::Unspecified;
use zeroize::{Zeroize, Zeroizing};

/// A faster replacement for [`chacha20poly1305::XChaCha20Poly1305`], except that a failed decryption zeroes the text.
#[derive(Clone)]
pub(super) struct XChaCha20Poly1305(Zeroizing<[u8; 32]>);

impl XChaCha20Poly1305 {
    /// Calls `operation` with the subkey and the short nonce that belong to an extended nonce.
    fn with_subkey<T>(
        &self,
        nonce: &XNonce,
        operation: impl FnOnce(&LessSafeKey, Nonce) -> Result<T, Unspecified>,
    ) -> Result<T, Error> {
        let (prefix, suffix) = nonce.split_ref::<U16>();
        let mut short_nonce = [0; NONCE_LEN];
        short_nonce[4..].copy_from_slice(suffix);
        let mut secret = hchacha::<R20>((&*self.0).into(), prefix);
        let mut subkey = import(&secret);
        secret.as_mut_slice().zeroize();
        let result = operation(&subkey, Nonce::assume_unique_for_key(short_nonce));
        // `ring` does not zeroize keys. This overwrites our copy, but cannot reach those in its stack frames.
        subkey = import(&Key::default());
        zeroize::optimization_barrier(&subkey);
        result.or(Err(Error))
    }
}

fn import(key: &Key) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, key).expect("the key has 32 bytes"))
}

impl KeySizeUser for XChaCha20Poly1305 {
    type KeySize = U32;
}

impl KeyInit for XChaCha20Poly1305 {
    fn new(key: &Key) -> Self {
        Self(Zeroizing::new(key.0))
    }
}

impl AeadCore for XChaCha20Poly1305 {
    type NonceSize = U24;
    type TagSize = U16;
    const TAG_POSITION: TagPosition = TagPosition::Postfix;
}

impl AeadInOut for XChaCha20Poly1305 {
    fn encrypt_inout_detached(
        &self,
        nonce: &XNonce,
        associated_data: &[u8],
        text: InOutBuf<'_, '_, u8>,
    ) -> Result<Tag, Error> {
        let text = text.into_out_with_copied_in();
        let tag = self.with_subkey(nonce, |subkey, nonce| {
            subkey.seal_in_place_separate_tag(nonce, Aad::from(associated_data), text)
        })?;
        Tag::try_from(tag.as_ref()).or(Err(Error))
    }

    fn decrypt_inout_detached(
        &self,
        nonce: &XNonce,
        associated_data: &[u8],
        text: InOutBuf<'_, '_, u8>,
        tag: &Tag,
    ) -> Result<(), Error> {
        let text = text.into_out_with_copied_in();
        let aad = Aad::from(associated_data);
        self.with_subkey(nonce, |subkey, nonce| {
            subkey.open_in_place_separate_tag(nonce, aad, tag.0.into(), text, 0..).map(drop)
        })
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;
    use alloc::vec::Vec;

    use chacha20poly1305::XChaCha20Poly1305 as Portable;
    use rand_core::{Rng, SeedableRng};
    use rand_xoshiro::Xoshiro256PlusPlus;

    use super::*;

    #[derive(Clone, Debug, Default, PartialEq)]
    struct Packet {
        key: Key,
        nonce: XNonce,
        header: Vec<u8>,
        text: Vec<u8>,
        tag: Tag,
    }

    trait Implementation: KeyInit<KeySize = U32> + AeadInOut<NonceSize = U24, TagSize = U16> {
        fn encrypt(mut packet: Packet) -> Packet {
            let Packet { key, nonce, header, text, tag } = &mut packet;
            let text = text.as_mut_slice().into();
            *tag = Self::new(key).encrypt_inout_detached(nonce, header, text).unwrap();
            packet
        }

        fn decrypt(mut packet: Packet) -> Result<Vec<u8>, Error> {
            let Packet { key, nonce, header, text, tag } = &mut packet;
            Self::new(key).decrypt_inout_detached(
                nonce,
                header,
                text.as_mut_slice().into(),
                tag,
            )?;
            Ok(packet.text)
        }
    }

    impl Implementation for XChaCha20Poly1305 {}
    impl Implementation for Portable {}

    impl Packet {
        fn random(len: usize) -> Self {
            let mut rng = Xoshiro256PlusPlus::seed_from_u64(len as u64);
            let mut packet =
                Self { header: vec![0; len % 67], text: vec![0; len], ..Self::default() };
            packet.bytes().for_each(|byte| *byte = rng.next_u32() as u8);
            packet
        }

        fn bytes(&mut self) -> impl Iterator<Item = &mut u8> {
            let Self { key, nonce, header, text, tag } = self;
            key.iter_mut().chain(nonce).chain(header).chain(text).chain(tag)
        }
    }

    #[test]
    fn both_implementations_produce_the_same_bytes() {
        for len in (0..=1_500).chain([8_900, 65_000, 1 << 20]) {
            let plain = Packet::random(len);
            let encrypted = XChaCha20Poly1305::encrypt(plain.clone());
            assert_eq!(encrypted, Portable::encrypt(plain.clone()));
            assert_eq!(Portable::decrypt(encrypted.clone()).unwrap(), plain.text);
            assert_eq!(XChaCha20Poly1305::decrypt(encrypted).unwrap(), plain.text);
        }
    }

    #[test]
    fn both_implementations_reject_any_changed_byte() {
        for len in [0, 1, 60, 1_150] {
            let mut encrypted = Portable::encrypt(Packet::random(len));
            for index in 0..encrypted.bytes().count() {
                let mut tampered = encrypted.clone();
                *tampered.bytes().nth(index).unwrap() ^= 1 << (index % 8);
                assert_eq!(Portable::decrypt(tampered.clone()), Err(Error));
                assert_eq!(XChaCha20Poly1305::decrypt(tampered), Err(Error));
            }
        }
    }
}
