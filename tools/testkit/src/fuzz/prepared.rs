//! A cache of the initial states that many runs share.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

pub(crate) struct Prepared<K, V: 'static>(Mutex<BTreeMap<K, &'static V>>);

impl<K: Ord, V> Prepared<K, V> {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// Returns the state for a key, which the first call creates.
    pub(crate) fn get(&self, key: K, make: impl FnOnce() -> V) -> &'static V {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.entry(key).or_insert_with(|| Box::leak(Box::new(make())))
    }
}
