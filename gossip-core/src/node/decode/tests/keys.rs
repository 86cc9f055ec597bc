//! The vectors of messages about keys.

use super::*;

fn owned_key() -> KeyRecord<'static> {
    let generation_tag = key().target_tag(&BOB, incarnation(300));
    KeyRecord {
        round: 0,
        age: 0,
        writer: KeyWriter::Owner { short: key().short(&BOB), generation_tag },
        stamp: 300,
        deleted: false,
        ttl: None,
        extra_ttl: ExtraTtl(0),
        key: b"service/web",
        value: Value::Whole(b"up"),
    }
}

/// Returns a shared key with a time to live, whose value is missing.
fn key_without_value() -> KeyRecord<'static> {
    KeyRecord {
        round: 255,
        age: 5_000,
        writer: KeyWriter::Shared { short: key().short(&BOB), counts: false },
        stamp: 1_700_000_000_000 << 16 | 7,
        ttl: Some(60_000),
        key: b"config",
        value: Value::Absent(200_000),
        ..owned_key()
    }
}

fn tombstone() -> KeyRecord<'static> {
    KeyRecord { round: 255, age: 90_000, deleted: true, value: Value::Whole(&[]), ..owned_key() }
}

fn check_key(vector: &str, record: KeyRecord<'static>) {
    check_put(vector, KEY, &record, Message::Store(KeysMessage::Key(record)));
}

#[test]
fn vector_key() {
    check_key(include_str!("../../../../tests/vectors/key.hex"), owned_key());
}

#[test]
fn vector_key_tombstone() {
    check_key(include_str!("../../../../tests/vectors/key_tombstone.hex"), tombstone());
}

#[test]
fn vector_key_shared_without_value() {
    check_key(
        include_str!("../../../../tests/vectors/key_shared_without_value.hex"),
        key_without_value(),
    );
}

#[test]
fn vector_key_signed_for_months() {
    let vector = include_str!("../../../../tests/vectors/key_signed_for_months.hex");
    let record = KeyRecord { ttl: Some(u32::MAX), extra_ttl: ExtraTtl(1_000), ..owned_key() };
    let body = (record, Rest(&[0x99; 64]), record.extra_ttl);
    check_put(vector, KEY, &body, Message::Store(KeysMessage::Key(record)));
}

/// Short ids of two keys.
const KEY_SHORTS: [ShortId; 2] = [ShortId(0x1413_1211), ShortId(0x2423_2221)];

#[test]
fn vector_key_want() {
    let vector = include_str!("../../../../tests/vectors/key_want.hex");
    let items = KEY_SHORTS.map(|short| short.0.to_le_bytes()).concat();
    let want = Want { items: Items(&items) };
    check_put(vector, KEY_WANT, &want, Message::Store(KeysMessage::Want(want)));
}

#[test]
fn vector_key_history() {
    let vector = include_str!("../../../../tests/vectors/key_history.hex");
    let mut history = History::new(key(), 10);
    let writer = KeyWriter::Shared { short: key().short(&BOB), counts: true };
    for (write, millis) in [(1, 0), (2, 5), (4, 9)] {
        history.add(Instant::ORIGIN, writer, (1_700_000_000_000 + millis) << 16 | write);
    }
    let mut extracts = Vec::new();
    let place = history.write(HistoryPosition::FIRST, |_, _, _| Extent::All, 1_000, &mut extracts);
    let keys = 0xe8e7_e6e5_e4e3_e2e1;
    let digest = 0xd8d7_d6d5_d4d3_d2d1;
    let page = HistoryPage {
        keys,
        digest,
        is_answer: true,
        place,
        extracts: &extracts,
        expiry_digest: None,
    };
    check_put(vector, HISTORY, &page, Message::Store(KeysMessage::History(page)));
}

#[test]
fn vector_wall_clock() {
    let vector = include_str!("../../../../tests/vectors/wall_clock.hex");
    let clock = WallClock { millis: 1_700_000_000_000, asks: true, stamp: ClockReading(None) };
    check_put(vector, CLOCK, &clock, Message::Store(KeysMessage::Clock(clock)));
}

fn piece_want() -> PieceWant {
    PieceWant { at: ValuePosition { of: KEY_SHORTS[0], first: 1_000 }, len: 32_768, version: None }
}

#[test]
fn vector_key_piece_want() {
    let vector = include_str!("../../../../tests/vectors/key_piece_want.hex");
    let want = piece_want();
    check_put(vector, PIECE_WANT, &want, Message::Store(KeysMessage::PieceWant(want)));
}

#[test]
fn vector_key_piece() {
    let vector = include_str!("../../../../tests/vectors/key_piece.hex");
    let piece = Piece {
        at: piece_want().at,
        bytes: b"abc",
        record: key_without_value(),
        signature: &[],
        version: [1, 2, 3, 4],
    };
    check_put(vector, PIECE, &piece, Message::Store(KeysMessage::Piece(piece)));
}

#[test]
fn vector_key_adverts() {
    let vector = include_str!("../../../../tests/vectors/key_adverts.hex");
    let names = KEY_SHORTS.map(|short| Advert { short, version: 0xb2b1 }.to_bytes()).concat();
    let write = |writer: &mut Writer<'_>| write_advert_list(writer, Set::Keys, &names);
    check_vector(vector, write, &[Message::Rumor(RumorMessage::Adverts(Set::Keys, Items(&names)))]);
}

