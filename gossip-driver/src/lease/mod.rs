//! Leases: at most one member of the cluster holds a name at any time.
//!
//! A majority of fixed seats grants a lease, so give three or five members a [`Builder::seat`](crate::Builder::seat).
//! [`gossip_core::lease`] says what a lease rests on.

mod engine;
pub(crate) mod waiters;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use gossip_core::NodeId;
use gossip_core::lease::Leases;
pub use gossip_core::lease::{LeaseError, LeaseWarning, Seat};

use self::waiters::Ticket;
use crate::node::engine::Engine;
use crate::wait::Pending;

/// A lease by its name, which [`Gossip::lease`](crate::Gossip::lease) returns. It asks for nothing yet.
///
/// ```no_run
/// use gossip_driver::api::{Gossip, LeaseError};
///
/// # async fn clean_up_a_little(_term: u64) {}
/// async fn run(gossip: Gossip) -> Result<(), LeaseError> {
///     loop {
///         let lease = gossip.lease("janitor").acquire().await?; // on a plain thread: `.wait()?`
///         while lease.is_held() {
///             clean_up_a_little(lease.term()).await;
///         }
///     }
/// }
/// ```
#[derive(Clone)]
pub struct LeaseHandle {
    engine: Arc<Engine>,
    name: Arc<str>,
}

impl LeaseHandle {
    pub(crate) fn new(engine: &Arc<Engine>, name: &str) -> Self {
        Self { engine: Arc::clone(engine), name: name.into() }
    }

    /// Waits until this node holds the lease. Callers on one node get it one after the other, in the order of their
    /// calls. Dropping the `Pending` withdraws the caller.
    ///
    /// It waits indefinitely while another member holds the lease, or no majority of the seats answers. The latter is
    /// reported as a [`Warning::Lease`](crate::Warning::Lease) after three durations. Seats grant nothing for one
    /// duration after their start.
    ///
    /// # Errors
    ///
    /// [`LeaseError::Name`] unless the name has 1 to 128 bytes; [`TooMany`](LeaseError::TooMany) if this node wants or
    /// holds 256 leases; [`Command`](LeaseError::Command) with [`CommandError::Stopped`](crate::CommandError::Stopped)
    /// once the node leaves or stops.
    pub fn acquire(&self) -> Pending<Result<Lease, LeaseError>> {
        let (ticket, changed) = match self.engine.wait_for_lease(&self.name) {
            Ok(waiting) => waiting,
            Err(error) => return Pending::ready(Err(error)),
        };
        let mut place = Some(Place { handle: self.clone(), ticket });
        Pending::new(&changed, move || {
            let Place { handle, ticket } = place.as_ref()?;
            let term = handle.engine.claim_lease(&handle.name, *ticket)?;
            let place = place.take()?;
            Some(term.map(|term| Lease { place, term }))
        })
    }

    /// Returns the live member that last announced this lease. This is a hint for routing and display: it lags, and
    /// names a crashed holder until that is declared dead. Only [`Lease::is_held`] may decide who acts.
    #[must_use]
    pub fn holder(&self) -> Option<NodeId> {
        self.engine.read(|node| Leases::holder(node, &self.name)).map(|(holder, _)| holder)
    }
}

impl fmt::Debug for LeaseHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LeaseHandle").field("name", &self.name).finish_non_exhaustive()
    }
}

/// A lease that this node has acquired. The node renews it until it is dropped or lost.
///
/// Dropping it releases it. Another member may hold it a moment later, so stop the work first. When the node
/// [leaves](crate::Gossip::leave), the lease is lost at once, and released when it is dropped or after a quarter of its
/// duration. A lease that is lost stays lost: acquire it again. It does not keep the node running.
#[must_use = "dropping the lease releases it"]
pub struct Lease {
    place: Place,
    term: u64,
}

impl Lease {
    /// Returns the name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.place.handle.name
    }

    /// Returns the fencing token, which is greater than that of every earlier holder. A process can pause between its
    /// check and its action, so pass the term to the resource, and let that refuse one below the greatest it has seen.
    ///
    /// Across restarts of seats, terms grow only while all wall clocks differ by less than 90 % of the duration.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Returns whether this node holds the lease at this moment. It reads the clocks and asks nobody.
    #[must_use]
    pub fn is_held(&self) -> bool {
        !self.remaining().is_zero()
    }

    /// Returns the time until the lease is lost, unless it is renewed or the node leaves. While renewals succeed, that
    /// is 65 % to 90 % of its duration, less an RTT.
    #[must_use]
    pub fn remaining(&self) -> Duration {
        self.place.handle.engine.lease_remaining(self.name(), self.term)
    }

    /// Waits until the lease is lost: no majority has renewed it in time, the machine has slept, the wall clock has
    /// jumped, or the node leaves or stops.
    pub fn lost(&self) -> Pending<()> {
        let (LeaseHandle { engine, name }, term) = (self.place.handle.clone(), self.term);
        let changed = engine.shared.view(|state| state.leases.changed.clone());
        Pending::new(&changed, move || engine.lease_remaining(&name, term).is_zero().then_some(()))
    }
}

impl fmt::Debug for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("Lease");
        debug.field("name", &self.name()).field("term", &self.term).finish_non_exhaustive()
    }
}

/// The place of a caller in the queue of a lease. Dropping it gives the place up.
struct Place {
    handle: LeaseHandle,
    ticket: Ticket,
}

impl Drop for Place {
    fn drop(&mut self) {
        self.handle.engine.give_up_lease(&self.handle.name, self.ticket);
    }
}
