//! The code shared by all subscriptions: events, key changes, messages, responses and incoming queries.

use std::sync::Arc;
#[cfg(feature = "stream")]
use std::task::{Context, Poll};

#[cfg(feature = "stream")]
use super::{Listener, poll_until};
use super::{Notifier, Until, until};

/// Identifies one subscription's queue in the engine `E`.
pub(crate) trait Queue<E> {
    type Item;

    /// Takes the next item: `None` if it has not come yet, `Some(None)` if no more will come.
    fn next(&self, engine: &Arc<E>) -> Option<Option<Self::Item>>;

    /// Unsubscribes.
    fn close(&self, engine: &E);
}

/// A subscription. Dropping it unsubscribes.
#[derive(Debug)]
pub(crate) struct Reader<Q: Queue<E>, E> {
    pub(crate) engine: Arc<E>,
    pub(crate) queue: Q,
    /// Notified after each new item, and at the end.
    changed: Notifier,
    #[cfg(feature = "stream")]
    listener: Option<Listener>,
}

impl<Q: Queue<E>, E> Reader<Q, E> {
    pub(crate) fn new(engine: &Arc<E>, queue: Q, changed: &Notifier) -> Self {
        Self {
            engine: Arc::clone(engine),
            queue,
            changed: changed.clone(),
            #[cfg(feature = "stream")]
            listener: None,
        }
    }

    /// Waits for the next item, or for the end.
    pub(crate) fn next(&self) -> Until<impl FnMut() -> Option<Option<Q::Item>> + Unpin> {
        until(&self.changed, || self.queue.next(&self.engine))
    }

    pub(crate) fn try_next(&self) -> Option<Q::Item> {
        self.queue.next(&self.engine).flatten()
    }

    #[cfg(feature = "stream")]
    pub(crate) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Q::Item>> {
        poll_until(&self.changed, &mut self.listener, || self.queue.next(&self.engine), cx)
    }
}

impl<Q: Queue<E>, E> Drop for Reader<Q, E> {
    fn drop(&mut self) {
        self.queue.close(&self.engine);
    }
}

/// Implements the public methods of a subscription, given the words for its items and its end.
macro_rules! reader_methods {
    ($reader:ident $(<$payload:ident>)?, $item:ty, $one:literal, $end:literal) => {
        impl $(<$payload>)? $reader $(<$payload>)? {
            #[doc = concat!("Receives the next ", $one, ".")]
            ///
            #[doc = concat!("Returns `None` once ", $end, " and the buffer is empty.")]
            ///
            /// # Cancel safety
            ///
            /// This method is cancel safe. If another branch of `select!` completes first, nothing is lost.
            pub async fn next(&mut self) -> Option<$item> {
                self.0.next().await
            }

            #[doc = concat!("Blocks the current thread until the next ", $one, " arrives.")]
            ///
            /// This is the blocking version of [`next`](Self::next). Do not call it from async code.
            pub fn wait(&mut self) -> Option<$item> {
                self.0.next().wait(None).flatten()
            }

            /// Like [`wait`](Self::wait), but also returns `None` after `timeout`.
            pub fn wait_timeout(&mut self, timeout: std::time::Duration) -> Option<$item> {
                let deadline = std::time::Instant::now().checked_add(timeout);
                self.0.next().wait(deadline).flatten()
            }

            /// Returns a blocking iterator that calls [`wait`](Self::wait) for each item.
            ///
            #[doc = concat!("It ends once ", $end, " and the buffer is empty. Do not use it in async code.")]
            pub fn iter(&mut self) -> impl Iterator<Item = $item> {
                std::iter::from_fn(|| self.wait())
            }

            #[doc = concat!("Returns the next ", $one, " without waiting, or `None` if the buffer is empty.")]
            pub fn try_next(&mut self) -> Option<$item> {
                self.0.try_next()
            }
        }

        #[cfg(feature = "stream")]
        impl $(<$payload>)? futures_core::Stream for $reader $(<$payload>)? {
            type Item = $item;

            fn poll_next(
                mut self: std::pin::Pin<&mut Self>,
                cx: &mut std::task::Context<'_>,
            ) -> std::task::Poll<Option<Self::Item>> {
                self.0.poll_next(cx)
            }
        }
    };
}

