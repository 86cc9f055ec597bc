//! Tests of a single state machine, with messages in orders that a network rarely produces.

use alloc::vec::Vec;
use core::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;

use super::grants::Grants;
use super::message::{self, Action, Decision, NameHash, Reply, Request};
use super::queue::MAX_WAITERS;
use super::timing::Timing;
use super::{Clocks, LeaseEvent, Leases, Seat};
use crate::{Config, Epoch, Event, Instant, Local, Node, NodeId, QueryEvent, Targets, Topic};

const T: Duration = Leases::DURATION;
const NAME: &str = "janitor";

/// The wall clock at the origin, and a term that every new voter accepts.
const WALL: u64 = 1_000_000;
const TERM: u64 = 2 * WALL;

fn at(millis: u64) -> Clocks {
    Clocks::new(Instant::from_micros(1_000 * millis), WALL + millis)
}

fn voter() -> Grants {
    Grants::new(at(0), Timing { duration: T })
}

/// Returns a voter's decision on one request.
fn ask(voter: &mut Grants, millis: u64, process: u64, number: u64, action: Action) -> Decision {
    let request = Request { process, number, duration: T.as_millis() as u32 };
    voter.decide(at(millis), member(process), &request, &[(NameHash::new(NAME), action)]).unwrap()
        [0]
}

fn member(process: u64) -> NodeId {
    NodeId::from_u128(process.into())
}

fn enqueue(term: u64, ticket: Option<u64>) -> Action {
    Action::Enqueue { term: TERM + term, is_from_clock: false, ticket }
}

fn take_offers(voter: &mut Grants) -> Vec<NodeId> {
    core::mem::take(&mut voter.offers).into_keys().collect()
}

/// Returns an attempt that no other waiter is ahead of, so that only a grant can hold it up.
fn jump_queue(term: u64) -> Action {
    enqueue(term, Some(0))
}

fn is_queued(decision: Decision) -> bool {
    matches!(decision, Decision::Queued { .. })
}

#[test]
fn a_grant_excludes_others_for_a_duration_from_its_last_renewal() {
    let voter = &mut voter();
    assert_eq!(ask(voter, 5_000, 1, 1, enqueue(0, None)), Decision::Granted);
    assert_eq!(ask(voter, 6_000, 1, 2, Action::Renew { term: TERM }), Decision::Granted);
    assert_eq!(ask(voter, 9_999, 2, 1, jump_queue(1)), Decision::Queued { wait: 1, ticket: 0 });
    assert_eq!(ask(voter, 10_000, 2, 2, jump_queue(0)), Decision::StaleTerm { greatest: TERM });
    assert_eq!(ask(voter, 10_000, 2, 3, jump_queue(1)), Decision::Granted);
}

#[test]
fn a_refused_candidate_waits_until_a_majority_may_grant() {
    let mut single = SingleVoter::new();
    single.leases.acquire(at(5_000), NAME).unwrap();
    let replies = single.ask(5_000);
    let Event::Query(QueryEvent::Answered { id, from, .. }) = replies[0] else { panic!() };
    for (ordinal, wait) in [(0, 3_000), (1, 100), (2, 2_000)] {
        let payload = message::encode(&Reply { ordinal, count: 3 }, &[Decision::Refused { wait }]);
        single.handle(5_000, &[Event::Query(QueryEvent::Answered { id, from, payload })]);
    }
    single.handle(5_000, &replies[1..]);
    let retry_at = single.leases.poll_timeout().unwrap();
    assert!((at(7_000).monotonic..=at(7_250).monotonic).contains(&retry_at), "{retry_at:?}");
}

#[test]
fn a_release_ends_only_an_earlier_grant_of_its_own_process() {
    let voter = &mut voter();
    assert_eq!(ask(voter, 5_000, 1, 3, enqueue(0, None)), Decision::Granted);
    for (process, number) in [(1, 2), (2, 4)] {
        ask(voter, 5_000, process, number, Action::Release);
        assert!(is_queued(ask(voter, 5_000, 3, 1, jump_queue(1))), "process {process}");
    }
    ask(voter, 5_000, 1, 4, Action::Release);
    assert_eq!(ask(voter, 5_000, 3, 2, jump_queue(1)), Decision::Granted);
}

#[test]
fn delayed_request_does_not_validate_a_delayed_release() {
    let voter = &mut voter();
    assert_eq!(ask(voter, 5_000, 1, 3, enqueue(0, None)), Decision::Granted);
    assert_eq!(ask(voter, 5_000, 1, 1, Action::Renew { term: 1 }), Decision::Refused { wait: 0 });
    ask(voter, 5_000, 1, 2, Action::Release);
    assert!(is_queued(ask(voter, 5_000, 2, 1, jump_queue(1))));
}

