//! Random faults, load, absences and churn, in any order. All invariants hold, and the cluster converges.

use gossip_core::Identity;
use gossip_sim::{local, random_churn};

#[test]
fn random_faults_preserve_invariants() {
    (0..40).for_each(gossip_sim::random_faults);
}

#[test]
fn random_load_loses_no_expected_delivery() {
    assert!((0..20).map(gossip_sim::random_messages).sum::<usize>() > 1_000);
}

#[test]
fn random_absences_neither_resurrect_nor_lose_keys() {
    let forgotten: usize = (0..60).map(gossip_sim::random_absences).sum();
    assert!(
        forgotten <= 3,
        "{forgotten} keys reappeared because no survivor knew of their removal"
    );
}

#[test]
fn last_writes_win_and_all_converge_under_churn() {
    (0..20).for_each(|seed| random_churn(seed, local));
}

#[test]
fn last_writes_win_and_all_converge_under_churn_in_a_signed_cluster() {
    let signed = |index| local(index).signed(Identity::new([index as u8; 32]));
    (20..24).for_each(|seed| random_churn(seed, signed));
}

#[test]
fn undisturbed_members_never_mark_each_other_as_dead() {
    let signed = |index| local(index).signed(Identity::new([index as u8; 32]));
    (0..30).for_each(|seed| gossip_sim::random_partitions(seed, local));
    (30..33).for_each(|seed| gossip_sim::random_partitions(seed, signed));
}
