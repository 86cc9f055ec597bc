//! Property tests of encoding and decoding.

use proptest::prelude::*;

use super::*;
use crate::wire::kind::RECORD;

fn any_kind() -> impl Strategy<Value = u8> {
    (0..12u8, 0..13u8).prop_map(|(room, message)| room << 4 | message)
}

fn any_id() -> impl Strategy<Value = NodeId> {
    any::<[u8; 16]>().prop_map(NodeId)
}

fn any_incarnation() -> impl Strategy<Value = Incarnation> {
    (0..=Epoch::MAX.get(), any::<u32>(), any::<u32>()).prop_map(|(epoch, nonce, number)| {
        Incarnation { epoch: Epoch::new(epoch).unwrap(), nonce, number }
    })
}

fn any_accusation() -> impl Strategy<Value = Option<Accusation>> {
    let level = prop_oneof![Just(Level::Suspect), Just(Level::Dead)];
    (any_incarnation(), level, prop::collection::vec(any::<u32>(), 0..6))
        .prop_map(|(incarnation, level, accusers)| accused(incarnation, level, &accusers))
}

/// Generates records without metadata.
fn any_record() -> impl Strategy<Value = Record<SocketAddr, &'static [u8]>> {
    let phase = prop_oneof![Just(Phase::Up), Just(Phase::Leaving), Just(Phase::Left)];
    let address = any::<SocketAddr>().prop_map(crate::Address::canonical);
    let claim = (any_incarnation(), phase, any::<[u8; 2]>(), address);
    (any::<u8>(), any::<u32>(), any_id(), claim, any_accusation()).prop_map(
        |(round, age, id, (incarnation, phase, versions, address), accusation)| {
            let claim = Claim { incarnation, phase, versions, address, meta: &[][..] };
            Record { round, age, id, claim, accusation, trailer: &[] }
        },
    )
}

/// Returns the number of bytes that a length takes.
fn varint(value: usize) -> usize {
    postcard::to_slice(&(value as u32), &mut [0; 5]).unwrap().len()
}

#[test]
fn known_records_are_read_once() {
    let mut buf = [0; 1_200];
    let mut writer = Writer::datagram(&mut buf, 1_200, STAMP, SENDER);
    assert!(put_record(&mut writer, &alice()));
    assert!(writer.put(PING, &ping()));
    assert!(put_record(&mut writer, &bob()));
    let (len, _) = writer.finish();
    let (_, body) = open(&buf[..len], STAMP).unwrap();
    let known = check::<SocketAddr>(body, |record| record.id == ALICE).unwrap();
    assert_eq!(known, 0b001);
    let read: Vec<Message<'_, SocketAddr>> =
        messages(body, known).map(|(_, _, message)| message).collect();
    assert_eq!(
        read,
        [
            Message::Detector(DetectorMessage::Ping(ping())),
            Message::Member(MemberMessage::Record(bob()))
        ]
    );
}

/// One call to a writer.
#[derive(Clone, Copy, Debug)]
enum Step {
    Put(usize),
    Adverts(usize),
    Pad(usize),
    Limit(usize),
}

fn any_step() -> impl Strategy<Value = Step> {
    // More cases around the sizes at which a length takes one more byte.
    let size = prop_oneof![0..400usize, 120..140usize, 16_370..16_400usize];
    prop_oneof![
        size.clone().prop_map(Step::Put),
        size.clone().prop_map(Step::Adverts),
        size.clone().prop_map(Step::Pad),
        size.prop_map(Step::Limit),
    ]
}

/// Takes the steps and checks the writer's invariants after each. Returns the number of messages.
fn check_invariants(writer: &mut Writer<'_>, steps: &[Step], most: usize) -> usize {
    let bytes = [7; 17_000];
    let mut limit = most;
    let mut count = 0;
    for &step in steps {
        let before = writer.len();
        let room = writer.room();
        assert_eq!(room, limit - before);
        match step {
            Step::Put(size) => {
                let body = varint(size) + size;
                let message = 1 + varint(body) + body;
                let fits = message <= room;
                assert_eq!(writer.put(WANT, &&bytes[..size]), fits);
                assert_eq!(writer.len(), if fits { before + message } else { before });
            }
            Step::Adverts(size) => write_advert_list(writer, Set::Members, &bytes[..size / 6 * 6]),
            Step::Pad(size) => {
                writer.pad(size);
                let missing = size.saturating_sub(before).min(room);
                let padded = writer.len() - before;
                let unreachable = [1, 130, 16_387].contains(&missing);
                assert_eq!(padded, missing - usize::from(unreachable));
            }
            Step::Limit(size) => {
                writer.limit(size);
                limit = size.min(most).max(before);
                assert_eq!(writer.len(), before);
            }
        }
        assert!(writer.len() <= limit);
        count += usize::from(writer.len() > before);
    }
    count
}