#[test]
fn vector_key_sync() {
    let vector = include_str!("../../../../tests/vectors/key_sync.hex");
    let item = |short: ShortId| [short.0.to_le_bytes(), [0xd1, 0xd2, 0xd3, 0xd4]].concat();
    let items = KEY_SHORTS.map(item).concat();
    let sync = Sync { first: ShortId(0), last: ShortId(u32::MAX), items: Items(&items) };
    let message = Message::Repair(Set::Keys, RepairMessage::Sync(sync));
    check_put(vector, Set::Keys.kind(SYNC), &sync, message);
}

#[test]
fn vector_key_sync_end() {
    let vector = include_str!("../../../../tests/vectors/key_sync_end.hex");
    let end = SyncEnd { digest: DIGEST, more: false };
    let message = Message::Repair(Set::Keys, RepairMessage::SyncEnd(end));
    check_put(vector, Set::Keys.kind(SYNC_END), &end, message);
}

#[test]
fn vector_key_roots() {
    let vector = include_str!("../../../../tests/vectors/key_roots.hex");
    let roots = Roots { digests: core::array::from_fn(|root| [0xe0, root as u8]) };
    let message = Message::Repair(Set::Keys, RepairMessage::Roots(roots));
    check_put(vector, Set::Keys.kind(ROOTS), &roots, message);
}

#[test]
fn vector_key_digests() {
    let vector = include_str!("../../../../tests/vectors/key_digests.hex");
    let digests = core::array::from_fn(|digit| [0xf0, 0xf1, 0xf2, digit as u8]);
    let digests = Digests { first: ShortId(0xa000_0000), digits: 1, digests };
    let message = Message::Repair(Set::Keys, RepairMessage::Digests(digests));
    check_put(vector, Set::Keys.kind(DIGESTS), &digests, message);
}

#[test]
fn vector_ping_with_keys() {
    let vector = include_str!("../../../../tests/vectors/ping_with_keys.hex");
    let ping = Ping { keys: 0xfcfb_faf9, ..ping() };
    check_put(vector, PING, &ping, Message::Detector(DetectorMessage::Ping(ping)));
}

#[test]
fn vector_ack_with_keys() {
    let vector = include_str!("../../../../tests/vectors/ack_with_keys.hex");
    let keys = 0xfcfb_faf9;
    let ack = Ack { nonce: NONCE, digest: DIGEST, acquainted: true, appointment: 8_000, keys };
    check_put(vector, ACK, &ack, Message::Detector(DetectorMessage::Ack(ack)));
}

/// The hashes of keys that all nodes of a cluster must agree on.
#[test]
fn vector_key_hashes() {
    let id = NodeId::from_u128(0);
    let own = OwnWriter { id, short: key().short(&id), generation_tag: 1, name: ShortId(1) };
    let mut store = Store::new(&Config::lan(), own, key(), HashKey::new(0, 0));
    let bob = key().short(&BOB);
    let mut shares = Vec::new();
    let shared = KeyRecord { value: Value::Whole(b"{}"), ..key_without_value() };
    let records = [
        (WriterId::Owner(BOB), owned_key()),
        (WriterId::Owner(BOB), KeyRecord { stamp: 301, ..tombstone() }),
    ];
    for (writer_id, record) in records.into_iter().chain([(WriterId::Shared(bob), shared)]) {
        let merged = store.merge(Instant::ORIGIN, writer_id, &record);
        let KeyMerge::Changed(change) = merged else { panic!("{merged:?}") };
        let held = store.records.slot(change.slot);
        shares.push((held.short(), held.fingerprint_share()));
        let advert = store.view().advert(change.slot).unwrap();
        assert_eq!(advert.version, (held.fingerprint_share() >> 48) as u16);
    }
    let [(owned, whole), (_, deleted), (short, last)] = shares[..] else { panic!("{shares:?}") };
    let computed = [
        &owned.0.to_le_bytes()[..],
        &short.0.to_le_bytes(),
        &whole.to_le_bytes(),
        &deleted.to_le_bytes(),
        &last.to_le_bytes(),
        &store.records.fingerprint().to_le_bytes(),
        &store.records.digest().to_le_bytes(),
    ];
    let vector = include_str!("../../../../tests/vectors/key_hashes.hex");
    assert_eq!(hex(&computed.concat()), hex(&parse(vector)));
}

#[test]
fn vector_key_piece_want_with_version() {
    let vector = include_str!("../../../../tests/vectors/key_piece_want_with_version.hex");
    let want = PieceWant { version: Some([1, 2, 3, 4]), ..piece_want() };
    check_put(vector, PIECE_WANT, &want, Message::Store(KeysMessage::PieceWant(want)));
}

#[test]
fn vector_key_import() {
    let vector = include_str!("../../../../tests/vectors/key_import.hex");
    let import = Import { source: BOB, key: Some(KEY_SHORTS[0]) };
    check_put(vector, IMPORT, &import, Message::Store(KeysMessage::Import(import)));
}

#[test]
fn vector_key_import_status() {
    let vector = include_str!("../../../../tests/vectors/key_import_status.hex");
    let status = ImportStatus { is_importing: true, key: None };
    check_put(vector, IMPORT_STATUS, &status, Message::Store(KeysMessage::ImportStatus(status)));
}
