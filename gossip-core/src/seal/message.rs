//! The message that shares an encryption key.

use core::fmt;

use serde::Serialize;
use zeroize::Zeroize;

use super::key::{SealKey, Suite};
use crate::wire::ReadError;
use crate::wire::kind::KEY_SHARE;

/// A shareable key, for a member that lacks it.
#[derive(Clone, PartialEq, Eq, Serialize)]
pub(crate) struct KeyShare {
    suite: u8,
    secret: [u8; 32],
}

impl KeyShare {
    pub(crate) fn read(kind: u8, body: &[u8]) -> Result<Self, ReadError> {
        if kind != KEY_SHARE {
            return Err(ReadError::Unknown);
        }
        let [suite, secret @ ..] = *body.first_chunk::<33>().ok_or(ReadError::Malformed)?;
        Ok(Self { suite, secret })
    }

    pub(crate) fn of(key: &SealKey) -> Self {
        Self { suite: key.suite().number(), secret: *key.secret() }
    }

    /// Returns the key, unless its cipher is unknown here.
    pub(crate) fn key(&self) -> Option<SealKey> {
        let suite = Suite::from_number(self.suite)?;
        Some(SealKey::new(suite, self.secret).shareable())
    }
}

impl Drop for KeyShare {
    fn drop(&mut self) {
        self.secret.zeroize();
    }
}

impl fmt::Debug for KeyShare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyShare")
    }
}
