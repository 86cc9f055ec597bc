//! Keeps the zone up to date with the members, and with the progress of the join.

use std::future::pending;
use std::sync::Mutex;
use std::time::Duration;

use gossip_tokio::Gossip;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::timeout;

use super::zone::{Stage, Zone};
use crate::api_types::Event;
use crate::state::Agent;
use crate::util::lock;

/// Time without further peers after which the list counts as complete. Convergence also waits for silent seeds, and
/// never comes under constant churn.
const QUIET_PERIOD: Duration = Duration::from_secs(2);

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
    let first_attempt = async {
        if gossip.settled().await && gossip.live_peer_count() == 0 {
            lock(zone).stage = Stage::Alone;
        }
        pending::<()>().await;
    };
    // Readiness also waits for the keys, which names do not need and a full store never gets.
    tokio::select! {
        Ok(()) = gossip.ready(Duration::MAX) => {}
        true = has_members(gossip) => {}
        () = first_attempt => {}
    }
    lock(zone).stage = Stage::Joined;
    pending::<()>().await;
}

/// Waits until the node has learned the members. Returns `false` if it stops first.
async fn has_members(gossip: &Gossip) -> bool {
    if !gossip.until(|node| node.live_peer_count() > 0).await {
        return false;
    }
    loop {
        let peers = gossip.live_peer_count();
        match timeout(QUIET_PERIOD, gossip.settled()).await {
            Ok(has_converged) => return has_converged,
            Err(_) if gossip.live_peer_count() <= peers => return true,
            Err(_) => {}
        }
    }
}
