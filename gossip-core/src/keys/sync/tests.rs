//! Rounds with peers that reply, but keep a sweep or a history fetch from finishing.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use super::sweep::{Progress, StallCause};
use super::*;
use crate::Scope;
use crate::id::ShortId;
use crate::keys::ReplicatedKeys;
use crate::keys::message::{HistoryPage, KeyRecord};
use crate::keys::store::Store;
use crate::keys::store::sequence::KeyWriter;
use crate::keys::testing::World;
use crate::membership::Membership;
use crate::membership::effect::Effect;
use crate::membership::repair::message::{Digests, RepairMessage, Sync};
use crate::membership::testing::{claim, id};
use crate::replica::{Entry, Prefix};
use crate::transport::draft::KeysDraft;
use crate::transport::source::{Source, Via};
use crate::wire::keys::HistoryPosition;
use crate::wire::{Items, Unsealed};

/// Returns a node that has asked its only peer for its history.
fn fetching_history(config: Config) -> (World, Synchronizer) {
    let mut world = World::new(config, 1);
    let mut sync = Synchronizer::new(world.base.now, &[0; 32]);
    sync.history.begin_if_due(&mut world.cx(), id(1), false);
    assert!(sync.history.is_running());
    (world, sync)
}

fn page(place: Option<HistoryPosition>, extracts: &[u8]) -> HistoryPage<'_> {
    HistoryPage { keys: 0, digest: 0, is_answer: true, place, extracts, expiry_digest: None }
}

/// Iterates breadth-first over digests in which all children differ from those of an empty store.
fn forged_digests() -> impl Iterator<Item = Digests> {
    let mut prefixes = VecDeque::from_iter(Prefix::ROOT.children(u16::MAX));
    core::iter::from_fn(move || {
        let prefix = prefixes.pop_front()?;
        prefixes.extend(prefix.children(u16::MAX));
        Some(Digests { first: prefix.range().0, digits: prefix.digits(), digests: [[1; 4]; 16] })
    })
}

#[test]
fn endless_history_fetch_is_abandoned() {
    let (mut world, mut sync) =
        fetching_history(Config::lan().with(|config| config.keys.max = 1_000));
    let history = &mut sync.history;
    let pages = (2..1_000).position(|version| {
        let next = HistoryPosition { version, ..HistoryPosition::FIRST };
        history.on_page(&mut world.cx(), id(1), &page(Some(next), &[]), true);
        !history.is_running()
    });
    assert!(pages.is_some_and(|pages| pages >= 250), "{pages:?}");
}

/// Waits until a confirmation starts the next fetch, and completes that. Returns the seconds that it has waited.
fn seconds_until_next_fetch(world: &mut World, history: &mut HistoryFetch) -> usize {
    let seconds = (0..5_000).position(|_| {
        history.begin_if_due(&mut world.cx(), id(1), false);
        world.base.wait(if history.is_running() { 0 } else { 1_000 });
        history.is_running()
    });
    history.on_page(&mut world.cx(), id(1), &page(None, &[]), true);
    seconds.unwrap()
}

#[test]
fn history_is_fetched_again_soon_after_the_first_time_and_after_many_gaps() {
    let mut world = World::new(Config::lan(), 1);
    let history = &mut HistoryFetch::new(world.base.now);
    let pauses = [(); 5].map(|()| seconds_until_next_fetch(&mut world, history));
    assert_eq!(pauses, [0, 1, 2, 4, 3_600]);
    let writer = KeyWriter::Owner { short: ShortId(7), generation_tag: 1 };
    for version in 1..=70 {
        world.store.history.add(world.base.now, writer, 2 * version);
    }
    assert_eq!(seconds_until_next_fetch(&mut world, history), 11);
}

#[test]
fn failed_history_fetch_resumes_unless_it_came_from_a_newcomer() {
    let position = |version| HistoryPosition { version, ..HistoryPosition::FIRST };
    for (is_seed, from) in [(true, position(5)), (false, HistoryPosition::FIRST)] {
        let mut world = World::new(Config::lan(), 2);
        let mut sync = Synchronizer::new(world.base.now, &[0; 32]);
        sync.state.fetch_from(is_seed.then_some(id(1)), true);
        sync.on_confirmed(&mut world.cx(), id(1), false);
        sync.history.on_page(&mut world.cx(), id(1), &page(Some(position(5)), &[0]), true);
        sync.history.on_page(&mut world.cx(), id(1), &page(Some(position(9)), &[0]), false);
        sync.history.give_up(world.base.now);
        sync.lose_seed(&mut world.cx(), id(1));
        sync.state.fetch_from(Some(id(2)), true);
        sync.on_confirmed(&mut world.cx(), id(2), false);
        let Some(Effect::Send { draft, .. }) = world.base.effects().pop() else { panic!() };
        assert_eq!(draft, KeysDraft::HistoryRequest { from }.into());
    }
}

