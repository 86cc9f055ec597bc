//! Each check holds on a real run, and fails once a fault is planted in its history.

mod excuses;
mod samples;

use std::time::Duration;

use gossip_tokio::direct::{CallError, SendError};

use self::samples::{
    BUSY_CALLS, BUSY_KEYS, BUSY_STREAMS, BUSY_TOPIC, CALM, CRASH, FAULTY, KEYS, LEASE_ON_STREAMS,
    NEWCOMER, REWRITES, Sample, TAGS, idle, load, seconds,
};
use super::{Check, Run, Sentence, Verdict};
use crate::scenario::guarantees::history::{
    Arrival, Effect, Gap, History, Listed, MemberChange, Read, Request, RequestError, Tenure, Write,
};
use crate::scenario::guarantees::plan::{LoadKind, Plan, Sites};
use crate::scenario::guarantees::{Subject, cluster};

/// The time in `FAULTY` from which latency is measured again.
const RECOVERED: Duration = seconds(70);

/// The middle of the overloads.
const HALF_TIME: Duration = seconds(37);

fn mark_as_dead(history: &mut History, at: Duration) {
    let changes = &mut history.processes[0].seen.members;
    let index = changes.partition_point(|it| it.at <= at);
    changes.insert(index, MemberChange { at, process: 1, listed: Listed::Dead });
}

fn delay_detection(history: &mut History) {
    let mut changes = history.processes[0].seen.members.iter_mut();
    changes.find(|it| it.listed == Listed::Dead).unwrap().at += seconds(10);
}

fn delay_after_recovery(history: &mut History, seen: fn(&mut History, usize) -> &mut Vec<Arrival>) {
    for process in 0..history.processes.len() {
        let late = seen(history, process).iter_mut().filter(|it| it.at >= RECOVERED);
        for arrival in late {
            arrival.at += seconds(1);
        }
    }
}

/// Lets member 3 get a gap instead of its last message.
fn replace_message_with_gap(history: &mut History, at: Duration) {
    let arrival = history.processes[3].seen.messages.pop().unwrap();
    let message = history.messages[arrival.operation];
    let publisher = history.processes[message.process].id;
    let sequence = message.sequence.unwrap();
    let gap = Gap { at, load: message.load, publisher, sequences: sequence..=sequence };
    history.processes[3].seen.gaps.push(gap);
}

fn fail_early(request: &mut Request) {
    request.ended = Some((request.begun, Err(RequestError::Call(CallError::Gone))));
}

/// Returns the first request of a load from a time on.
fn request(history: &mut History, load: usize, from: u64) -> &mut Request {
    history.requests.iter_mut().find(|it| it.load == load && it.begun >= seconds(from)).unwrap()
}

fn tenure(history: &mut History, turn: usize) -> &mut Tenure {
    history.turns[turn].tenure.as_mut().unwrap()
}

fn reads(history: &mut History) -> &mut Vec<Read> {
    &mut history.processes[3].seen.reads
}

/// Lets member 3 read again a value that was followed by a write of some kind.
fn revive(history: &mut History, is_successor: fn(&Write) -> bool) {
    let writes = history.writes.clone();
    let reads = reads(history);
    let is_superseded = |read: &Read| {
        let later = &writes[read.value? + 1..];
        later.iter().rfind(|it| it.key == read.key).map(is_successor)
    };
    let old = *reads.iter().find(|it| is_superseded(it) == Some(true)).unwrap();
    reads.push(Read { at: seconds(70), ..old });
}

fn expires_soon(write: &Write) -> bool {
    write.effect == Effect::Set { ttl: Some(seconds(1)) }
}

fn ignore_removals(history: &mut History) {
    reads(history).retain(|it| it.value.is_some());
}

