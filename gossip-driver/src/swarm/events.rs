//! The reader of a member's events.

use std::sync::Arc;

use super::member::Member;
use super::update::Update;
use crate::wait::notifier::Notifier;
use crate::wait::reader::{Queue, Reader, reader_methods};

/// A reader of all messages, other events and warnings of a member.
///
/// It holds a [bounded](super::Builder::backlog) number of updates, and one that is too slow receives
/// [`Update::Lagged`]. It does not keep the member running. With the feature `stream` it is a `Stream`.
#[derive(Debug)]
pub struct Events(Reader<Subscriber, Member>);

reader_methods! { Events, Update, "update", "the member has stopped" }

impl Events {
    pub(super) fn new(member: &Arc<Member>) -> Self {
        let number = member.shared.lock().subscribe();
        Self(Reader::new(member, Subscriber(number)))
    }
}

/// The number of a subscriber.
#[derive(Debug)]
struct Subscriber(u64);

impl Queue<Member> for Subscriber {
    type Item = Update;

    fn changed<'a>(&self, member: &'a Member) -> &'a Notifier {
        &member.shared.published
    }

    fn next(&self, member: &Arc<Member>) -> Option<Option<Update>> {
        let mut state = member.shared.lock();
        let next = state.subscribers.take(self.0);
        state
            .driver
            .next_or_end(next.map(|next| next.unwrap_or_else(|lost| Update::Lagged { lost })))
    }

    fn close(&self, member: &Member) {
        member.shared.lock().subscribers.unsubscribe(self.0);
    }
}
