//! What must hold once the faults of an episode have ended.

use std::time::Duration;

use gossip_core::{Status, Value};

use super::{RETENTION, SECOND};
use crate::Sim;

/// Time within which members that know each other converge and report it.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(20);

/// Checks that each member reports its keys as converged at some moment, even while others write.
pub(super) fn check_keys_converge(sim: &mut Sim) -> Result<(), String> {
    let mut waiting: Vec<usize> = sim.present().collect();
    sim.run_until(CONVERGENCE_TIMEOUT, |sim| {
        waiting.retain(|&node| !sim.node(node).keys().is_settled());
        waiting.is_empty()
    });
    let Some(node) = waiting.first() else { return Ok(()) };
    Err(format!("the keys of node {node} did not converge within {CONVERGENCE_TIMEOUT:?}"))
}

/// Checks that the members converge on the last writes, and stay converged for a whole retention period.
///
/// Members that record different times for a death disagree only once the first of them forgets the dead member.
pub(super) fn check_stays_converged(sim: &mut Sim) -> Result<(), String> {
    let end = sim.now() + RETENTION + CONVERGENCE_TIMEOUT;
    let mut since = sim.now();
    let mut common = None;
    loop {
        sim.run_for(SECOND);
        // Dropping an expired record is a change, after which the members converge again.
        let any = sim.present().find(|&node| sim.has_keys(node)).map(|node| sim.node(node));
        let state = any.map(|node| (node.fingerprint(), node.keys().fingerprint()));
        if state != common && sim.now() < end && sim.converged().is_ok() {
            since = sim.now();
            common = state;
        }
        if disagree_on_dead_signer(sim) && sim.now() < end {
            since = sim.now();
        }
        match check_reports_convergence(sim) {
            Ok(()) => {
                since = sim.now();
                sim.check_writes()?;
                if since >= end {
                    return Ok(());
                }
            }
            Err(error) if sim.now() >= since + CONVERGENCE_TIMEOUT => {
                return Err(format!("no convergence for {CONVERGENCE_TIMEOUT:?}: {error}"));
            }
            Err(_) => {}
        }
    }
}

/// Checks that all members have equal fingerprints, and report that they have converged.
fn check_reports_convergence(sim: &Sim) -> Result<(), String> {
    sim.converged()?;
    let is_settled = |node| sim.node(node).is_settled() && sim.node(node).keys().is_settled();
    let Some(node) = sim.present().find(|&node| !is_settled(node)) else { return Ok(()) };
    Err(format!("node {node} does not report convergence"))
}

/// Returns whether members of a signed cluster show different keys of dead owners. The guarantees allow that until the
/// owner is forgotten, because no other member can sign a removal for it.
fn disagree_on_dead_signer(sim: &Sim) -> bool {
    let with_keys = sim.present().filter(|&node| sim.has_keys(node));
    let signing = with_keys.map(|node| sim.node(node)).filter(|it| it.stats().proofs.valid > 0);
    let is_of_dead = |key: &Value<'_>| key.owner_status == Some(Status::Dead);
    let counts: Vec<_> =
        signing.map(|node| node.keys().iter().filter(is_of_dead).count()).collect();
    counts.iter().min() != counts.iter().max()
}
