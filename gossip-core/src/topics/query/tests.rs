//! Unit tests of queries.

use super::message::Call;
use super::*;
use crate::events::query::QuestionId;
use crate::member::Phase;
use crate::membership::effect::Effect;
use crate::membership::testing::{World, id};
use crate::transport::draft::Draft;
use crate::transport::draft::QueryDraft;
use crate::transport::slots::Bottleneck;

const SECOND: Duration = Duration::from_secs(1);

fn queries() -> Queries {
    let mut queries = Queries::new(&[3; 32], 1_024, HashKey::new(1, 2));
    queries.accept(topic());
    queries
}

fn topic() -> Topic {
    Topic::new("job")
}

/// Receives a query with a timeout in milliseconds, and returns its id.
fn ask_within(
    world: &mut World,
    queries: &mut Queries,
    from: u32,
    number: u32,
    timeout: u32,
) -> QuestionId {
    let question =
        Question { id: number, topic: topic(), spread: 0, timeout, payload: b"?", call: None };
    queries.on_question(&mut world.cx(), id(from), question);
    QuestionId { from: id(from), id: number }
}

fn ask(world: &mut World, queries: &mut Queries, from: u32, number: u32) -> QuestionId {
    ask_within(world, queries, from, number, 3_600_000)
}

/// Returns the number of queries that have reached the application since the last call.
fn delivered_queries(world: &mut World) -> usize {
    let is_question = |event: &&Event<u32>| matches!(event, Event::Query(QueryEvent::Asked { .. }));
    world.reported().iter().filter(is_question).count()
}

#[test]
fn silent_member_is_retried_until_the_deadline() {
    let mut world = World::new(Config::lan(), 2);
    let now = world.now;
    let mut queries = queries();
    let targets = Targets::Members([id(2)].into());
    let limit = 3_600 * SECOND;
    queries.ask(&mut world.cx(), topic(), b"?", &targets, limit, SECOND / 100).unwrap();
    let mut sent = Vec::new();
    while queries.next_timeout().is_some() {
        for effect in world.effects() {
            assert!(matches!(effect, Effect::Send { .. }), "{effect:?}");
            sent.push(world.now.saturating_duration_since(now));
        }
        world.now = queries.next_timeout().unwrap();
        queries.on_timeout(&mut world.cx());
    }
    assert!(sent.len() < 100, "{}", sent.len());
    assert!(sent.array_windows().all(|&[earlier, later]| later - earlier <= 60 * SECOND));
    assert!(limit - sent[sent.len() - 1] < SECOND);
}

#[test]
fn old_responses_and_responses_to_expired_queries_are_evicted() {
    for (timeout, wait) in [(3_600_000, 300_000), (10_000, 10_000)] {
        let mut world = World::new(Config::lan(), 4);
        let mut queries = queries();
        let large = [7; MAX_ANSWER];
        let last = ask(&mut world, &mut queries, 1, 64);
        let mut ask =
            |number| ask_within(&mut world, &mut queries, 1 + number % 4, number, timeout);
        let questions: Vec<_> = (0..64).map(&mut ask).collect();
        let mut answer =
            |world: &mut World, question| queries.start_response(&mut world.cx(), question, &large);
        for &question in &questions {
            assert_eq!(answer(&mut world, question), Ok(true));
        }
        assert_eq!(answer(&mut world, last), Err(Bottleneck::Lane));
        world.wait(wait);
        assert_eq!(answer(&mut world, last), Ok(true));
        assert_eq!(answer(&mut world, questions[0]), Ok(false));
    }
}

#[test]
fn query_overtaken_by_its_cancellation_is_not_delivered() {
    let mut world = World::new(Config::lan(), 2);
    let mut queries = queries();
    queries.on_question(&mut world.cx(), id(1), Question::cancellation(7));
    world.wait(30_000);
    queries.on_timeout(&mut world.cx());
    let question = ask(&mut world, &mut queries, 1, 7);
    assert_eq!(delivered_queries(&mut world), 0);
    let answered = queries.answer(&mut world.cx(), question, Some(b"!"));
    assert_eq!(answered, Err(CommandError::QuestionOver));
}

