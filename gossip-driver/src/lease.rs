//! Leases: distributed locks that at most one member holds at a time, even during a partition.
//!
//! A majority of a fixed set of voters grants each lease, without a disk or an external service. Make three or five
//! members voters with [`Builder::seat`](crate::Builder::seat), then call [`Gossip::lease`](crate::Gossip::lease) on
//! any member. Without a reachable majority, no member holds the lease.
//!
//! # Assumptions
//!
//! Mutual exclusion does not depend on the network or the failure detector. It requires that:
//!
//! 1. No two processes occupy the same seat. A voter that sees a duplicate stops granting leases, but it cannot see one
//!    across a partition.
//! 2. Clock rates are within 10% of each other. The clocks need not show the same time. If the monotonic clock stops
//!    while the machine sleeps, the wall clock must keep running.
//! 3. A process that is cloned or rolled back, as with a VM snapshot, sees its wall clock jump before it acts. After a
//!    jump of more than a second, a node gives up its leases and does not vote for one lease duration.
//! 4. Members are honest, because grants are not signed. Use [encryption](crate::Builder::key_ring) to exclude
//!    outsiders.
//!
//! No lease can stop a holder that pauses between checking the lease and acting on it. Use [`Lease::term`] as a fencing
//! token. [`gossip_core::lease`] describes the protocol.
//!
//! # Operating voters
//!
//! Put the voters in different failure domains, and wait until each is [ready](crate::Gossip::ready) before you
//! restart the next. Give every voter another member as a seed, or it is ready before it votes.
//!
//! - To add a voter, start it with the new count, then restart the other voters one at a time with that count.
//! - To remove a voter, restart the others one at a time with the new count, then stop the voter with the highest
//!   ordinal.
//!
//! Change the count by one at a time and let each rolling restart finish, so that the old and new majorities overlap. A
//! voter that sees a count that differs by more than one grants nothing, so a single misconfigured voter blocks all
//! leases.
//!
//! Voters and holders announce themselves in the node-owned keys `gossip/seat` and `gossip/lease/NAME`. Do not write
//! keys with that prefix.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use gossip_core::NodeId;
use gossip_core::lease::Leases;
pub use gossip_core::lease::{LeaseError, LeaseWarning, Seat};

use crate::engine::Engine;
pub use crate::queues::lease_status::{LeaseLoss, LeaseStatus};
use crate::queues::leases::Ticket;
use crate::wait::Pending;

/// A handle for acquiring a named lease, returned by [`Gossip::lease`](crate::Gossip::lease).
///
/// # Examples
///
/// ```no_run
/// use gossip_driver::lease::LeaseError;
/// use gossip_driver::Gossip;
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

    /// Waits until this node holds the lease.
    ///
    /// Members take turns in FIFO order, and so do the callers on one member.
    ///
    /// There is no timeout: the call waits while another member holds the lease, while the cluster is at its limit of
    /// 1,024 held leases, or while no quorum of voters responds. The last two cases are reported as a
    /// [`Warning::Lease`](crate::Warning::Lease) after three lease durations.
    ///
    /// Voters grant nothing for one lease duration after they start, so the first acquisition in a new cluster takes
    /// that long.
    ///
    /// # Errors
    ///
    /// - [`LeaseError::Name`] if the name is not 1 to 128 bytes long.
    /// - [`LeaseError::TooMany`] if this node already holds or is waiting for 256 leases.
    /// - [`LeaseError::Command`] with [`CommandError::Stopped`](crate::CommandError::Stopped) if the node leaves or
    ///   stops.
    ///
    /// # Cancel safety
    ///
    /// Dropping the [`Pending`] gives up your place in the queue, and releases the lease if it was just granted.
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

    /// Returns the live member that most recently announced holding this lease.
    ///
    /// This is a hint for routing and display. It lags, and names a crashed holder until that member is marked as dead.
    /// Only [`Lease::is_held`] can tell you whether it is safe to act.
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

/// A held lease, which the node renews until it is dropped or lost.
///
/// Dropping the lease releases it. Another member may acquire it immediately, so stop the work first. A lost lease
/// never becomes valid again, so [`acquire`](LeaseHandle::acquire) a new one. A lease does not keep the node running.
///
/// When the node [leaves](crate::Gossip::leave), the lease is lost immediately. It is released when you drop it, or
/// after a quarter of the lease duration (1 s by default). If your work needs longer to stop, stop it before leaving,
/// and handle signals yourself instead of using `leave_on_signal`.
///
/// # Examples
///
/// ```no_run
/// # use gossip_driver::lease::LeaseError;
/// # use gossip_driver::Gossip;
/// # fn write_with_token(_: u64) {}
/// # async fn run(gossip: Gossip) -> Result<(), LeaseError> {
/// let lease = gossip.lease("janitor").acquire().await?;
/// if lease.is_held() {
///     write_with_token(lease.term());
/// }
/// drop(lease); // lets the next member acquire it
/// # Ok(())
/// # }
/// ```
#[must_use = "dropping the lease releases it"]
pub struct Lease {
    place: Place,
    term: u64,
}

impl Lease {
    /// Returns the name of the lease.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.place.handle.name
    }

    /// Returns the fencing token, which is greater than that of every earlier holder.
    ///
    /// A process can pause between checking the lease and acting on it. Pass the token to the resource you are
    /// protecting, and have it reject any token lower than the highest it has seen.
    ///
    /// Voters store nothing on disk. Across their restarts, tokens increase only if the clock skew between members is
    /// below 90% of the lease duration.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Returns `true` if this node holds the lease right now.
    ///
    /// This only reads the local clocks, so it is cheap enough to call before each step of the work.
    #[must_use]
    pub fn is_held(&self) -> bool {
        !self.remaining().is_zero()
    }

    /// Returns how long the lease remains valid without another renewal.
    ///
    /// While renewals succeed, this is 65% to 90% of the lease duration, minus one RTT. Leaving the cluster ends the
    /// lease earlier.
    #[must_use]
    pub fn remaining(&self) -> Duration {
        self.place.handle.engine.lease_remaining(self.name(), self.term)
    }

    /// Returns why the lease was lost, or `None` while it is held.
    #[must_use]
    pub fn loss(&self) -> Option<LeaseLoss> {
        (!self.is_held()).then(|| self.place.handle.engine.lease_loss(self.place.ticket))
    }

    /// Waits until the lease is lost.
    ///
    /// That happens when a quorum does not renew it in time, the machine sleeps, the wall clock jumps, or the node
    /// leaves or stops.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, so you can race it against your work in `select!`.
    pub fn lost(&self) -> Pending<()> {
        let LeaseHandle { engine, name } = self.place.handle.clone();
        let term = self.term;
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
