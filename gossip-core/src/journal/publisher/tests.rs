use alloc::vec;
use alloc::vec::Vec;

use super::*;
use crate::NodeId;
use crate::id::ShortId;
use crate::journal::author::Author;
use crate::journal::kept::KeptMessage;
use crate::journal::message::OriginName;
use crate::journal::origin::Origin;
use crate::util::hash::HashKey;

const NOW: Instant = Instant::ORIGIN;
const OPEN: Room =
    Room { small: Some(Class::Interactive), first_fragment: true, next_fragment: true };
const CLOSED: Room = Room { small: None, first_fragment: false, next_fragment: false };

fn offer<'a>(topic: &str, payload: &'a [u8]) -> Offer<'a> {
    let topic = Topic::new(topic);
    Offer {
        topic,
        order: Order::Fifo,
        payload,
        fragment_size: 10,
        max_buffered: None,
        headroom: 0,
        is_buffer_short: true,
    }
}

/// Polls and numbers at most `max` pieces.
fn send(publisher: &mut Publisher, room: Room, max: usize) -> Vec<KeptMessage> {
    let name = OriginName { short: ShortId(1), generation_tag: 1 };
    let mut origin = Origin::new(NOW, name, Author::new(NodeId::from_name("a"), 1, 1, None));
    let next = || {
        let piece = publisher.poll(NOW, room)?;
        Some(publisher.numbering.number(NOW, NOW, &mut origin, piece))
    };
    core::iter::from_fn(next).take(max).collect()
}

fn fill(publisher: &mut Publisher, now: Instant, offer: Offer<'_>) -> usize {
    core::iter::from_fn(|| publisher.push(now, offer, CLOSED, false)).count()
}

#[test]
fn messages_are_sent_intact_with_the_numbers_that_push_returned() {
    for seed in 0..300 {
        let mut publisher = Publisher::default();
        let mut accepted = Vec::new();
        let mut sent = Vec::new();
        for step in 0..60 {
            let [a, b, c, topic, len, max, ..] = HashKey::new(seed, step).hash(&[]).to_le_bytes();
            let room = Room {
                small: OPEN.small.filter(|_| a > 60),
                first_fragment: b > 60,
                next_fragment: c > 60,
            };
            let payload = vec![step as u8; [0, 1, 10, 11, 45][usize::from(len % 5)]];
            // The last two have the same short hash.
            let topic = ["a", "tenant-15336", "tenant-32048"][usize::from(topic % 3)];
            let offer = offer(topic, &payload);
            accepted.push((publisher.push(NOW, offer, room, true).unwrap(), payload));
            sent.extend(send(&mut publisher, room, 1 + usize::from(max % 6)));
        }
        sent.extend(send(&mut publisher, OPEN, usize::MAX));
        let reassemble = |first: &KeptMessage| {
            let before = sent
                .iter()
                .rfind(|it| it.topic.short == first.topic.short && it.base() < first.base());
            assert_eq!(first.predecessor, before.map_or(0, |it| it.sequence));
            let pieces = sent.iter().filter(|piece| piece.base() == first.sequence);
            let with_check = pieces.clone().filter(|piece| piece.topic.check != 0);
            assert!(with_check.map(|piece| piece.sequence).eq([first.sequence]));
            (first.number(), pieces.flat_map(|piece| piece.payload.to_vec()).collect())
        };
        let firsts = sent.iter().filter(|piece| piece.base() == piece.sequence);
        assert_eq!(firsts.map(reassemble).collect::<Vec<_>>(), accepted, "seed {seed}");
        assert_eq!((publisher.pieces, publisher.bytes, publisher.urgent), (0, 0, 0));
    }
}

#[test]
fn buffer_accepts_a_burst_but_no_standing_queue() {
    let mut publisher = Publisher::default();
    let message = offer("a", &[0; 20]);
    assert_eq!(fill(&mut publisher, NOW, message), CAPACITY / 2);
    send(&mut publisher, OPEN, usize::MAX);
    assert!(publisher.awaits_room());
    publisher.on_ready(NOW);
    assert_eq!(fill(&mut publisher, NOW, message), 0);
    publisher.on_ready(NOW);
    let limited = Offer { max_buffered: Some(100), ..message };
    assert_eq!(fill(&mut publisher, NOW + BURST_INTERVAL, limited), 5);
}

#[test]
fn topics_share_a_turn_by_bytes() {
    let mut publisher = Publisher::default();
    let large = offer("a", &[0; 10_000]);
    publisher.push(NOW, large, OPEN, true).unwrap();
    assert_eq!(fill(&mut publisher, NOW, offer("b", &[0; 10_000])), 0);
    let accepted = ["a", "b", "c"].map(|topic| fill(&mut publisher, NOW, offer(topic, &[0; 436])));
    assert_eq!(accepted, [0, 20, 10]);
}

#[test]
fn short_turns_add_up_for_a_larger_message_of_another_topic() {
    let mut turn = Turn::default();
    let turns = (1..100).find(|_| {
        turn.begin(Topic::new("a"), 36);
        turn.admit(Topic::new("b"), 936)
    });
    assert_eq!(turns, Some(20));
}

#[test]
fn new_generation_sends_the_buffer_from_the_start() {
    let mut publisher = Publisher::default();
    publisher.push(NOW, offer("a", &[0; 30]), OPEN, true);
    publisher.push(NOW, offer("a", &[1]), OPEN, true);
    send(&mut publisher, OPEN, 2);
    publisher.restart();
    assert_eq!(publisher.push(NOW, offer("a", &[2]), OPEN, true), Some(3));
    let numbers: Vec<_> = send(&mut publisher, OPEN, 9).iter().map(KeptMessage::number).collect();
    assert_eq!(numbers, [1, 1, 1, 2, 3]);
}
