//! Keeps the zone up to date with the members, and with the progress of the join.

use std::future::pending;
use std::sync::Mutex;

use gossip_tokio::{Gossip, Readiness};
use tokio::sync::broadcast::error::RecvError;
use tokio::time::timeout;

use super::zone::{Stage, Zone};
use crate::api_types::Event;
use crate::state::Agent;
use crate::util::lock;

/// Updates the zone until the node has stopped.
pub(super) async fn follow(agent: &Agent, zone: &Mutex<Zone>) {
    tokio::select! {
        // The zone has the members before its stage says so.
        biased;
        () = follow_members(agent, zone) => {}
        () = follow_join(&agent.gossip, zone) => {}
    }
}

/// A node reports no updates about itself, but its agent does.
async fn follow_members(agent: &Agent, zone: &Mutex<Zone>) {
    let mut others = agent.gossip.events();
    let mut own = agent.events.subscribe_filtered(1, Event::is_about_self);
    loop {
        tokio::select! {
            update = others.next() => match update {
                Some(update) => lock(zone).follow(&update),
                None => return,
            },
            Ok(_) | Err(RecvError::Lagged(_)) = own.recv() => {}
        }
        let own = agent.gossip.local();
        lock(zone).update_member(&own, agent.tags_of(&own));
    }
}

/// Advances the stage of the zone, which never goes back. Never completes.
async fn follow_join(gossip: &Gossip, zone: &Mutex<Zone>) {
    let has_members = || gossip.until(|node| !matches!(node.readiness(), Readiness::Searching(_)));
    let join_timeout = gossip.read(|node| node.config().join.timeout);
    if timeout(join_timeout, has_members()).await.is_err() {
        lock(zone).stage = Stage::Overdue;
    }
    if has_members().await {
        lock(zone).stage = Stage::Joined;
    }
    pending::<()>().await;
}
