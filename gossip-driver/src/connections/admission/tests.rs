use std::net::Ipv4Addr;

use proptest::prelude::*;

use super::*;

const SLOTS: usize = 256;
const TIMEOUT: Duration = Duration::from_secs(60);
const MAX_FRAME: usize = 1 << 20;

/// The source from which members connect.
const MEMBER: usize = 1;

/// An admission, and a clock that stands still until it is moved.
struct Test {
    admission: Admission,
    now: Instant,
}

impl Test {
    fn new() -> Self {
        Self { admission: Admission::new(SLOTS, TIMEOUT, MAX_FRAME), now: Instant::now() }
    }

    /// Returns the number of the new connection, and that of the displaced one.
    fn admit(&mut self, source: usize) -> (ConnectionId, Option<ConnectionId>) {
        self.admission.admit(self.now, Ipv4Addr::from_bits(source as u32).into(), source == MEMBER)
    }

    fn admit_many(&mut self, source: usize, count: usize) -> Vec<ConnectionId> {
        (0..count).map(|_| self.admit(source).0).collect()
    }
}

#[test]
fn flooding_source_evicts_only_its_own_connections() {
    let mut test = Test::new();
    let delayed = test.admit_many(1, 100);
    let flood = test.admit_many(2, SLOTS - 100);
    assert_eq!(test.admit(3).1, Some(flood[0]));
    test.admit_many(2, 1_000);
    assert!(delayed.iter().all(|&id| test.admission.deadline(id) == Some(test.now + TIMEOUT)));
    assert_eq!(test.admission.stats, ConnectionStats { displaced: 1_001, ..Default::default() });
}

#[test]
fn flood_from_many_sources_evicts_the_oldest_untrusted_connection() {
    let mut test = Test::new();
    test.admit(MEMBER);
    let flood = Vec::from_iter((1..SLOTS).map(|source| test.admit(100 + source).0));
    test.admit_many(1_000, USUAL_PER_SOURCE);
    for (source, &oldest) in (2_000..).zip(&flood[USUAL_PER_SOURCE..]) {
        assert_eq!(test.admit(source).1, Some(oldest));
    }
}

#[test]
fn ipv6_network_is_one_source() {
    let same =
        |one: &str, other: &str| source(one.parse().unwrap()) == source(other.parse().unwrap());
    assert!(same("2001:db8::1", "2001:db8::ffff:1"));
    assert!(!same("2001:db8::1", "2001:db8:0:1::1"));
    assert!(same("::ffff:127.0.0.1", "127.0.0.1"));
    assert!(!same("127.0.0.1", "127.0.0.2"));
}

#[test]
fn members_in_one_ipv6_network_are_separate_sources() {
    let mut test = Test::new();
    for host in 0..20 {
        test.admission.admit(test.now, Ipv6Addr::from_bits(1 << 112 | host).into(), true);
    }
    let flood = Vec::from_iter((20..SLOTS).map(|source| test.admit(100 + source).0));
    assert_eq!(test.admit(2).1, Some(flood[0]));
}

#[test]
fn untrusted_bytes_do_not_close_a_member_connection() {
    let mut test = Test::new();
    let member = test.admit(MEMBER).0;
    test.admission.received(member, MAX_FRAME);
    for source in 100..300 {
        let id = test.admit(source).0;
        test.admission.received(id, MAX_FRAME / 8);
    }
    assert!(test.admission.stats.over_budget > 0);
    assert!(test.admission.deadline(member).is_some());
}

#[test]
fn newcomers_wait_only_for_a_recent_trusted_victim() {
    for (are_authenticated, millis) in [(false, 100), (true, 600)] {
        let mut test = Test::new();
        test.admission.peers.are_authenticated = are_authenticated;
        (100..115).for_each(|source| drop(test.admit_many(source, USUAL_PER_SOURCE)));
        test.now += TIMEOUT / 2;
        let oldest = test.admit_many(MEMBER, USUAL_PER_SOURCE)[0];
        assert_eq!(test.admission.waiting_until(), None, "a stranger makes room");
        test.admit(MEMBER);
        let until = test.now + Duration::from_millis(millis);
        test.now += Duration::from_millis(50);
        test.admission.received(oldest, 1);
        assert_eq!(test.admission.waiting_until(), Some(until), "a trickle does not prolong it");
        test.admission.release(oldest);
        assert_eq!(test.admission.waiting_until(), None);
    }
}

#[test]
fn source_with_most_bytes_loses_its_oldest_frame() {
    let mut test = Test::new();
    let modest = test.admit(3).0;
    let silent = test.admit(2).0;
    let greedy = test.admit_many(2, MEMORY_BUDGET / MAX_FRAME - 1);
    for &id in [modest].iter().chain(&greedy) {
        assert_eq!(test.admission.received(id, MAX_FRAME), []);
    }
    assert_eq!(test.admission.received(modest, 1), [greedy[0]]);
    assert_eq!(test.admission.stats, ConnectionStats { over_budget: 1, ..Default::default() });

    test.admission.request_complete(greedy[1]);
    assert_eq!(test.admission.received(silent, MAX_FRAME), [], "a complete request is not held");
}

#[test]
fn budget_holds_largest_frame() {
    let largest = 2 * MEMORY_BUDGET;
    let mut test = Test { admission: Admission::new(SLOTS, TIMEOUT, largest), ..Test::new() };
    let (id, _) = test.admit(1);
    assert_eq!(test.admission.received(id, largest), []);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn limits_hold_for_any_sequence(
        steps in prop::collection::vec((0..8, 0..40_usize, 0..MAX_FRAME), 1_500),
    ) {
        let mut test = Test::new();
        for (step, number, bytes) in steps {
            let recent = test.admission.next.saturating_sub(number as u64);
            match step {
                0..5 => drop(test.admit(number)),
                5..7 => drop(test.admission.received(recent, bytes)),
                _ => test.admission.release(recent),
            }
            prop_assert!(test.admission.connections.len() <= SLOTS);
            prop_assert!(test.admission.buffered() <= MEMORY_BUDGET);
        }
        let stats = test.admission.stats;
        prop_assert!(stats.displaced > 0 && stats.over_budget > 0, "{stats:?}");
    }
}
