//! The event queue of a handler.
//!
//! An agent that restarts without a data directory has a new id, and is up before its old id has failed. In that order,
//! handlers that track members by name or address would remove it. So its events wait until all handlers have processed
//! the departure of its *predecessor*: the member with the same name and address.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::sleep;

use super::serf;
use crate::api_types::{Event, Member};
use crate::settings::handler::Handler;
use crate::state::Agent;

/// Capacity of the queue. All members of a large cluster may join at the same time.
const CAPACITY: usize = 16_384;

/// Maximum time to defer an event.
const MAX_DELAY: Duration = Duration::from_secs(60);

/// Interval for checking the deferred events.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Queue {
    agent: Arc<Agent>,
    handler: Handler,
    events: Receiver<Arc<Event>>,
    /// The events that were received and not yet returned, with their arrival times.
    deferred: VecDeque<(Arc<Event>, Instant)>,
}

impl Queue {
    /// Subscribes to the events that trigger a handler.
    pub(super) fn new(agent: &Arc<Agent>, handler: &Handler) -> Self {
        let wanted = handler.clone();
        let gossip = agent.gossip.clone();
        let events = agent.events.subscribe_filtered(CAPACITY, move |event| {
            wanted.matches(event) && !(wanted.is_serf && serf::is_superseded(&gossip, event))
        });
        Self {
            agent: Arc::clone(agent),
            handler: handler.clone(),
            events,
            deferred: VecDeque::new(),
        }
    }

    /// Returns the next event, which counts as processed once it is dropped.
    pub(super) async fn next(&mut self) -> Option<Arc<Event>> {
        loop {
            if let Some(event) = self.take_due() {
                return Some(event);
            }
            let received = tokio::select! {
                received = self.events.recv(), if self.deferred.len() < CAPACITY => received,
                () = sleep(POLL_INTERVAL), if !self.deferred.is_empty() => continue,
            };
            match received {
                Ok(event) => self.deferred.push_back((event, Instant::now())),
                Err(RecvError::Lagged(lost)) => tracing::warn!(
                    "the handler `{}` is too slow: {}",
                    self.handler.triggers,
                    gossip_tokio::Update::Lagged { lost }
                ),
                Err(RecvError::Closed) => return self.deferred.pop_front().map(|(event, _)| event),
            }
        }
    }

    /// Removes the first event that need not wait. The events of each member stay in order.
    fn take_due(&mut self) -> Option<Arc<Event>> {
        let mut waiting = HashSet::new();
        let index = self.deferred.iter().position(|(event, received)| {
            let Some(member) = &event.member else { return true };
            let may_wait = event.kind == "member-up" && received.elapsed() < MAX_DELAY;
            if may_wait && self.awaits_predecessor(member) {
                waiting.insert(&member.id);
            }
            !waiting.contains(&member.id)
        })?;
        self.deferred.remove(index).map(|(event, _)| event)
    }

    fn awaits_predecessor(&self, member: &Member) -> bool {
        let events = &self.agent.events;
        if self.handler.is_serf || !events.are_departures_handled() {
            return false;
        }
        let live = self.agent.live_ids(&member.name, &member.address);
        let is_predecessor = |other: &Member| {
            other.id != member.id && other.name == member.name && other.address == member.address
        };
        // A member that has departed itself never waits, so two members cannot block each other.
        live.iter().any(|id| id.to_string() == member.id)
            && (live.len() > 1 || events.is_departure_pending(is_predecessor))
    }
}
