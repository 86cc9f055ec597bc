//! Random faults, load, absences and churn, in any order. All laws hold, and in the end all nodes agree.

use gossip_core::Identity;
use gossip_sim::{local, random_churn};

#[test]
fn no_law_is_broken_and_all_agree_in_the_end() {
    (0..40).for_each(gossip_sim::random_faults);
}

#[test]
fn every_delivery_that_is_owed_is_made() {
    assert!((0..20).map(gossip_sim::random_messages).sum::<usize>() > 1_000);
}

#[test]
fn no_publisher_starves_another_one_in_a_full_window() {
    assert!([1480, 3735].map(gossip_sim::random_messages).iter().all(|&owed| owed > 0));
}

#[test]
fn removed_keys_stay_away_and_others_stay() {
    let forgotten: usize = (0..60).map(gossip_sim::random_absences).sum();
    assert!(forgotten <= 3, "{forgotten} keys returned because nobody was left who knew better");
}

#[test]
fn last_writes_win_and_all_converge_under_churn() {
    // In the last one a newcomer misses its welcome, after a clock was ahead.
    (0..20).chain([1198]).for_each(|seed| random_churn(seed, local));
}

#[test]
fn last_writes_win_and_all_converge_under_churn_in_a_signed_cluster() {
    let signed = |index| local(index).signed(Identity::new([index as u8; 32]));
    (20..24).for_each(|seed| random_churn(seed, signed));
    // A sleeper wakes among strangers; two sides have forgotten each other, with many accusers; a reserved key of a
    // dead owner returns.
    [1256, 3336, 1720, 2992].into_iter().for_each(|seed| random_churn(seed, signed));
}

#[test]
fn undisturbed_members_never_mark_each_other_as_dead() {
    let signed = |index| local(index).signed(Identity::new([index as u8; 32]));
    (0..30).for_each(|seed| gossip_sim::random_partitions(seed, local));
    (30..33).for_each(|seed| gossip_sim::random_partitions(seed, signed));
}
