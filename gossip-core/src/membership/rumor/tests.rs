//! Unit tests of rumour spreading.

use alloc::vec::Vec;

use super::*;
use crate::id::ShortId;
use crate::keys::store::Scope;
use crate::member::Level;
use crate::member::message::Record;
use crate::membership::effect::Effect;
use crate::membership::testing::{World, id};
use crate::replica::Advert;
use crate::transport::draft::{Draft, RumorDraft};
use crate::util::hash::{ClusterMark, HashKey};
use crate::wire::kind::RECORD;
use crate::wire::{Writer, frames, open};
use crate::{Config, keys};

const CLUSTER: ClusterMark = ClusterMark { tag: [0; 4], key: HashKey::new(1, 2) };

fn rumors() -> Rumors {
    Rumors::new(&[4; 32], Set::Members)
}

/// Spreads the record of a member.
fn spread(world: &mut World, rumors: &mut Rumors, index: u32, age: u8, from: Option<NodeId>) {
    let slot = world.table.find(&id(index)).unwrap();
    world.with_members(|cx, view| rumors.spread(cx, view, slot, age, from));
}

/// Takes the messages that the rumours cause.
fn sent(world: &mut World) -> Vec<(NodeId, RumorDraft)> {
    let sent = |effect| match effect {
        Effect::Send { to, draft: Draft::Rumor(draft) } => (to, draft),
        other => panic!("{other:?}"),
    };
    let direct = core::mem::take(&mut world.transport.outbox.control);
    let direct =
        direct.into_iter().map(|out| Effect::Send { to: out.member.unwrap(), draft: out.draft });
    world.effects().into_iter().chain(direct).map(sent).collect()
}

/// Advances to the next timeout and returns the messages.
fn next(world: &mut World, rumors: &mut Rumors) -> Vec<(NodeId, RumorDraft)> {
    world.now = rumors.next_timeout().unwrap();
    world.with_members(|cx, view| rumors.on_timeout(cx, view));
    sent(world)
}

fn is_advertising((_, draft): &(NodeId, RumorDraft)) -> bool {
    matches!(draft, RumorDraft::Adverts(_))
}

fn tree_age((_, draft): &(NodeId, RumorDraft)) -> u8 {
    match draft {
        RumorDraft::Push { tree_age: Some(age), .. } => *age,
        other => panic!("{other:?}"),
    }
}

/// Returns the records in a datagram of pushes to `to` with their ages, and the index for the next.
fn pushed_from(
    world: &mut World,
    rumors: &Rumors,
    to: u32,
    age: u8,
    first: u8,
) -> (Vec<(NodeId, u8)>, Option<u8>) {
    let mut buf = [0; 1_200];
    let mut writer = Writer::datagram(&mut buf, 1_200, CLUSTER, ShortId(0));
    let next = world.with_members(|cx, view| {
        rumors.write_pushes(cx, view, id(to), Some(age), first, &mut writer)
    });
    let (len, _) = writer.finish();
    let record = |(kind, body): (u8, &[u8])| {
        assert_eq!(kind, RECORD);
        let record = Record::<u32, _>::read(body).unwrap();
        (record.id, record.round)
    };
    let frames = frames(open(&buf[..len], CLUSTER).unwrap().1);
    (frames.map(|frame| record(frame.unwrap())).collect(), next)
}

/// Returns the records pushed to `to` with their ages. They must fit into one datagram.
fn pushed(world: &mut World, rumors: &mut Rumors, to: u32, age: u8) -> Vec<(NodeId, u8)> {
    let (records, next) = pushed_from(world, rumors, to, age, 0);
    assert_eq!(next, None);
    records
}

/// Returns the number of advertised records.
fn adverts(world: &mut World, rumors: &Rumors) -> usize {
    let mut buf = [0; 1_200];
    let mut writer = Writer::datagram(&mut buf, 1_200, CLUSTER, ShortId(0));
    world.with_members(|cx, view| rumors.write_adverts(cx, view, None, &mut writer));
    let (len, _) = writer.finish();
    let count = |(kind, body): (u8, &[u8])| match message::RumorMessage::read(kind, body) {
        Ok(message::RumorMessage::Adverts(Set::Members, items)) => items.iter().count(),
        other => panic!("{other:?}"),
    };
    frames(open(&buf[..len], CLUSTER).unwrap().1).map(|frame| count(frame.unwrap())).sum()
}