#[test]
fn term_must_exceed_the_wall_clock_at_the_end_of_the_abstention() {
    let voter = &mut voter();
    let greatest = at(4_000).wall;
    let decision = ask(
        voter,
        3_600_000,
        1,
        1,
        Action::Enqueue { term: greatest, is_from_clock: false, ticket: None },
    );
    assert_eq!(decision, Decision::StaleTerm { greatest });
}

#[test]
fn term_is_remembered_after_its_grant_is_evicted() {
    let voter = &mut voter();
    assert_eq!(ask(voter, 5_000, 1, 1, enqueue(7, None)), Decision::Granted);
    let others = (0..Leases::MAX_GRANTS).map(|number| NameHash::new(&alloc::format!("{number}")));
    let releases: Vec<_> = others.map(|name| (name, Action::Release)).collect();
    voter.decide(at(9_000), member(2), &Request { process: 2, number: 1, duration: 0 }, &releases);
    assert_eq!(ask(voter, 9_000, 2, 2, jump_queue(7)), Decision::StaleTerm { greatest: TERM + 7 });
}

#[test]
fn free_lease_is_reserved_for_the_first_waiter_until_its_offer_expires() {
    let voter = &mut voter();
    let queued = |wait, ticket| Decision::Queued { wait, ticket };
    assert_eq!(ask(voter, 5_000, 1, 1, enqueue(0, None)), Decision::Granted);
    assert_eq!(ask(voter, 5_000, 2, 1, enqueue(1, None)), queued(1_000, 2));
    assert_eq!(take_offers(voter), []);
    ask(voter, 5_100, 1, 2, Action::Release);
    assert_eq!(take_offers(voter), [member(2)]);
    assert_eq!(ask(voter, 5_200, 1, 3, enqueue(1, None)), queued(900, 3));
    assert_eq!(take_offers(voter), []);
    assert_eq!(ask(voter, 6_100, 1, 4, enqueue(1, Some(3))), Decision::Granted);
}

#[test]
fn withdrawn_candidate_is_not_requeued() {
    let voter = &mut voter();
    assert_eq!(ask(voter, 5_000, 1, 1, enqueue(0, None)), Decision::Granted);
    ask(voter, 5_000, 2, 1, enqueue(1, None));
    assert!(is_queued(ask(voter, 5_000, 3, 1, enqueue(1, None))));
    ask(voter, 5_000, 2, 3, Action::Release);
    ask(voter, 5_000, 2, 2, enqueue(1, Some(2)));
    ask(voter, 5_100, 1, 2, Action::Release);
    assert_eq!(take_offers(voter), [member(3)]);
    assert!(matches!(ask(voter, 5_100, 1, 3, enqueue(1, None)), Decision::Queued { .. }));
    assert_eq!(ask(voter, 5_300, 3, 2, enqueue(1, Some(3))), Decision::Granted);
}

#[test]
fn clock_that_steps_back_does_not_lower_the_least_term() {
    let voter = &mut voter();
    let behind = |millis| Clocks::new(at(millis).monotonic, at(millis).wall - 60_000);
    voter.abstain(behind(5_000));
    let action = Action::Enqueue { term: at(9_000).wall, is_from_clock: true, ticket: None };
    let items = [(NameHash::new(NAME), action)];
    voter.compare_clocks(behind(9_000), &items);
    let decisions = voter.decide(behind(9_000), member(1), &Request::default(), &items);
    assert_eq!(decisions.unwrap(), [Decision::StaleTerm { greatest: at(4_000).wall }]);
}

#[test]
fn yield_restores_the_term_only_for_the_request_that_it_names() {
    let voter = &mut voter();
    assert_eq!(ask(voter, 5_000, 1, 1, enqueue(5, None)), Decision::Granted);
    ask(voter, 5_000, 1, 4, Action::Yield { number: 3 });
    assert_eq!(ask(voter, 5_000, 1, 5, enqueue(9, None)), Decision::Granted);
    ask(voter, 5_000, 1, 6, Action::Yield { number: 5 });
    assert_eq!(ask(voter, 5_000, 2, 1, jump_queue(5)), Decision::StaleTerm { greatest: TERM + 5 });
}

