//! The facade, and unverified addresses.

use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use super::*;
use crate::id::ShortId;
use crate::keys::store::Store;
use crate::member::{Accusation, Level, Phase};
use crate::membership::detector::message::Ping;
use crate::membership::effect::Effect;
use crate::membership::join::message::Join;
use crate::membership::repair::message::{Digests, Sync};
use crate::membership::rumor::Rumors;
use crate::membership::testing::{claim, id};
use crate::replica::Set;
use crate::transport::draft::{Content, RepairDraft, RumorDraft};
use crate::util::hash::HashKey;
use crate::wire::kind::{DIGESTS, JOIN, PING, RECORD, SYNC};
use crate::wire::{CHECKSUM, ENVELOPE, Items, Writer};
use crate::{
    Config, Delivery, Epoch, Event, Incarnation, JoinError, JoinEvent, LocalEvent, MessageEvent,
    Reject, Status,
};
#[cfg(feature = "signed")]
use crate::{NodeId, wire::Channel, wire::Envelope, wire::Protection};

mod amplification;
mod application;
#[cfg(feature = "signed")]
mod attacks;
mod bundles;
#[cfg(feature = "signed")]
mod cluster;
#[cfg(feature = "signed")]
mod colliding_topics;
mod fairness;
mod hidden_difference;
mod key_history;
#[cfg(feature = "signed")]
mod lost_welcome;
mod payload;
#[cfg(feature = "signed")]
mod replays;
mod requests;
mod retries;
#[cfg(feature = "signed")]
mod rotation;
#[cfg(feature = "signed")]
mod signed;
mod small_frames;
mod time;
mod trust;

/// The inside of a node, for tests that forge its datagrams or set its state.
impl Node<u32> {
    fn own_id(&self) -> ShortId {
        self.membership.state.table.local().short
    }

    fn store(&self) -> &Store {
        self.attached.keys.get().unwrap().store()
    }

    /// Returns the next envelope for a member, at the address that it claims.
    #[cfg(feature = "signed")]
    fn envelope(
        &mut self,
        to: Option<NodeId>,
        answered: Option<Protection>,
        channel: Channel,
    ) -> Envelope {
        let state = &self.membership.state;
        let slot = to.and_then(|id| state.table.get(&id)).unwrap_or(state.table.local());
        self.attached.envelopes().begin(state, &slot.member.claim.address, to, answered, channel)
    }

    #[cfg(feature = "signed")]
    fn close(&mut self, bytes: &mut [u8], channel: Channel) {
        self.attached.envelopes().finish(&mut self.membership.state, bytes, channel);
    }

    fn run(&mut self, effect: Effect<u32>) {
        self.membership.cx().push(effect);
        self.run_effects();
    }
}

const BUDGET: usize = 1_200;

fn node(index: u32, config: Config) -> Node<u32> {
    let local = Local::new(id(index), Epoch::new(1).unwrap(), index).cluster("test");
    let mut node = Node::new(Instant::ORIGIN, local, config, [index as u8; 32]).unwrap();
    node.bootstrap(Instant::ORIGIN);
    node
}

fn datagrams_only() -> Config {
    Config::lan().with(|config| config.requests.enabled = false)
}

fn at(millis: u64) -> Instant {
    Instant::from_micros(1_000 * millis)
}

