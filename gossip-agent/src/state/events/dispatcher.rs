//! Puts events in order for the handlers, and passes them to their queues.
//!
//! An agent that restarts without a data directory has a new id, and is up before its old id has failed. In that order,
//! handlers that track members by name or address would remove it. So its events are held back until the departure of
//! its *predecessor*: the live member with the same name and address.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use tokio::sync::broadcast::Sender;

use super::names::Names;
use super::turn::{Turn, Turns};
use super::{DEPARTURES, event};
use crate::api_types::Event;

/// An event for a handler, which keeps the turn until it has processed the event.
pub(crate) type Delivery = (Arc<Event>, Turn);

/// The sending end of a handler's queue.
pub(crate) struct Subscriber {
    pub(crate) is_serf: bool,
    pub(crate) is_wanted: Box<dyn Fn(&Event) -> bool + Send>,
    pub(crate) sender: Sender<Delivery>,
}

#[derive(Default)]
pub(super) struct Dispatcher {
    pub(super) subscribers: Vec<Subscriber>,
    /// The events that wait for a predecessor's departure, by member name.
    held: HashMap<String, Vec<Arc<Event>>>,
    names: Names,
    turns: Turns,
}

impl Dispatcher {
    /// Dispatches an event, or holds it back. Returns whether it is held.
    pub(super) fn push(&mut self, event: &Arc<Event>) -> bool {
        let Some(member) = event.subject() else {
            self.dispatch(event);
            return false;
        };
        let mut held = self.held.remove(&member.name).unwrap_or_default();
        let is_own = |held: &Arc<Event>| held.subject().is_some_and(|it| it.id == member.id);
        let may_wait = event.kind == "member-up" || held.iter().any(is_own);
        if may_wait && self.names.at_same_address(member).is_some() && self.are_departures_handled()
        {
            held.push(Arc::clone(event));
            // The old id may also be discovered second. Reporting its departure would then remove the live member.
            if DEPARTURES.contains(&event.kind.as_str()) && self.names.has_successor(member) {
                held.retain(|held| !is_own(held));
            }
            self.held.insert(member.name.clone(), held);
            return true;
        }
        self.dispatch(event);
        // The event may have been the predecessor's departure.
        for event in &held {
            self.push(event);
        }
        false
    }

    /// Stops waiting for a predecessor, if this event is still held.
    pub(super) fn release(&mut self, event: &Arc<Event>) {
        if let Some(member) = event.subject()
            && let Entry::Occupied(held) = self.held.entry(member.name.clone())
            && held.get().contains(event)
        {
            for event in &held.remove() {
                self.dispatch(event);
            }
        }
    }

    /// Dispatches the held events, since no departure will follow, and closes the queues.
    pub(super) fn end(&mut self) {
        for event in std::mem::take(&mut self.held).values().flatten() {
            // An old id that was discovered second must not replace the live member.
            let is_old = |member| self.names.has_successor(member);
            if !event.subject().is_some_and(is_old) {
                self.dispatch(event);
            }
        }
        self.subscribers.clear();
    }

    /// Without a handler for departures, nothing could remove a restarted member, so its events need not wait.
    fn are_departures_handled(&self) -> bool {
        let samples = DEPARTURES.map(|kind| event(kind, String::new()));
        self.subscribers.iter().any(|handler| samples.iter().any(&handler.is_wanted))
    }

    fn dispatch(&mut self, event: &Arc<Event>) {
        let for_serf = self.names.apply(event);
        // Both styles of handler share a turn for the same event, so they run concurrently.
        let is_for_all = for_serf.first().is_some_and(|first| first.kind == event.kind);
        self.send(event, |is_serf| is_for_all || !is_serf);
        for event in &for_serf[usize::from(is_for_all)..] {
            self.send(event, |is_serf| is_serf);
        }
    }

