//! The payload of a message, from the window to the application.

use alloc::vec::Vec;
use core::ops::Deref;

/// The payload of a kept message or fragment. The application shares it, if the target has atomics.
#[cfg(target_has_atomic = "ptr")]
pub(crate) type Shared = alloc::sync::Arc<[u8]>;
#[cfg(not(target_has_atomic = "ptr"))]
pub(crate) type Shared = alloc::boxed::Box<[u8]>;

/// Copies a payload, into a `spare` one if that has the same length and the application no longer shares it.
pub(super) fn recycle(spare: Option<Shared>, bytes: &[u8]) -> Shared {
    let Some(mut spare) = spare.filter(|spare| spare.len() == bytes.len()) else {
        return bytes.into();
    };
    #[cfg(target_has_atomic = "ptr")]
    Shared::make_mut(&mut spare).copy_from_slice(bytes);
    #[cfg(not(target_has_atomic = "ptr"))]
    spare.copy_from_slice(bytes);
    spare
}

/// The payload of a whole message. It is copied only if the application asks for the other form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Payload {
    /// That of one datagram.
    Shared(Shared),
    /// Reassembled from fragments.
    Joined(Vec<u8>),
}

impl Deref for Payload {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Shared(bytes) => bytes,
            Self::Joined(bytes) => bytes,
        }
    }
}

impl Payload {
    pub(crate) fn into_vec(self) -> Vec<u8> {
        match self {
            Self::Shared(bytes) => bytes.to_vec(),
            Self::Joined(bytes) => bytes,
        }
    }

    #[cfg(target_has_atomic = "ptr")]
    pub(crate) fn into_shared(self) -> Shared {
        match self {
            Self::Shared(bytes) => bytes,
            Self::Joined(bytes) => bytes.into(),
        }
    }
}
