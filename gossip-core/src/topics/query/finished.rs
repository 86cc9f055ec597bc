//! The ids of finished queries or calls, which are kept to recognise duplicates.

use crate::Instant;
use crate::events::query::QuestionId;
use crate::util::deadline::Deadlines;
use crate::util::hash::HashKey;

/// An LRU set whose ids also expire.
#[derive(Clone, Debug)]
pub(super) struct Finished {
    /// The expiry of each id, ordered by when the id was last seen.
    ids: Deadlines<QuestionId, Instant>,
    capacity: usize,
    /// When the most recently dropped id was last seen.
    pub(super) horizon: Option<Instant>,
}

impl Finished {
    pub(super) fn new(capacity: usize, secret: HashKey) -> Self {
        Self { ids: Deadlines::new(secret), capacity, horizon: None }
    }

    pub(super) fn contains(&self, now: Instant, id: &QuestionId) -> bool {
        self.ids.get(id).is_some_and(|expiry| now < *expiry)
    }

    pub(super) fn insert(&mut self, now: Instant, id: QuestionId, expiry: Instant) {
        let expiry = self.ids.get(&id).map_or(expiry, |known| expiry.max(*known));
        self.ids.set(id, now, expiry);
        while let Some(oldest) = self.ids.first()
            && (self.ids.len() > self.capacity || !self.contains(now, &oldest))
        {
            self.horizon = self.ids.next();
            self.ids.remove(&oldest);
        }
    }
}
