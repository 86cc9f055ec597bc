//! Dispatches the core's events to subscribers, the log and the other parts of the engine.

use std::mem::take;
use std::sync::Arc;

use gossip_core::events::TopicMessage;
use gossip_core::{Instant, NodeId, TopicEvent};

use super::State;
use crate::queues::lease_status::LeaseLoss;
use crate::queues::topics::Message;
use crate::trace::Entry;
use crate::types::LocalEvent;
use crate::warnings::dropped::DropReason;
use crate::{DetectorEvent, Event, JoinEvent, MemberEvent, TopicUpdate, Update};

impl State {
    /// Publishes the events of the node, and the warnings.
    pub(crate) fn drain_events(&mut self, now: Instant) {
        // This goes first, because readers may stop at `Left`.
        let unsent = self.node.stats().broadcast.unsent;
        if let Some(warning) = self.warning_filter.on_unsent(now, unsent, self.node.is_stopped()) {
            self.publish_update(Update::Warning(warning), None);
        }
        while let Some(event) = self.next_event(now) {
            if self.deliver_to_leases(&event, now) {
                continue;
            }
            self.track_event(&event, now);
            match event {
                Event::Topic(TopicEvent::Gap { topic, origin, first, last }) => {
                    self.log.push(Entry::Missing { topic, origin, first, last });
                    self.count_drops(now, DropReason::Gap, 1);
                    let gap = TopicUpdate::Gap { origin, first, last };
                    self.topic_subscribers
                        .deliver(topic, &if last == 0 { TopicUpdate::Lagged } else { gap });
                }
                Event::Topic(_) => {}
                Event::Query(event) => self.deliver_query(event, now),
                // The outcome of a reliable send goes only to its caller.
                Event::Message(event) if self.callers.on_message(&self.node, now, &event) => {}
                Event::Lagged { lost } => {
                    self.has_delivered = true;
                    self.topic_subscribers.lost();
                    self.end_queries();
                    self.callers.end_lost(&mut self.node);
                    self.subscribers.lost(lost);
                    self.has_published = true;
                    self.log.push(Entry::Update(Arc::new(Update::Lagged { lost }), None));
                }
                event => {
                    let name = member_id_of(&event).and_then(|id| self.node.member(id)?.name());
                    let name = name.map(str::to_owned);
                    self.publish_update(Update::Event(event), name);
                }
            }
        }
        for warning in take(&mut self.warnings) {
            self.startup_warnings.record(now, &warning);
            self.publish_update(Update::Warning(warning), None);
        }
        let expired = take(&mut self.queries.expired);
        self.count_drops(now, DropReason::SlowResponder, expired);
        let dropped = take(&mut self.subscribers.dropped);
        self.count_drops(now, DropReason::SlowEventReader, dropped);
    }

    /// Passes an update to the subscribers and the log. `name` is the member's name, for events that carry only an id.
    fn publish_update(&mut self, update: Update, name: Option<String>) {
        let update = Arc::new(update);
        self.subscribers.publish(&update);
        // Payloads may be large, and would pile up behind a blocked log.
        if !matches!(*update, Update::Event(Event::Message(_))) {
            self.log.push(Entry::Update(update, name));
        }
        self.has_published = true;
    }

    /// Delivers all pending topic messages, then returns the next event.
    fn next_event(&mut self, now: Instant) -> Option<Event> {
        while let Some(message) = self.node.poll_message() {
            let TopicMessage { topic, origin, sequence, hops, payload, .. } = message;
            let update = TopicUpdate::Message(Message { origin, sequence, hops, payload });
            let dropped = self.topic_subscribers.deliver(topic, &update);
            self.count_drops(now, DropReason::SlowSubscriber, dropped);
        }
        self.node.poll_event()
    }

    /// Counts dropped application data, and logs a warning if one is due.
    pub(super) fn count_drops(&mut self, now: Instant, reason: DropReason, count: u64) {
        if self.warning_filter.on_dropped(now, reason, count) {
            self.log.push(Entry::Dropped(reason));
        }
    }

    /// Passes the node's id to all that store it, if it has changed.
    fn follow_id(&mut self, now: Instant) {
        let id = self.node.local().id();
        if id == self.id.get() {
            return;
        }
        self.id.set(id);
        self.joins.own = id;
        if let Some(writer) = &mut self.snapshot_writer {
            writer.check_now(now);
        }
    }

    /// Updates the watches, joins, warnings and member addresses for an event.
    fn track_event(&mut self, event: &Event, now: Instant) {
        self.revisions.on_event(event);
        if matches!(event, Event::Local(LocalEvent::IdChanged { .. }) | Event::Lagged { .. }) {
            self.follow_id(now);
        }
        if matches!(event, Event::Member(_) | Event::Lagged { .. }) {
            self.addresses.changed();
        }
        if let Event::Member(event) = event
            && let Some(member) = event.member()
        {
            self.warnings.extend(self.warning_filter.on_member(now, member));
        }
        match event {
            Event::Key(event) => self.key_watchers.handle_event(&self.node, event),
            Event::Lagged { .. } => self.key_watchers.lost(&self.node),
            Event::Member(MemberEvent::Up { .. }) => {
                self.warning_filter.on_peer_up();
                self.seed_probes.reachable.clear();
                // Until then, a crash would leave files that look like those of a cluster of one.
                if let Some(writer) = self.snapshot_writer.as_mut().filter(|it| it.lacks_members())
                {
                    writer.check_now(now);
                }
                // The route to the first peer may differ from the route that the node assumed.
                let is_local = self.node.local().address().ip().is_loopback();
                if is_local || self.node.live_peer_count() == 1 {
                    self.update_address(now, true, &[]);
                }
            }
            Event::Join(JoinEvent::Finished { id, outcomes }) => {
                self.seed_probes.finished(*id);
                for seed in self.joins.finished(*id, outcomes) {
                    self.node.forget_seed(seed);
                }
                self.find_balancers(now, outcomes);
                self.warn_of_failed_join(outcomes);
            }
            Event::Local(LocalEvent::Accused { dead }) => {
                if *dead {
                    self.reseed();
                }
                let is_new = self.warning_filter.on_accused(now, *dead);
                let advertised = *self.node.local().address();
                self.log.push(Entry::Accused { advertised, dead: *dead, is_new });
                self.update_address(now, true, &[]);
            }
            // The process may have been cloned or restored, in which case peers reject its old nonces.
            Event::Detector(DetectorEvent::Isolated) => {
                self.reseed();
                self.log.extend(self.shared_address().map(Entry::IsolationCause));
            }
            Event::Local(LocalEvent::Conflict { .. }) => {
                self.reseed();
                self.reseed_leases(now, LeaseLoss::IdConflict);
            }
            _ => {}
        }
    }
}

/// Returns the member id of an event that carries no full record.
fn member_id_of(event: &Event) -> Option<&NodeId> {
    match event {
        Event::Detector(
            DetectorEvent::DatagramsBlocked { id }
            | DetectorEvent::LargeDatagramsLost { id }
            | DetectorEvent::ClockDiffers { id, .. }
            | DetectorEvent::ZoneDiffers { id, .. }
            | DetectorEvent::ClockAgrees { id },
        ) => Some(id),
        _ => None,
    }
}