    /// Gives an event a turn, and queues it for the handlers of the selected styles.
    fn send(&mut self, event: &Arc<Event>, is_selected: impl Fn(bool) -> bool) {
        let turn = self.turns.next(event.subject());
        // A reload may have removed a handler.
        self.subscribers.retain(|handler| handler.sender.receiver_count() > 0);
        for handler in &self.subscribers {
            if is_selected(handler.is_serf) && (handler.is_wanted)(event) {
                // The handler may have been removed since the check.
                let _ = handler.sender.send((Arc::clone(event), turn.clone()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::broadcast::{self, Receiver};
    use tokio::time::Instant;

    use super::super::{Events, MAX_HOLD};
    use super::*;
    use crate::api_types::Member;

    fn subscribe(events: &Events) -> Receiver<Delivery> {
        let (sender, receiver) = broadcast::channel(16);
        events.subscribe_handler(Subscriber {
            is_serf: false,
            is_wanted: Box::new(|_| true),
            sender,
        });
        receiver
    }

    /// Publishes events such as `up 1`, about members with one name and address. The id is also the epoch.
    fn publish(events: &Events, texts: &[&str]) {
        for text in texts {
            let (kind, id) = text.split_once(' ').unwrap();
            let member = Member { id: id.into(), epoch: id.parse().unwrap(), ..Member::default() };
            let event = event(&format!("member-{kind}"), (*text).into());
            events.publish(Event { member: Some(member), ..event });
        }
    }

    fn dispatched(texts: &[&str]) -> Vec<String> {
        let events = Events::new();
        let mut queue = subscribe(&events);
        publish(&events, texts);
        std::iter::from_fn(|| Some(queue.try_recv().ok()?.0.text.clone())).collect()
    }

    #[tokio::test]
    async fn events_of_members_at_one_address_are_sequenced() {
        let crashes = ["up 1", "up 2", "up 3", "updated 3", "failed 2", "suspected 1", "failed 1"];
        let ordered = ["up 1", "suspected 1", "failed 1", "up 2", "failed 2", "up 3", "updated 3"];
        assert_eq!(dispatched(&crashes), ordered);
    }

    #[tokio::test]
    async fn old_id_that_is_discovered_second_is_not_reported() {
        assert_eq!(dispatched(&["up 2", "up 1", "failed 1", "left 2"]), ["up 2", "left 2"]);
    }

    #[tokio::test]
    async fn held_events_are_dispatched_when_the_node_stops() {
        let events = Events::new();
        let queue = subscribe(&events);
        publish(&events, &["up 1", "up 2", "updated 2"]);
        assert_eq!(queue.len(), 1);
        events.end();
        assert_eq!(queue.len(), 3);
    }

    #[tokio::test]
    async fn old_id_is_not_reported_when_the_node_stops() {
        let events = Events::new();
        let queue = subscribe(&events);
        publish(&events, &["up 2", "up 1"]);
        events.end();
        assert_eq!(queue.len(), 1);
    }

    #[tokio::test]
    async fn join_does_not_wait_for_a_departure_that_nobody_handles() {
        let events = Events::new();
        let (sender, joins) = broadcast::channel(16);
        let is_wanted = Box::new(|event: &Event| event.kind == "member-up");
        events.subscribe_handler(Subscriber { is_serf: false, is_wanted, sender });
        publish(&events, &["up 1", "up 2"]);
        assert_eq!(joins.len(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn each_wait_for_a_predecessor_has_its_own_timeout() {
        let events = Events::new();
        let _earlier = subscribe(&events);
        publish(&events, &["up 1", "up 2", "failed 1"]);
        tokio::time::advance(MAX_HOLD / 2).await;
        let mut queue = subscribe(&events);
        let start = Instant::now();
        publish(&events, &["up 3", "updated 3"]);
        for text in ["up 3", "updated 3"] {
            assert_eq!(queue.recv().await.unwrap().0.text, text);
            assert_eq!(start.elapsed(), MAX_HOLD);
        }
    }
}
