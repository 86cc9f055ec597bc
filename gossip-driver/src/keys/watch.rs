//! Subscriptions to key changes.

use std::sync::Arc;

use crate::engine::{Engine, State};
use crate::queues::keys::KeyChange;
use crate::wait::{Queue, Reader, reader_methods};

/// A subscription to the keys with a given prefix, returned by [`Keys::watch`](crate::Keys::watch).
///
/// It yields the existing keys, then [`KeyChange::Ready`] once the node is ready, then changes.
///
/// A watch never lags, because it records only which keys have changed and reads each value when you receive it. The
/// latest value always arrives, but intermediate values may be skipped and a value may be repeated. Within one
/// generation of the owner, versions never go backwards.
///
/// A change in an owner's status is not reported as a key change, so use [`Events`](crate::Events) for that. The watch
/// does not keep the node running. With the `stream` feature it implements [`Stream`].
///
/// [`Stream`]: https://docs.rs/futures-core/latest/futures_core/stream/trait.Stream.html
#[derive(Debug)]
pub struct KeyWatch(Reader<Watcher, Engine>);

reader_methods! { KeyWatch, KeyChange, "change", "the node has stopped" }

impl KeyWatch {
    pub(crate) fn new(engine: &Arc<Engine>, prefix: &[u8], allows_stale: bool) -> Self {
        let State { node, key_watchers, .. } = &mut *engine.shared.lock();
        let number = key_watchers.subscribe(node, prefix.to_vec(), allows_stale);
        Self(Reader::new(engine, Watcher(number), &engine.shared.published))
    }
}

/// The number of a watcher.
#[derive(Debug)]
struct Watcher(u64);

impl Queue<Engine> for Watcher {
    type Item = KeyChange;

    fn next(&self, engine: &Arc<Engine>) -> Option<Option<KeyChange>> {
        let State { node, key_watchers, driver, .. } = &mut *engine.shared.lock();
        driver.next_or_end(key_watchers.pop(self.0, node))
    }

    fn close(&self, engine: &Engine) {
        engine.shared.lock().key_watchers.unsubscribe(self.0);
    }
}
