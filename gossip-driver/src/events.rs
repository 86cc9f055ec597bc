//! Events and warnings about members, keys and the node itself.
//!
//! Subscribe with [`Gossip::events`](crate::Gossip::events).

use std::sync::Arc;

use crate::engine::{Engine, State, members};
use crate::wait::{Queue, Reader, reader_methods};

pub use gossip_core::events::{DetectorEvent, SealEvent, SendId};
pub use gossip_core::{KeyEvent, MessageEvent};

pub use crate::queues::events::Update;
pub use crate::types::{Event, JoinEvent, LocalEvent, MemberEvent};
pub use crate::warnings::Warning;
pub use crate::warnings::dropped::DropReason;

/// A subscription to a node's events, returned by [`Gossip::events`](crate::Gossip::events).
///
/// It yields a snapshot of the member list, followed by every event and warning. Topic messages and queries are
/// delivered separately, through [`Subscription`](crate::Subscription), [`Answers`](crate::queries::Answers) and
/// [`Questions`](crate::queries::Questions).
///
/// The subscription does not keep the node running. With the `stream` feature it implements [`Stream`].
///
/// # Lagging
///
/// The buffer holds a fixed number of updates and at most 16 MiB of payloads. When it is full, new updates are dropped.
/// After the buffered updates, the subscriber receives [`Update::Lagged`] and a fresh snapshot.
///
/// [Reliable payloads](crate::Gossip::send_reliable) may exceed that number, unless you have lowered it. Beyond it,
/// each update counts as its payload plus 128 bytes. A payload that does not fit is refused rather than dropped, so the
/// slowest subscriber limits sustained traffic. A subscription that has not been read for `requests.timeout` no longer
/// applies this backpressure. To observe a node without slowing senders, use [`Gossip::watch`](crate::Gossip::watch).
///
/// [`Stream`]: https://docs.rs/futures-core/latest/futures_core/stream/trait.Stream.html
#[derive(Debug)]
pub struct Events(Reader<Subscriber, Engine>);

reader_methods! { Events, Update, "update", "the node has stopped" }

impl Events {
    pub(crate) fn new(engine: &Arc<Engine>, capacity: usize) -> Self {
        let State { node, subscribers, startup_warnings, .. } = &mut *engine.shared.lock();
        let now = engine.now();
        let number = subscribers.subscribe(capacity, members(node));
        subscribers.replay(number, startup_warnings.replay(now));
        subscribers.note_read(number, now);
        Self(Reader::new(engine, Subscriber(number), &engine.shared.published))
    }
}

/// The number of a subscriber.
#[derive(Debug)]
struct Subscriber(u64);

impl Queue<Engine> for Subscriber {
    type Item = Update;

    fn next(&self, engine: &Arc<Engine>) -> Option<Option<Update>> {
        let State { node, subscribers, driver, .. } = &mut *engine.shared.lock();
        subscribers.note_read(self.0, engine.now());
        driver.next_or_end(subscribers.pop(self.0, || members(node)))
    }

    fn close(&self, engine: &Engine) {
        engine.shared.lock().subscribers.unsubscribe(self.0);
    }
}
