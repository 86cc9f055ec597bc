//! Decodes datagrams and frames into named fields, for `gossip decode`.
//!
//! This module reuses the node's parsers and decryption, so it defines no encoding of its own.

mod broadcast;
mod fields;
mod messages;
mod swarm;

use alloc::string::String;
use alloc::vec::Vec;

pub use fields::Field;
pub use messages::name;
use serde::Serialize;

use crate::seal::Seal;
use crate::util::hash::{ClusterMark, HashKey};
use crate::wire::{CHECKSUM, Channel, ENVELOPE, SEAL_HEADER, SEAL_TAG, SEALED, VERSION, open};
use crate::{Instant, KeyRing, Reject};

/// A decoded message.
#[derive(Debug, Serialize)]
pub struct Message {
    /// The kind byte.
    pub kind: u8,
    /// The name of the kind.
    pub name: String,
    /// The body length in bytes.
    pub length: usize,
    /// The fields, in wire order.
    pub fields: Vec<Field>,
}

/// A decoded datagram or frame.
#[derive(Debug, Default)]
pub struct Content {
    /// The fields around the messages: the envelope, and the checksum or the encryption header and tag.
    pub around: Vec<Field>,
    /// The messages decoded before any error.
    pub messages: Vec<Message>,
    /// Why a node would reject the bytes, or why they could not be decrypted.
    pub fault: Option<Reject>,
}

/// A decoder that knows a cluster's name and encryption keys.
#[derive(Debug)]
pub struct Inspector {
    /// The tags and checksum keys of the cluster and the swarm with this name, both unsigned and signed.
    stamps: Option<[ClusterMark; 4]>,
    seal: Seal,
}

impl Inspector {
    /// Creates a decoder. Without a cluster or swarm name, it does not verify cluster tags or checksums.
    #[must_use]
    pub fn new(cluster: Option<&str>, ring: KeyRing) -> Self {
        let stamps = cluster.map(|name| {
            let [swarm, signed_swarm] =
                [false, true].map(|is_signed| HashKey::of_swarm(name, is_signed));
            [HashKey::of_cluster(name), HashKey::of_signed_cluster(name), swarm, signed_swarm]
                .map(HashKey::mark)
        });
        Self { stamps, seal: Seal::new(ring, &[0; 32], b"", HashKey::new(0, 0), 1, 1) }
    }

    /// Returns `true` if the bytes look like a datagram of this cluster, or of any cluster if no name was given.
    #[must_use]
    pub fn fits(&self, bytes: &[u8]) -> bool {
        let is_known =
            bytes.len() >= ENVELOPE + CHECKSUM && [VERSION << 4, SEALED].contains(&bytes[0]);
        is_known && self.mark(bytes).is_none_or(|mark| bytes[1..5] == mark.tag)
    }

    /// Decodes a datagram.
    #[must_use]
    pub fn datagram(&self, bytes: &[u8]) -> Content {
        self.read(bytes, &[Channel::Datagram])
    }

    /// Decodes a request frame, or the reply to the frame `before`.
    #[must_use]
    pub fn frame(&self, bytes: &[u8], before: &[u8]) -> Content {
        let request = before.last_chunk().copied().unwrap_or_default();
        self.read(bytes, &[Channel::Request, Channel::Reply(request)])
    }

    fn read(&self, bytes: &[u8], channels: &[Channel]) -> Content {
        let mut content = Content::default();
        let refused = self.refused(bytes);
        let read = content.read(bytes, refused.is_none(), self, channels);
        content.fault = refused.or(read.err());
        content
    }

    /// Returns the tag and checksum key to validate the bytes with, preferring a tag that matches.
    fn mark(&self, bytes: &[u8]) -> Option<ClusterMark> {
        self.stamps?.into_iter().max_by_key(|mark| bytes.get(1..5) == Some(&mark.tag))
    }

    /// Returns why a node of the cluster would reject the tag or checksum of these bytes, if it would.
    fn refused(&self, bytes: &[u8]) -> Option<Reject> {
        let mark = self.mark(bytes)?;
        if bytes.first() == Some(&SEALED) {
            return (bytes.get(1..5) != Some(&mark.tag)).then_some(Reject::Cluster);
        }
        open(bytes, mark).err()
    }

    /// Decrypts bytes that arrived on one of these channels.
    fn unseal(&self, bytes: &[u8], channels: &[Channel]) -> Result<Vec<u8>, Reject> {
        let cluster = bytes[1..].first_chunk().copied().ok_or(Reject::TooShort)?;
        let attempt = |channel: &Channel| {
            // Replay protection decrypts the same bytes only once.
            let mut seal = self.seal.clone();
            let mut bytes = bytes.to_vec();
            let opened = seal.open(Instant::ORIGIN, &mut bytes, cluster, *channel, 0)?;
            Ok(opened.messages.to_vec())
        };
        channels.iter().map(attempt).reduce(Result::or).unwrap_or(Err(Reject::TooShort))
    }
}

impl Content {
    fn read(
        &mut self,
        bytes: &[u8],
        is_right: bool,
        inspector: &Inspector,
        channels: &[Channel],
    ) -> Result<(), Reject> {
        let (envelope, rest) = bytes.split_at_checked(ENVELOPE).ok_or(Reject::TooShort)?;
        let version = envelope[0] >> 4;
        let flags = envelope[0] & 15;
        self.around = fields::envelope(envelope);
        match envelope[0] {
            SEALED => {
                let len = rest.len().checked_sub(SEAL_HEADER + SEAL_TAG).ok_or(Reject::TooShort)?;
                self.around.extend(fields::seal(rest, len));
                messages::read(&inspector.unseal(bytes, channels)?, &mut self.messages)
            }
            _ if version != VERSION => Err(Reject::Version(version)),
            _ if flags != 0 => Err(Reject::Flags(flags)),
            _ => {
                let (text, check) = rest.split_last_chunk::<CHECKSUM>().ok_or(Reject::TooShort)?;
                let verdict = match inspector.stamps {
                    None => "not verified without the name of the cluster",
                    Some(_) if is_right => "right",
                    Some(_) => "wrong",
                };
                self.around.push(Field::new("check", check, verdict));
                messages::read(text, &mut self.messages)
            }
        }
    }
}