/// Returns the sample to which a check applies, and a fault that it must notice.
fn planted(check: &str) -> (&'static Sample, fn(&mut History)) {
    match check {
        "members/false-death" => (&CALM, |it| mark_as_dead(it, seconds(50))),
        "members/false-death-on-busy-streams" => (&BUSY_STREAMS, |it| mark_as_dead(it, HALF_TIME)),
        "members/tolerance" => (&FAULTY, |it| mark_as_dead(it, seconds(43))),
        "members/bystander" => (&FAULTY, |it| mark_as_dead(it, seconds(60))),
        "members/detection" => (&CRASH, delay_detection),
        "members/detection-recovers" => (&FAULTY, delay_detection),
        "members/latency-recovers" => (&FAULTY, |it| {
            delay_after_recovery(it, |it, process| &mut it.processes[process].seen.tag_changes);
        }),
        "members/traffic-recovers" => (&CALM, |it| {
            let samples = it.processes[0].seen.traffic.iter_mut();
            for (at, bytes) in samples {
                *bytes += 1_000 * at.as_secs().saturating_sub(50);
            }
        }),
        "members/convergence" => {
            (&CRASH, |it| it.processes[0].seen.members.retain(|it| it.listed == Listed::Live))
        }

        "keys/ready-early" => (&CALM, |it| it.processes[4].ready = Some(seconds(45))),
        "keys/ready-never" => (&CALM, |it| it.processes[4].ready = None),
        "keys/ready-late" => (&CALM, |it| it.processes[1].ready = Some(seconds(11))),
        "keys/newcomer-ready-late" => (&NEWCOMER, |it| it.processes[4].ready = Some(seconds(56))),
        "keys/ready-while-tags-change" => (&TAGS, |it| it.processes[4].ready = Some(seconds(56))),
        "keys/barrier-early" => {
            (&CALM, |it| it.barriers[0].passed = Some(it.writes[it.barriers[0].write].at))
        }
        "keys/barrier-never" => (&CALM, |it| it.barriers[0].passed = None),
        "keys/monotonic" => (&CALM, |it| revive(it, |write| !write.is_removal())),
        "keys/resurrection" => (&REWRITES, |it| revive(it, Write::is_removal)),
        // The stores still converge if all processes make this mistake.
        "keys/last-writer-wins" => (&CALM, |it| {
            for process in &mut it.processes {
                process.seen.reads.retain(|it| it.value.is_some());
            }
        }),
        "keys/expiry-uncovers" => (&KEYS, |it| revive(it, expires_soon)),
        "keys/expiry" => (&KEYS, ignore_removals),
        "keys/expiry-after-slow-transfer" => (&BUSY_KEYS, ignore_removals),
        "keys/vanishing" => (&CALM, |it| {
            let first = reads(it)[0];
            reads(it).insert(1, Read { value: None, ..first });
        }),
        "keys/owner" => (&KEYS, ignore_removals),
        "keys/restore" | "keys/barrier-durable" => (&KEYS, |it| it.processes[4].seen.reads.clear()),
        "keys/latency-recovers" => (&FAULTY, |it| {
            let reads = it.processes.iter_mut().flat_map(|it| &mut it.seen.reads);
            for read in reads.filter(|it| it.at >= RECOVERED) {
                read.at += seconds(1);
            }
        }),
        "keys/convergence" => (&CALM, |it| _ = reads(it).pop()),

        "topics/order" => (&CALM, |it| it.processes[3].seen.messages.extend_from_within(..1)),
        "topics/silent-loss" => (&CALM, |it| _ = it.processes[3].seen.messages.pop()),
        "topics/loss" => (&CALM, |it| {
            replace_message_with_gap(it, seconds(60));
        }),
        "topics/goodput" => (&BUSY_TOPIC, |it| {
            for process in &mut it.processes {
                process.seen.messages.retain(|it| it.at < HALF_TIME);
            }
        }),
        "topics/starvation" => (&BUSY_TOPIC, |History { processes, messages, .. }| {
            for process in processes {
                process.seen.messages.retain(|it| messages[it.operation].process != 0);
            }
        }),
        "topics/latency-recovers" => (&FAULTY, |it| {
            delay_after_recovery(it, |it, process| &mut it.processes[process].seen.messages);
        }),

        "calls/duplicate" => (&CALM, |it| it.requests[0].arrivals.push(seconds(50))),
        "calls/outcome" => (&CALM, |it| it.requests[0].arrivals.clear()),
        "calls/timeout" => (&CALM, |it| it.requests[0].ended.as_mut().unwrap().0 += seconds(30)),
        "calls/early-error" => (&BUSY_CALLS, |it| fail_early(&mut it.requests[0])),
        "calls/loss" => (&CALM, |it| fail_early(&mut it.requests[0])),
        "calls/goodput" => (&BUSY_CALLS, |it| {
            it.requests
                .iter_mut()
                .filter(|it| it.ended.unwrap().0 > HALF_TIME)
                .for_each(fail_early);
        }),
        "calls/starvation" => (&BUSY_CALLS, |it| {
            it.requests.iter_mut().filter(|it| it.process == 0).for_each(fail_early);
        }),
        "calls/reset" => (&FAULTY, |it| fail_early(request(it, 3, 53))),
        "calls/short-fault" => (&FAULTY, |it| {
            request(it, 4, 53).ended =
                Some((seconds(56), Err(RequestError::Send(SendError::Unconfirmed))));
        }),
        "calls/latency-recovers" => (&FAULTY, |it| {
            it.requests.iter_mut().filter(|it| it.begun > RECOVERED).for_each(fail_early);
        }),

        "leases/exclusion" => (&CALM, |it| tenure(it, 0).last_held = Some(seconds(45))),
        "leases/token" => (&CALM, |it| tenure(it, 9).token = 1),
        "leases/loss" => (&CALM, |it| tenure(it, 9).is_lost = true),
        "leases/loss-without-udp" => (&LEASE_ON_STREAMS, |it| tenure(it, 1).is_lost = true),
        "leases/starvation" => (&CALM, |it| it.turns[0].tenure = None),
        "leases/starvation-under-load" => (&BUSY_KEYS, |it| it.turns[0].tenure = None),
        "leases/vacancy" => (&FAULTY, |it| it.turns.last_mut().unwrap().tenure = None),
        _ => panic!("{check} needs a planted fault"),
    }
}