proptest! {
    #[test]
    fn messages_survive_a_round_trip(
        numbers in any::<[u32; 3]>(),
        flag in any::<bool>(),
        record in any_record(),
        bytes in prop::collection::vec(any::<u8>(), 0..700),
        cut in any::<prop::sample::Index>(),
    ) {
        let messages = every_message(numbers, flag, &record, &bytes);
        let mut frame = Vec::new();
        let mut writer = Writer::frame(&mut frame, 1 << 20, STAMP, SENDER);
        for message in &messages {
            prop_assert!(put(&mut writer, message));
        }
        let (len, sent) = writer.finish();
        prop_assert_eq!(frame.len(), len);
        // There are two keys and three copies.
        prop_assert_eq!(sent.len(), messages.len() - 3);
        prop_assert_eq!(sent.iter().map(|(_, count)| *count as usize).sum::<usize>(), messages.len());

        let (sender, body) = open(&frame, STAMP).unwrap();
        prop_assert_eq!(sender, SENDER);
        prop_assert_eq!(check::<SocketAddr>(body, |_| false), Ok(0));
        let read: Vec<Message<'_, SocketAddr>> = read_all(body);
        prop_assert_eq!(&read[..], &messages[..]);

        let cut = &body[..cut.index(body.len())];
        let fewer: Vec<Message<'_, SocketAddr>> = read_all(cut);
        prop_assert!(fewer.len() < read.len());
        prop_assert_eq!(&fewer[..], &read[..fewer.len()]);
    }

    #[test]
    fn readable_bytes_survive_a_round_trip(
        bodies in prop::collection::vec((any_kind(), prop::collection::vec(0..20u8, 0..60)), 0..6),
        tail in prop::collection::vec(any::<u8>(), 0..8),
    ) {
        let mut bytes = Vec::new();
        for (kind, body) in &bodies {
            bytes.extend([*kind, body.len() as u8]);
            bytes.extend(body);
        }
        bytes.extend(tail);
        let read: Vec<Message<'_, SocketAddr>> = read_all(&bytes);
        let mut frame = Vec::new();
        let mut writer = Writer::frame(&mut frame, 1 << 20, STAMP, SENDER);
        for message in &read {
            prop_assert!(put(&mut writer, message));
        }
        writer.finish();
        let body = open(&frame, STAMP).unwrap().1;
        prop_assert_eq!(read_all(body), read);
    }

    #[test]
    fn arbitrary_bytes_are_decoded_or_rejected(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let readable = check::<SocketAddr>(&bytes, |_| false).is_ok();
        let count = read_all::<SocketAddr>(&bytes).len();
        prop_assert!(!readable || (count == 0) == bytes.is_empty());
        prop_assert!(open(&bytes, STAMP).is_err(), "one chance in 2^40 to hit version, flags, tag");
    }

    #[test]
    fn datagram_stays_within_budget(
        steps in prop::collection::vec(any_step(), 0..12),
        budget in prop_oneof![156..1_300usize, 16_000..40_000usize],
    ) {
        let mut buf = [0; 40_000];
        let most = budget - SEAL + CHECKSUM;
        let mut writer = Writer::datagram(&mut buf, budget, STAMP, SENDER);
        let count = check_invariants(&mut writer, &steps, most);
        let (len, _) = writer.finish();
        prop_assert!(len <= most);
        prop_assert!(buf[most..].iter().all(|&byte| byte == 0), "no byte behind the budget");
        let body = open(&buf[..len], STAMP).unwrap().1;
        prop_assert_eq!(check::<u32>(body, |_| false), Ok(0));
        prop_assert_eq!(read_all::<u32>(body).len(), count);
    }

    #[test]
    fn frame_stays_within_limit(
        steps in prop::collection::vec(any_step(), 0..12),
        limit in prop_oneof![4_096..6_000usize, 16_000..40_000usize],
    ) {
        let mut frame = std::vec![9; 50_000];
        let mut writer = Writer::frame(&mut frame, limit, STAMP, SENDER);
        let count = check_invariants(&mut writer, &steps, limit - SEAL + CHECKSUM);
        let (len, _) = writer.finish();
        prop_assert_eq!(frame.len(), len);
        let body = open(&frame, STAMP).unwrap().1;
        prop_assert_eq!(check::<u32>(body, |_| false), Ok(0));
        prop_assert_eq!(read_all::<u32>(body).len(), count);
    }
}

