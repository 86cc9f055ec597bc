//! A swarm member neither reports nor forwards a message that fails authentication or validation.

use std::time::Duration;

use gossip_core::swarm::{Config, Event, Ticket, Verdict};
use testkit::swarm::forge::{Author, MessageCopy};
use testkit::swarm::security::Security;
use testkit::swarm::{FakePeer, Net};

use crate::lock_heap;
use crate::swarm_hostile::{LIAR, config, net_of};

/// Returns an origin's first message, which its receiver must forward to all members.
fn copy(author: &Author, payload: &[u8]) -> Vec<u8> {
    MessageCopy { level: Some(0), payload, ..MessageCopy::new(author, 1) }.message()
}

/// Returns the numbers of reported messages, and of members besides the first that have had a copy.
fn spread(net: &mut Net) -> (usize, usize) {
    net.run_for(Duration::from_secs(2));
    let reported = net.events.iter().filter(|(_, event)| matches!(event, Event::Message(_)));
    let reached = net.members[1..].iter().map(|member| member.stats()).filter(|stats| {
        stats.broadcast.learned + stats.broadcast.forged + stats.screening.not_admitted > 0
    });
    (reported.count(), reached.count())
}

#[test]
fn forged_and_unadmitted_copies_stop_at_the_first_member() {
    let _guard = lock_heap();
    let security = Security { is_sealed: true, is_signed: true };
    let [author, other] = [100, 101].map(|number| security.author(number, 0));
    let by = |author: Author| copy(&author, b"v1");
    let with = |credentials| by(Author { credentials, ..author.clone() });
    let key = &author.credentials[..32];
    let mut changed = by(author.clone());
    *changed.iter_mut().nth_back(64).unwrap() ^= 1;
    let cases = [
        ("another payload", changed, (1, 0)),
        ("no signature", by(Author { key: None, ..author.clone() }), (1, 0)),
        ("another's signature", by(Author { key: other.key.clone(), ..author.clone() }), (1, 0)),
        ("another's id", by(Author { id: author.id, ..other.clone() }), (1, 0)),
        (
            "another's name",
            MessageCopy { origin: author.name(), ..MessageCopy::new(&other, 1) }.message(),
            (1, 0),
        ),
        ("another's certificate", with([key, &other.credentials[32..]].concat()), (1, 0)),
        ("no credentials", with(Vec::new()), (1, 0)),
        ("no certificate", with(key.into()), (0, 1)),
    ];
    for (case, message, counts) in cases {
        let mut net = net_of(security, &config());
        net.inject(LIAR, 0, &message).unwrap();
        let stats = net.members[0].stats();
        assert_eq!((stats.broadcast.forged, stats.screening.not_admitted), counts, "{case}");
        assert_eq!(spread(&mut net), (0, 0), "{case}");
        net.inject(LIAR, 0, &by(author.clone())).unwrap();
        assert_eq!(spread(&mut net), (3, 2), "the genuine copy after {case}");
    }
}

#[test]
fn only_a_head_signed_by_its_origin_causes_a_gap() {
    let _guard = lock_heap();
    let security = Security { is_sealed: false, is_signed: true };
    let [author, other] = [100, 101].map(|number| security.author(number, 0));
    let cases = [
        ("no signature", Author { key: None, ..author.clone() }, 0),
        ("another's signature", Author { key: other.key.clone(), ..author.clone() }, 0),
        ("another's id", Author { id: author.id, ..other.clone() }, 0),
        (
            "no certificate",
            Author { credentials: author.credentials[..32].into(), ..author.clone() },
            0,
        ),
        ("its signature", author.clone(), 3),
    ];
    for (case, author, gaps) in cases {
        let mut net = net_of(security, &config());
        net.inject(LIAR, 0, &MessageCopy::new(&author, 9).head([0; 3])).unwrap();
        net.run_for(Duration::from_secs(70));
        let is_gap = |(_, event): &&(usize, Event<u32>)| {
            matches!(event, Event::Gap { first: 1, last: 9, .. })
        };
        assert_eq!(net.events.iter().filter(is_gap).count(), gaps, "{case}");
    }
}

