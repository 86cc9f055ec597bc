//! The leases that the agent holds for API clients.
//!
//! The agent cannot reliably notify a client that its lease was lost, so each response *promises* it a period of time.
//! The agent gives up a lease only when the client releases it or the last promise has expired.

mod parked;
pub(crate) mod voters;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use gossip_tokio::Gossip;
use gossip_tokio::lease::{Lease, LeaseError, LeaseLoss, Seat};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};

use self::parked::Parked;
use crate::api_types::lease::Grant;

/// The target appears in the log, where operators may match on it.
const LOG_TARGET: &str = "gossip::agent::leases";

/// The lease settings of an agent, and its promises to clients.
pub(crate) struct Leases {
    pub(crate) seat: Option<Seat>,
    duration: Duration,
    state: Arc<watch::Sender<State>>,
    parked: Parked,
}

#[derive(Default)]
struct State {
    /// Keyed by lease name. An entry outlasts a lease that the node loses early.
    promises: HashMap<String, Promise>,
    /// Whether the agent is leaving, and so makes no more promises.
    is_closed: bool,
    lost: u64,
}

/// A lease, and the time until which its client may act.
struct Promise {
    /// A random id that only the client knows, unlike the term.
    id: String,
    lease: Lease,
    until: Instant,
}

/// A reason why a client does not hold a lease.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error(transparent)]
    Node(#[from] LeaseError),
    #[error("the agent is leaving the cluster")]
    Leaving,
    #[error("the lease was lost: {0}")]
    Lost(LeaseLoss),
    #[error("unknown id: the lease has expired or was released, or the agent has restarted")]
    Unknown,
}

impl Default for Leases {
    fn default() -> Self {
        Self::new(None, gossip_core::lease::Leases::DURATION)
    }
}

impl Leases {
    pub(crate) fn new(seat: Option<Seat>, duration: Duration) -> Self {
        Self { seat, duration, state: Arc::default(), parked: Parked::default() }
    }

    /// Waits for a lease, and makes the first promise. Returns `None` after `wait`. Dropping the future withdraws the
    /// client.
    pub(crate) async fn acquire(
        &self,
        gossip: &Gossip,
        name: &str,
        wait: Duration,
    ) -> Result<Option<Grant>, Refusal> {
        let deadline = Instant::now() + wait;
        loop {
            let mut place = self.parked.take(name).unwrap_or_else(|| gossip.lease(name).acquire());
            let lease = tokio::select! {
                biased;
                () = self.until(|state| state.is_closed) => return Err(Refusal::Leaving),
                lease = &mut place => lease?,
                () = sleep_until(deadline) => {
                    self.parked.insert(name, place, wait);
                    return Ok(None);
                }
            };
            // The node may have lost the lease before its promise to the former client has expired.
            let is_free = self.until(|state| state.is_closed || !state.promises.contains_key(name));
            if timeout_at(deadline, is_free).await.is_err() {
                return Ok(None);
            }
            if let Some(grant) = self.insert(lease) {
                tracing::info!(target: LOG_TARGET, "a client acquired the lease {name:?} in term {}", grant.term);
                tokio::spawn(expire(Arc::clone(&self.state), name.into(), grant.id.clone()));
                return Ok(Some(grant));
            }
        }
    }

    /// Promises a client the time that its lease has left.
    pub(crate) fn renew(&self, name: &str, id: &str) -> Result<Grant, Refusal> {
        let mut result = Err(Refusal::Unknown);
        // Extending a promise does not need to wake any task.
        self.state.send_if_modified(|state| {
            let is_closed = state.is_closed;
            result = match state.promise(name, id) {
                None => Err(Refusal::Unknown),
                Some(promise) if is_closed && promise.lease.is_held() => Err(Refusal::Leaving),
                Some(promise) => promise.extend(self.duration).ok_or_else(|| {
                    Refusal::Lost(promise.lease.loss().unwrap_or(LeaseLoss::Expired))
                }),
            };
            false
        });
        result
    }

    /// Releases a lease whose client has stopped its work. `loss` is the client's reason if it had to stop early.
    pub(crate) fn release(&self, name: &str, id: &str, loss: Option<&str>) -> Result<(), Refusal> {
        let mut removed = None;
        self.state.send_if_modified(|state| {
            removed = state.remove(name, id);
            removed.is_some()
        });
        let node_loss = removed.ok_or(Refusal::Unknown)?.lease.loss().map(|loss| loss.to_string());
        let is_leaving = self.state.borrow().is_closed;
        match loss.or(node_loss.as_deref()) {
            Some(reason) if !is_leaving => {
                self.state.send_modify(|state| state.lost += 1);
                tracing::warn!(target: LOG_TARGET, "a client lost the lease {name:?}: {}", reason.escape_debug());
            }
            _ => tracing::info!(target: LOG_TARGET, "a client released the lease {name:?}"),
        }
        Ok(())
    }

