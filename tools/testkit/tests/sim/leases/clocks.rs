//! Fencing tokens and wrong clocks. The simulator checks that tokens increase.

use gossip_sim::{Fault, Sim};

use super::{NAME, T, acquire, cluster, release, run_until_held_by};

fn take_turn(sim: &mut Sim, node: usize) {
    acquire(sim, node, NAME);
    run_until_held_by(sim, node, 5 * T);
    release(sim, node, NAME);
    sim.run_for(2 * T);
}

#[test]
fn corrected_clock_of_a_candidate_or_a_voter_does_not_lower_later_tokens() {
    for node in [0, 4] {
        let mut sim = cluster(3);
        sim.apply(&Fault::WallClock { node, ahead: 7_200 });
        take_turn(&mut sim, node);
        sim.restart(node);
        sim.run_for(2 * T);
        take_turn(&mut sim, node);
        sim.apply(&Fault::WallClock { node, ahead: 0 });
        // Now every quorum includes voter 0.
        sim.crash(1);
        take_turn(&mut sim, 3);
        take_turn(&mut sim, node);
        (0..3).for_each(|voter| sim.restart(voter));
        take_turn(&mut sim, 3);
    }
}

#[test]
fn restart_of_a_voter_does_not_let_a_wrong_clock_set_the_token() {
    let mut sim = cluster(3);
    sim.apply(&Fault::WallClock { node: 0, ahead: 7_200 });
    sim.restart(0);
    sim.run_for(2 * T);
    sim.restart(1);
    take_turn(&mut sim, 4);
    sim.end_faults();
    (0..3).for_each(|voter| sim.restart(voter));
    take_turn(&mut sim, 3);
}

#[test]
fn quorum_of_voters_whose_clocks_disagree_still_grants() {
    for ahead in [7_200, -7_200] {
        let mut sim = cluster(2);
        sim.apply(&Fault::WallClock { node: 0, ahead });
        sim.restart(0);
        (0..3).for_each(|node| take_turn(&mut sim, node));
    }
}
