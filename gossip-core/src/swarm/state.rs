//! What all parts of a member share, and through which its journal reports.

use hashbrown::HashMap;

use super::author::Author;
use super::config::Config;
use super::event::{Event, Message};
use super::stats::Stats;
use super::subtree::Name;
use crate::event_queue::EventQueue;
use crate::hash::Key;
use crate::journal::Host;
use crate::journal::origin::Whole;
use crate::{BroadcastConfig, BroadcastStats, Instant, Topic};

#[derive(Clone, Debug)]
pub(super) struct State<A> {
    pub(super) now: Instant,
    pub(super) config: Config,
    pub(super) stats: Stats,
    pub(super) events: EventQueue<Event<A>>,
    pub(super) own: Author,
    /// Who is behind each origin of which the journal has had a message.
    pub(super) authors: HashMap<Name, Author, Key>,
}

impl<A> State<A> {
    pub(super) fn new(now: Instant, config: Config, own: Author, secret: Key) -> Self {
        let events = EventQueue::new(config.queues.max_events, config.broadcast.window_bytes);
        let (stats, authors) = (Stats::default(), HashMap::with_hasher(secret));
        Self { now, config, stats, events, own, authors }
    }

    pub(super) fn emit(&mut self, event: Event<A>) {
        self.stats.events_lost += u64::from(!self.events.push(event));
    }

    /// Returns a message as the application sees it.
    pub(super) fn message(&self, origin: Name, whole: Whole) -> Option<Message> {
        let &Author { id: origin, life, .. } = self.authors.get(&origin)?;
        let Whole { number: sequence, hops, payload, .. } = whole;
        Some(Message { origin, life, sequence, hops, payload: payload.into_vec() })
    }
}

impl<A> Host<Name> for State<A> {
    fn now(&self) -> Instant {
        self.now
    }

    fn limits(&self) -> &BroadcastConfig {
        &self.config.broadcast
    }

    fn stats(&mut self) -> &mut BroadcastStats {
        &mut self.stats.broadcast
    }

    fn is_chain(&self) -> bool {
        true
    }

    fn deliver(&mut self, origin: Name, whole: Whole) {
        if let Some(message) = self.message(origin, whole) {
            self.emit(Event::Message(message));
        }
    }

    fn report_gap(&mut self, origin: Name, _: Topic, (first, last): (u64, u64)) {
        if let Some(&Author { id: origin, life, .. }) = self.authors.get(&origin) {
            self.emit(Event::Gap { origin, life, first, last });
        }
    }
}
