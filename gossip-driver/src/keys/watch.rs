//! Keys that the application follows.

use std::sync::Arc;

use crate::KeyChange;
use crate::node::engine::{Engine, State};
use crate::wait::notifier::Notifier;
use crate::wait::reader::{Queue, Reader, reader_methods};

/// The keys with a prefix, and their changes: the result of [`Keys::watch`](crate::Keys::watch).
///
/// First come the keys that are there, then [`KeyChange::Ready`], then changes. It holds the names of
/// changed keys and reads a value when you take it. So it never lags, and the last value always
/// arrives, but values in between may be skipped. A value may also come twice. A version of a key
/// never comes after a later one of the same life of its owner.
///
/// A change of the owner's status is no change of its keys; [`Events`](crate::Events) tells it. A watch
/// does not keep the node running.
///
/// With the feature `stream` it is a [`Stream`], which ends as [`next`](Self::next) does.
///
/// [`Stream`]: https://docs.rs/futures-core/latest/futures_core/stream/trait.Stream.html
#[derive(Debug)]
pub struct KeyWatch(Reader<Watcher>);

reader_methods! { KeyWatch, KeyChange, "change", "the node has stopped" }

impl KeyWatch {
    pub(crate) fn new(engine: &Arc<Engine>, prefix: &[u8]) -> Self {
        let State { node, key_watchers, .. } = &mut *engine.shared.lock();
        let number = key_watchers.subscribe(node, prefix.to_vec());
        Self(Reader::new(engine, Watcher(number)))
    }
}

/// The number of a watcher.
#[derive(Debug)]
struct Watcher(u64);

impl Queue for Watcher {
    type Item = KeyChange;

    fn changed<'a>(&self, engine: &'a Engine) -> &'a Notifier {
        &engine.shared.published
    }

    fn next(&self, engine: &Arc<Engine>) -> Option<Option<KeyChange>> {
        let State { node, key_watchers, driver, .. } = &mut *engine.shared.lock();
        driver.next_or_end(key_watchers.pop(self.0, node))
    }

    fn close(&self, engine: &Engine) {
        engine.shared.lock().key_watchers.unsubscribe(self.0);
    }
}