#[test]
fn forged_surplus_in_a_head_suppresses_no_signed_message() {
    let _guard = lock_heap();
    let security = Security { is_sealed: false, is_signed: true };
    let mut net = net_of(security, &config());
    let author = security.author(100, 0);
    let accomplice = FakePeer { name: 8, address: 101 };
    assert!(net.handshake(accomplice, 0));
    for liar in [LIAR, accomplice] {
        net.inject(liar, 0, &MessageCopy::new(&author, 51).head([50, 50, 3_600_000])).unwrap();
    }
    net.events.clear();
    net.inject(LIAR, 0, &MessageCopy::new(&author, 51).message()).unwrap();
    assert!(matches!(&net.events[..], [(0, Event::Message(message))] if message.sequence == 51));
}

/// Hands a copy to the first member, and returns its ticket.
fn submit(net: &mut Net, copy: &[u8]) -> Ticket {
    net.inject(LIAR, 0, copy).unwrap();
    let Some((0, Event::Pending { ticket, .. })) = net.events.pop() else { panic!("not pending") };
    ticket
}

fn with_validation() -> Config {
    config().with(|config| config.judge = true)
}

#[test]
fn only_accepted_messages_are_forwarded() {
    let _guard = lock_heap();
    for verdict in [Verdict::Accept, Verdict::Ignore, Verdict::Reject] {
        let mut net = net_of(Security::default(), &with_validation());
        let ticket = submit(&mut net, &copy(&Author::open(100), b"v1"));
        assert_eq!(spread(&mut net), (0, 0));
        assert!(net.call(0, |swarm, now| swarm.judge(now, ticket, verdict)));
        assert_eq!(spread(&mut net), if verdict == Verdict::Accept { (1, 2) } else { (0, 0) });
    }
}

#[test]
fn ignored_message_causes_no_gap() {
    let _guard = lock_heap();
    let mut net = net_of(Security::default(), &with_validation());
    let author = Author::open(100);
    let ticket = submit(&mut net, &copy(&author, b"spam"));
    assert!(net.call(0, |swarm, now| swarm.judge(now, ticket, Verdict::Ignore)));
    net.inject(LIAR, 0, &MessageCopy::new(&author, 1).head([0; 3])).unwrap();
    net.run_for(Duration::from_secs(70));
    assert!(!net.events.iter().any(|(_, event)| matches!(event, Event::Gap { .. })));
}

#[test]
fn validation_result_does_not_apply_to_another_payload_with_the_same_sequence_number() {
    let _guard = lock_heap();
    let mut net =
        net_of(Security::default(), &with_validation().with(|it| it.broadcast.max_origins = 2));
    let good = submit(&mut net, &copy(&Author::open(100), b"good"));
    net.run_for(Duration::from_millis(1));
    for other in [101, 102] {
        submit(&mut net, &copy(&Author::open(other), b"displaces"));
    }
    let evil = submit(&mut net, &copy(&Author::open(100), b"evil"));
    assert!(!net.call(0, |swarm, now| swarm.judge(now, good, Verdict::Accept)));
    assert!(net.call(0, |swarm, now| swarm.judge(now, evil, Verdict::Reject)));
    assert_eq!(spread(&mut net), (0, 0));
}

#[test]
fn peer_is_banned_only_for_payloads_that_it_sent_completely() {
    let _guard = lock_heap();
    let other = FakePeer { name: u64::MAX, address: 101 };
    for (first, banned) in [(other, 0), (LIAR, 1)] {
        let mut net = net_of(Security::default(), &with_validation());
        assert!(net.handshake(other, 0));
        for author in [100, 101, 102].map(Author::open) {
            let part = |index| MessageCopy {
                fragment: Some([index, index, 2]),
                ..MessageCopy::new(&author, index + 1)
            };
            net.inject(first, 0, &part(0).message()).unwrap();
            let ticket = submit(&mut net, &part(1).message());
            assert!(net.call(0, |swarm, now| swarm.judge(now, ticket, Verdict::Reject)));
        }
        assert_eq!(net.members[0].stats().contacts.banned, banned);
    }
}
