//! The checks excuse what the guarantees do, and no more.

use gossip_tokio::direct::CallError;

use super::samples::{BUSY_CALLS, BUSY_KEYS, CALM, CRASH, FAULTY, KEYS, Sample, load, seconds};
use super::{expires_soon, mark_as_dead, replace_message_with_gap, revive, verdict};
use crate::scenario::guarantees::history::{
    History, Listed, Process, Request, RequestError, Seen, Tenure, Turn, Write,
};
use crate::scenario::guarantees::plan::{LoadKind, Plan, Stop};

/// Returns a sample whose plan claims a load that fills the links.
fn overloaded(sample: &Sample) -> (Plan, History) {
    let (mut plan, history) = (*sample).clone();
    plan.loads.push(load(LoadKind::Publish, 80, 1_000, 1_000.0));
    assert!(!plan.is_light());
    (plan, history)
}

#[test]
fn load_excuses_no_false_death() {
    let mark = |history: &mut History| mark_as_dead(history, seconds(43));
    assert!(verdict("members/false-death", &overloaded(&CALM), mark).is_err());
    for check in ["members/tolerance", "members/bystander"] {
        assert!(verdict(check, &overloaded(&FAULTY), mark).is_err());
    }
}

#[test]
fn load_may_slow_detection_by_a_factor_of_sixteen() {
    let detection_after = |time: u64| {
        verdict("members/detection", &overloaded(&CRASH), |history| {
            let mut changes = history.processes[0].seen.members.iter_mut();
            changes.find(|it| it.listed == Listed::Dead).unwrap().at = seconds(40 + time);
        })
    };
    assert_eq!(detection_after(100), Ok(3));
    assert!(detection_after(110).is_err());
}

#[test]
fn gap_covers_no_later_message() {
    let gap_at =
        |at| verdict("topics/silent-loss", &CALM, |it| replace_message_with_gap(it, seconds(at)));
    assert!(gap_at(60).is_ok());
    assert!(gap_at(36).is_err());
}

#[test]
fn crash_of_another_member_excuses_no_lost_lease() {
    let lose_after_the_crash = |history: &mut History| {
        let mut tenures = history.turns.iter_mut().filter_map(|it| it.tenure.as_mut());
        tenures.find(|it| it.acquired > seconds(58)).unwrap().is_lost = true;
    };
    assert!(verdict("leases/loss", &FAULTY, lose_after_the_crash).is_err());
}

#[test]
fn crash_of_a_waiting_voter_excuses_a_lost_lease_only_after_a_split_vote() {
    let loss_since = |acquired: u64| {
        verdict("leases/loss", &CALM, |history| {
            let last_held = Some(seconds(52));
            let tenure = Tenure { token: 1, acquired: seconds(acquired), last_held, is_lost: true };
            history.turns = vec![
                Turn { process: 0, begun: seconds(35), tenure: Some(tenure) },
                Turn { process: 1, begun: seconds(35), tenure: None },
            ];
            history.processes[1].stopped = Some((seconds(50), Stop::Kill));
        })
    };
    assert_eq!(loss_since(50), Ok(0));
    assert!(loss_since(40).is_err());
}

#[test]
fn key_that_arrives_late_must_still_expire() {
    assert!(
        verdict("keys/expiry", &BUSY_KEYS, |history| {
            history.processes[3].seen.reads.retain(|it| it.value.is_some());
        })
        .is_err()
    );
}

#[test]
fn uncovered_value_and_resurrected_key_break_different_checks() {
    let broken = |sample: &Sample, is_successor: fn(&Write) -> bool| {
        let checks = ["keys/expiry-uncovers", "keys/last-writer-wins", "keys/resurrection"];
        checks.map(|check| verdict(check, sample, |it| revive(it, is_successor)).is_err())
    };
    assert_eq!(broken(&KEYS, expires_soon), [true, false, false]);
    assert_eq!(broken(&CALM, Write::is_removal), [false, true, true]);
}

#[test]
fn death_before_the_first_fault_is_a_false_positive() {
    let death_at = |at| verdict("members/false-death", &FAULTY, |it| mark_as_dead(it, seconds(at)));
    assert!(death_at(40).is_err());
    assert_eq!(death_at(42), Ok(0));
}

#[test]
fn crash_alone_does_not_cover_the_tolerance_but_excuses_nothing() {
    assert_eq!(verdict("members/tolerance", &CRASH, |_| ()), Ok(0));
    assert!(verdict("members/tolerance", &CRASH, |it| mark_as_dead(it, seconds(43))).is_err());
}

#[test]
fn barrier_needs_the_writes_of_its_peers_too() {
    let miss_the_peers = |History { processes, writes, barriers, .. }: &mut History| {
        barriers.retain(|it| writes[it.write].process == 0);
        processes[0].seen.reads.retain(|it| it.value.is_none_or(|it| writes[it].process == 0));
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
fn only_seed_may_be_ready_without_its_callers_only_if_it_has_files() {
    let restart = |is_restored: bool, delay: u64| {
        verdict("keys/ready-early", &CALM, |history| {
            let started = seconds(51);
            let first = &mut history.processes[0];
            first.stopped = Some((seconds(50), Stop::PowerOff));
            let second = Process {
                started,
                is_restored,
                ready: Some(started + seconds(delay)),
                joined: Some(started + seconds(delay)),
                stopped: None,
                seen: Seen::default(),
                ..first.clone()
            };
            history.processes.push(second);
        })
    };
    assert!(restart(true, 0).is_ok(), "it has old files");
    assert!(restart(false, 0).is_err());
    assert!(restart(false, 5).is_err());
}
