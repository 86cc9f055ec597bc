//! The envelope, and the framing of the messages in it.

use super::{CHECKSUM, ENVELOPE, SEAL_HEADER, SEAL_TAG, SEALED, VERSION};
use crate::Reject;
use crate::id::{SealKeyId, ShortId};
use crate::util::hash::ClusterMark;

/// The framing of the messages is broken.
const FRAMING: Reject = Reject::Malformed { kind: 0xff };

/// The encryption header: the key id and the nonce, which follow the envelope.
pub(crate) type SealHeader = [u8; SEAL_HEADER];

/// The header and trailer of a datagram or frame.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Envelope {
    /// The cluster tag, and a keyed checksum at the end.
    Check(ClusterMark),
    /// The tag of the cluster, the encryption header, and room for the authentication tag at the end.
    Seal { cluster: [u8; 4], marks: SealHeader },
}

impl From<ClusterMark> for Envelope {
    fn from(mark: ClusterMark) -> Self {
        Self::Check(mark)
    }
}

impl Envelope {
    /// Writes the envelope and the encryption header, if any. Returns their length.
    pub(super) fn begin(&self, space: &mut [u8], own: ShortId) -> usize {
        let (head, cluster) = match self {
            Self::Check(mark) => (VERSION << 4, mark.tag),
            Self::Seal { cluster, .. } => (SEALED, *cluster),
        };
        space[0] = head;
        space[1..5].copy_from_slice(&cluster);
        space[5..ENVELOPE].copy_from_slice(&own.0.to_le_bytes());
        if let Self::Seal { marks, .. } = self {
            space[ENVELOPE..ENVELOPE + SEAL_HEADER].copy_from_slice(marks);
        }
        self.header_len()
    }

    /// Returns the number of bytes before the messages.
    pub(super) const fn header_len(&self) -> usize {
        match self {
            Self::Check(_) => ENVELOPE,
            Self::Seal { .. } => ENVELOPE + SEAL_HEADER,
        }
    }

    /// Returns the number of bytes behind the messages.
    pub(super) const fn trailer_len(&self) -> usize {
        match self {
            Self::Check(_) => CHECKSUM,
            Self::Seal { .. } => SEAL_TAG,
        }
    }
}

/// Validates a plaintext envelope and its checksum. Returns the sender's short id and the messages.
pub(crate) fn open(bytes: &[u8], mark: ClusterMark) -> Result<(ShortId, &[u8]), Reject> {
    let (checked, check) = bytes.split_last_chunk::<CHECKSUM>().ok_or(Reject::TooShort)?;
    let (envelope, messages) = checked.split_first_chunk::<ENVELOPE>().ok_or(Reject::TooShort)?;
    let [head, a, b, c, d, e, f, g, h] = *envelope;
    if head >> 4 != VERSION {
        return Err(Reject::Version(head >> 4));
    }
    if head & 15 != 0 {
        return Err(Reject::Flags(head & 15));
    }
    if [a, b, c, d] != mark.tag {
        return Err(Reject::Cluster);
    }
    if *check != mark.check(checked) {
        return Err(Reject::Damaged);
    }
    Ok((ShortId::from_bytes([e, f, g, h]), messages))
}

/// Splits messages into kinds and bodies. The iterator ends after an error.
pub(crate) fn frames(mut rest: &[u8]) -> impl Iterator<Item = Result<(u8, &[u8]), Reject>> {
    core::iter::from_fn(move || {
        let (&kind, after) = core::mem::take(&mut rest).split_first()?;
        let body = match after {
            [len, after @ ..] if *len < 0x80 => after.split_at_checked(usize::from(*len)),
            _ => postcard::take_from_bytes::<u32>(after)
                .ok()
                .and_then(|(len, after)| after.split_at_checked(len as usize)),
        };
        let Some((body, after)) = body else { return Some(Err(FRAMING)) };
        rest = after;
        Some(Ok((kind, body)))
    })
}

/// The authentication tag of an encrypted datagram or frame, or zeros without encryption.
pub(crate) type SealTag = [u8; SEAL_TAG];

/// The channel of encrypted bytes. Bytes that arrive on another one are not authentic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Channel {
    Datagram,
    Request,
    /// The reply to the request with this tag.
    Reply(SealTag),
}

impl Channel {
    pub(crate) fn is_datagram(self) -> bool {
        self == Self::Datagram
    }
}

/// How a received packet was protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protection {
    Plain,
    Sealed(SealKeyId),
}

/// The content of an intact datagram or frame.
#[derive(Debug)]
pub(crate) struct Unsealed<'b> {
    pub(crate) sender: ShortId,
    pub(crate) messages: &'b [u8],
    pub(crate) protection: Protection,
    /// Whether it was made for this generation of this node, or is not encrypted.
    pub(crate) is_for_us: bool,
    pub(crate) tag: SealTag,
}

impl<'b> Unsealed<'b> {
    /// Returns the content of unencrypted bytes.
    pub(crate) fn plain(sender: ShortId, messages: &'b [u8]) -> Self {
        Self {
            sender,
            messages,
            protection: Protection::Plain,
            is_for_us: true,
            tag: [0; SEAL_TAG],
        }
    }
}