#[test]
fn rumour_is_pushed_then_advertised_then_dropped() {
    let mut world = World::new(Config::lan(), 63);
    let mut rumors = rumors();
    spread(&mut world, &mut rumors, 9, 1, None);

    // floor(log4 64) + 1 = 4. The rumour arrived at age 1, so the node pushes it at the ages 1 to 3. It does so after a
    // short delay, in which other rumours may join.
    let pushes = next(&mut world, &mut rumors);
    assert_eq!(world.now, Instant::ORIGIN + world.config.rumors.coalesce_delay);
    assert!(!pushes.is_empty() && pushes.iter().all(|push| (1..4).contains(&tree_age(push))));
    for age in 1..4 {
        assert_eq!(pushed(&mut world, &mut rumors, 1, age), [(id(9), age)]);
    }
    assert_eq!(adverts(&mut world, &rumors), 0);

    for members in [2, 1] {
        let sent = next(&mut world, &mut rumors);
        assert!(sent.iter().all(is_advertising));
        assert_eq!((sent.len(), adverts(&mut world, &rumors)), (members, 1));
        assert_eq!(pushed(&mut world, &mut rumors, 1, 1), []);
    }
    assert_eq!(next(&mut world, &mut rumors), []);
    assert!(rumors.is_idle());
    assert_eq!(rumors.next_timeout(), None);
}

/// Returns the receivers of all pushes when node 0 starts a rumour about a member. `view` gives each node's world.
fn tree(subject: u32, view: impl Fn(u32) -> World) -> Vec<u32> {
    let mut receivers = Vec::new();
    let mut holders = alloc::vec![(0, 0)];
    while let Some((holder, age)) = holders.pop() {
        let mut world = view(holder);
        let mut rumors = rumors();
        spread(&mut world, &mut rumors, subject, age, None);
        for push in next(&mut world, &mut rumors).iter().filter(|sent| !is_advertising(sent)) {
            let to = *world.table.get(&push.0).unwrap().member.address();
            receivers.push(to);
            // A member does not forward its own record.
            holders.extend((to != subject).then_some((to, tree_age(push) + 1)));
        }
    }
    receivers.sort_unstable();
    receivers
}

/// Returns one node's view of a cluster without zones.
fn view_of(own: u32, members: u32) -> World {
    World::in_zones(own, &alloc::vec![""; members as usize])
}

#[test]
fn every_member_gets_one_push() {
    for members in [2, 3, 4, 5, 15, 16, 63, 64, 100] {
        let receivers = tree(0, |own| view_of(own, members));
        assert_eq!(receivers, Vec::from_iter(1..members));
    }
}

#[test]
fn tree_bypasses_the_subject_and_suspects() {
    for subject in 1..30 {
        let suspect = subject % 29 + 1;
        let receivers = tree(subject, |own| {
            let mut world = view_of(own, 30);
            if own != suspect {
                world.accuse(suspect, Level::Suspect, 0);
            }
            world
        });
        assert!((1..30).all(|member| receivers.contains(&member)), "{subject}: {receivers:?}");
    }
}

#[test]
fn different_member_lists_cut_off_no_known_member() {
    let receivers = tree(0, |own| view_of(own, if own < 40 && own % 2 == 0 { 40 } else { 50 }));
    assert!((1..40).all(|member| receivers.contains(&member)), "{receivers:?}");
}

#[test]
fn round_of_an_earlier_rumour_does_not_overtake_the_pushes() {
    let mut world = World::new(Config::lan(), 63);
    let mut rumors = rumors();
    spread(&mut world, &mut rumors, 9, 4, None);
    world.wait(90);
    spread(&mut world, &mut rumors, 10, 0, None);
    assert!(!next(&mut world, &mut rumors).iter().any(is_advertising));
    for expected in [1, 2] {
        next(&mut world, &mut rumors);
        assert_eq!(adverts(&mut world, &rumors), expected);
    }
}

#[test]
fn many_rumours_limit_the_adverts() {
    for (hot, expected) in [(4, 12), (5, 3)] {
        let mut world = World::new(Config::lan(), 63);
        let mut rumors = rumors();
        (1..=hot).for_each(|index| spread(&mut world, &mut rumors, index, 5, None));
        assert_eq!(next(&mut world, &mut rumors).len(), expected);
    }
}

