//! Cache invalidation: a node that changes a value broadcasts an invalidation to all nodes.
//!
//! `cargo run -p gossip-tokio --example cache`
//!
//! Two problems could leave a stale value in a cache indefinitely:
//!
//! - A reader loads a value, and inserts it after its invalidation has arrived. The fence prevents this.
//! - An invalidation is lost or never sent. The node flushes its cache whenever that may have happened.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use gossip_tokio::{
    CommandError, DetectorEvent, Event, Events, Fence, Gossip, MemberEvent, Subscription,
    TopicUpdate, Update,
};
use tokio::task::yield_now;
use tokio::time::timeout;

/// The store that all nodes share, such as a database.
type Store = Arc<Mutex<HashMap<String, u32>>>;

/// The topic for invalidations. Each payload is the name of a changed value.
const CHANGES: &str = "changes";

/// A node with its cache.
struct Shop {
    gossip: Gossip,
    store: Store,
    cache: Mutex<HashMap<String, u32>>,
    fence: Fence<str>,
}

impl Shop {
    async fn start(store: Store, seeds: &[String]) -> Result<Arc<Self>, gossip_tokio::Error> {
        let gossip =
            gossip_tokio::bind("127.0.0.1:0").cluster("shops").seeds(seeds).start().await?;
        // Subscribe before caching anything, so that no invalidation is missed.
        let changes = gossip.topic(CHANGES).subscribe();
        let events = gossip.events();
        let shop = Arc::new(Self { gossip, store, cache: Mutex::default(), fence: Fence::new() });
        tokio::spawn(Arc::clone(&shop).follow(changes, events));
        Ok(shop)
    }

    /// Returns a price, from the cache if possible.
    async fn price(&self, name: &str) -> Option<u32> {
        if let Some(price) = self.cache.lock().unwrap().get(name) {
            return Some(*price);
        }
        let ticket = self.fence.begin(name);
        let price = *self.store.lock().unwrap().get(name)?;
        yield_now().await; // simulates the latency of the store
        self.fence.fill(ticket, || {
            self.cache.lock().unwrap().insert(name.into(), price);
        });
        Some(price)
    }

    /// Changes a price in the store, then invalidates it on all nodes, including this one.
    async fn set_price(&self, name: &str, price: u32) -> Result<(), CommandError> {
        self.store.lock().unwrap().insert(name.into(), price);
        self.invalidate(name);
        self.gossip.topic(CHANGES).publish(name).await?;
        Ok(())
    }

    fn invalidate(&self, name: &str) {
        self.fence.invalidate(name, || self.cache.lock().unwrap().remove(name));
    }

    /// Applies invalidations until the node stops.
    async fn follow(self: Arc<Self>, mut changes: Subscription, mut events: Events) {
        loop {
            let may_be_stale = tokio::select! {
                Some(update) = changes.next() => match update {
                    TopicUpdate::Message(message) => {
                        self.invalidate(&String::from_utf8_lossy(&message.payload));
                        false
                    }
                    _ => true, // a gap or a lag
                },
                Some(update) = events.next() => may_have_missed(&update),
                else => return,
            };
            if may_be_stale {
                self.fence.flush(|| self.cache.lock().unwrap().clear());
            }
        }
    }
}

/// Returns whether invalidations may have been missed: after a partition, or when a member dies or restarts, because it
/// may not have published its last change.
fn may_have_missed(update: &Update) -> bool {
    match update {
        Update::Lagged { .. } | Update::Event(Event::Detector(DetectorEvent::Reconnected)) => true,
        Update::Event(Event::Member(event)) => match event {
            MemberEvent::Up { .. } | MemberEvent::Refuted { .. } | MemberEvent::Failed { .. } => {
                true
            }
            MemberEvent::Updated { changes, .. } => changes.restarted,
            _ => false,
        },
        _ => false,
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let store = Store::default();
    let first = Shop::start(Arc::clone(&store), &[]).await?;
    let second = Shop::start(store, &[first.gossip.local_addr().to_string()]).await?;
    first.gossip.until(|node| node.live_peer_count() == 1).await;
    second.gossip.until(|node| node.live_peer_count() == 1).await;

    first.set_price("tea", 3).await?;
    println!("the second shop reads {:?}", second.price("tea").await);
    first.set_price("tea", 4).await?;
    let begin = Instant::now();
    let invalidated = async {
        while second.price("tea").await != Some(4) {
            yield_now().await;
        }
    };
    timeout(Duration::from_secs(10), invalidated).await?;
    println!("the second shop reads Some(4), {:?} after the change", begin.elapsed());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn value_that_changes_during_a_load_is_not_cached() {
        let shop = Shop::start(Store::default(), &[]).await.unwrap();
        shop.set_price("tea", 3).await.unwrap();
        let (read, changed) = tokio::join!(shop.price("tea"), shop.set_price("tea", 4));
        assert_eq!((read, changed), (Some(3), Ok(())));
        assert_eq!(shop.price("tea").await, Some(4));
    }

    #[test]
    fn change_reaches_the_other_cache() {
        main().unwrap();
    }
}