pub(crate) use reader_methods;

#[cfg(all(test, feature = "stream"))]
mod tests {
    use std::pin::Pin;
    use std::task::Waker;

    use futures_core::Stream;
    use gossip_core::Scope;

    use super::*;
    use crate::queues::keys::KeyChange;
    use crate::queues::queries::QueryEnd;
    use crate::queues::topics::Message;
    use crate::types::LocalEvent;
    use crate::{Builder, Event, Prepared, TopicUpdate, Update};

    fn prepare() -> Prepared {
        let options = Builder::new("127.0.0.1:0", |options| options).start();
        options.prepare().wait().unwrap()
    }

    fn next<S: Stream + Unpin>(stream: &mut S) -> Poll<Option<S::Item>> {
        Pin::new(stream).poll_next(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn stream_yields_updates_and_ends() {
        let prepared = prepare();
        let mut events = prepared.handle.events();
        assert!(matches!(next(&mut events), Poll::Ready(Some(Update::Snapshot(_)))));
        assert_eq!([next(&mut events), next(&mut events)], [Poll::Pending, Poll::Pending]);
        let leaving = prepared.handle.leave();
        let left = Update::Event(Event::Local(LocalEvent::Left));
        assert_eq!(next(&mut events), Poll::Ready(Some(left)));
        assert_eq!(next(&mut events), Poll::Pending);
        drop(prepared);
        leaving.wait();
        assert_eq!(next(&mut events), Poll::Ready(None));
        assert_eq!(events.wait(), None);
    }

    #[test]
    fn stream_yields_changes_and_ends() {
        let prepared = prepare();
        let mut watch = prepared.handle.keys().watch("a");
        assert_eq!(next(&mut watch), Poll::Ready(Some(KeyChange::Ready)));
        assert_eq!(next(&mut watch), Poll::Pending);
        prepared.handle.keys().set(Scope::Shared, "a", "1").unwrap();
        let change = next(&mut watch);
        assert!(matches!(change, Poll::Ready(Some(KeyChange::Set(set))) if set.value == b"1"));
        let stopping = prepared.handle.shutdown();
        drop(prepared);
        stopping.wait();
        assert_eq!(next(&mut watch), Poll::Ready(None));
    }

    #[test]
    fn stream_yields_messages_and_ends() {
        let prepared = prepare();
        let topic = prepared.handle.topic("deploy");
        let mut messages = topic.subscribe();
        assert_eq!(next(&mut messages), Poll::Pending);
        topic.publish("now").wait().unwrap();
        let Poll::Ready(Some(TopicUpdate::Message(Message { payload, .. }))) = next(&mut messages)
        else {
            panic!("no message")
        };
        assert_eq!((&*payload, next(&mut messages)), (&b"now"[..], Poll::Pending));
        let stopping = prepared.handle.shutdown();
        drop(prepared);
        stopping.wait();
        assert_eq!(next(&mut messages), Poll::Ready(None));
    }

    #[test]
    fn streams_yield_queries_and_responses() {
        let prepared = prepare();
        let mut questions = prepared.handle.questions("disk?");
        assert!(next(&mut questions).is_pending());
        let mut answers = prepared.handle.query("disk?").payload("sda").ask().unwrap();
        assert!(next(&mut answers).is_pending());
        let Poll::Ready(Some(question)) = next(&mut questions) else { panic!("no question") };
        question.answer("9").unwrap();
        let own = prepared.handle.id();
        assert_eq!(next(&mut answers), Poll::Ready(Some((own, b"9".to_vec()))));
        assert_eq!(next(&mut answers), Poll::Ready(None));
        assert!(matches!(answers.end(), Some(QueryEnd::Finished { answered: 1, .. })));
        let stopping = prepared.handle.shutdown();
        drop(prepared);
        stopping.wait();
        assert!(matches!(next(&mut questions), Poll::Ready(None)));
    }
}