#[test]
fn each_check_detects_a_planted_fault() {
    for check in Check::of(Subject::All) {
        let (sample, plant) = planted(check.name);
        let before = verdict(check.name, sample, |_| ());
        assert!(matches!(before, Ok(1..)), "{}: {before:?}", check.name);
        let after = verdict(check.name, sample, plant);
        assert!(after.is_err(), "{} misses the fault: {after:?}", check.name);
    }
}

/// Returns the result of a check on a modified sample.
fn verdict(name: &str, sample: &(Plan, History), change: impl FnOnce(&mut History)) -> Verdict {
    let (plan, history) = sample;
    let mut history = history.clone();
    change(&mut history);
    let check = Check::of(Subject::All).find(|it| it.name == name).unwrap();
    (check.evaluate)(&Run::new(plan, &history))
}

#[test]
fn quotations_are_in_the_guarantees_and_goals_are_not() {
    let page = include_str!("../../../../../../docs/guarantees.md");
    let mut text = String::new();
    // Drops the targets of links, and then the rest of the markup.
    for (index, part) in page.split("](").enumerate() {
        text += if index == 0 { part } else { part.split_once(')').unwrap().1 };
    }
    let text = Vec::from_iter(text.replace(['*', '`', '['], "").split_whitespace()).join(" ");
    for check in Check::of(Subject::All) {
        match check.sentence {
            Sentence::Guarantee(sentence) => {
                assert!(sentence.split(" … ").all(|part| text.contains(part)), "{sentence}");
            }
            Sentence::Goal(sentence) => assert!(!text.contains(sentence), "{sentence}"),
        }
    }
}

#[test]
fn only_member_of_a_site_keeps_its_host_link() {
    let latency = Duration::from_millis(1);
    let sites = Sites { count: 3, is_last_new: false, latency, link: None, has_zone_tags: false };
    let loads = vec![load(LoadKind::Publish, 37, 125_000, 1.0)];
    let history = cluster::run(&Plan { sites: Some(sites), loads, ..idle(3) });
    let arrivals = history.processes[0].seen.messages.iter();
    let remote = arrivals.filter(|it| history.messages[it.operation].process != 0);
    let latencies = remote.map(|it| it.at - history.messages[it.operation].begun);
    assert!(latencies.min().unwrap() > seconds(1));
}
