//! The order of a member's events across handlers: an event's turn comes when all handlers have processed the earlier
//! events with the same member id or name.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, join_all};
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::task::unconstrained;

use crate::api_types::Member;

/// A future that completes when the earlier turns have ended. The turn itself ends when its last clone is dropped.
pub(crate) type Turn = Shared<BoxFuture<'static, Arc<Vec<OwnedMutexGuard<()>>>>>;

/// A lock for each member id and name. Tokio grants a lock in FIFO order.
#[derive(Default)]
pub(crate) struct Turns(HashMap<String, Arc<Mutex<()>>>);

impl Turns {
    /// Returns a member's next turn. An event without a member never waits.
    pub(crate) fn next(&mut self, member: Option<&Member>) -> Turn {
        // Removing unused locks only before the map grows takes amortized constant time.
        if self.0.len() == self.0.capacity() {
            self.0.retain(|_, lock| Arc::strong_count(lock) > 1);
        }
        // A restart may change either key. In a set, a name that equals the id cannot wait for itself.
        let keys: BTreeSet<_> = member.iter().flat_map(|it| [&it.id, &it.name]).collect();
        let locks = keys.into_iter().map(|key| self.0.entry(key.clone()).or_default().clone());
        let locked = join_all(locks.map(Mutex::lock_owned)).map(Arc::new);
        // Tokio's task budget would postpone a poll, and so change the order.
        let turn = unconstrained(locked).boxed().shared();
        // The first poll joins the locks' queues.
        turn.clone().now_or_never();
        turn
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(turns: &mut Turns, id: &str, name: &str) -> Turn {
        turns.next(Some(&Member { id: id.into(), name: name.into(), ..Member::default() }))
    }

    fn has_come(turn: &Turn) -> bool {
        turn.clone().now_or_never().is_some()
    }

    #[test]
    fn turn_follows_all_earlier_turns_of_its_id_and_name() {
        let mut turns = Turns::default();
        let first = next(&mut turns, "1", "web");
        // No handler wants this event.
        drop(next(&mut turns, "1", "web"));
        let renamed = next(&mut turns, "1", "db");
        let restarted = next(&mut turns, "2", "web");
        assert!(has_come(&next(&mut turns, "3", "3")) && has_come(&turns.next(None)));
        assert_eq!([&renamed, &restarted, &first].map(has_come), [false, false, true]);
        drop(first);
        assert_eq!([&renamed, &restarted].map(has_come), [true, true]);
    }

    #[test]
    fn unused_locks_are_removed() {
        let mut turns = Turns::default();
        let _first = next(&mut turns, "first", "web");
        for id in 0..1_000 {
            drop(next(&mut turns, &id.to_string(), "db"));
        }
        assert!(turns.0.len() < 100);
        assert!(!has_come(&next(&mut turns, "last", "web")));
    }
}