#[test]
fn full_cache_evicts_the_query_that_was_closed_first() {
    let mut world = World::new(Config::lan(), 2);
    let mut queries = queries();
    for number in 0..1_024 {
        let question = ask(&mut world, &mut queries, 1, number);
        queries.answer(&mut world.cx(), question, None).unwrap();
        world.wait(1);
    }
    assert_eq!(delivered_queries(&mut world), 1_024);
    let short = ask_within(&mut world, &mut queries, 1, 2_000, 1_000);
    queries.answer(&mut world.cx(), short, None).unwrap();
    ask(&mut world, &mut queries, 1, 2_001);
    assert_eq!(delivered_queries(&mut world), 2);
    ask_within(&mut world, &mut queries, 1, 2_000, 1_000);
    assert_eq!(delivered_queries(&mut world), 0);
}

#[test]
fn retransmitted_query_extends_the_deadline() {
    let mut world = World::new(Config::lan(), 2);
    let mut queries = queries();
    for _ in 0..3 {
        ask_within(&mut world, &mut queries, 1, 7, 1_000);
        world.wait(900);
    }
    let question = QuestionId { from: id(1), id: 7 };
    assert_eq!(queries.answer(&mut world.cx(), question, None), Ok(()));
}

#[test]
fn query_ends_when_its_requester_dies() {
    let mut world = World::new(Config::lan(), 2);
    let mut queries = queries();
    let [question, other] = [1, 2].map(|from| ask(&mut world, &mut queries, from, 7));
    queries.on_gone(&mut world.cx(), id(1));
    let answer = |world: &mut World, queries: &mut Queries, question| {
        queries.answer(&mut world.cx(), question, None)
    };
    assert_eq!(answer(&mut world, &mut queries, question), Err(CommandError::QuestionOver));
    assert_eq!(answer(&mut world, &mut queries, other), Ok(()));
    assert_eq!(delivered_queries(&mut world), 2);
    // The requester was declared dead in error, and still waits.
    ask(&mut world, &mut queries, 1, 7);
    assert_eq!(delivered_queries(&mut world), 0);
    assert_eq!(answer(&mut world, &mut queries, question), Ok(()));
}

#[test]
fn cancellation_of_a_broadcast_query_is_broadcast() {
    let mut world = World::new(Config::lan(), 70);
    let mut queries = queries();
    let query =
        queries.ask(&mut world.cx(), topic(), b"?", &Targets::All, SECOND, SECOND / 100).unwrap();
    world.effects();
    assert_eq!(core::mem::take(&mut queries.unpublished), [query.0]);
    queries.cancel(&mut world.cx(), query);
    assert_eq!(queries.unpublished, [query.0]);
}

/// Receives a call in a slot, and returns its id.
fn call(
    world: &mut World,
    queries: &mut Queries,
    from: u32,
    number: u32,
    slot: u8,
    payload: &[u8],
) -> QuestionId {
    let call = Some(Call { target_tag: world.table.local_tag(), slot });
    let question =
        Question { id: number, topic: topic(), spread: 0, timeout: 60_000, payload, call };
    queries.on_question(&mut world.cx(), id(from), question);
    QuestionId { from: id(from), id: number }
}

#[test]
fn call_responses_are_cached_until_their_slots_are_reused() {
    let mut world = World::new(Config::lan(), 9);
    let mut queries = queries();
    for number in 0..512 {
        let slot = number as u8 % 128;
        let question = call(&mut world, &mut queries, 1 + number / 128, number, slot, b"?");
        queries.answer(&mut world.cx(), question, Some(b"!")).unwrap();
    }
    assert_eq!(delivered_queries(&mut world), 512);
    for number in 512..5_120 {
        let slot = number as u8 % 128;
        let question = call(&mut world, &mut queries, 1 + number / 128, number, slot, b"?");
        let _ = queries.answer(&mut world.cx(), question, Some(b"!"));
        // Beyond the limit, each member still gets one call.
        assert_eq!(delivered_queries(&mut world), usize::from(number < 4_096 || slot == 0));
    }
    for number in 0..4_096 {
        let question = QuestionId { from: id(1 + number / 128), id: number };
        assert!(queries.stored_response(&question).is_some(), "no answer may be forgotten");
    }
    (33..=40).for_each(|member| queries.on_gone(&mut world.cx(), id(member)));
    call(&mut world, &mut queries, 1, 2_001, 5, b"?");
    assert_eq!(delivered_queries(&mut world), 1);
    let duplicate = call(&mut world, &mut queries, 1, 5, 5, b"?");
    assert_eq!((delivered_queries(&mut world), queries.stored_response(&duplicate)), (0, None));
}

