//! Encryption by itself: its bytes, what it refuses, and the choice of a key.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use std::format;

use super::*;
use crate::Suite;
use crate::wire::vector::{hex, parse};
use crate::wire::{Channel, Envelope, Protection, Unsealed, Writer};

const CLUSTER: [u8; 4] = [0x8b, 0x1b, 0x8f, 0xb0];
const ALICE: ShortId = ShortId(0x6f49_bf8b);
const BOB: ShortId = ShortId(0x0960_c8ee);

/// The tag of Bob's generation.
const LIFE: u32 = 0x4d64_2976;

/// The kind of a nack.
const KIND: u8 = 0x14;

fn key(byte: u8) -> SealKey {
    SealKey::new(Suite::default(), [byte; 32])
}

fn seal(ring: impl Into<KeyRing>) -> Seal {
    Seal::new(ring.into(), &[7; 32], b"alice", HashKey::new(1, 2), 100, usize::MAX)
}

fn bob() -> Receiver<'static> {
    Receiver { member: Some((BOB, LIFE)), ..Receiver::default() }
}

/// Writes an encrypted message.
fn sealed(seal: &mut Seal, receiver: Receiver<'_>, channel: Channel) -> Vec<u8> {
    let marks = seal.marks(receiver, channel).expect("it seals");
    let mut bytes = Vec::new();
    let envelope = Envelope::Seal { cluster: CLUSTER, marks };
    let mut writer = Writer::frame(&mut bytes, 1_200, envelope, ALICE);
    assert!(writer.put(KIND, &0x4433_2211_u32.to_le_bytes()));
    let (len, _) = writer.finish();
    bytes.truncate(len);
    seal.close(&mut bytes, channel);
    bytes
}

fn open<'b>(
    seal: &mut Seal,
    bytes: &'b mut [u8],
    channel: Channel,
) -> Result<Unsealed<'b>, Reject> {
    seal.open(Instant::ORIGIN, bytes, CLUSTER, channel, LIFE)
}

fn check_vector(vector: &str, key: SealKey) {
    let bytes = sealed(&mut seal(key.clone()), bob(), Channel::Datagram);
    assert_eq!(hex(&bytes), hex(&parse(vector)), "the bytes written differ");
    let mut bytes = bytes;
    let opened = open(&mut seal(key), &mut bytes, Channel::Datagram).unwrap();
    assert_eq!((opened.sender, opened.is_for_us), (ALICE, true));
    assert_eq!(opened.messages, [KIND, 4, 0x11, 0x22, 0x33, 0x44]);
}

#[test]
fn vector_sealed() {
    check_vector(include_str!("../../tests/vectors/sealed.hex"), key(7));
}

#[cfg(feature = "seal-aes")]
#[test]
fn vector_sealed_aes() {
    let key = SealKey::new(Suite::Aes256GcmSiv, [7; 32]);
    check_vector(include_str!("../../tests/vectors/sealed_aes.hex"), key);
}

#[test]
fn every_changed_byte_is_refused() {
    let bytes = sealed(&mut seal(key(7)), bob(), Channel::Datagram);
    // The first byte says whether the packet is encrypted; if not, the keyed check is wrong.
    for index in 1..bytes.len() {
        for bit in 0..8 {
            let mut changed = bytes.clone();
            changed[index] ^= 1 << bit;
            let before = changed.clone();
            let refused = open(&mut seal(key(7)), &mut changed, Channel::Datagram);
            assert!(refused.is_err(), "byte {index}, bit {bit}");
            let mut zeroed = before.clone();
            zeroed[HEAD..bytes.len() - SEAL_TAG].fill(0);
            let is_zeroed = cfg!(feature = "seal-ring") && changed == zeroed;
            assert!(changed == before || is_zeroed, "no unauthenticated plaintext remains");
        }
    }
    for len in 0..bytes.len() {
        let mut cut = bytes[..len].to_vec();
        assert!(open(&mut seal(key(7)), &mut cut, Channel::Datagram).is_err(), "{len} bytes");
    }
}

