//! Events: what happens to the members, to the keys and to this node.

mod engine;
pub(crate) mod subscribers;
pub(crate) mod warning;
pub(crate) mod warning_filter;

use std::sync::Arc;

use crate::node::engine::{Engine, State, members};
use crate::wait::notifier::Notifier;
use crate::wait::reader::{Queue, Reader, reader_methods};

pub use gossip_core::{DetectorEvent, KeyEvent, MessageEvent, SealEvent, SendId};

pub use self::subscribers::Update;
pub use self::warning::Warning;
pub use crate::node::{Event, JoinEvent, LocalEvent, MemberEvent};

/// A subscription: a snapshot of the members, followed by every event, except for those of topics and
/// queries. A [`Subscription`](crate::Subscription), [`Answers`](crate::Answers) and
/// [`Questions`](crate::Questions) yield them.
///
/// It holds a bounded number of updates. A subscriber that is too slow receives
/// [`Update::Lagged`], but [reliable payloads](crate::Gossip::send_reliable) are refused rather than lost.
/// A subscription does not keep the node running.
///
/// With the feature `stream` it is a [`Stream`] of the updates, which ends as [`next`](Self::next)
/// does.
///
/// [`Stream`]: https://docs.rs/futures-core/latest/futures_core/stream/trait.Stream.html
#[derive(Debug)]
pub struct Events(Reader<Subscriber>);

reader_methods! { Events, Update, "update", "the node has stopped" }

impl Events {
    pub(crate) fn new(engine: &Arc<Engine>, capacity: usize) -> Self {
        let State { node, subscribers, .. } = &mut *engine.shared.lock();
        let number = subscribers.subscribe(capacity, members(node));
        subscribers.note_read(number, engine.now());
        Self(Reader::new(engine, Subscriber(number)))
    }
}

/// The number of a subscriber.
#[derive(Debug)]
struct Subscriber(u64);

impl Queue for Subscriber {
    type Item = Update;

    fn changed<'a>(&self, engine: &'a Engine) -> &'a Notifier {
        &engine.shared.published
    }

    fn next(&self, engine: &Arc<Engine>) -> Option<Option<Update>> {
        let State { node, subscribers, driver, .. } = &mut *engine.shared.lock();
        subscribers.note_read(self.0, engine.now());
        driver.next_or_end(subscribers.pop(self.0, || members(node)))
    }

    fn close(&self, engine: &Engine) {
        engine.shared.lock().subscribers.unsubscribe(self.0);
    }
}