#[test]
fn flood_of_calls_leaves_room_for_other_topics_and_queries() {
    let mut world = World::new(Config::lan(), 20);
    let mut queries = queries();
    let taken = [1, 2].map(|flood| {
        let topic = Topic::from_short(flood);
        queries.accept(topic);
        for number in 1_024 * flood..1_024 * (flood + 1) {
            let call = Some(Call { target_tag: world.table.local_tag(), slot: number as u8 % 128 });
            let question =
                Question { id: number, topic, spread: 0, timeout: 9, payload: b"", call };
            queries.on_question(&mut world.cx(), id(number / 128 - 7), question);
        }
        delivered_queries(&mut world)
    });
    assert_eq!(taken, [512 + 4, 252 + 6], "beyond the limits, each member gets one call");
    ask(&mut world, &mut queries, 1, 0);
    assert_eq!(delivered_queries(&mut world), 1);
}

#[test]
fn call_from_a_member_marked_as_dead_is_closed_and_not_redelivered() {
    let mut world = World::new(Config::lan(), 2);
    let mut queries = queries();
    let question = call(&mut world, &mut queries, 1, 7, 0, b"?");
    queries.on_gone(&mut world.cx(), id(1));
    assert_eq!(queries.stored_response(&question), Some(None), "a retry is declined");
    for number in 0..1_100 {
        world.wait(1);
        let other = ask(&mut world, &mut queries, 2, number);
        queries.answer(&mut world.cx(), other, None).unwrap();
    }
    assert_eq!(delivered_queries(&mut world), 1_101);
    call(&mut world, &mut queries, 1, 7, 0, b"?");
    assert_eq!(delivered_queries(&mut world), 0);
}

#[test]
fn flood_of_large_calls_leaves_room_for_small_ones() {
    let mut world = World::new(Config::lan(), 2);
    let mut queries = queries();
    let large = alloc::vec![7; 1 << 20];
    let mut taken = 0;
    for number in 0..40 {
        call(&mut world, &mut queries, 1, number, number as u8, &large);
        taken += delivered_queries(&mut world);
    }
    assert_eq!(taken, 16);
    call(&mut world, &mut queries, 2, 0, 0, b"?");
    assert_eq!(delivered_queries(&mut world), 1);
}

#[test]
fn flood_of_cancellations_evicts_only_older_cancellations() {
    let mut world = World::new(Config::lan(), 2);
    let mut queries = queries();
    let open = ask(&mut world, &mut queries, 2, 0);
    for number in 0..=12_288 {
        queries.on_question(&mut world.cx(), id(1), Question::cancellation(number));
        world.wait(1);
    }
    assert!(queries.is_open(world.now, &open));
    let is_new = [0, 1].map(|number| {
        let question = ask(&mut world, &mut queries, 1, number);
        queries.is_open(world.now, &question)
    });
    assert_eq!(is_new, [true, false]);
}

#[test]
fn evicted_query_is_not_delivered_again() {
    let mut world = World::new(Config::lan(), 2);
    let mut queries = queries();
    for number in 0..5_000 {
        let query = ask(&mut world, &mut queries, 1, number);
        queries.answer(&mut world.cx(), query, Some(b"!")).unwrap();
        let call = call(&mut world, &mut queries, 2, number, 0, b"?");
        queries.answer(&mut world.cx(), call, Some(b"!")).unwrap();
        assert_eq!(delivered_queries(&mut world), 2);
        world.wait(1);
    }
    for _ in 0..3 {
        ask(&mut world, &mut queries, 1, 0);
        assert_eq!(delivered_queries(&mut world), 0);
        world.wait(600_000);
        queries.on_timeout(&mut world.cx());
    }
}