#[test]
fn packet_decrypts_once_and_only_on_its_channel() {
    let mut alice = seal(key(7));
    let request = sealed(&mut alice, bob(), Channel::Request);
    let tag = *request.last_chunk().unwrap();
    let ways = [
        (sealed(&mut alice, bob(), Channel::Datagram), Channel::Datagram),
        (request, Channel::Request),
        (sealed(&mut alice, bob(), Channel::Reply(tag)), Channel::Reply(tag)),
    ];
    let mut bob = seal(key(7));
    for (index, (bytes, channel)) in ways.iter().enumerate() {
        let others = ways.iter().map(|(_, other)| *other).filter(|other| other != channel);
        for other in others.chain([Channel::Reply([9; SEAL_TAG])]) {
            assert!(open(&mut bob, &mut bytes.clone(), other).is_err(), "{index} as {other:?}");
        }
        assert!(open(&mut bob, &mut bytes.clone(), *channel).is_ok(), "{index}");
        // A reply comes once because its request is open once.
        let again = open(&mut bob, &mut bytes.clone(), *channel).map(|_| ());
        let expected = if index == 2 { Ok(()) } else { Err(Reject::Replayed) };
        assert_eq!(again, expected, "{index}");
    }
}

/// A node keeps a window for few sessions. Each restart of a member, and each other member, has one.
#[test]
fn replay_is_rejected_after_many_sessions() {
    for (channel, max_members, others) in
        [(Channel::Datagram, 16, 200), (Channel::Request, 10_000, 3_000)]
    {
        let start = |process: &str| {
            Seal::new(
                key(7).into(),
                &[7; 32],
                process.as_bytes(),
                HashKey::new(1, 2),
                max_members,
                usize::MAX,
            )
        };
        let mut node = start("receiver");
        let mut take = |at: u64, bytes: &[u8]| {
            let now = Instant::from_micros(at);
            let mut bytes = bytes.to_vec();
            node.open(now, &mut bytes, CLUSTER, channel, LIFE).map(|opened| opened.is_for_us)
        };
        let recorded = sealed(&mut start("recorded"), bob(), channel);
        assert_eq!(take(0, &recorded), Ok(true));
        for other in 1..=others {
            let bytes = sealed(&mut start(&format!("process {other}")), bob(), channel);
            assert_eq!(take(other, &bytes), Ok(true));
        }
        assert_eq!(take(others + 1, &recorded), Err(Reject::Replayed), "{channel:?}");
    }
}

#[test]
fn packet_for_another_generation_is_flagged() {
    let mut alice = seal(key(7));
    for member in [None, Some((BOB, LIFE + 1))] {
        let receiver = Receiver { member, ..Receiver::default() };
        let mut bytes = sealed(&mut alice, receiver, Channel::Datagram);
        assert!(!open(&mut seal(key(7)), &mut bytes, Channel::Datagram).unwrap().is_for_us);
    }
}

#[test]
fn rejection_names_the_unknown_key() {
    let mut bytes = sealed(&mut seal(key(7)), bob(), Channel::Datagram);
    let refused = open(&mut seal(key(8)), &mut bytes, Channel::Datagram).map(|_| ());
    assert_eq!(refused, Err(Reject::UnknownKey(key(7).id())));
}

#[test]
fn key_selection_depends_on_the_receiver() {
    let ids = |keys: &[u8]| -> Vec<u8> {
        [2].into_iter().chain(keys.iter().flat_map(|&byte| key(byte).id().0)).collect()
    };
    let mut alice = seal(KeyRing::new([key(1), key(2), key(3)]).unwrap());
    let mut chosen = |announced: Option<&[u8]>, answered: Option<SealKeyId>| {
        let announced = announced.map(Announcement);
        let answered = answered.map(Protection::Sealed);
        let id = alice.choose_key(Receiver { announced, answered, ..bob() }, Channel::Datagram);
        (1..=3).find(|&byte| Some(key(byte).id()) == id)
    };
    assert_eq!(chosen(None, None), Some(1), "the primary key");
    assert_eq!(chosen(Some(&ids(&[3, 1])), None), Some(1), "the primary key, if it is accepted");
    assert_eq!(chosen(Some(&ids(&[4, 3])), None), Some(3), "one that both have");
    assert_eq!(chosen(Some(&ids(&[1])), Some(key(2).id())), Some(2), "the one that is answered");
    assert_eq!(chosen(Some(&ids(&[4])), Some(key(4).id())), Some(1), "no common key");
    let tried: BTreeSet<_> =
        (0..50).map(|_| alice.choose_key(Receiver::default(), Channel::Datagram)).collect();
    assert_eq!(tried.len(), 3, "a seed may have any key");
}

