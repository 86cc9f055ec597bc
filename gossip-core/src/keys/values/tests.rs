//! The download queue against scripted sources.

use alloc::vec;
use alloc::vec::Vec;

use super::download::Downloads;
use crate::id::ShortId;
use crate::keys::message::{KeyRecord, Piece, Value};
use crate::keys::testing::World;
use crate::membership::effect::Effect;
use crate::membership::testing::id;
use crate::transport::draft::{Draft, KeysDraft};
use crate::wire::keys::ValuePosition;
use crate::{Config, NodeId, Scope};

const KEY: ShortId = ShortId(1);

/// Downloads by datagram from members 1 and 2, which answer each request with `len` bytes after 400 ms. Member 2's
/// stamp is greater by `newer`. Returns the member and the offset of each request.
fn requests(len: usize, newer: u64) -> Vec<(NodeId, u32)> {
    let mut world = World::new(Config::lan().with(|it| it.requests.enabled = false), 2);
    let World { base, store } = &mut world;
    let slot = store.set(base.now, Scope::Shared, b"key", b"", None).unwrap().unwrap().slot;
    let record =
        KeyRecord { value: Value::Absent(1 << 20), ..store.record(slot, 0, base.now).unwrap() };
    let mut downloads = Downloads::new(&[0; 32]);
    downloads.on_offer(&base.cx(), id(1), KEY, &record);
    downloads.on_offer(
        &base.cx(),
        id(2),
        KEY,
        &KeyRecord { stamp: record.stamp + newer, ..record },
    );
    let bytes = vec![0; len];
    let mut requests = Vec::new();
    for _ in 0..20 {
        downloads.advance(&mut base.cx());
        base.wait(400);
        for effect in base.effects() {
            let Effect::Send { to, draft: Draft::Keys(KeysDraft::WantPieces(want)) } = effect
            else {
                panic!("{effect:?}");
            };
            requests.push((to, want.at.first));
            let piece =
                Piece { at: want.at, bytes: &bytes, record, signature: &[], version: [0; 4] };
            downloads.on_piece(&base.cx(), to, &piece);
        }
    }
    requests
}

#[test]
fn another_source_resumes_after_a_time_slice() {
    let requests = requests(20_000, 0);
    assert_eq!(requests[0], (id(1), 0));
    assert_eq!(requests[19], (id(2), 19 * 20_000));
}

#[test]
fn download_switches_versions_only_if_its_source_stalls() {
    assert!(requests(20_000, 1).iter().all(|(to, _)| *to == id(1)));
    assert!(requests(100, 1).iter().any(|(to, _)| *to == id(2)));
}

#[test]
fn obsolete_piece_discards_only_the_bytes_of_its_own_version() {
    for is_forged in [false, true] {
        let mut world = World::new(Config::lan().with(|it| it.requests.enabled = false), 1);
        let World { base, store } = &mut world;
        let slot = store.set(base.now, Scope::Shared, b"key", b"", None).unwrap().unwrap().slot;
        let record =
            KeyRecord { value: Value::Absent(200), ..store.record(slot, 0, base.now).unwrap() };
        let mut downloads = Downloads::new(&[0; 32]);
        downloads.on_offer(&base.cx(), id(1), KEY, &record);
        downloads.advance(&mut base.cx());
        let piece_at = |first| Piece {
            at: ValuePosition { of: KEY, first },
            bytes: &[0; 100],
            record,
            signature: &[],
            version: [0; 4],
        };
        downloads.on_piece(&base.cx(), id(1), &piece_at(0));

        // A forged piece can have the right sync version, and a stamp that makes it obsolete.
        let stamp = record.stamp - u64::from(is_forged);
        downloads
            .on_obsolete_piece(&Piece { record: KeyRecord { stamp, ..record }, ..piece_at(0) });
        let value = downloads.on_piece(&base.cx(), id(1), &piece_at(100));
        assert_eq!(value.is_some(), is_forged);
    }
}
