//! Subscriptions to topics.

use std::fmt;
use std::sync::Arc;

use gossip_core::Topic;

use crate::TopicUpdate;
use crate::engine::{Engine, State};
use crate::queues::topics::SubscriberKey;
use crate::wait::{Notifier, Queue, Reader, reader_methods};

/// A subscription to a topic, returned by [`TopicHandle::subscribe`](crate::TopicHandle::subscribe).
///
/// It yields the messages that arrive after it was created, including this node's own. A node relays messages whether
/// or not it has subscribers.
///
/// The subscription does not keep the node running. With the `stream` feature it implements [`Stream`].
///
/// # Lagging
///
/// Once the buffer is full, new messages are dropped until the subscriber has emptied it. The subscriber then receives
/// one [`TopicUpdate::Gap`] for each affected publisher. A slow subscriber does not slow down publishers. The
/// node logs a [warning](crate::Warning::Dropped), and counts the dropped messages.
///
/// [`Stream`]: https://docs.rs/futures-core/latest/futures_core/stream/trait.Stream.html
pub struct Subscription<P = Arc<[u8]>>(Reader<Subscriber<P>, Engine>);

reader_methods! { Subscription<P>, TopicUpdate<P>, "update", "the node has stopped" }

impl<P> Subscription<P> {
    pub(crate) fn new(
        engine: &Arc<Engine>,
        topic: Topic,
        capacity: usize,
        decode: fn(Arc<[u8]>) -> P,
    ) -> Self {
        let State { node, topic_subscribers, .. } = &mut *engine.shared.lock();
        node.subscribe(topic);
        let filled = Notifier::default();
        let key = topic_subscribers.subscribe(topic, capacity, filled.clone());
        Self(Reader::new(engine, Subscriber { key, decode }, &filled))
    }
}

impl<P> fmt::Debug for Subscription<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (topic, _) = self.0.queue.key;
        f.debug_struct("Subscription").field("topic", &topic).finish_non_exhaustive()
    }
}

/// A subscriber to a topic, and the decoder of its payloads.
struct Subscriber<P> {
    key: SubscriberKey,
    decode: fn(Arc<[u8]>) -> P,
}

impl<P> Queue<Engine> for Subscriber<P> {
    type Item = TopicUpdate<P>;

    fn next(&self, engine: &Arc<Engine>) -> Option<Option<TopicUpdate<P>>> {
        let next = {
            let State { topic_subscribers, driver, .. } = &mut *engine.shared.lock();
            driver.next_or_end(topic_subscribers.pop(self.key))
        };
        // The decoder is foreign code, which must not run under the lock.
        next.map(|update| update.map(|update| update.map(self.decode)))
    }

    fn close(&self, engine: &Engine) {
        let State { node, topic_subscribers, .. } = &mut *engine.shared.lock();
        if topic_subscribers.unsubscribe(self.key) {
            node.unsubscribe(self.key.0);
        }
    }
}
