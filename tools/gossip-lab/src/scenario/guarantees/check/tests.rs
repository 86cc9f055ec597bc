//! Each check holds on a real run, and fails once a fault is planted in its history.

use std::sync::LazyLock;
use std::time::Duration;

use gossip_tokio::direct::{CallError, SendError};

use super::{Check, Run, Sentence, Verdict};
use crate::scenario::guarantees::history::{
    Arrival, Gap, History, Listed, MemberChange, Process, Request, RequestError, Seen, Tenure,
};
use crate::scenario::guarantees::plan::{
    FORMED, Fault, FaultKind, Group, Load, LoadKind, Plan, Rate, Seeds, Sites, Stop, Target,
    Transport,
};
use crate::scenario::guarantees::{Subject, cluster};

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const CALL: LoadKind = LoadKind::Call {
    to: Target::Server,
    timeout: seconds(30),
    work: Duration::ZERO,
    is_download: false,
};
const SEND: LoadKind = LoadKind::Send { to: Target::Server, timeout: seconds(30) };

fn group(at: Duration, count: usize) -> Group {
    Group { at, count, spacing: Duration::ZERO, seeds: Seeds::Shared(1), has_gone_seed: false }
}

fn idle(members: usize) -> Plan {
    Plan {
        seed: 1,
        transport: Transport::UdpWithStreams,
        is_encrypted: false,
        mtu: 1_200,
        latency: Duration::from_millis(1),
        jitter: Duration::ZERO,
        host_link: Rate { mbit: 1.0, queue: Duration::from_millis(200) },
        sites: None,
        voters: 0,
        founders: group(Duration::ZERO, members),
        newcomers: None,
        loads: Vec::new(),
        faults: Vec::new(),
    }
}

/// Returns a load of members 0 to 2.
fn load(kind: LoadKind, until: u64, size: usize, rate: f64) -> Load {
    Load { span: FORMED..seconds(until), kind, members: 0..3, size, rate, has_ramp: false }
}

fn fault(from: u64, to: u64, kind: FaultKind) -> Fault {
    Fault { span: seconds(from)..seconds(to), kind }
}

fn crash(at: u64) -> Fault {
    fault(at, at, FaultKind::Stop { members: vec![3], how: Stop::Kill, restart: None })
}

/// Returns a cluster of four with a light load of each kind. The calls need connections.
fn working(until: u64) -> Plan {
    let lease = LoadKind::Lease { hold: Duration::from_millis(300) };
    let kinds = [LoadKind::Tag, LoadKind::Write, LoadKind::Publish, CALL, SEND, lease];
    Plan {
        voters: 3,
        loads: kinds
            .map(|kind| load(kind, until, if kind == CALL { 1_100 } else { 8 }, 0.5))
            .into(),
        ..idle(4)
    }
}

type Sample = LazyLock<(Plan, History)>;

fn sample(plan: Plan) -> (Plan, History) {
    let history = cluster::run(&plan);
    (plan, history)
}

static CALM: Sample =
    LazyLock::new(|| sample(Plan { newcomers: Some(group(seconds(45), 1)), ..working(55) }));
static CRASH: Sample = LazyLock::new(|| sample(Plan { faults: vec![crash(40)], ..idle(4) }));
static FAULTY: Sample = LazyLock::new(|| {
    let faults = vec![
        fault(41, 42, FaultKind::Pause(3)),
        fault(53, 53, FaultKind::ResetConnections),
        crash(58),
    ];
    sample(Plan { faults, ..working(80) })
});
static BUSY_TOPIC: Sample = LazyLock::new(|| {
    sample(Plan { loads: vec![load(LoadKind::Publish, 39, 1_000, 45.0)], ..idle(3) })
});
static BUSY_CALLS: Sample = LazyLock::new(|| {
    let slow = LoadKind::Call {
        to: Target::Server,
        timeout: seconds(5),
        work: seconds(1) / 2,
        is_download: false,
    };
    sample(Plan { loads: vec![load(slow, 39, 8, 210.0)], ..idle(3) })
});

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