#[test]
fn congested_node_forwards_but_does_not_advertise() {
    let mut world = World::new(Config::lan(), 63);
    world.back_off(1);
    let mut rumors = rumors();
    spread(&mut world, &mut rumors, 9, 1, Some(id(3)));
    assert!(next(&mut world, &mut rumors).iter().any(|push| tree_age(push) == 1));
    assert_eq!((next(&mut world, &mut rumors), rumors.is_idle()), (Vec::new(), true));
}

#[test]
fn fanout_scales_the_adverts() {
    for (fanout, age, expected) in [(1, 4, 1), (8, 4, 4), (1, 5, 4), (8, 5, 32)] {
        let mut world = World::new(Config::lan().with(|it| it.rumors.fanout = fanout), 63);
        let mut rumors = rumors();
        spread(&mut world, &mut rumors, 9, age, None);
        assert_eq!(next(&mut world, &mut rumors).len(), expected);
    }
}

#[test]
fn push_survives_a_round_that_is_due_with_it() {
    let mut world = World::new(Config::lan(), 63);
    let mut rumors = rumors();
    spread(&mut world, &mut rumors, 9, 0, None);
    world.wait(100);
    world.with_members(|cx, view| rumors.on_timeout(cx, view));
    assert_eq!(pushed(&mut world, &mut rumors, 1, 0), [(id(9), 0)]);
}

#[test]
fn rumours_beyond_the_limit_are_dropped() {
    let mut world = World::new(Config::lan(), 200);
    let mut rumors = rumors();
    for index in 0..100 {
        spread(&mut world, &mut rumors, index + 1, 0, None);
    }
    assert_eq!(rumors.hot.len(), MAX_HOT);
    assert_eq!(world.stats.rumors.dropped, 100 - MAX_HOT as u64);
}

#[test]
fn pushes_continue_in_next_datagram() {
    let mut world = World::new(Config::lan(), 200);
    let mut rumors = rumors();
    for index in 1..=MAX_HOT as u32 {
        spread(&mut world, &mut rumors, index, 0, None);
    }
    next(&mut world, &mut rumors);
    let mut seen = Vec::new();
    let mut first = Some(0);
    let mut datagrams = 0;
    while let Some(index) = first {
        let (records, next) = pushed_from(&mut world, &rumors, 150, 0, index);
        seen.extend(records);
        first = next;
        datagrams += 1;
    }
    assert!(datagrams > 1, "the rumours need several datagrams");
    assert_eq!(seen, (1..=MAX_HOT as u32).map(|index| (id(index), 0)).collect::<Vec<_>>());
}

#[test]
fn key_that_changes_often_is_pushed_once_per_round() {
    let keys::testing::World { base: mut world, mut store } =
        keys::testing::World::new(Config::lan(), 63);
    let mut rumors = Rumors::new(&[4; 32], Set::Keys);
    let mut pushes = 0;
    for change in 0..100u8 {
        let now = world.now;
        let written = store.set(now, Scope::Own, b"a", &[change], None);
        let slot = written.unwrap().unwrap().slot;
        rumors.spread(&mut world.cx(), &store, slot, 0, None);
        world.wait(5);
        rumors.on_timeout(&mut world.cx(), &store);
        let is_push = |(_, draft): &(NodeId, RumorDraft)| matches!(draft, RumorDraft::Push { .. });
        pushes += usize::from(sent(&mut world).iter().any(is_push));
    }
    assert!((4..=6).contains(&pushes), "{pushes} in half a second");
    world.wait(100);
    rumors.on_timeout(&mut world.cx(), &store);
    assert!(rumors.hot.iter().all(|rumor| !rumor.is_pending()), "the last write is pushed");
    let later = next(&mut world, &mut rumors);
    assert!(later.iter().any(is_advertising), "the last write is advertised");
}

/// Returns two zones, with the nodes 0 to 19 and 20 to 39.
fn two_zones(own: u32) -> World {
    World::in_zones(own, &[["east"; 20], ["west"; 20]].concat())
}

/// Returns the gateway and fallbacks of a node's zone.
fn gateways(index: u32) -> Vec<u32> {
    let table = &two_zones(0).table;
    table.gateways(table.zone(&id(index)), Group::Keys).map(|member| *member.address()).collect()
}

