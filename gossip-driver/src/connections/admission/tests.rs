use std::net::Ipv4Addr;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_FRAME: usize = 1 << 20;

/// An admission, and a clock that stands still until it is moved.
struct Test {
    admission: Admission,
    now: Instant,
}

impl Test {
    fn new() -> Self {
        Self { admission: Admission::new(TIMEOUT, MAX_FRAME), now: Instant::now() }
    }

    /// Connects a millisecond later.
    fn connect(&mut self, ip: impl Into<IpAddr>, members: usize) -> Option<Admitted> {
        self.pass(1);
        self.admission.admit(self.now, ip.into(), members)
    }

    /// Connects from an address with one member, or from a non-member. Returns the number, and the one
    /// of the displaced connection.
    #[track_caller]
    fn admit(&mut self, ip: Ipv4Addr, members: usize) -> (ConnectionId, Option<ConnectionId>) {
        let admitted = self.connect(ip, members).expect("it is not refused");
        (admitted.id, admitted.displaced)
    }

    fn pass(&mut self, millis: u64) {
        self.now += Duration::from_millis(millis);
    }

    fn received(&mut self, id: ConnectionId, bytes: usize) -> Vec<ConnectionId> {
        self.pass(1);
        self.admission.received(self.now, id, bytes)
    }

    /// Returns the milliseconds until the connection is too slow.
    fn left(&mut self, id: ConnectionId) -> Option<u128> {
        let deadline = self.admission.deadline(self.now, id).ok()?;
        Some((deadline - self.now).as_millis())
    }

    fn len(&self) -> usize {
        self.admission.connections.len()
    }
}

fn non_member(number: usize) -> Ipv4Addr {
    Ipv4Addr::from_bits(0x0a00_0000 + number as u32)
}

fn member(number: usize) -> Ipv4Addr {
    Ipv4Addr::from_bits(0xc0a8_0000 + number as u32)
}

#[test]
fn non_member_at_share_displaces_its_own() {
    let mut test = Test::new();
    let ids: Vec<_> = (0..MAX_PER_SOURCE).map(|_| test.admit(non_member(1), 0).0).collect();
    assert_eq!(test.admit(non_member(2), 0).1, None);
    test.received(ids[0], 1);
    let surplus = test.connect(non_member(1), 0).unwrap().surplus;
    assert_eq!(surplus, Some(ids[1]), "it has been silent longest");
    assert_eq!(test.left(ids[1]), Some(100));
    test.pass(100);
    assert_eq!(test.left(ids[1]), None);
    test.admission.release(ids[0]);
    assert_eq!(test.connect(non_member(1), 0).unwrap().surplus, None);
    assert_eq!(test.admission.stats(), ConnectionStats { displaced: 1, ..Default::default() });
}

#[test]
fn ipv6_network_is_one_non_member() {
    let ip = |text: &str| text.parse::<IpAddr>().unwrap();
    let same = |one, other| Source::new(ip(one), 0) == Source::new(ip(other), 0);
    assert!(same("2001:db8::1", "2001:db8::ffff:1"));
    assert!(!same("2001:db8::1", "2001:db8:0:1::1"));
    assert!(same("::ffff:127.0.0.1", "127.0.0.1"));
    assert!(!same("127.0.0.1", "127.0.0.2"));
    let (one, other) = (ip("2001:db8::1"), ip("2001:db8::2"));
    assert_ne!(Source::new(one, 1), Source::new(other, 0), "a member's neighbour is a non-member");
}

#[test]
fn non_members_leave_half_to_members() {
    let mut test = Test::new();
    let ids: Vec<_> =
        (0..MAX_NON_MEMBERS).map(|number| test.admit(non_member(number), 0).0).collect();
    for number in MAX_NON_MEMBERS..600 {
        let (_, displaced) = test.admit(non_member(number), 0);
        assert!(displaced.is_some());
        assert_eq!(test.len(), MAX_NON_MEMBERS);
    }
    for number in 0..SLOTS - MAX_NON_MEMBERS {
        assert_eq!(test.admit(member(number), 1).1, None);
    }
    assert_eq!(test.len(), SLOTS);
    assert!(test.admission.waiting_until().is_some());
    let (_, displaced) = test.admit(member(1), 1);
    assert!(displaced > ids.last().copied(), "it is the oldest non-member that is left");
}

#[test]
fn non_member_with_most_connections_makes_room() {
    let mut test = Test::new();
    let oldest = test.admit(non_member(0), 0).0;
    let greedy: Vec<_> = (0..2).map(|_| test.admit(non_member(1), 0).0).collect();
    for number in 2..MAX_NON_MEMBERS - 1 {
        test.admit(non_member(number), 0);
    }
    assert_eq!(test.admit(non_member(100), 0).1, Some(greedy[0]));
    assert_eq!(test.admit(non_member(101), 0).1, Some(oldest));
}