#[test]
fn stricter_modes_encrypt_more_and_reject_plaintext() {
    let mut alice = seal(KeyRing::from(key(7)).mode(SealMode::Plain));
    assert_eq!(alice.choose_key(bob(), Channel::Datagram), None);
    assert!(!alice.refuses_plain(BOB));

    alice.set_mode(SealMode::Prefer).unwrap();
    assert_eq!(
        alice.choose_key(bob(), Channel::Datagram),
        None,
        "a member without keys reads plain datagrams"
    );
    let announced = [&[0][..], &key(7).id().0].concat();
    let with_keys = Receiver { announced: Some(Announcement(&announced)), ..bob() };
    assert_eq!(alice.choose_key(with_keys, Channel::Datagram), Some(key(7).id()));
    assert!(!alice.refuses_plain(ALICE));
    let mut bytes = sealed(&mut seal(key(7)), bob(), Channel::Datagram);
    open(&mut alice, &mut bytes, Channel::Datagram).unwrap();
    assert!(alice.refuses_plain(ALICE), "a member that has sealed is not heard plain");

    alice.set_mode(SealMode::Require).unwrap();
    assert!(alice.refuses_plain(BOB));
    assert_eq!(alice.set_mode(SealMode::Plain), Err(SealError::Downgrade));
}

#[test]
fn current_keys_are_shared_with_learning_nodes() {
    let mut alice = seal(KeyRing::from(key(1).shareable()));
    let keys_to_share =
        |alice: &Seal| -> Vec<_> { alice.keys_to_share().map(SealKey::id).collect() };
    alice.add(key(2).shareable()).unwrap();
    assert_eq!(keys_to_share(&alice), [key(1).id(), key(2).id()]);
    alice.promote(key(2).id()).unwrap();
    assert_eq!(keys_to_share(&alice), [key(2).id()], "the old key is on its way out");
    assert!(!alice.would_learn(key(3).id()), "only a learning ring takes keys of others");
}

#[test]
fn late_numbers_do_not_overflow() {
    let mut windows = Windows::<4>::new(1, 1, HashKey::new(1, 2));
    for number in [(1 << 38) - 1, 1 << 38, (1 << 47) - 1] {
        assert!(windows.is_new(1, number));
        windows.mark(Instant::ORIGIN, 1, number);
        assert!(!windows.is_new(1, number));
    }
}

#[test]
fn keyring_changes_keep_a_primary_key() {
    let mut alice = seal(KeyRing::from(key(1)).learning());
    let entry =
        |alice: &Seal| -> Vec<_> { alice.secrets.iter().map(|entry| entry.key.id()).collect() };
    alice.add(key(2)).unwrap();
    assert_eq!(alice.add(key(2)), Err(SealError::Known));
    assert_eq!(alice.newest, Some(key(2).id()));
    alice.promote(key(2).id()).unwrap();
    assert_eq!(entry(&alice), [key(2).id(), key(1).id()]);
    assert_eq!(alice.newest, None);
    assert_eq!(alice.remove(key(2).id()), Err(SealError::Primary));
    alice.remove(key(1).id()).unwrap();
    assert!(!alice.would_learn(key(1).id()), "a removed key is not learned again");
    assert_eq!(alice.promote(key(1).id()), Err(SealError::Unknown(key(1).id())));
    (3..10).for_each(|byte| alice.add(key(byte)).unwrap());
    assert_eq!(alice.add(key(10)), Err(SealError::Full));
}