    /// Returns the number of leases that clients have lost or let expire.
    pub(crate) fn lost(&self) -> u64 {
        self.state.borrow().lost
    }

    /// Refuses further promises, which signals the clients to stop.
    pub(super) fn close(&self) {
        self.state.send_modify(|state| state.is_closed = true);
        for name in self.state.borrow().promises.keys() {
            tracing::info!(target: LOG_TARGET, "waiting for a client to release the lease {name:?}");
        }
    }

    /// Waits until each promise is released or has expired.
    pub(super) async fn drained(&self) {
        self.until(|state| state.promises.is_empty()).await;
    }

    async fn until(&self, condition: impl FnMut(&State) -> bool) {
        // The sender outlives this call.
        let _ = self.state.subscribe().wait_for(condition).await;
    }

    /// Makes the first promise, unless the lease or the right to promise it is gone by now.
    fn insert(&self, lease: Lease) -> Option<Grant> {
        let id = format!("{:032x}", rand::random::<u128>());
        let name = lease.name().to_owned();
        let mut promise = Promise { id, lease, until: Instant::now() };
        let grant = promise.extend(self.duration)?;
        let is_inserted = self.state.send_if_modified(|state| {
            let is_free = !state.is_closed && !state.promises.contains_key(&name);
            if is_free {
                state.promises.insert(name, promise);
            }
            is_free
        });
        is_inserted.then_some(grant)
    }
}

impl State {
    fn promise(&mut self, name: &str, id: &str) -> Option<&mut Promise> {
        self.promises.get_mut(name).filter(|promise| promise.id == id)
    }

    fn remove(&mut self, name: &str, id: &str) -> Option<Promise> {
        self.promise(name, id)?;
        self.promises.remove(name)
    }
}

impl Promise {
    /// Extends the promise to the lease's current expiry. Returns `None` if that has passed.
    fn extend(&mut self, duration: Duration) -> Option<Grant> {
        let remaining = self.lease.remaining();
        if remaining.is_zero() {
            return None;
        }
        // Leases tolerate a 10% clock drift, and that includes the client's clock.
        self.until = self.until.max(Instant::now() + remaining * 10 / 9);
        Some(Grant {
            id: self.id.clone(),
            term: self.lease.term(),
            remaining_ms: remaining.as_millis() as u64,
            duration_ms: duration.as_millis() as u64,
        })
    }
}

/// Releases a lease once its client has let the last promise expire.
async fn expire(state: Arc<watch::Sender<State>>, name: String, id: String) {
    loop {
        let mut until = None;
        let has_expired = state.send_if_modified(|state| {
            until = state.promise(&name, &id).map(|promise| promise.until);
            until.is_some_and(|until| until <= Instant::now()) && state.remove(&name, &id).is_some()
        });
        if has_expired {
            state.send_modify(|state| state.lost += 1);
            return tracing::warn!(target: LOG_TARGET, "the lease {name:?} expired before its client released it");
        }
        let Some(until) = until else { return };
        sleep_until(until).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api_types::lease::MAX_WAIT;

    const DURATION: Duration = Duration::from_millis(500);

    async fn only_seat() -> Gossip {
        let builder = gossip_tokio::bind("127.0.0.1:0").cluster("test");
        builder.seat(0, 1).lease_duration(DURATION).start().await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn client_keeps_its_place_between_waits() {
        let leases = Leases::default();
        let gossip = gossip_tokio::bind("127.0.0.1:0").cluster("test").start().await.unwrap();
        for wait in [DURATION, MAX_WAIT, MAX_WAIT] {
            assert!(leases.acquire(&gossip, "job", wait).await.unwrap().is_none());
            assert_eq!(gossip.lease_status().waiting, 1);
        }
        tokio::time::advance(MAX_WAIT).await;
        tokio::task::yield_now().await;
        assert_eq!(gossip.lease_status().waiting, 0, "the client has not returned");
    }

    /// A second node stands in for the same one after an early loss, which takes a jump of the wall clock.
    #[tokio::test]
    async fn next_client_waits_for_promise_of_lost_lease() {
        let leases = Leases::new(None, DURATION);
        let before = only_seat().await;
        let after = only_seat().await;
        let first = leases.acquire(&before, "job", MAX_WAIT).await.unwrap().unwrap();
        let until = leases.state.borrow().promises["job"].until;
        before.shutdown().await;
        assert!(leases.renew("job", &first.id).is_err());
        let second = leases.acquire(&after, "job", MAX_WAIT).await.unwrap().unwrap();
        assert!(Instant::now() >= until);
        assert!(matches!(leases.release("job", &first.id, None), Err(Refusal::Unknown)));
        leases.release("job", &second.id, None).unwrap();
    }
}
