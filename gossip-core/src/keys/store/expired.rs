//! The node-owned keys that have expired within `keys.grace`, so that an older value does not return.
//!
//! An entry takes the place of a tombstone, which is written only if such a value arrives.

use core::time::Duration;

use super::sequence::KeyWriter;
use crate::id::ShortId;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;
use crate::{Config, Instant};

/// How long a datagram can be in transit, as in the queue of an overloaded link.
const MAX_DATAGRAM_TRANSIT: Duration = Duration::from_mins(1);

/// The expiry of a key's last value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Expiry {
    pub(super) writer: KeyWriter,
    pub(super) version: u64,
    pub(super) at: Instant,
}

impl Expiry {
    /// Returns whether an older value that the owner sent before the expiry can still arrive.
    pub(crate) fn is_recent(&self, now: Instant, config: &Config) -> bool {
        now < self.at + MAX_DATAGRAM_TRANSIT.max(config.requests.max_timeout())
    }
}

#[derive(Clone, Debug)]
pub(super) struct ExpiredKeys {
    /// By the key's short id.
    expiries: Deadlines<u32, Expiry>,
    capacity: usize,
    grace: Duration,
}

impl ExpiredKeys {
    pub(super) fn new(secret: HashKey, capacity: usize, grace: Duration) -> Self {
        Self { expiries: Deadlines::new(secret), capacity, grace }
    }

    pub(super) fn add(&mut self, now: Instant, key: ShortId, writer: KeyWriter, version: u64) {
        while self.expiries.pop(now).is_some() {}
        if self.expiries.len() >= self.capacity {
            self.expiries.pop(now + self.grace);
        }
        self.expiries.set(key.0, now + self.grace, Expiry { writer, version, at: now });
    }

    pub(super) fn remove(&mut self, key: ShortId) {
        self.expiries.remove(&key.0);
    }

    pub(super) fn get(&self, now: Instant, key: ShortId) -> Option<Expiry> {
        let (until, expiry) = self.expiries.entry(&key.0)?;
        (now < until).then_some(*expiry)
    }
}
