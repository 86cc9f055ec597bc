//! The reader of a member's events.

use std::sync::Arc;

use super::member::Member;
use super::update::Update;
use crate::wait::{Queue, Reader, reader_methods};

/// A subscription to a swarm member's messages, events and warnings, returned by
/// [`Swarm::events`](super::Swarm::events).
///
/// The buffer is [bounded](super::Builder::backlog), and a subscriber that falls behind receives [`Update::Lagged`].
/// The subscription does not keep the member running. With the `stream` feature it implements `Stream`.
#[derive(Debug)]
pub struct Events(Reader<Subscriber, Member>);

reader_methods! { Events, Update, "update", "the member has stopped" }

impl Events {
    pub(super) fn new(member: &Arc<Member>) -> Self {
        let number = member.shared.lock().subscribe();
        Self(Reader::new(member, Subscriber(number), &member.shared.published))
    }
}

/// The number of a subscriber.
#[derive(Debug)]
struct Subscriber(u64);

impl Queue<Member> for Subscriber {
    type Item = Update;

    fn next(&self, member: &Arc<Member>) -> Option<Option<Update>> {
        let mut state = member.shared.lock();
        let next = state.subscribers.take(self.0);
        let update = next.map(|next| next.unwrap_or_else(|lost| Update::Lagged { lost }));
        state.driver.next_or_end(update)
    }

    fn close(&self, member: &Member) {
        member.shared.lock().subscribers.unsubscribe(self.0);
    }
}