#[test]
fn members_displace_non_members_before_members() {
    let mut test = Test::new();
    let flooded: Vec<_> = (0..SLOTS - 1).map(|_| test.admit(member(1), 1).0).collect();
    let last = test.admit(non_member(1), 0).0;
    assert_eq!(test.admit(member(2), 1).1, Some(last));
    assert_eq!(test.admit(member(2), 1).1, Some(flooded[0]));
    assert_eq!(test.admit(member(1), 1).1, Some(flooded[1]), "its own");
}

#[test]
fn non_member_displaces_no_member_within_share() {
    let mut test = Test::new();
    for number in 0..SLOTS / MAX_PER_SOURCE {
        for _ in 0..MAX_PER_SOURCE {
            test.admit(member(number), 1);
        }
    }
    assert_eq!(test.connect(non_member(1), 0), None);
    assert_eq!(test.admission.stats(), ConnectionStats { refused: 1, ..Default::default() });

    test.admission.release(0);
    let fifth = test.admit(member(1), 1).0;
    let (_, displaced) = test.admit(non_member(1), 0);
    assert_eq!(
        displaced,
        Some(MAX_PER_SOURCE as u64),
        "of the member above its share, not {fifth}"
    );
}

#[test]
fn members_of_one_host_have_share_each() {
    let mut test = Test::new();
    for _ in 0..40 {
        test.admit(member(1), 10);
    }
    let single: Vec<_> = (0..SLOTS - 40).map(|_| test.admit(member(2), 1).0).collect();
    assert_eq!(test.admit(member(3), 1).1, Some(single[0]));
    assert_eq!(test.connect(non_member(1), 0).unwrap().displaced, Some(single[1]));
}

#[test]
fn full_slots_let_newcomers_wait_briefly() {
    let mut test = Test::new();
    let ids: Vec<_> = (0..SLOTS).map(|_| test.admit(member(1), 1).0).collect();
    let full = test.now;
    for &id in &ids {
        test.admission.received(full, id, 1);
    }
    assert_eq!(test.admission.waiting_until(), Some(full + BACKLOG_WAIT));
    // Connections that progress do not prolong the waiting.
    for &id in &ids {
        test.admission.received(full + BACKLOG_WAIT, id, 1);
    }
    assert_eq!(test.admission.waiting_until(), Some(full + BACKLOG_WAIT));
    test.admission.release(ids[0]);
    assert_eq!(test.admission.waiting_until(), None);

    // A silent one shortens it.
    let mut test = Test::new();
    let silent = test.now + Duration::from_millis(1);
    for _ in 0..SLOTS {
        test.admit(member(1), 1);
    }
    assert_eq!(test.admission.waiting_until(), Some(silent + BACKLOG_WAIT));
}

#[test]
fn request_and_reply_need_minimum_speed() {
    let mut test = Test::new();
    let id = test.admit(non_member(1), 0).0;
    assert_eq!(test.left(id), Some(1_000));
    test.pass(900);
    test.admission.received(test.now, id, MIN_RATE / 2);
    assert_eq!(test.left(id), Some(600));
    test.pass(599);
    assert_eq!(test.left(id), Some(1));
    test.admission.request_complete(test.now, id);
    assert_eq!(test.left(id), Some(1_000));
    test.admission.sent(test.now, id, MIN_RATE);
    assert_eq!(test.left(id), Some(2_000));
    test.admission.sent(test.now, id, 100 * MIN_RATE);
    assert_eq!(test.left(id), Some(TIMEOUT.as_millis() - 900 - 599), "the limit of the request");
    test.pass(8_501);
    assert_eq!(test.left(id), None);
    assert_eq!(test.admission.stats(), ConnectionStats { too_slow: 1, ..Default::default() });
    assert_eq!(test.len(), 0);
}

#[test]
fn trickle_gains_no_time() {
    let mut test = Test::new();
    let id = test.admit(non_member(1), 0).0;
    for _ in 0..9 {
        test.pass(100);
        test.admission.received(test.now, id, 1);
    }
    assert_eq!(test.left(id), Some(100));
    test.pass(101);
    assert_eq!(test.left(id), None);
}

#[test]
fn longest_silent_holder_closes_above_budget() {
    let mut test = Test::new();
    let frames = MEMORY_BUDGET / MAX_FRAME;
    let silent = test.admit(member(1), 1).0;
    let members: Vec<_> = (0..frames).map(|_| test.admit(member(1), 1).0).collect();
    for &id in &members {
        assert_eq!(test.received(id, MAX_FRAME), []);
    }
    assert_eq!(test.received(members[0], 1), [members[1]]);
    assert_eq!(test.received(members[0], MAX_FRAME - 1), []);
    assert_eq!(test.received(silent, 1), [members[2]]);
    assert_eq!(test.admission.stats(), ConnectionStats { over_budget: 2, ..Default::default() });

    // A complete request is no longer held.
    test.admission.request_complete(test.now, members[3]);
    assert_eq!(test.received(silent, MAX_FRAME), []);
}

