//! The payload of a message, from the window to the application.

use alloc::vec::Vec;
use core::ops::Deref;

/// The payload of a retained message or fragment. The application shares it, if the target has atomics.
#[cfg(target_has_atomic = "ptr")]
pub(crate) type Shared = alloc::sync::Arc<[u8]>;
#[cfg(not(target_has_atomic = "ptr"))]
pub(crate) type Shared = alloc::boxed::Box<[u8]>;

/// Copies a payload, reusing `spare` if that has the same length and the application no longer shares it.
pub(super) fn recycle(spare: Option<Shared>, bytes: &[u8]) -> Shared {
    let Some(mut spare) = spare.filter(|spare| spare.len() == bytes.len()) else {
        return bytes.into();
    };
    #[cfg(target_has_atomic = "ptr")]
    let Some(buffer) = Shared::get_mut(&mut spare) else { return bytes.into() };
    #[cfg(not(target_has_atomic = "ptr"))]
    let buffer = &mut spare;
    buffer.copy_from_slice(bytes);
    spare
}

/// The payload of a whole message. It is copied only if the application asks for the other form.
#[derive(Clone, Debug)]
pub(crate) enum Payload {
    /// An unfragmented payload, shared with the window.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unshared_payload_of_the_same_length_is_reused() {
        let delivered = Shared::from(*b"one");
        let second = recycle(Some(Shared::clone(&delivered)), b"two");
        assert_eq!([&*delivered, &*second], [b"one", b"two"]);
        let address = second.as_ptr();
        let third = recycle(Some(second), b"six");
        assert_eq!((&*third, third.as_ptr()), (&b"six"[..], address));
        assert_eq!(&*recycle(Some(third), b"seven"), b"seven");
    }
}
