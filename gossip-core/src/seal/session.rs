//! Nonce generation. No nonce repeats across nodes, clusters, swarms or restarts, provided that each start has fresh
//! entropy.
//!
//! A process that continues from a cloned or restored memory image repeats nonces until it is reseeded. The adapters
//! reseed after a sleep, when the wall clock jumps, and when another process claims the node's id.
//! [`Suite`](super::key::Suite) describes what a repeated nonce reveals.

use super::key::derive;
use super::{HEAD, NONCE};
use crate::util::hash::HashKey;

/// The counter bit that distinguishes frames from datagrams, which are counted separately.
const FRAME: u64 = 1 << 47;

/// The nonces of this process: the generation of the receiver, the session and a counter.
///
/// A nonce names the generation to which it goes, so no other node, and no later generation, takes a recorded datagram
/// for its own. The session follows from the entropy and the name of the process: its cluster or swarm, id and start
/// time, and in a cluster its epoch and address. So it differs between nodes with equal entropy. A counter is shared by
/// all receivers, and a new key does not reset it.
///
/// Each receiver gets a session of its own, which no other one can compute. All members have the encryption key, so one
/// that knew the session could use up its numbers.
#[derive(Clone, Debug)]
pub(super) struct Session {
    /// The secret from which each receiver's session is derived.
    secret: HashKey,
    /// The part of a session that is the same for all receivers.
    name: [u8; 6],
    datagrams: u64,
    frames: u64,
}

impl Session {
    pub(super) fn new(entropy: &[u8], process: &[u8]) -> Self {
        let mut secret = [0; 32];
        let mut name = [0; 6];
        derive(entropy, &[b"gossip session", process], &mut secret);
        derive(&secret, &[b"gossip session name"], &mut name);
        Self { secret: HashKey::of_bytes(&secret), name, datagrams: 0, frames: 0 }
    }

    /// Begins another session, with more entropy if there is any.
    pub(super) fn renew(&mut self, entropy: &[u8]) {
        *self = Self::new(&[&self.secret.to_bytes(), entropy].concat(), b"next");
    }

    /// Returns the next nonce for a generation of a receiver, or 0 for an unknown one. `selector` picks the session.
    pub(super) fn next(
        &mut self,
        generation_tag: u32,
        selector: u64,
        is_frame: bool,
    ) -> [u8; NONCE] {
        if self.datagrams.max(self.frames) == FRAME - 2 {
            self.renew(&[]);
        }
        let counter = if is_frame { &mut self.frames } else { &mut self.datagrams };
        *counter += 1;
        let number = *counter | if is_frame { FRAME } else { 0 };
        let mut nonce = [0; NONCE];
        nonce[..4].copy_from_slice(&generation_tag.to_le_bytes());
        nonce[4..12].copy_from_slice(&selector.to_le_bytes());
        let session = self.secret.hash(&nonce[..12]);
        nonce[4..12].copy_from_slice(&session.to_le_bytes());
        nonce[12..18].copy_from_slice(&self.name);
        nonce[18..].copy_from_slice(&number.to_le_bytes()[..6]);
        nonce
    }
}

/// The parts of a received nonce.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NonceParts {
    /// The generation of the receiver.
    pub(super) target: u32,
    /// A prefix of the sender's session, which is long enough to identify it.
    pub(crate) session: u64,
    pub(crate) number: u64,
    pub(super) is_frame: bool,
}

impl NonceParts {
    /// Reads the nonce of an encrypted packet.
    pub(crate) fn of(bytes: &[u8]) -> Option<Self> {
        bytes.get(..HEAD)?.last_chunk().map(Self::read)
    }

    pub(super) fn read(nonce: &[u8; NONCE]) -> Self {
        let [a, b, c, d, session @ .., u, v, w, x, y, z] = *nonce;
        let [e, f, g, h, i, j, k, l, ..] = session;
        let number = u64::from_le_bytes([u, v, w, x, y, z, 0, 0]);
        Self {
            target: u32::from_le_bytes([a, b, c, d]),
            session: u64::from_le_bytes([e, f, g, h, i, j, k, l]),
            number: number & (FRAME - 1),
            is_frame: number & FRAME != 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;

    use super::*;

    #[test]
    fn nonces_of_all_processes_differ() {
        let mut seen = BTreeSet::new();
        // Equal entropy, as in clones of one image and in tests.
        for process in [b"node 1, epoch 1", b"node 1, epoch 2", b"node 2, epoch 1"] {
            let mut session = Session::new(&[7; 32], process);
            for is_frame in [false, true, false, true] {
                assert!(seen.insert(session.next(1, 2, is_frame)));
            }
        }
        assert_eq!(seen.len(), 12);
    }

    #[test]
    fn each_receiver_gets_its_own_session() {
        let mut session = Session::new(&[7; 32], b"node");
        let mut session_for = |generation_tag, selector| {
            NonceParts::read(&session.next(generation_tag, selector, false)).session
        };
        let first = session_for(1, 2);
        assert_eq!(session_for(1, 2), first);
        assert!(
            ![session_for(2, 2), session_for(1, 3)].contains(&first),
            "another generation, and another address"
        );
    }

    #[test]
    fn consecutive_sessions_differ() {
        let mut session = Session::new(&[7; 32], b"node");
        session.datagrams = FRAME - 3;
        let [last, next] = [(); 2].map(|()| NonceParts::read(&session.next(5, 2, false)));
        assert_eq!((last.number, last.target, last.is_frame), (FRAME - 2, 5, false));
        assert_eq!((next.number, next.target), (1, 5));
        assert_ne!(next.session, last.session);
        session.renew(&[7; 32]);
        let drawn = session.clone().next(5, 2, false);
        session.renew(&[7; 32]);
        assert_ne!(session.next(5, 2, false), drawn, "equal entropy");
    }
}