#[test]
fn history_requests_back_off() {
    let (mut world, Synchronizer { mut history, .. }) = fetching_history(Config::lan());
    let timeouts = core::iter::from_fn(|| {
        let due = history.next_timeout()?;
        let timeout = due.saturating_duration_since(world.base.now);
        world.base.now = due;
        history.on_timeout(&mut world.cx());
        Some(timeout)
    });
    let timeouts = Vec::from_iter(timeouts);
    assert_eq!(timeouts, [1, 1, 2, 2, 4, 4].map(|factor| factor * timeouts[0]));
}

#[test]
fn history_request_is_not_repeated_to_a_restarted_peer() {
    let (mut world, Synchronizer { mut history, .. }) = fetching_history(Config::lan());
    world.base.now = history.next_timeout().unwrap();
    restart_peer(&mut world);
    history.on_timeout(&mut world.cx());
    assert_eq!((world.base.effects(), history.is_running()), (Vec::new(), false));
}

#[test]
fn failed_stream_to_a_restarted_peer_ends_a_history_fetch() {
    let (mut world, Synchronizer { mut history, .. }) = fetching_history(Config::lan());
    let second = HistoryPosition { version: 2, ..HistoryPosition::FIRST };
    history.on_page(&mut world.cx(), id(1), &page(Some(second), &[]), false);
    restart_peer(&mut world);
    history.on_request_ended(&mut world.cx(), id(1), second);
    assert_eq!((world.base.effects(), history.is_running()), (Vec::new(), false));
}

/// Gives member 1 a new generation, and discards the effects so far.
fn restart_peer(world: &mut World) {
    let mut restarted = claim(1, 0);
    restarted.incarnation.nonce = 1;
    let now = world.base.now;
    world.base.table.merge(now, id(1), &restarted, None, Duration::ZERO);
    world.base.effects();
}

#[test]
fn history_fetch_is_abandoned_at_the_sweep_deadline() {
    let (mut world, mut sync) = fetching_history(Config::lan());
    sync.history.on_page(&mut world.cx(), id(1), &page(None, &[0]), false);
    world.base.wait(1_000);
    sync.begin_round(world.base.now);
    sync.advance(&mut world.cx());
    sync.round.as_mut().unwrap().on_ack(&world.cx(), id(1), false);
    sync.advance(&mut world.cx());
    for digests in forged_digests().take(600) {
        assert!(sync.history.sweep_from().is_some());
        assert!(
            sync.sweep_with(Direction::TwoWay, Some(id(1)))
                .unwrap()
                .on_digests(&world.store, &digests)
        );
        world.base.wait(100);
        sync.advance(&mut world.cx());
    }
    assert_eq!(sync.required_peer(&world.cx()), None);
}

#[test]
fn forged_digests_take_bounded_memory() {
    let mut world = World::new(Config::lan(), 1);
    let mut sweep = Sweep::new(&world.cx(), id(1), false);
    let digests = forged_digests().take(5_000);
    assert!(digests.filter(|digests| sweep.on_digests(&world.store, digests)).count() < 2_000);
}

/// Replies to the sweep with an empty list from `peer` for each top-level prefix in the mask `digits`.
fn list_nothing(world: &mut World, sync: &mut Synchronizer, peer: u32, digits: u16) {
    for prefix in Prefix::ROOT.children(digits) {
        let (first, last) = prefix.range();
        let sweep = sync.sweep_with(Direction::TwoWay, Some(id(peer))).unwrap();
        let list = Sync { first, last, items: Items(&[]) };
        assert_eq!(sweep.on_list(&mut world.cx(), list), Some(Progress::Advanced));
    }
}

#[test]
fn sweep_of_empty_peer_completes_without_a_bulk_push() {
    let mut world = World::new(Config::lan(), 3);
    let now = world.base.now;
    for key in 0..400_u16 {
        world.store.set(now, Scope::Shared, &key.to_le_bytes(), b"value", None).unwrap();
    }
    let mut sync = Synchronizer::new(now, &[0; 32]);
    sync.begin_round(now);
    sync.advance(&mut world.cx());
    for peer in 1..=3 {
        sync.round.as_mut().unwrap().on_ack(&world.cx(), id(peer), peer == 1);
    }
    for peer in [3, 2] {
        sync.advance(&mut world.cx());
        list_nothing(&mut world, &mut sync, peer, 0x00ff);
        world.base.wait(200);
        sync.on_due(&mut world.cx(), false, false);
        assert_eq!(sync.advance(&mut world.cx()), None);
        list_nothing(&mut world, &mut sync, peer, 0xff00);
        assert!(sync.state.is_stale());
        assert_eq!(sync.advance(&mut world.cx()), Some(RoundEvent::Swept(id(peer))));
    }
    assert_eq!(sync.advance(&mut world.cx()), Some(RoundEvent::Finished));
    assert!(!world.base.effects().iter().any(|effect| matches!(effect, Effect::Exchange { .. })));
}