#[test]
fn bytes_of_non_member_close_no_member() {
    let mut test = Test::new();
    let (one, other) = (test.admit(member(1), 1).0, test.admit(member(2), 1).0);
    let non_members = [1, 2].map(|number| test.admit(non_member(number), 0).0);
    assert_eq!(test.received(one, MEMORY_BUDGET - 10), []);
    assert_eq!(test.received(non_members[0], 5), []);
    assert_eq!(test.received(non_members[1], 6), [non_members[0]]);
    assert_eq!(
        test.received(non_members[1], 5),
        [non_members[1]],
        "no other non-member holds bytes"
    );
    let non_member = test.admit(non_member(1), 0).0;
    assert_eq!(test.received(non_member, 10), []);
    assert_eq!(test.received(other, 1), [non_member]);
    assert_eq!(test.received(other, 10), [one]);
}

#[test]
fn budget_holds_largest_frame() {
    let largest = 2 * MEMORY_BUDGET;
    let mut admission = Admission::new(TIMEOUT, largest);
    let now = Instant::now();
    let id = admission.admit(now, member(1).into(), 1).unwrap().id;
    assert_eq!(admission.received(now, id, largest), []);
}

#[test]
fn limits_hold_for_any_sequence() {
    let mut test = Test::new();
    let mut random = 1_u64;
    let mut draw = |bound: u64| {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (random >> 33) % bound
    };
    for _ in 0..5_000 {
        let number = draw(40) as usize;
        match draw(8) {
            0 => {
                let admitted = test.connect(member(number), 1 + number % 3);
                assert!(admitted.is_some(), "a member is never refused");
            }
            1..4 => drop(test.connect(non_member(number), 0)),
            4..6 => {
                let id = test.admission.next.saturating_sub(1 + draw(100));
                test.received(id, draw(1 << 20) as usize);
            }
            6 => test.admission.release(test.admission.next.saturating_sub(1 + draw(100))),
            _ => {
                let id = test.admission.next.saturating_sub(1 + draw(100));
                test.pass(draw(50));
                test.left(id);
            }
        }
        let admission = &test.admission;
        assert!(admission.connections.len() <= SLOTS);
        assert!(admission.buffered() <= MEMORY_BUDGET);
        let non_members = admission.connections.values().filter(|it| !it.source.is_member());
        let sources: Vec<_> = non_members.map(|connection| connection.source).collect();
        assert!(sources.len() <= MAX_NON_MEMBERS);
        for source in sources {
            let staying = admission.connections.values().filter(|it| it.displaced_at.is_none());
            assert!(staying.filter(|it| it.source == source).count() <= MAX_PER_SOURCE);
        }
    }
    let stats = test.admission.stats();
    assert!(stats.displaced > 0 && stats.too_slow > 0 && stats.over_budget > 0, "{stats:?}");
}

#[test]
fn handshake_gets_more_time() {
    let mut test = Test::new();
    test.admission.peers.are_authenticated = true;
    let (first, _) = test.admit(member(1), 1);
    let began = test.now;
    assert_eq!(test.left(first), Some(1_500));
    for _ in 1..SLOTS {
        test.admit(member(1), 1);
    }
    assert_eq!(test.admission.waiting_until(), Some(began + Duration::from_millis(600)));
}

#[test]
fn recognized_sidecar_keeps_its_connections() {
    let mut test = Test::new();
    let ids: Vec<_> = (0..16).map(|_| test.admit(non_member(1), 0).0).collect();
    let stranger = test.admit(non_member(2), 0).0;
    test.admission.recognize(non_member(1).into(), 1, test.now + TIMEOUT);
    test.pass(5_000);
    assert!(ids.iter().all(|&id| test.left(id).is_some()));
    assert_eq!(test.left(stranger), None);
}

#[test]
fn protected_connections_are_never_displaced() {
    let mut test = Test::new();
    let admit =
        || test.admission.admit_protected(test.now, member(1).into(), 10, test.now + TIMEOUT);
    assert_eq!(std::iter::from_fn(admit).count(), 10 * PROTECTED_PER_MEMBER);
    let first_unprotected = test.admit(non_member(1), 0).0;
    for _ in 0..SLOTS {
        assert!(test.admit(member(1), 10).1.is_none_or(|displaced| displaced >= first_unprotected));
    }
}