/// Spreads a key with a value of `len` bytes. Returns the number of pushes in the zone, and the receivers outside it.
fn push_key(world: &mut World, len: usize, age: u8, from: Option<u32>) -> (usize, Vec<NodeId>) {
    let mut store = keys::testing::World::new(Config::lan(), 0).store;
    let written = store.set(world.now, Scope::Own, b"a", &alloc::vec![0; len], None);
    let mut rumors = Rumors::new(&[4; 32], Set::Keys);
    rumors.spread(&mut world.cx(), &store, written.unwrap().unwrap().slot, age, from.map(id));
    world.wait(5);
    rumors.on_timeout(&mut world.cx(), &store);
    let receivers = sent(world).into_iter().map(|(to, _)| to);
    let (local, remote): (Vec<_>, _) =
        receivers.partition(|to| world.table.zone(to) == world.table.own_zone());
    (local.len(), remote)
}

/// Returns the number of a node's children in the tree of its zone, from an age on.
fn children(world: &mut World, first: u8) -> usize {
    let rumors = Rumors::new(&[4; 32], Set::Keys);
    let count = (first..3).map(|age| rumors.children(&world.cx(), age).len()).sum();
    assert!((1..10).contains(&count));
    count
}

#[test]
fn writer_pushes_to_the_first_healthy_gateway() {
    let mut world = two_zones(0);
    for gateway in gateways(20).into_iter().take(3) {
        assert_eq!(push_key(&mut world, 64, 0, None), (19, [id(gateway)].into()));
        world.accuse(gateway, Level::Suspect, 1);
    }
}

#[test]
fn large_value_is_pushed_along_a_tree_in_each_zone() {
    let gateway = gateways(20)[0];
    let mut world = two_zones(0);
    assert_eq!(
        push_key(&mut world, 1_500, 0, None),
        (children(&mut world, 0), [id(gateway)].into())
    );
    let mut world = two_zones(gateway);
    assert_eq!(push_key(&mut world, 1_500, 1, Some(0)), (children(&mut world, 0), Vec::new()));
}

#[test]
fn random_push_of_an_older_release_makes_only_gateways_roots() {
    let members = gateways(20);
    assert_eq!(push_key(&mut two_zones(members[0]), 64, 2, Some(0)), (19, Vec::new()));
    let mut world = two_zones(members[5]);
    assert_eq!(push_key(&mut world, 64, 2, Some(0)), (children(&mut world, 2), Vec::new()));
}

#[test]
fn under_congestion_keys_follow_the_tree() {
    let mut world = two_zones(gateways(0)[0]);
    world.back_off(1);
    let [all, branch] = [0, 1].map(|age| children(&mut world, age));
    assert_eq!(push_key(&mut world, 64, 0, None), (all, [id(gateways(20)[0])].into()));
    assert_eq!(push_key(&mut world, 64, 1, Some(20)), (all, Vec::new()));
    assert_eq!(push_key(&mut world, 64, 1, Some(gateways(0)[1])), (branch, Vec::new()));
}

#[test]
fn congested_gateway_does_not_forward_to_other_zones() {
    let zones: Vec<_> = (0..80).map(|index| alloc::format!("zone-{index}")).collect();
    let mut world = World::in_zones(0, &zones);
    assert_ne!(push_key(&mut world, 64, 2, Some(9)).1, []);
    world.back_off(1);
    assert_eq!(push_key(&mut world, 64, 2, Some(9)).1, []);
}

#[test]
fn pushes_go_to_random_members_while_unverified_ones_are_silent() {
    let mut world = World::new(Config::lan(), 63);
    let mut rumors = rumors();
    let mut receivers = |world: &mut World| {
        spread(world, &mut rumors, 0, 0, None);
        next(world, &mut rumors)
    };
    assert_eq!(receivers(&mut world), receivers(&mut world));
    (0..11).for_each(|_| world.paths.on_unverified(false));
    assert_ne!(receivers(&mut world), receivers(&mut world));
}