#[test]
fn reported_download_clears_the_penalties_of_a_silent_peer() {
    for (reported, is_skipped) in [(StallCause::Idle, true), (StallCause::Downloading, false)] {
        let mut world = World::new(Config::lan(), 2);
        let now = world.base.now;
        let mut sync = Synchronizer::new(now, &[0; 32]);
        sync.begin_round(now);
        sync.advance(&mut world.cx());
        sync.round.as_mut().unwrap().on_ack(&world.cx(), id(1), true);
        for cause in [StallCause::Silent, reported, StallCause::Silent] {
            sync.round.as_mut().unwrap().on_ack(&world.cx(), id(2), false);
            sync.advance(&mut world.cx());
            let sweep = sync.sweep_with(Direction::TwoWay, Some(id(2))).unwrap();
            sweep.stall_cause = cause;
            sweep.deadline = now;
            assert_eq!(sync.advance(&mut world.cx()), Some(RoundEvent::Overdue(id(2))));
        }
        assert_eq!(sync.advance(&mut world.cx()), is_skipped.then_some(RoundEvent::Finished));
    }
}

/// Returns a push that has begun to sweep member 1, and discards the effects so far.
fn begin_push(world: &mut World, rng: &mut Rng) -> Pusher {
    let mut pusher = Pusher::default();
    pusher.request();
    pusher.advance(&mut world.cx(), rng, &mut Gateway::default());
    pusher.round.as_mut().unwrap().on_ack(&world.cx(), id(1), false);
    pusher.advance(&mut world.cx(), rng, &mut Gateway::default());
    world.base.effects();
    pusher
}

/// Returns a list of versions for the top-level prefix of a key.
fn list_around(key: ShortId, items: &[u8]) -> Sync<'_> {
    let (first, last) = Prefix::new(key.0 & 0xf000_0000, 1).range();
    Sync { first, last, items: Items(items) }
}

#[test]
fn push_polls_for_large_values_unless_it_waits_for_a_bulk_transfer() {
    for (keys, is_transferring, polls) in [(1, true, true), (16, false, true), (16, true, false)] {
        let mut world = World::new(Config::lan(), 1);
        for key in 0..keys {
            world.store.set(world.base.now, Scope::Shared, &[key], &[0; 5_000], None).unwrap();
        }
        let mut rng = Rng::new(&[0; 32], "test");
        let mut pusher = begin_push(&mut world, &mut rng);
        let sweep = pusher.round.as_mut().unwrap().sweep.as_mut().unwrap();
        for prefix in Prefix::ROOT.children(u16::MAX) {
            sweep.on_list(&mut world.cx(), list_around(prefix.range().0, &[]));
        }
        pusher.advance(&mut world.cx(), &mut rng, &mut Gateway::default());
        world.base.effects();
        world.base.now = pusher.next_timeout().unwrap();
        assert!(!pusher.on_timeout(&mut world.cx(), &mut rng, is_transferring));
        assert_eq!(!world.base.effects().is_empty(), polls);
    }
}

#[test]
fn push_skips_a_peer_that_stalls_unless_it_is_downloading() {
    for (cause, is_skipped) in [(StallCause::Idle, true), (StallCause::Downloading, false)] {
        let mut world = World::new(Config::lan(), 2);
        let mut rng = Rng::new(&[0; 32], "test");
        let mut pusher = begin_push(&mut world, &mut rng);
        pusher.round.as_mut().unwrap().sweep.as_mut().unwrap().stall_cause = cause;
        let mut pinged = Vec::new();
        while pinged.is_empty() {
            world.base.now = pusher.next_timeout().unwrap();
            pusher.on_timeout(&mut world.cx(), &mut rng, false);
            pusher.advance(&mut world.cx(), &mut rng, &mut Gateway::default());
            for effect in world.base.effects() {
                if let Effect::Ping { to, .. } = effect {
                    pinged.push(to);
                }
            }
        }
        assert_eq!(pinged.contains(&id(1)), !is_skipped);
    }
}

