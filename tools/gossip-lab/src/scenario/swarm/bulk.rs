//! A bulk transfer from fixed publishers in a swarm.

use std::sync::mpsc::channel;

use gossip_core::swarm::{Event, PublishError};
use gossip_sim::swarm::SwarmSim;

use crate::scenario::Error;
use crate::scenario::transfer::{Arrivals, Figures, Plan, STEP, Transfer};

/// Limits the links, and publishes until all members have all messages, or the transfer stalls.
/// Returns the number of accepted messages, and the figures.
pub(super) fn run(sim: &mut SwarmSim, plan: Plan) -> Result<(u64, Figures), Error> {
    for (member, access) in plan.accesses() {
        sim.set_access(member, access);
    }
    if let Some(member) = plan.crashed() {
        sim.crash(member);
    }
    let (sender, deliveries) = channel();
    sim.on_event(move |member, event| {
        if let Event::Message(message) = event
            && message.hops > 0
        {
            _ = sender.send((member, message.payload.first_chunk::<8>().copied()));
        }
    });

    let mut transfer = Transfer::new(plan, sim.now());
    let mut arrivals = vec![Arrivals::default(); sim.members().count()];
    let mut delivered = 0;
    let expected = plan.messages_each() * plan.publishers as u64 * plan.receivers();
    while delivered < expected && !transfer.has_stalled(sim.now(), delivered)? {
        transfer.publish(sim.now(), |member, payload| publish(sim, member, payload))?;
        sim.run_for(STEP);
        for (member, stamp) in deliveries.try_iter() {
            arrivals[member].add(sim.now(), stamp.as_ref().map_or(&[], |stamp| stamp));
            delivered += 1;
        }
    }
    Ok((transfer.accepted(), transfer.figures(arrivals.iter(), |member| sim.access_stats(member))))
}

/// Lets a member publish. Returns whether it accepted the message.
fn publish(sim: &mut SwarmSim, member: usize, payload: &[u8]) -> Result<bool, Error> {
    match sim.publish(member, payload) {
        Ok(_) => Ok(true),
        Err(PublishError::Busy | PublishError::NoContact) => Ok(false),
        Err(error) => Err(format!("member {member}: {error}")),
    }
}