#[test]
fn requests_widen_advertising_up_to_a_limit() {
    let mut world = World::new(Config::lan(), 63);
    let mut rumors = rumors();
    spread(&mut world, &mut rumors, 9, 4, None);
    let slot = world.table.find(&id(9)).unwrap();
    let mut members = |requested: bool| {
        let age = if requested { rumors.age_for_reply(&world.cx(), slot) } else { None };
        (next(&mut world, &mut rumors).len(), age)
    };
    assert_eq!([members(false), members(false)], [(2, None), (1, None)]);
    // The node sends the age minus one, because the receiver adds one.
    assert_eq!([members(true), members(false)], [(12, Some(5)), (6, None)]);
    let requested: Vec<_> = (0..20).map(|_| members(true)).take_while(|(to, _)| *to > 0).collect();
    assert_eq!(requested, (7..10).map(|age| (12, Some(age))).collect::<Vec<_>>());
    assert!(rumors.is_idle());
    assert_eq!(rumors.age_for_reply(&world.cx(), slot), None);
}

#[test]
fn requested_record_is_advertised_widely() {
    let mut world = World::new(Config::lan(), 63);
    let mut rumors = rumors();
    spread(&mut world, &mut rumors, 9, 5, None);
    assert_eq!([(); 5].map(|()| next(&mut world, &mut rumors).len()), [12, 6, 3, 1, 0]);
}

#[test]
fn missing_records_are_requested_at_intervals() {
    let mut world = World::new(Config::lan(), 9);
    let mut rumors = rumors();
    let same =
        (&world.table as View<'_>).advert_of(world.table.get(&id(1)).unwrap().short).unwrap();
    let newer = newer(2);
    let unknown = Advert { short: ShortId(1), version: 1 };
    let adverts = [same, newer, unknown];
    let wanted = world.with_members(|cx, view| rumors.on_advert(cx, view, adverts.into_iter()));
    assert_eq!(wanted.as_slice(), [newer.short, unknown.short]);
    assert!(
        world.with_members(|cx, view| rumors.on_advert(cx, view, adverts.into_iter())).is_empty(),
        "already requested"
    );
    assert_eq!(next(&mut world, &mut rumors), [], "no other member to ask");
    let wanted = world.with_members(|cx, view| rumors.on_advert(cx, view, adverts.into_iter()));
    assert_eq!(wanted.len(), 2, "the requests were lost");

    let flood = (0..1_000).map(|short| Advert { short: ShortId(short), version: 0 });
    world.with_members(|cx, view| rumors.on_advert(cx, view, flood));
    assert_eq!(rumors.requests.len(), MAX_HOT);
    assert!(world.stats.rumors.wants_dropped > 900);
}

/// Returns the advert of a suspicion that the world under test does not know.
fn newer(index: u32) -> Advert {
    let mut other = World::new(Config::lan(), 9);
    other.accuse(index, Level::Suspect, 1);
    (&other.table as View<'_>).advert_of(other.table.get(&id(index)).unwrap().short).unwrap()
}

#[test]
fn retries_go_to_other_advertisers() {
    let mut world = World::new(Config::lan(), 9);
    let mut rumors = rumors();
    let first = newer(2);
    let second = newer(3);
    let mut receive = |world: &mut World, from: u32, adverts: &[Advert]| {
        world
            .with_members(|cx, view| {
                let wanted = rumors.on_advert(cx, view, adverts.iter().copied());
                rumors.add_fallback(view, id(from), adverts.iter().copied());
                wanted
            })
            .to_vec()
    };
    assert_eq!(receive(&mut world, 4, &[first]), [first.short]);
    assert_eq!(
        receive(&mut world, 5, &[first, second]),
        [second.short],
        "only the record that is not requested yet"
    );
    // Each sender becomes a fallback for the request that has the fewest.
    for from in [6, 6, 7, 8] {
        assert_eq!(receive(&mut world, from, &[first, second]), []);
    }
    let want = |from: u32, advert: Advert| (id(from), RumorDraft::want(Set::Members, advert.short));
    assert_eq!(next(&mut world, &mut rumors), [want(7, first), want(8, second)]);
    assert_eq!(world.now, Instant::ORIGIN + world.config.rumors.interval / 4);
    // The second record arrives.
    world.accuse(3, Level::Suspect, 1);
    assert_eq!(next(&mut world, &mut rumors), [want(6, first)]);
    // The first advertiser gets one retry, after the others.
    assert_eq!(next(&mut world, &mut rumors), [want(4, first)]);
    assert_eq!(next(&mut world, &mut rumors), []);
    assert_eq!(rumors.next_timeout(), None);
}
