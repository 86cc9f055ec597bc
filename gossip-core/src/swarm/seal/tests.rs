//! Replay attacks on an encrypted swarm by an on-path attacker without the key.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::time::Duration;

use super::*;
use crate::swarm::output::Draft;
use crate::swarm::{Config, Event, Local};
use crate::{Instant, NodeId, Order, Suite};

/// The addresses of two members, which are also their indices in a [`Pair`].
const SEED: u32 = 0;
const JOINER: u32 = 1;

fn member(now: Instant, name: &str, number: u8) -> Swarm<u32> {
    let local = Local::new(NodeId::from_u128(number.into())).name(name);
    let local = local.key_ring(SealKey::new(Suite::default(), [9; 32]));
    Swarm::new(now, local, Config::default(), [number; 32]).unwrap()
}

struct Pair {
    now: Instant,
    members: [Swarm<u32>; 2],
    /// All that each member has sent to the other.
    recorded: [Vec<Vec<u8>>; 2],
}

impl Pair {
    fn new() -> Self {
        let now = Instant::ORIGIN;
        let members = [0, 1].map(|number| member(now, "chat", number));
        let mut pair = Self { now, members, recorded: Default::default() };
        pair.members[JOINER as usize].set_seeds(now, [SEED]);
        pair.talk();
        pair
    }

    fn take(&mut self, from: u32) -> Option<Vec<u8>> {
        let mut buf = [0; 1_200];
        Some(self.members[from as usize].poll_transmit(self.now, &mut buf)?.bytes.to_vec())
    }

    fn give(&mut self, from: u32, to: u32, bytes: &[u8]) -> Result<(), Reject> {
        self.members[to as usize].handle_datagram(self.now, &from, &mut bytes.to_vec())
    }

    fn talk(&mut self) {
        for (from, to) in [(JOINER, SEED), (SEED, JOINER)].repeat(3) {
            while let Some(bytes) = self.take(from) {
                self.give(from, to, &bytes).unwrap();
                self.recorded[from as usize].push(bytes);
            }
        }
    }

    fn run_for(&mut self, seconds: u32) {
        for _ in 0..100 * seconds {
            self.now = self.now + Duration::from_millis(10);
            self.members.iter_mut().for_each(|member| member.handle_timeout(self.now));
            self.talk();
        }
    }

    fn publish(&mut self) {
        self.members[SEED as usize].publish(self.now, b"hello", Order::Fifo).unwrap();
        self.talk();
    }

    /// Returns how many messages the joiner has reported since the last call.
    fn received(&mut self) -> usize {
        let events = core::iter::from_fn(|| self.members[JOINER as usize].poll_event());
        events.filter(|event| matches!(event, Event::Message(_))).count()
    }

    /// Replays the joiner's first ping to the seed from many addresses, and passes the acks to the joiner. Each ack
    /// opens a new session.
    fn flood(&mut self) {
        let ping = self.recorded[JOINER as usize][0].clone();
        for source in (1_000..).take(6 * MAX_SESSIONS) {
            self.now = self.now + Duration::from_micros(100);
            self.give(source, SEED, &ping).unwrap();
            let ack = self.take(SEED).unwrap();
            self.give(source, JOINER, &ack).unwrap();
            while self.take(JOINER).is_some() {}
        }
    }

    /// Replays to the joiner all that the seed has sent. Returns how many datagrams it did not refuse.
    fn replay(&mut self) -> usize {
        let recorded = self.recorded[SEED as usize].clone();
        recorded.iter().filter(|bytes| self.give(SEED, JOINER, bytes).is_ok()).count()
    }
}

#[test]
fn replayed_pings_do_not_evict_the_replay_window_of_a_peer() {
    let mut pair = Pair::new();
    pair.publish();
    pair.flood();
    assert_eq!(pair.replay(), 0);
    pair.publish();
    assert_eq!(pair.received(), 2, "the peer needs no new handshake");
}

/// The replayed datagrams are a handshake whose token is still valid, a copy, and a bye.
#[test]
fn replay_of_a_forgotten_session_does_not_add_a_peer() {
    let mut pair = Pair::new();
    pair.publish();
    let joiner = pair.members[JOINER as usize].name;
    pair.members[SEED as usize].send(joiner, Draft::Bye { has_left: true });
    pair.talk();
    pair.flood();
    let gained = |pair: &Pair| pair.members[JOINER as usize].stats().contacts.gained;
    let before = gained(&pair);
    pair.replay();
    assert_eq!(gained(&pair), before);
}

/// The replayed datagram is a bye of the peer's former session.
#[test]
fn replay_of_a_forgotten_session_does_not_remove_a_peer() {
    let mut pair = Pair::new();
    let joiner = pair.members[JOINER as usize].name;
    pair.members[SEED as usize].send(joiner, Draft::Bye { has_left: false });
    let bye = pair.take(SEED).unwrap();
    pair.give(SEED, JOINER, &bye).unwrap();
    pair.members[SEED as usize].reseed(&[5; 32]);
    pair.run_for(5);
    pair.flood();
    assert_eq!(pair.give(SEED, JOINER, &bye), Ok(()), "its session is forgotten");
    assert_eq!(pair.members[JOINER as usize].contacts().len(), 1);
}

#[test]
fn new_session_of_a_peer_is_accepted_immediately_or_after_a_handshake() {
    let mut pair = Pair::new();
    pair.members[SEED as usize].reseed(&[5; 32]);
    pair.publish();
    assert_eq!(pair.received(), 1);
    pair.flood();
    pair.members[SEED as usize].reseed(&[6; 32]);
    pair.publish();
    pair.run_for(2);
    assert_eq!(pair.received(), 1);
}

#[test]
fn swarms_with_equal_entropy_repeat_no_nonce() {
    let starts = [("weather", 0), ("admin", 0), ("weather", 1)];
    let nonces = starts.map(|(name, micros)| {
        let mut member = member(Instant::from_micros(micros), name, 1);
        let Envelope::Seal { marks, .. } = member.envelope(&SEED, None) else {
            panic!("the envelope is not encrypted")
        };
        // AES-256-GCM-SIV takes only this part.
        *marks.last_chunk::<12>().unwrap()
    });
    assert_eq!(BTreeSet::from(nonces).len(), starts.len());
}