/// Returns a datagram with an envelope that names node `sender`.
fn forge(node: &Node<u32>, sender: u32, write: impl FnOnce(&mut Writer<'_>)) -> Vec<u8> {
    let mut buf = [0; 65_000];
    let short = HashKey::of_cluster("test").short(&id(sender));
    let mut writer =
        Writer::datagram(&mut buf, 65_000, node.membership.state.transport.mark, short);
    write(&mut writer);
    let (len, _) = writer.finish();
    buf[..len].to_vec()
}

/// Runs a node for the two probe timeouts in which it verifies a verdict. No member answers.
fn verify_verdicts(node: &mut Node<u32>) {
    let mut now = node.membership.state.now;
    let end = now + 2 * node.config().detector.probe_timeout;
    while now <= end {
        node.handle_timeout(now);
        while node.poll_transmit(now, &mut [0; 1_200]).is_some() {}
        let next = node.poll_timeout().unwrap();
        assert!(next > now, "a timer is still due");
        now = next;
    }
}

fn put_record(writer: &mut Writer<'_>, index: u32, accusation: Option<&Accusation>) {
    writer.put(RECORD, &(255u8, 0u32, id(index), claim(index, 0), accusation));
}

/// Returns node 0 after it learned of `count` members.
fn taught(count: u32, config: Config) -> Node<u32> {
    let mut node = node(0, config);
    for index in 1..=count {
        let mut datagram = forge(&node, index, |writer| put_record(writer, index, None));
        node.handle_datagram(at(1), &index, &mut datagram).unwrap();
    }
    drain(&mut node, at(1));
    node
}

/// Drains all datagrams. Returns destinations and lengths.
fn drain(node: &mut Node<u32>, now: Instant) -> Vec<(u32, usize)> {
    let mut buf = [0; 65_000];
    let mut sent = Vec::new();
    while let Some(transmit) = node.poll_transmit(now, &mut buf) {
        sent.push((transmit.to, transmit.bytes.len()));
    }
    sent
}

fn events(node: &mut Node<u32>) -> Vec<Event<u32>> {
    core::iter::from_fn(|| node.poll_event()).collect()
}

fn bytes_to(sent: &[(u32, usize)], address: u32) -> usize {
    sent.iter().filter(|(to, _)| *to == address).map(|(_, bytes)| bytes).sum()
}

#[test]
fn blocked_node_pauses_probes_until_it_sends() {
    let mut node = taught(50, datagrams_only());
    let mut now = at(1);
    while now < at(60_000) {
        now = node.poll_timeout().unwrap_or(at(60_000));
        node.handle_timeout(now);
        assert!(node.poll_timeout().is_none_or(|due| due > now));
    }
    assert!(
        node.membership.state.transport.outbox.control.len() < 40,
        "{}",
        node.membership.state.transport.outbox.control.len()
    );
    assert!(!drain(&mut node, now).is_empty());
    // No probe failed in between, and now they go on.
    node.handle_timeout(now);
    drain(&mut node, now);
    assert_eq!(node.stats().detector.probes_failed, 0);
    let probes = node.stats().detector.probes;
    now = now + node.config().detector.probe_interval * 2;
    node.handle_timeout(now);
    assert!(node.stats().detector.probes > probes);
}

#[test]
fn rumour_of_blocked_node_waits_however_often_it_is_called() {
    let mut node = taught(50, datagrams_only());
    node.set_meta(at(1), b"old").unwrap();
    for round in 1..100 {
        if round == 10 {
            node.set_meta(at(10_000), b"new").unwrap();
        }
        node.handle_timeout(at(1_000 * round));
    }
    assert!(!node.membership.replication.rumors.is_idle());
    drain(&mut node, at(100_000));
    node.handle_timeout(at(100_500));
    let pushes = drain(&mut node, at(100_500)).len();
    assert!(pushes > 5, "{pushes}");
}

#[test]
fn fifth_accuser_spreads_no_rumour() {
    let mut node = taught(30, datagrams_only());
    let mut hot = |accuser| {
        node.membership.replication.rumors = Rumors::new(&[0; 32], Set::Members);
        let accusation = Accusation::new(claim(9, 0).incarnation, Level::Suspect, ShortId(accuser));
        let record = (0u8, 0u32, id(9), claim(9, 0), Some(&accusation));
        let mut datagram = forge(&node, 1, |writer| _ = writer.put(RECORD, &record));
        node.handle_datagram(at(2), &1, &mut datagram).unwrap();
        (!node.membership.replication.rumors.is_idle(), node.member(&id(9)).unwrap().accusers())
    };
    let told = [50, 40, 30, 20, 10].map(&mut hot);
    assert_eq!(told, [(true, 1), (true, 2), (true, 3), (true, 4), (false, 4)]);
}

#[test]
fn unknown_source_gets_at_most_three_times_its_bytes() {
    let mut node = taught(300, datagrams_only());
    let whole = Sync { first: ShortId(0), last: ShortId(u32::MAX), items: Items(&[]) };
    let floods: [&dyn Fn(&mut Writer<'_>) -> bool; 3] = [
        &|writer| writer.put(SYNC, &whole),
        &|writer| writer.put(JOIN, &Join { nonce: 7 }),
        &|writer| {
            writer.put(
                PING,
                &Ping { nonce: 7, target_tag: 7, digest: 7, ring: Ping::NO_RING, keys: 0 },
            )
        },
    ];
    for flood in floods {
        let mut datagram = forge(&node, 5_000, |writer| {
            put_record(writer, 5_000, None);
            (0..90).for_each(|_| assert!(flood(writer)));
        });
        let len = datagram.len();
        node.handle_datagram(at(2), &777, &mut datagram).unwrap();
        let answered = bytes_to(&drain(&mut node, at(2)), 777);
        assert!(answered <= 3 * len, "{answered} bytes for {len}");
    }
}

#[test]
fn datagram_causes_bounded_work() {
    let mut node = taught(3_000, datagrams_only());
    let mut datagram = forge(&node, 5_000, |writer| {
        let whole = Sync { first: ShortId(0), last: ShortId(u32::MAX), items: Items(&[]) };
        while writer.put(SYNC, &whole) {}
    });
    node.handle_datagram(at(2), &777, &mut datagram).unwrap();
    let records: usize = node
        .membership
        .state
        .transport
        .outbox
        .control
        .iter()
        .map(|out| counted(&out.draft).1)
        .sum();
    assert!(records <= 4_096, "{records} records wait");
}

#[test]
fn differences_of_one_datagram_are_answered_together() {
    let mut node = taught(300, datagrams_only());
    let shorts: Vec<ShortId> =
        (1..=9).map(|index| HashKey::of_cluster("test").short(&id(index))).collect();
    let unknown = HashKey::of_cluster("test").short(&id(1_000));
    let accusation = Accusation::new(node.local().incarnation(), Level::Suspect, ShortId(1));
    let mut datagram = forge(&node, 5, |writer| {
        put_record(writer, 0, Some(&accusation));
        for &short in &shorts {
            // A record that the node has in another version, and one that it lacks.
            let range = [short, unknown];
            for first in range {
                let named = [&first.0.to_le_bytes()[..], &[7; 4]].concat();
                let sync = Sync { first, last: first, items: Items(&named) };
                assert!(writer.put(SYNC, &sync));
            }
        }
        for digit in 0..16 {
            let first = ShortId(digit << 28);
            assert!(writer.put(DIGESTS, &Digests { first, digits: 1, digests: [[7; 4]; 16] }));
        }
    });
    assert!(node.membership.state.table.verify(at(1), &id(5), &5));
    node.handle_datagram(at(2), &5, &mut datagram).unwrap();
    let outbox: Vec<(&str, usize)> = node
        .membership
        .state
        .transport
        .outbox
        .control
        .iter()
        .map(|out| counted(&out.draft))
        .collect();
    assert_eq!(outbox, [("descend", 256), ("want", 18), ("records", 9), ("records", 1)]);
    let sizes: Vec<usize> = drain(&mut node, at(2)).iter().map(|(_, bytes)| *bytes).collect();
    let question = ENVELOPE + 3 + 4 * 18 + CHECKSUM;
    assert!(sizes.contains(&question), "no padding: {sizes:?}");
}

/// Returns the name of a draft and its number of items.
fn counted(draft: &Draft) -> (&'static str, usize) {
    match draft {
        Draft::Rumor(RumorDraft::Records(_, items)) => ("records", items.len()),
        Draft::Rumor(RumorDraft::Want { items, .. }) => ("want", items.len()),
        Draft::Repair(RepairDraft { content: Content::Descend(prefixes), .. }) => {
            ("descend", prefixes.len())
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn slow_request_does_not_delay_sync() {
    let mut node = taught(300, Config::lan());
    assert!((5..=6).all(|index| node.membership.state.table.verify(at(1), &id(index), &index)));
    node.run(Effect::Exchange { set: Set::Members, with: id(5), prefer_request: false });
    assert!(
        node.membership.state.transport.outbox.control.is_empty(),
        "a large table takes a request"
    );
    assert_eq!(node.poll_request(at(2), &mut Vec::new()).map(|request| request.to), Some(5));
    node.run(Effect::Exchange { set: Set::Members, with: id(6), prefer_request: false });
    let Draft::Repair(draft) = &node.membership.state.transport.outbox.control[0].draft else {
        panic!("{:?}", node.membership.state.transport.outbox.control)
    };
    assert!(matches!(draft.content, Content::Sync { first: ShortId(0) }));
    assert!(node.poll_request(at(2), &mut Vec::new()).is_none());
}

#[test]
fn unverified_member_gets_no_sync() {
    let mut node = taught(1_000, datagrams_only());
    let mut received = 0;
    let mut sent = 0;
    for round in 0..10 {
        let now = at(3_000 + 400 * round);
        let target_tag = node.membership.state.table.target_tag(&id(0), node.local().incarnation());
        let ping = Ping { nonce: 7, target_tag, digest: 7, ring: Ping::NO_RING, keys: 0 };
        let mut datagram = forge(&node, 5, |writer| assert!(writer.put(PING, &ping)));
        received += datagram.len();
        // Member 5 is at address 5, but the datagram comes from another one.
        node.handle_datagram(now, &666, &mut datagram).unwrap();
        sent += bytes_to(&drain(&mut node, now), 5);
    }
    assert!(sent <= 3 * received, "{sent} bytes for {received}");
}

#[test]
fn ineffective_accusation_keeps_fingerprint() {
    let mut node = taught(3, Config::lan());
    let before = node.fingerprint();
    let mut future = claim(2, 0).incarnation;
    future.epoch = Epoch::MAX;
    let accusation = Accusation::new(future, Level::Dead, ShortId(1));
    let mut datagram = forge(&node, 3, |writer| put_record(writer, 2, Some(&accusation)));
    node.handle_datagram(at(2), &3, &mut datagram).unwrap();
    assert_eq!(node.member(&id(2)).unwrap().status(), Status::Up);
    assert_eq!(node.fingerprint(), before);
    // It does not shield the member from effective accusations either.
    let accusation = accused_by(claim(2, 0).incarnation, Level::Dead, [1, 3]);
    let mut datagram = forge(&node, 3, |writer| put_record(writer, 2, Some(&accusation)));
    node.handle_datagram(at(2), &3, &mut datagram).unwrap();
    verify_verdicts(&mut node);
    assert_eq!(node.member(&id(2)).unwrap().status(), Status::Dead);
}

#[test]
fn requests_and_replies_count_as_contact() {
    let mut node = taught(300, Config::lan());
    let mut frame = forge(&node, 5, |_| ());
    node.handle_request(at(2), &5, &mut frame, &mut Vec::new()).unwrap();
    assert!(!node.membership.detector().has_heard(id(5)), "anybody can say so");
    assert!(node.membership.state.table.verify(at(1), &id(5), &5));
    node.handle_request(at(2), &5, &mut frame, &mut Vec::new()).unwrap();
    assert!(node.membership.detector().has_heard(id(5)));
    // The node at the requested address may be another one now.
    for (replies, heard) in [(7, false), (6, true)] {
        assert!(node.membership.state.table.verify(at(1), &id(6), &6));
        node.run(Effect::Exchange { set: Set::Members, with: id(6), prefer_request: false });
        let request = node.poll_request(at(3), &mut Vec::new()).unwrap();
        let mut frame = forge(&node, replies, |_| ());
        node.handle_reply(at(3), request.id, &mut frame).unwrap();
        assert_eq!(node.membership.detector().has_heard(id(6)), heard);
    }
}

#[test]
fn leaving_ends_the_join_and_notifies_the_seed() {
    let mut node = node(0, Config::lan());
    node.join(at(0), [9]);
    drain(&mut node, at(0));
    node.leave(at(10));
    assert!(node.is_stopped(), "no member is left to tell");
    let told = drain(&mut node, at(10));
    assert!(bytes_to(&told, 9) > 0, "the seed may have admitted this node");
    let outcomes = Vec::from([(9, Err(JoinError::NoAnswer))]);
    let events = events(&mut node);
    assert!(
        matches!(&events[..], [Event::Local(LocalEvent::Left), Event::Join(JoinEvent::Finished { outcomes: o, .. })] if *o == outcomes)
    );
}

#[test]
fn foreign_datagram_reveals_another_cluster() {
    for foreign in [Reject::Cluster, Reject::Version(7), Reject::Damaged] {
        let mut node = node(0, Config::lan());
        node.join(at(0), [9]);
        let mut datagram = forge(&node, 9, |_| ());
        match foreign {
            Reject::Cluster => datagram[1] ^= 1,
            Reject::Version(version) => datagram[0] = version << 4,
            _ => datagram[5] ^= 1,
        }
        assert_eq!(node.handle_datagram(at(1), &9, &mut datagram), Err(foreign));
        drain(&mut node, at(1));
        while let Some(next) = node.poll_timeout().filter(|&next| next <= at(10_000)) {
            node.handle_timeout(next);
            drain(&mut node, next);
        }
        let expected = match foreign {
            Reject::Damaged => JoinError::NoAnswer,
            _ => JoinError::OtherCluster,
        };
        let events = events(&mut node);
        let [Event::Join(JoinEvent::Finished { outcomes, .. })] = &events[..] else {
            panic!("{events:?}")
        };
        assert_eq!(*outcomes, [(9, Err(expected))]);
    }
}

#[test]
fn empty_frame_is_answered_in_own_cluster() {
    let asked = node(0, Config::lan()).empty_frame();
    let mut reply = Vec::new();
    let same = node(1, Config::lan()).handle_request(at(0), &0, &mut asked.clone(), &mut reply);
    assert_eq!((same, reply.len()), (Ok(()), asked.len()));
    let other = Local::new(id(1), Epoch::default(), 1_u32).cluster("other");
    let mut other = Node::new(at(0), other, Config::lan(), [1; 32]).unwrap();
    let refused = other.handle_request(at(0), &0, &mut asked.clone(), &mut reply);
    assert_eq!((refused, reply.len()), (Err(Reject::Cluster), 0));
}

#[test]
fn leaver_notifies_suspected_members() {
    let mut node = taught(1, Config::lan().with(|config| config.leave_timeout = Duration::ZERO));
    let accusation = Accusation::new(claim(1, 0).incarnation, Level::Suspect, ShortId(1));
    let mut datagram = forge(&node, 1, |writer| put_record(writer, 1, Some(&accusation)));
    node.handle_datagram(at(2), &1, &mut datagram).unwrap();
    drain(&mut node, at(2));
    node.leave(at(3));
    assert!(node.is_stopped());
    assert!(bytes_to(&drain(&mut node, at(3)), 1) > 0);
}

#[test]
fn leaver_refutes_nothing() {
    let mut node = taught(1, Config::lan());
    node.leave(at(2));
    drain(&mut node, at(2));
    let ours = node.local().claim.incarnation;
    for (level, phase) in [(Level::Suspect, Phase::Leaving), (Level::Dead, Phase::Left)] {
        let accusation = Accusation::new(ours, level, ShortId(1));
        let mut datagram = forge(&node, 1, |writer| put_record(writer, 0, Some(&accusation)));
        node.handle_datagram(at(3), &1, &mut datagram).unwrap();
        assert_eq!((node.local().claim.incarnation, node.local().claim.phase), (ours, phase));
    }
}

/// Lets `by` send accusations and a ping in one datagram. Returns the destinations of the answers,
/// and the number of refutations.
fn told(node: &mut Node<u32>, by: u32, accusations: &[Accusation]) -> (Vec<u32>, u64) {
    let target_tag = node.membership.state.table.target_tag(&id(0), node.local().incarnation());
    let mut datagram = forge(node, by, |writer| {
        accusations.iter().for_each(|accusation| put_record(writer, 0, Some(accusation)));
        writer.put(PING, &Ping { nonce: 1, target_tag, digest: 0, ring: 0, keys: 0 });
    });
    node.handle_datagram(at(2), &by, &mut datagram).unwrap();
    let sent = drain(node, at(2));
    let mut to: Vec<u32> = sent.into_iter().map(|(to, _)| to).collect();
    to.sort_unstable();
    (to, node.stats().local.refutations)
}

#[test]
fn refutation_answers_uninformed_sender_once() {
    let mut node = taught(30, datagrams_only());
    let first = node.local().incarnation();
    let accuse = |incarnation| Accusation::new(incarnation, Level::Suspect, ShortId(7));
    // An ack, and the record.
    assert_eq!(told(&mut node, 5, &[accuse(first)]), (vec![5, 5], 1));
    assert_eq!(told(&mut node, 9, &vec![accuse(first); 20]), (vec![9, 9], 1), "refuted already");
    let second = node.local().incarnation();
    let other = Incarnation { nonce: 77, ..second };
    assert_eq!(told(&mut node, 9, &[accuse(other)]), (vec![9], 1), "of another life");
    let rising: Vec<_> = (0..20)
        .map(|more| accuse(Incarnation { number: second.number + more, ..second }))
        .collect();
    assert_eq!(told(&mut node, 9, &rising), (vec![9, 9], 21));
}

#[test]
fn swim_leaves_refutation_to_rumour() {
    let mut node = taught(30, Config::lan().swim().with(|config| config.requests.enabled = false));
    let first = node.local().incarnation();
    let accusation = Accusation::new(first, Level::Suspect, ShortId(7));
    assert_eq!(told(&mut node, 5, core::slice::from_ref(&accusation)), (vec![5, 5], 1));
    assert_eq!(told(&mut node, 5, core::slice::from_ref(&accusation)), (vec![5], 1));
}

#[test]
fn pause_is_noticed_once() {
    let mut node = node(0, Config::lan());
    let due = node.poll_timeout().unwrap();
    let late = due + Duration::from_secs(7);
    for _ in 0..50 {
        assert!(node.handle_datagram(late, &5, &mut [0; 3]).is_err());
    }
    node.handle_timeout(late);
    assert_eq!(node.stats().traffic.pauses, 1);
}

#[test]
fn application_request_times_out() {
    let mut config =
        Config::lan().with(|config| config.requests.timeout = Duration::from_millis(10));
    config.detector.probe_interval = Duration::from_hours(1);
    let mut node = taught(1, config);
    let id = node.send(at(2), id(1), b"hello", Delivery::Request).unwrap();
    assert_eq!(node.poll_timeout(), Some(at(12)));
    node.handle_timeout(at(12));
    assert!(events(&mut node).contains(&Event::Message(MessageEvent::Failed { id })));
}

#[test]
fn short_buffer_loses_no_datagram() {
    let mut node = taught(1, Config::lan());
    node.send(at(2), id(1), b"hello", Delivery::Datagram).unwrap();
    assert_eq!(node.poll_transmit(at(2), &mut [0; 5]), None);
    assert_eq!(node.poll_transmit(at(2), &mut [0; BUDGET]).map(|transmit| transmit.to), Some(1));
}

/// Returns a datagram that declares the node dead.
fn death_of(node: &Node<u32>) -> Vec<u8> {
    accusation_of(node, Level::Dead)
}

/// Returns the accusation of an incarnation by two members.
fn accused_by(incarnation: Incarnation, level: Level, members: [u32; 2]) -> Accusation {
    let mut accusation = Accusation::anonymous(incarnation, level);
    for member in members {
        let by = HashKey::of_cluster("test").short(&id(member));
        accusation.merge(&Accusation::new(incarnation, level, by));
    }
    accusation
}

/// Returns the accusation of this node by members 1 and 2.
fn accusation_of(node: &Node<u32>, level: Level) -> Vec<u8> {
    let accusation = accused_by(node.local().incarnation(), level, [1, 2]);
    let own = &node.local().claim;
    forge(node, 1, |writer| {
        writer.put(RECORD, &(255u8, 0u32, id(0), own, Some(&accusation)));
    })
}

/// Gives the node evidence of its own that it is in trouble.
fn trouble(node: &mut Node<u32>, now: Instant) {
    node.membership.state.now = now;
    node.membership.postpone(&mut node.attached.all(), Duration::ZERO);
}

#[test]
fn repeated_deaths_lengthen_the_hold_down() {
    let mut node = taught(5, Config::lan());
    let mut now = at(1_000);
    let mut absences = Vec::new();
    for _ in 0..7 {
        trouble(&mut node, now);
        let dead = node.local().incarnation();
        let mut datagram = death_of(&node);
        let died = now;
        // Repetitions change nothing.
        for _ in 0..3 {
            node.handle_datagram(now, &1, &mut datagram.clone()).unwrap();
        }
        while node.local().incarnation() == dead {
            drain(&mut node, now);
            now = node.poll_timeout().unwrap();
            node.handle_timeout(now);
        }
        absences.push(now.saturating_duration_since(died).as_secs());
        node.handle_datagram(now, &1, &mut datagram).unwrap();
    }
    // At the last death, the first two are ten minutes old and no longer count.
    assert_eq!(absences, [0, 20, 40, 80, 160, 300, 160]);

    let mut swim = taught(5, Config::lan().swim());
    for _ in 0..3 {
        trouble(&mut swim, at(1_000));
        let dead = swim.local().incarnation();
        let mut datagram = death_of(&swim);
        swim.handle_datagram(at(1_000), &1, &mut datagram).unwrap();
        assert!(swim.local().incarnation() > dead);
    }
}

#[test]
fn hold_down_outlasts_suspicions_and_new_metadata() {
    let mut node = taught(5, Config::lan());
    trouble(&mut node, at(1_000));
    for _ in 0..2 {
        let mut datagram = death_of(&node);
        node.handle_datagram(at(1_000), &1, &mut datagram).unwrap();
    }
    // An accusation as old as the death, and a change that a new claim would announce.
    let mut suspected = accusation_of(&node, Level::Suspect);
    let dead = node.local().incarnation();
    node.handle_datagram(at(1_010), &1, &mut suspected).unwrap();
    node.set_meta(at(1_020), b"new").unwrap();
    assert_eq!((node.local().incarnation(), node.local().meta()), (dead, &b""[..]));
    let mut now = at(1_030);
    while node.local().incarnation() == dead && now < at(60_000) {
        drain(&mut node, now);
        now = node.poll_timeout().unwrap();
        node.handle_timeout(now);
    }
    assert_eq!(now, at(21_000));
}

/// Pings the node from member 1, and handles what is due then.
fn ping_in_ring(node: &mut Node<u32>, now: Instant, ring: u8) {
    let target_tag = node.membership.state.table.target_tag(&id(0), node.local().incarnation());
    let ping = Ping { nonce: 7, target_tag, digest: 7, ring, keys: 0 };
    let mut datagram = forge(node, 1, |writer| {
        writer.put(PING, &ping);
    });
    node.handle_datagram(now, &1, &mut datagram).unwrap();
    node.handle_timeout(now);
}

/// Suspects the node. Returns whether it refutes that.
fn refutes_suspicion(node: &mut Node<u32>, now: Instant) -> bool {
    let accused = node.local().incarnation();
    let mut datagram = accusation_of(node, Level::Suspect);
    node.handle_datagram(now, &1, &mut datagram).unwrap();
    node.local().incarnation() > accused
}

#[test]
fn unreachable_node_delays_refutations_until_it_is_pinged() {
    let mut node = taught(5, Config::lan());
    let refuted = [1_000, 11_000, 21_000].map(|millis| {
        ping_in_ring(&mut node, at(millis), Ping::BACK);
        refutes_suspicion(&mut node, at(millis))
    });
    assert_eq!(refuted, [true, true, false]);
    let accused = node.local().incarnation();
    ping_in_ring(&mut node, at(22_000), Ping::BACK);
    assert_eq!(node.local().incarnation(), accused);
    ping_in_ring(&mut node, at(23_000), Ping::NO_RING);
    assert!(node.local().incarnation() > accused);
}

#[test]
fn pinged_node_refutes_all_suspicions() {
    let mut node = taught(5, Config::lan());
    for second in 1..60 {
        ping_in_ring(&mut node, at(1_000 * second), Ping::NO_RING);
        assert!((0..3).all(|_| refutes_suspicion(&mut node, at(1_000 * second))));
    }
}

#[test]
fn pause_with_queued_datagrams_counts_once() {
    let mut node = taught(5, Config::lan());
    let accusation = Accusation::new(claim(3, 0).incarnation, Level::Suspect, ShortId(7));
    let mut datagram = forge(&node, 1, |writer| put_record(writer, 3, Some(&accusation)));
    node.handle_datagram(at(2), &1, &mut datagram).unwrap();
    let late = node.poll_timeout().unwrap() + Duration::from_secs(30);
    node.handle_timeout(late);
    let moved = node.membership.state.transport.outbox.last_drained;
    assert!(late.saturating_duration_since(moved) < Duration::from_secs(1), "{moved:?}");
}
