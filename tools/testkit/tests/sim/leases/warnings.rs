//! Missing and misconfigured voters.

use gossip_core::lease::{LeaseWarning, Seat};

use super::{NAME, T, acquire, cluster, holder, run_until_held_by, warnings};

fn no_majority(count: usize, missing: &[usize]) -> LeaseWarning {
    LeaseWarning::NoMajority { name: NAME.into(), count, missing: missing.into() }
}

#[test]
fn candidate_reports_the_missing_voters_once_after_three_durations() {
    let mut sim = cluster(3);
    [0, 2].into_iter().for_each(|seat| sim.crash(seat));
    acquire(&mut sim, 3, NAME);
    sim.run_for(3 * T - T / 100);
    assert_eq!(warnings(&sim, 3), []);
    sim.run_for(T / 2);
    assert_eq!(warnings(&sim, 3), [no_majority(3, &[0, 2])]);
    sim.run_for(10 * T);
    assert_eq!(warnings(&sim, 3).len(), 1);

    sim.restart(0);
    run_until_held_by(&mut sim, 3, 2 * T);
    sim.crash(1);
    sim.run_for(4 * T);
    assert_eq!(warnings(&sim, 3)[1..], [no_majority(3, &[1, 2])], "it warns again");
}

#[test]
fn candidate_warns_if_there_are_no_voters() {
    let mut sim = cluster(0);
    acquire(&mut sim, 3, NAME);
    sim.run_for(4 * T);
    assert_eq!(warnings(&sim, 3), [no_majority(0, &[])]);
}

#[test]
fn two_voters_with_the_same_seat_warn_and_grant_nothing() {
    let mut sim = cluster(3);
    let seat = Seat::new(0, 3).unwrap();
    sim.crash(2);
    sim.set_seat(4, Some(seat));
    sim.run_for(2 * T);
    acquire(&mut sim, 3, NAME);
    assert_eq!(sim.run_until(5 * T, |sim| holder(sim, NAME).is_some()), None);
    for (node, other) in [(0, 4), (4, 0)] {
        let conflict = LeaseWarning::SeatConflict { seat, member: sim.id(other), other: seat };
        assert_eq!(warnings(&sim, node), [conflict]);
    }

    sim.leave(4);
    run_until_held_by(&mut sim, 3, T);
}

#[test]
fn voters_whose_counts_differ_by_two_warn_and_grant_nothing() {
    let mut sim = cluster(3);
    let other = Seat::new(4, 5).unwrap();
    sim.set_seat(4, Some(other));
    sim.run_for(2 * T);
    acquire(&mut sim, 3, NAME);
    assert_eq!(sim.run_until(2 * T, |sim| holder(sim, NAME).is_some()), None);
    let seat = sim.seat(0).unwrap();
    assert_eq!(warnings(&sim, 0), [LeaseWarning::SeatConflict { seat, member: sim.id(4), other }]);
}

#[test]
fn voters_refuse_a_longer_duration_and_grant_a_shorter_one() {
    let mut sim = cluster(3);
    for (node, duration) in [(3, T + T / 100), (4, T / 2)] {
        sim.set_lease_duration(node, duration);
        sim.restart(node);
    }
    acquire(&mut sim, 3, NAME);
    assert_eq!(sim.run_until(4 * T, |sim| holder(sim, NAME).is_some()), None);
    assert_eq!(warnings(&sim, 3), [no_majority(3, &[0, 1, 2])]);
    acquire(&mut sim, 4, NAME);
    run_until_held_by(&mut sim, 4, T / 8);
}
