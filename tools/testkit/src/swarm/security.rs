//! The encryption and signing keys of a test swarm, for its members and for a forger who has them too.

use chacha20poly1305::{AeadInOut, KeyInit, XChaCha20Poly1305};
use gossip_core::swarm::Local;
use gossip_core::{SealKey, Suite};
use hkdf::Hkdf;
use sha2::Sha256;

use super::SWARM;
use super::forge::Author;
use crate::forge::{ENVELOPE, Forge};

const SECRET: [u8; 32] = [7; 32];

/// Bytes before the messages of an encrypted datagram: the envelope, the key id and the nonce.
const HEADER: usize = ENVELOPE + 4 + 24;

#[derive(Clone, Copy, Debug, Default)]
pub struct Security {
    pub is_sealed: bool,
    /// Whether origins sign, and need a certificate.
    pub is_signed: bool,
}

impl Security {
    pub fn local(self, number: u8) -> Local {
        let local = Local::new(Author::open(number).id).name(SWARM);
        let local =
            if self.is_signed { local.signed(signed::get(number).0.clone()) } else { local };
        if self.is_sealed { local.key_ring(SealKey::new(Suite::default(), SECRET)) } else { local }
    }

    /// Returns an origin that all members admit. The first numbers belong to the members.
    pub fn author(self, number: u8, generation: u32) -> Author {
        if self.is_signed {
            return Author { generation, ..signed::get(number).1.clone() };
        }
        Author { generation, ..Author::open(number) }
    }

    fn forge(self) -> Forge {
        Forge::new(&format!("{SWARM}\0{}swarm", if self.is_signed { "signed " } else { "" }))
    }

    /// Returns a datagram from one name to another. Each encrypted one needs a unique `number`.
    pub fn datagram(self, from: u64, to: u64, number: u64, messages: &[u8]) -> Vec<u8> {
        let plain = self.forge().datagram((from >> 32) as u32, messages);
        if !self.is_sealed {
            return plain;
        }
        let id: [u8; 4] = derive(b"gossip key id\x01");
        let [generation, session, number] = [to, from, number].map(u64::to_le_bytes);
        let nonce = [&generation[..4], &session, &[0; 6], &number[..6]].concat();
        let header = [&[0x11], &plain[1..ENVELOPE], &id, &nonce].concat();
        let mut text = messages.to_vec();
        let tag = apply_cipher(&header, &mut text);
        [&header[..], &text, &tag].concat()
    }

    /// Decrypts a member's datagram.
    pub fn unseal(self, mut bytes: Vec<u8>) -> Vec<u8> {
        if !self.is_sealed {
            return bytes;
        }
        bytes.truncate(bytes.len() - 16);
        let (header, text) = bytes.split_at_mut(HEADER);
        apply_cipher(header, text);
        self.forge().datagram(0, text)
    }
}

/// Encrypts a text, and returns its tag. It is a stream cipher, so this also decrypts.
fn apply_cipher(header: &[u8], text: &mut [u8]) -> [u8; 16] {
    let cipher = XChaCha20Poly1305::new(&derive::<32>(b"gossip seal\x01").into());
    let nonce = header.last_chunk::<24>().unwrap();
    let associated_data = [header, &[0; 17]].concat();
    cipher.encrypt_inout_detached(nonce.into(), &associated_data, text.into()).unwrap().into()
}

fn derive<const N: usize>(purpose: &[u8]) -> [u8; N] {
    let mut bytes = [0; N];
    Hkdf::<Sha256>::new(None, &SECRET).expand(purpose, &mut bytes).unwrap();
    bytes
}

mod signed {
    use std::sync::OnceLock;

    use gossip_core::Identity;
    use gossip_core::security::Admission;

    use super::{Author, SWARM};

    /// Returns a certified identity, and the same identity as an author. Each is created once.
    pub(super) fn get(number: u8) -> &'static (Identity, Author) {
        static ALL: [OnceLock<(Identity, Author)>; 256] = [const { OnceLock::new() }; 256];
        ALL[usize::from(number)].get_or_init(|| {
            let [identity, authority] = [[number; 32], [u8::MAX; 32]].map(Identity::new);
            let id = identity.id();
            let key = Some([number; 32].into());
            let certificate = authority.certify(SWARM, id);
            let credentials = [&identity.public_key().0[..], &certificate.0].concat();
            let identity = identity.admit(Admission::Certified(authority.public_key()));
            (identity.certified(certificate), Author { id, generation: 0, credentials, key })
        })
    }
}