#[test]
fn flood_of_waiters_is_bounded_and_expires() {
    let voter = &mut voter();
    let mut next_ticket = |millis, name: usize, process| {
        let item = (NameHash::new(&alloc::format!("{name}")), enqueue(millis, None));
        let request = Request { process, number: millis, duration: 0 };
        match voter.decide(at(millis), member(process), &request, &[item]).unwrap()[0] {
            Decision::Queued { ticket, .. } => Some(ticket),
            _ => None,
        }
    };
    for waiter in 0..MAX_WAITERS {
        next_ticket(5_000, waiter / 32, waiter as u64);
    }
    assert_eq!([40, 41].map(|process| next_ticket(5_000, 0, process)), [Some(33); 2]);
    assert_eq!(
        [40, 41, 42].map(|process| next_ticket(9_000, 0, process)),
        [None, Some(2), Some(3)]
    );
}

/// A node that is both the candidate and the only voter.
struct SingleVoter {
    node: Node<u32>,
    leases: Leases,
}

impl SingleVoter {
    fn new() -> Self {
        let local = Local::new(NodeId::from_u128(1), Epoch::default(), 1);
        let mut node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
        let mut leases = Leases::new(&node, T, &[0; 32]).unwrap();
        leases.take_seat(&mut node, at(0), Seat::new(0, 1).unwrap()).unwrap();
        let mut this = Self { node, leases };
        this.deliver(0);
        this
    }

    /// Sends the due requests to the voter. Returns the resulting query events without delivering them.
    fn ask(&mut self, millis: u64) -> Vec<Event<u32>> {
        self.leases.handle_timeout(&mut self.node, at(millis));
        let mut replies = Vec::new();
        while let Some(event) = self.node.poll_event() {
            if matches!(
                event,
                Event::Query(QueryEvent::Answered { .. } | QueryEvent::Finished { .. })
            ) {
                replies.push(event);
            } else {
                self.handle(millis, &[event]);
            }
        }
        replies
    }

    fn handle(&mut self, millis: u64, events: &[Event<u32>]) {
        for event in events {
            self.leases.handle_event(&mut self.node, at(millis), event);
        }
    }

    fn deliver(&mut self, millis: u64) {
        let replies = self.ask(millis);
        self.handle(millis, &replies);
    }

    fn holds(&self, millis: u64) -> bool {
        self.leases.tenure(NAME).is_some_and(|tenure| tenure.is_held(at(millis)))
    }

    fn holding() -> Self {
        let mut this = Self::new();
        this.leases.acquire(at(5_000), NAME).unwrap();
        this.deliver(5_000);
        assert!(this.holds(5_000));
        this
    }
}

#[test]
fn idle_state_machine_has_no_deadline() {
    let mut single = SingleVoter::holding();
    single.leases.release(&mut single.node, at(5_000), NAME);
    single.deliver(5_000);
    assert_eq!(single.leases.poll_timeout(), None);
}

#[test]
fn voter_abstains_for_one_duration_after_start_and_reseed() {
    let mut single = SingleVoter::new();
    single.leases.acquire(at(3_999), NAME).unwrap();
    let is_declined = |replies: &[Event<u32>]| {
        matches!(replies, [Event::Query(QueryEvent::Finished { declined: 1, .. })])
    };
    assert!(is_declined(&single.ask(3_999)));

    let mut single = SingleVoter::holding();
    single.leases.reseed(&mut single.node, at(6_000), &[1; 32]);
    assert!(!single.holds(6_000));
    assert!(is_declined(&single.ask(9_999)));
}

#[test]
fn a_grant_does_not_count_after_its_release() {
    let mut single = SingleVoter::new();
    single.leases.acquire(at(5_000), NAME).unwrap();
    let granted = single.ask(5_000);
    single.leases.release(&mut single.node, at(5_000), NAME);
    single.leases.acquire(at(5_000), NAME).unwrap();
    single.handle(5_000, &granted);
    assert!(!single.holds(5_000));
}

#[test]
fn a_late_renewal_does_not_resume_a_tenure() {
    let mut single = SingleVoter::holding();
    let granted = single.ask(8_000);
    single.handle(8_600, &granted);
    assert!(!single.holds(8_600));
}

#[test]
fn suspend_advances_the_expiry_timer() {
    let mut single = SingleVoter::holding();
    // The wall clock has gained 900 ms, so 100 ms of the tenure are left.
    single
        .leases
        .handle_timeout(&mut single.node, Clocks::new(at(7_600).monotonic, at(8_500).wall));
    assert_eq!(single.leases.poll_timeout(), Some(at(7_700).monotonic));
    single
        .leases
        .handle_timeout(&mut single.node, Clocks::new(at(7_700).monotonic, at(8_600).wall));
    let last = core::iter::from_fn(|| single.leases.poll_event()).last();
    assert!(matches!(last, Some(LeaseEvent::Lost { .. })), "{last:?}");
}

