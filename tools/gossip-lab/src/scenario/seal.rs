//! The CPU cost of encryption.

use std::hint::black_box;
use std::time::Instant as Clock;

use clap::Args;
use gossip_core::{Config, Delivery, KeyRing, Node, SealKey, Suite};
use gossip_sim::{Sim, SimConfig, local};
use serde::Serialize;

use super::{Curve, Error, Outcome, seconds_or_timeout};

/// Times the encoding of datagrams in plaintext and with each cipher, and the rejection of tampered datagrams.
#[derive(Clone, Copy, Debug, Args)]
pub struct Seal {
    /// Payload size in bytes.
    #[arg(long, default_value_t = 1_100, value_parser = clap::value_parser!(u16).range(1..=1_100))]
    pub bytes: u16,
}

/// Datagrams per batch, and the number of batches. The measurements take turns, and the fastest batch of each counts.
const BATCH: u32 = 2_000;
const BATCHES: u32 = 25;

#[derive(Serialize)]
struct Figures {
    /// Length of a plaintext datagram.
    bytes: usize,
    /// Nanoseconds to encode a plaintext datagram.
    plain_ns: f64,
    /// Nanoseconds that XChaCha20-Poly1305 and AES-256-GCM-SIV add.
    suite1_ns: f64,
    suite2_ns: f64,
    /// Nanoseconds to reject a tampered datagram, with XChaCha20-Poly1305.
    refuse_ns: f64,
    /// Nanoseconds to reject a datagram from another cluster.
    foreign_ns: f64,
}

impl Seal {
    pub(super) fn run(&self, seed: u64) -> Result<Outcome, Error> {
        let key = |suite| KeyRing::from(SealKey::new(suite, [7; 32]));
        let keyrings =
            [KeyRing::default(), key(Suite::XChaCha20Poly1305), key(Suite::Aes256GcmSiv)];
        let mut pairs = Vec::new();
        for keyring in keyrings {
            pairs.push(Pair::new(seed, keyring, self.bytes.into())?);
        }
        let mut send_ns = [f64::MAX; 3];
        let mut refuse_ns = f64::MAX;
        let mut foreign_ns = f64::MAX;
        for _ in 0..BATCHES {
            for (best, pair) in send_ns.iter_mut().zip(&mut pairs) {
                *best = best.min(time_batch(|| pair.send()));
            }
            let encrypted = &mut pairs[1];
            // The last byte belongs to the authentication tag, and byte 1 to the cluster tag.
            let forged = encrypted.corrupted(-1);
            let foreign = encrypted.corrupted(1);
            refuse_ns = refuse_ns.min(time_batch(|| encrypted.reject(&forged)));
            foreign_ns = foreign_ns.min(time_batch(|| encrypted.reject(&foreign)));
        }
        let [plain_ns, suite1, suite2] = send_ns;
        let figures = Figures {
            bytes: pairs[0].len,
            plain_ns,
            suite1_ns: suite1 - plain_ns,
            suite2_ns: suite2 - plain_ns,
            refuse_ns,
            foreign_ns,
        };
        Outcome::new(figures, Curve::default())
    }
}

/// Returns the mean time of a call in a batch, in nanoseconds.
fn time_batch(mut call: impl FnMut()) -> f64 {
    let begin = Clock::now();
    for _ in 0..BATCH {
        call();
    }
    begin.elapsed().as_secs_f64() * 1e9 / f64::from(BATCH)
}

/// Two nodes that know each other.
struct Pair {
    sim: Sim,
    sender: Node<u32>,
    receiver: Node<u32>,
    payload: Vec<u8>,
    buf: Vec<u8>,
    len: usize,
}

impl Pair {
    fn new(seed: u64, keyring: KeyRing, payload: usize) -> Result<Self, Error> {
        let mut sim = Sim::new(SimConfig::new(seed));
        for index in 0..2 {
            sim.add(local(index).key_ring(keyring.clone()), Config::lan());
        }
        sim.join(1, [0]);
        let limit = std::time::Duration::from_secs(10);
        seconds_or_timeout(sim.run_until(limit, Sim::all_know_all), "both know each other")?;
        sim.run_for(limit);
        let sender = sim.node(0).clone();
        let receiver = sim.node(1).clone();
        let mut pair =
            Self { sim, sender, receiver, payload: vec![7; payload], buf: vec![0; 2_048], len: 0 };
        pair.send();
        Ok(pair)
    }

    /// Writes a datagram with the payload.
    fn send(&mut self) {
        let now = self.sim.now();
        let to = self.sim.id(1);
        let sent = self.sender.send(now, to, &self.payload, Delivery::Datagram);
        assert!(sent.is_ok(), "{sent:?}");
        let transmit = self.sender.poll_transmit(now, &mut self.buf);
        self.len = black_box(transmit).map_or(0, |transmit| transmit.bytes.len());
    }

    /// Returns the last datagram with a changed byte, counted from its end if the index is negative.
    fn corrupted(&mut self, index: isize) -> Vec<u8> {
        self.send();
        let mut bytes = self.buf[..self.len].to_vec();
        let index = index.rem_euclid(self.len as isize) as usize;
        bytes[index] ^= 1;
        bytes
    }

    fn reject(&mut self, datagram: &[u8]) {
        self.buf[..datagram.len()].copy_from_slice(datagram);
        let result =
            self.receiver.handle_datagram(self.sim.now(), &0, &mut self.buf[..datagram.len()]);
        assert!(black_box(result).is_err());
    }
}