#[test]
fn flood_of_large_calls_leaves_room_for_other_topics() {
    let mut world = World::new(Config::lan(), 2);
    let mut queries = queries();
    let payload = &alloc::vec![7; 1 << 20];
    for number in 0..40 {
        call(&mut world, &mut queries, 1, number, number as u8, payload);
    }
    let call = Some(Call { target_tag: world.table.local_tag(), slot: 0 });
    let question =
        Question { id: 0, topic: Topic::from_short(1), spread: 0, timeout: 9, payload, call };
    assert!(queries.on_question(&mut world.cx(), id(2), question));
}

#[test]
fn undelivered_responses_leave_room_for_other_members() {
    let mut world = World::new(Config::lan(), 20);
    let mut queries = queries();
    let large = alloc::vec![7; 1 << 20];
    for from in 1..20 {
        let question = call(&mut world, &mut queries, from, 0, 0, b"?");
        assert_eq!(queries.start_response(&mut world.cx(), question, &large).is_ok(), from <= 16);
    }
    let question = call(&mut world, &mut queries, 20, 0, 0, b"?");
    assert_eq!(queries.start_response(&mut world.cx(), question, &large[..200_000]), Ok(true));
}

#[test]
fn waiting_call_is_delivered_once_unless_it_has_ended() {
    let mut world = World::new(Config::lan(), 20);
    let mut queries = queries();
    for number in 0..512 {
        call(&mut world, &mut queries, 1 + number / 32, number, number as u8 % 32, b"?");
    }
    call(&mut world, &mut queries, 4, 600, 32, b"expires");
    world.wait(30_000);
    for from in [1, 1, 2, 3] {
        call(&mut world, &mut queries, from, 600, 32, b"?");
    }
    assert_eq!(delivered_queries(&mut world), 512);
    queries.on_question(&mut world.cx(), id(2), Question::cancellation(600));
    queries.on_gone(&mut world.cx(), id(3));
    world.wait(30_000);
    let retried = call(&mut world, &mut queries, 1, 600, 32, b"?");
    queries.on_timeout(&mut world.cx());
    assert_eq!(delivered_queries(&mut world), 1);
    assert!(queries.is_open(world.now, &retried));
}

#[test]
fn call_that_the_callee_has_forgotten_is_not_reported_as_refused() {
    let mut world = World::new(Config::lan(), 2);
    let mut caller = queries();
    let mut callee = queries();
    let open_call = |world: &mut World, caller: &mut Queries| {
        let cx = &mut world.cx();
        let (call, lane, deadline) = caller.plan_call(cx, id(2), topic(), 1, 60 * SECOND).unwrap();
        caller.open_call(cx, call, lane, b"?", deadline, Duration::ZERO).unwrap();
        QueryId(call)
    };
    let handled = open_call(&mut world, &mut caller);
    for number in [handled.0].into_iter().chain(0..12_300) {
        let question = call(&mut world, &mut callee, 1, number, 0, b"?");
        callee.answer(&mut world.cx(), question, None).unwrap();
        assert_eq!(delivered_queries(&mut world), 1);
        world.wait(1);
    }
    let new = open_call(&mut world, &mut caller);
    let now = world.now;
    world.table.claim(now, |claim| claim.phase = Phase::Leaving);
    for query in [handled, new] {
        call(&mut world, &mut callee, 1, query.0, 0, b"?");
        let Some(Effect::Send { draft, .. }) = world.effects().pop() else { panic!() };
        let Draft::Query(QueryDraft::Refusal { history, .. }) = draft else { panic!("{draft:?}") };
        let payload = &Answer::refusal_payload(history);
        caller.on_answer(&mut world.cx(), id(2), Answer { id: query.0, declined: true, payload });
        let refused = Event::Query(QueryEvent::Refused { id: query, from: id(2) });
        assert_eq!(world.reported().contains(&refused), query == new);
    }
}