#[test]
fn payloads_match_the_protocol_specification() {
    let name = 0xae7d_0880_bf54_ed9a_u64.to_le_bytes();
    let request = Request { process: 1, number: 2, duration: 4_000 };
    let actions = [Action::Renew { term: 300 }, Action::Release];
    let items = actions.map(|action| (NameHash::new(NAME), action));
    let header = [1, 0, 0, 0, 0, 0, 0, 0, 2, 0xa0, 0x1f];
    let expected = [&header[..], &name, &[1, 0xac, 2], &name, &[2]].concat();
    assert_eq!(message::encode(&request, &items), expected);

    let refused = Decision::Refused { wait: 300 };
    let stale = Decision::StaleTerm { greatest: 5 };
    let decisions = [Decision::Granted, refused, stale, Decision::Full, Decision::Released];
    let answer = message::encode(&Reply { ordinal: 1, count: 3 }, &decisions);
    assert_eq!(answer, [1, 3, 0, 1, 0xac, 2, 2, 5, 3, 4]);

    let enqueue = Action::Enqueue { term: 5, is_from_clock: true, ticket: Some(7) };
    let actions = [enqueue, Action::Yield { number: 9 }, Action::Offer];
    assert_eq!(message::encode(&(), &actions), [3, 5, 1, 1, 7, 4, 9, 5]);
    assert_eq!(message::encode(&(), &[Decision::Queued { wait: 6, ticket: 7 }]), [5, 6, 7]);
    assert_eq!(Topic::LEASES, Topic::new("gossip/lease"));
}

/// Generates valid payloads, corrupted payloads and random bytes.
fn payloads(valid: impl Strategy<Value = Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    let damage = (vec(any::<(usize, u8)>(), 0..3), 0..200_usize);
    let damaged = (valid, damage).prop_map(|(mut bytes, (changes, len))| {
        for (index, byte) in changes {
            let index = index % bytes.len();
            bytes[index] = byte;
        }
        bytes.truncate(len);
        bytes
    });
    prop_oneof![3 => damaged, 1 => vec(any::<u8>(), 0..64)]
}

fn numbers() -> impl Strategy<Value = u64> {
    prop_oneof![Just(0), Just(u64::MAX), any::<u64>()]
}

fn queries() -> impl Strategy<Value = Vec<u8>> {
    let item = (0..7_usize, numbers()).prop_map(|(kind, term)| {
        (
            NameHash::new(NAME),
            [
                Action::Reserved,
                Action::Renew { term },
                Action::Release,
                Action::Enqueue { term, is_from_clock: true, ticket: None },
                Action::Enqueue { term, is_from_clock: false, ticket: Some(term) },
                Action::Yield { number: term },
                Action::Offer,
            ][kind],
        )
    });
    payloads((numbers(), numbers(), vec(item, 0..4)).prop_map(|(process, number, items)| {
        message::encode(&Request { process, number, duration: 4_000 }, &items)
    }))
}

fn answers() -> impl Strategy<Value = Vec<u8>> {
    let decision = (0..5_usize, numbers()).prop_map(|(kind, greatest)| {
        let refused = Decision::Refused { wait: greatest as u32 };
        let queued = Decision::Queued { wait: greatest as u32, ticket: greatest };
        [Decision::Granted, refused, queued, Decision::StaleTerm { greatest }, Decision::Full][kind]
    });
    payloads((0..17_u8, 0..17_u8, vec(decision, 0..4)).prop_map(|(ordinal, count, decisions)| {
        message::encode(&Reply { ordinal, count }, &decisions)
    }))
}

proptest! {
    #[test]
    fn arbitrary_payloads_do_not_panic(steps in vec((queries(), answers()), 1..12)) {
        let mut single = SingleVoter::new();
        single.leases.acquire(at(5_000), NAME).unwrap();
        for (millis, (query, answer)) in (5_000..).step_by(1_500).zip(steps) {
            let now = at(millis).monotonic;
            single.node.query(now, Topic::LEASES, &query, &Targets::All, T).unwrap();
            for reply in single.ask(millis) {
                if let Event::Query(QueryEvent::Answered { id, from, .. }) = reply {
                    let payload = answer.as_slice().into();
                    single.handle(millis, &[Event::Query(QueryEvent::Answered { id, from, payload })]);
                }
                single.handle(millis, &[reply]);
            }
            prop_assert!(single.leases.poll_timeout().is_some(), "the candidate keeps retrying");
        }
    }
}