#[test]
fn invalid_envelope_reports_the_reason() {
    let mut buf = [0; 256];
    let (len, _) = Writer::datagram(&mut buf, 256, STAMP, SENDER).finish();
    assert_eq!(open(&buf[..len], STAMP), Ok((SENDER, &[][..])));
    for short in 0..len {
        assert_eq!(open(&buf[..short], STAMP), Err(Reject::TooShort));
    }
    let changed = |place: usize, byte: u8| {
        let mut bytes = buf;
        bytes[place] = byte;
        open(&bytes[..len], STAMP).map(drop)
    };
    assert_eq!(changed(0, (VERSION + 1) << 4), Err(Reject::Version(VERSION + 1)));
    assert_eq!(changed(0, VERSION << 4 | 8), Err(Reject::Flags(8)));
    assert_eq!(changed(4, 0), Err(Reject::Cluster));
    for (place, byte) in buf.iter().enumerate().take(len).skip(5) {
        assert_eq!(changed(place, byte ^ 1), Err(Reject::Damaged));
    }
}

#[test]
fn record_out_of_bounds_is_refused() {
    let mut buf = [0; 1_200];
    let mut writer = Writer::datagram(&mut buf, 1_200, STAMP, SENDER);
    assert!(put(&mut writer, &Message::Member(MemberMessage::Record(bob()))));
    let (len, _) = writer.finish();
    let malformed = Err(Reject::Malformed { kind: RECORD });
    let changed = |place: usize, bytes: &[u8]| {
        let mut changed = buf;
        changed[place..place + bytes.len()].copy_from_slice(bytes);
        check::<SocketAddr>(&changed[ENVELOPE..len - CHECKSUM], |_| false)
    };
    // The epoch follows envelope, header, round, age and id.
    let epoch = ENVELOPE + 2 + 1 + 3 + 16;
    assert_eq!(changed(epoch, &[0xff, 0xff, 0xff, 0xff, 0xff, 0x3f]), Ok(0));
    assert_eq!(changed(epoch, &[0xff; 9]), malformed);
    let phase = epoch + 6 + 4 + 2;
    assert_eq!(changed(phase, &[2]), Ok(0));
    assert_eq!(changed(phase, &[3]), malformed);
    let meta = phase + 1 + 2 + 19;
    assert_eq!(changed(meta, &[0x81, 0x04]), malformed);
    let accused = meta + 1 + 6;
    assert_eq!(changed(accused, &[2]), malformed);
    let accusers = accused + 1 + 12 + 1;
    assert_eq!(changed(accusers, &[15]), malformed);
}

#[test]
fn range_of_a_copy_that_is_not_pushed_is_refused() {
    let mut buf = [0; 1_200];
    let mut writer = Writer::datagram(&mut buf, 1_200, STAMP, SENDER);
    assert!(writer.put(COPY, &copy()));
    let (len, _) = writer.finish();
    let flags = ENVELOPE + 2;
    assert_eq!(buf[flags], 1 | 4 | 8);
    buf[flags] = 1 | 8;
    let checked = check::<SocketAddr>(&buf[ENVELOPE..len - CHECKSUM], |_| false);
    assert_eq!(checked, Err(Reject::Malformed { kind: COPY }));
}

/// [`Local`](crate::Local) and `set_meta` leave room for this record.
#[test]
fn largest_record_fits_its_reserve() {
    let incarnation = Incarnation { epoch: Epoch::MAX, nonce: u32::MAX, number: u32::MAX };
    let accusation = accused(incarnation, Level::Dead, &[1, 2, 3, 4]);
    let claim = Claim {
        incarnation,
        phase: Phase::Up,
        versions: [u8::MAX; 2],
        address: SocketAddr::new([u16::MAX; 8].into(), u16::MAX),
        meta: &[7; MAX_META][..],
    };
    let record = Record { round: 255, age: u32::MAX, id: BOB, claim, accusation, trailer: &[] };
    let mut buf = [0; 1_200];
    let mut writer = Writer::datagram(&mut buf, 1_200, STAMP, SENDER);
    assert!(put(&mut writer, &Message::Member(MemberMessage::Record(record))));
    // Kind and length; the address; the metadata; and the rest.
    assert_eq!(writer.len() - ENVELOPE - CHECKSUM, 3 + 20 + MAX_META + 78);
}
