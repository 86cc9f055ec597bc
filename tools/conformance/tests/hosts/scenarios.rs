//! The network faults.

use std::time::Duration;

use gossip_core::Status;

use crate::world::{World, heal, until, until_all_up, until_dead, wait};

/// The time of each stage, by name.
type Stages = Vec<(&'static str, Duration)>;

/// A scenario: a fault of five joining nodes' network.
pub(crate) type Scenario = fn(&mut dyn World) -> Stages;

/// All scenarios by name.
pub(crate) const ALL: &[(&str, Scenario)] = &[
    ("isolated_host_is_dead_until_healed", isolated_host_is_dead_until_healed),
    ("partitioned_halves_merge_after_healing", partitioned_halves_merge_after_healing),
    ("host_rejoins_when_its_link_is_up", host_rejoins_when_its_link_is_up),
    ("one_way_loss_causes_no_death", one_way_loss_causes_no_death),
    ("host_that_cannot_send_is_dead_until_healed", host_that_cannot_send_is_dead_until_healed),
];

const ISOLATED: usize = 4;

/// A host is cut off in both directions.
fn isolated_host_is_dead_until_healed(world: &mut dyn World) -> Stages {
    let converged = until_all_up(world);
    world.cut(|from, to| (from == ISOLATED) != (to == ISOLATED));
    let dead = until_dead(world, ISOLATED);
    heal(world);
    let healed = until_all_up(world);
    vec![("they meet", converged), ("all others see it dead", dead), ("all see all again", healed)]
}

const fn are_apart(one: usize, other: usize) -> bool {
    (one < 2) != (other < 2)
}

/// Two hosts on one side, three on the other.
fn partitioned_halves_merge_after_healing(world: &mut dyn World) -> Stages {
    let converged = until_all_up(world);
    world.cut(are_apart);
    let apart = until(world, &|observer, subject| {
        Some(if are_apart(observer, subject) { Status::Dead } else { Status::Up })
    });
    let deaths = world.deaths();
    assert!(deaths.iter().all(|&(one, other)| are_apart(one, other)), "{deaths:?}");
    heal(world);
    let healed = until_all_up(world);
    vec![("they meet", converged), ("each half is alone", apart), ("all see all again", healed)]
}

const DOWN: usize = 2;

/// A host's interface goes down, so that sending fails at once, and comes up.
fn host_rejoins_when_its_link_is_up(world: &mut dyn World) -> Stages {
    let converged = until_all_up(world);
    world.set_link(DOWN, false);
    let dead = until_dead(world, DOWN);
    world.set_link(DOWN, true);
    let back = until_all_up(world);
    vec![("they meet", converged), ("all others see it dead", dead), ("all see it back", back)]
}

/// Longer than failure detection takes with the LAN preset, which is 8.3 s.
const BROKEN: Duration = Duration::from_secs(12);

/// One host cannot receive from another, and the others relay.
fn one_way_loss_causes_no_death(world: &mut dyn World) -> Stages {
    let converged = until_all_up(world);
    world.cut(|from, to| (from, to) == (1, 2));
    wait(world, BROKEN);
    heal(world);
    let healed = until_all_up(world);
    assert!(world.deaths().is_empty(), "{:?}", world.deaths());
    vec![("they meet", converged), ("nobody is suspected", healed)]
}

const MUTE: usize = 3;

/// A host receives from all others, and its packets reach none of them.
fn host_that_cannot_send_is_dead_until_healed(world: &mut dyn World) -> Stages {
    let converged = until_all_up(world);
    world.cut(|from, _| from == MUTE);
    let dead = until_dead(world, MUTE);
    heal(world);
    let healed = until_all_up(world);
    vec![("they meet", converged), ("all others see it dead", dead), ("all see all again", healed)]
}