#[test]
fn another_key_with_the_same_short_id_does_not_confirm_a_push() {
    let mut world = World::new(Config::lan(), 1);
    let now = world.base.now;
    let writer_id = world.store.writer_id(Scope::Shared);
    let mut seen = BTreeMap::new();
    let collision = (0_u32..).map(u32::to_le_bytes).find_map(|key| {
        let short = world.store.short(writer_id, &key);
        seen.insert(short, key).map(|other| (short, key, other))
    });
    let (short, key, other) = collision.unwrap();
    let slot = world.store.set(now, Scope::Shared, &key, b"", None).unwrap().unwrap().slot;
    let mut sweep = Sweep::new(&world.cx(), id(1), true);
    sweep.on_list(&mut world.cx(), list_around(short, &[]));

    let pushed = world.store.record(slot, 0, now).unwrap();
    let mut confirms =
        |record| sweep.on_record(now, &world.store, writer_id, record, Some(id(1)), Via::Datagram);
    let refused = KeyRecord { key: &other, ..pushed };
    assert!(!confirms(&refused));
    assert!(confirms(&pushed));
}

#[test]
fn push_ignores_a_key_that_only_the_peer_has_under_the_same_short_id() {
    for (is_one_way, backlog) in [(true, 0), (false, 1)] {
        let mut world = World::new(Config::lan(), 1);
        let change = world.store.set(world.base.now, Scope::Shared, b"key", b"", None);
        let stored = world.store.records.slot(change.unwrap().unwrap().slot);
        let key = stored.short();
        let items = [key.0, stored.version(), key.0, !stored.version()].map(u32::to_le_bytes);
        let mut sweep = Sweep::new(&world.cx(), id(1), is_one_way);
        let progress = sweep.on_list(&mut world.cx(), list_around(key, items.as_flattened()));
        assert_eq!((progress, sweep.backlog()), (Some(Progress::Advanced), backlog));
    }
}

/// Returns a node whose round has pinged its only peer, because a page of that peer's history waits for a sweep.
fn with_waiting_page() -> (Box<Membership<u32>>, ReplicatedKeys) {
    let World { base: world, .. } = World::new(Config::lan(), 1);
    let mut base = Membership::new(world.now, Config::lan(), world.table.clone(), &[0; 32]);
    let mut keys = ReplicatedKeys::new(&base.state, &[0; 32], ShortId(1));
    let cx = &mut keys.store.cx(&mut base);
    keys.sync.history.begin_if_due(cx, id(1), false);
    keys.on_history_page(&mut base, id(1), &HistoryPage { keys: 1, ..page(None, &[0]) });
    base.state.now = keys.sync.history.sweep_from().unwrap();
    keys.on_sync_timeout(&mut base);
    (base, keys)
}

/// Starts the sweep with an ack whose digest differs.
fn ack(base: &mut Membership<u32>, keys: &mut ReplicatedKeys, via: Via) {
    let nonce = keys.sync.round.as_ref().unwrap().nonce(&base.state.table, &id(1));
    let nonce = if via == Via::Datagram { nonce } else { !nonce };
    assert!(keys.on_round_ack(base, id(1), nonce, !keys.store.records.digest()));
}

#[test]
fn sweep_after_an_ack_on_a_stream_does_not_release_history_pages() {
    for (via, is_released) in [(Via::Datagram, true), (Via::Reply, false)] {
        let (mut base, mut keys) = with_waiting_page();
        ack(&mut base, &mut keys, via);
        for prefix in Prefix::ROOT.children(u16::MAX) {
            let (first, last) = prefix.range();
            let list = RepairMessage::Sync(Sync { first, last, items: Items(&[]) });
            assert!(keys.on_sweep_reply(&mut base, Some(id(1)), &list));
        }
        assert_eq!(keys.sync.history.has_arrived(), is_released);
    }
}

#[test]
fn frame_or_download_older_than_the_listed_version_does_not_complete_a_key() {
    for (via, len) in [(Via::Reply, 1), (Via::Datagram, 5_000)] {
        let (mut base, mut keys) = with_waiting_page();
        let now = base.state.now;
        let set = |store: &mut Store, byte| {
            store.set(now, Scope::Shared, b"key", &[byte].repeat(len), None).unwrap().unwrap().slot
        };
        let slot = set(&mut keys.store, 0);
        let old = keys.store.clone();
        let mut new = keys.store.clone();
        set(&mut new, 1);
        ack(&mut base, &mut keys, Via::Datagram);
        let listed = new.records.slot(slot);
        let item = [listed.short().0.to_le_bytes(), listed.version().to_le_bytes()];
        let list = RepairMessage::Sync(list_around(listed.short(), item.as_flattened()));
        keys.on_sweep_reply(&mut base, Some(id(1)), &list);
        let table = &base.state.table;
        let source = Source::new(table, &1, &Unsealed::plain(table.short(&id(1)), &[]), via);
        for (store, backlog) in [(old, 1), (new, 0)] {
            keys.store = store.clone();
            let record = store.record(slot, 0, now).unwrap();
            keys.pass_record_to_sweep(&mut base, &source, store.writer_id(Scope::Shared), &record);
            assert_eq!(
                keys.sync.sweep_with(Direction::TwoWay, Some(id(1))).unwrap().backlog(),
                backlog
            );
        }
    }
}