/// Returns the sample to which a check applies, and a fault that it must notice.
fn planted(check: &str) -> (&'static Sample, fn(&mut History)) {
    match check {
        "members/false-death" => (&CALM, |it| mark_as_dead(it, seconds(50))),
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
        "keys/barrier-early" => {
            (&CALM, |it| it.barriers[0].passed = Some(it.writes[it.barriers[0].write].at))
        }
        "keys/barrier-never" => (&CALM, |it| it.barriers[0].passed = None),
        "keys/monotonic" => (&CALM, |it| it.processes[3].seen.writes.reverse()),
        "keys/latency-recovers" => (&FAULTY, |it| {
            delay_after_recovery(it, |it, process| &mut it.processes[process].seen.writes);
        }),
        "keys/convergence" => (&CALM, |it| _ = it.processes[3].seen.writes.pop()),

        "topics/order" => (&CALM, |it| it.processes[3].seen.messages.extend_from_within(..1)),
        "topics/silent-loss" => (&CALM, |it| _ = it.processes[3].seen.messages.pop()),
        "topics/loss" => (&CALM, |it| {
            it.processes[3].seen.messages.pop();
            it.processes[3].seen.gaps.push(Gap { load: 2, range: None });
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
        "leases/starvation" => (&CALM, |it| it.turns[0].tenure = None),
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
fn verdict(name: &str, sample: &Sample, change: impl FnOnce(&mut History)) -> Verdict {
    let (plan, history) = &**sample;
    let mut history = history.clone();
    change(&mut history);
    let check = Check::of(Subject::All).find(|it| it.name == name).unwrap();
    (check.evaluate)(&Run::new(plan, &history))
}

#[test]
fn death_before_the_first_fault_is_a_false_positive() {
    let death_at = |at| verdict("members/false-death", &FAULTY, |it| mark_as_dead(it, seconds(at)));
    assert!(death_at(40).is_err());
    assert_eq!(death_at(42), Ok(0));
}

#[test]
fn barrier_needs_the_writes_of_its_peers_too() {
    let miss_the_peers = |History { processes, writes, barriers, .. }: &mut History| {
        barriers.retain(|it| writes[it.write].process == 0);
        processes[0].seen.writes.retain(|it| writes[it.operation].process == 0);
    };
    let violation = verdict("keys/barrier-early", &CALM, miss_the_peers).unwrap_err();
    assert!(violation.contains("passed with the writes of"), "{violation}");
}

#[test]
fn duplicate_call_is_excused_only_beyond_the_window_of_the_callee() {
    let duplicate_beside = |others: usize, others_fail_at: u64| {
        verdict("calls/duplicate", &BUSY_CALLS, |history| {
            history.requests.truncate(1);
            let ended = Some((seconds(others_fail_at), Err(RequestError::Call(CallError::Gone))));
            let other = Request { ended, arrivals: Vec::new(), ..history.requests[0].clone() };
            history.requests[0].arrivals.push(seconds(50));
            history.requests.extend(vec![other; others]);
        })
    };
    assert!(duplicate_beside(12_288, 45).is_ok());
    assert!(duplicate_beside(12_287, 45).is_err());
    assert!(duplicate_beside(12_288, 55).is_err(), "the others still wait at their caller");
}

#[test]
fn restarted_node_without_seeds_may_be_ready_at_once_only_if_it_saved_no_peer() {
    let restart_after = |time_with_peers: Duration| {
        verdict("keys/ready-early", &CALM, |history| {
            let stopped = seconds(50);
            let first = &mut history.processes[0];
            first.stopped = Some((stopped, Stop::PowerOff));
            for change in &mut first.seen.members {
                change.at = stopped - time_with_peers;
            }
            let started = seconds(51);
            let second = Process {
                started,
                is_restored: true,
                ready: Some(started),
                stopped: None,
                seen: Seen::default(),
                ..first.clone()
            };
            history.processes.push(second);
        })
    };
    assert!(restart_after(seconds(1)).is_ok());
    assert!(restart_after(seconds(10)).is_err());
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
