//! Leases: at most one member of a cluster holds a given name at any time.
//!
//! A few members are *voters*, each of which occupies a fixed, numbered [`Seat`]. Any member can request a lease by
//! sending a query to all voters. If a quorum grants it, the member holds the lease for 90% of the lease duration, and
//! renews it in the same way. The algorithm is a variant of PaxosLease (arXiv 1209.4187) with one phase instead of two.
//! It needs no disk, because a voter grants nothing for one lease duration after it starts.
//!
//! The voters queue the members that wait for a lease, and serve them in FIFO order.
//!
//! The set of voters is fixed because the member list cannot serve as a quorum: it changes without agreement, and an
//! isolated node keeps its old list.
//!
//! [`Leases`] is a state machine that runs alongside a [`Node`] with keys and topics. An application that never creates
//! one links none of its code. The adapters run it for you, so with an adapter you call `Gossip::lease` instead.
//!
//! # How it works
//!
//! In the following, `T` is the lease duration, and a *candidate* is a member that wants the lease.
//!
//! 1. The candidate reads its clocks, and sends one request to all live voters. The request proposes a
//!    [fencing token](Tenure::term), which is normally the wall clock in milliseconds.
//! 2. A voter grants it if no other process has an unexpired grant, no other candidate is ahead in the queue, and the
//!    token exceeds all earlier ones. A token from the candidate's clock must also be at most `T`/2 ahead of the
//!    voter's clock. The grant lasts for `T` from the arrival of the request. Otherwise the voter says when to ask
//!    again, or which token to exceed. Voters never talk to each other.
//! 3. Once a majority of the seats has granted that one request, the candidate holds the lease, until 0.9 `T` after it
//!    *sent* the request. Grants for different requests never add up.
//! 4. The holder renews after `T`/8 to `T`/4, with the same token and regardless of the queue. Each renewal that a
//!    majority grants in time moves the end to 0.9 `T` after that renewal was sent.
//! 5. When the holder releases the lease, the voters end their grants and offer it to the first waiter, which then
//!    starts at step 1. When the holder crashes, the waiters ask again as the grants expire.
//!
//! **Two holders cannot overlap.** Any two majorities share a voter, and a voter has at most one unexpired grant per
//! lease. Each grant starts after its request was sent, so it outlasts the holder's 0.9 `T` even if the holder's clock
//! is 10% slower.
//!
//! **A split vote** leaves each candidate with a minority, so nobody holds the lease. The candidates give their grants
//! back, and retry with *tickets* that put them in the same order at every voter.
//!
//! **A voter that restarts** has forgotten its grants, so it abstains for `T`, by when all of them have expired. It
//! then accepts only new tokens above its wall clock at that time. A holder keeps its lease throughout if the other
//! voters are a majority.
//!
//! # Safety assumptions
//!
//! - No two processes occupy the same seat, and the voters' seat counts differ by at most one.
//! - The rates of any two members' monotonic clocks differ by at most 10%.
//! - If a monotonic clock stops while its machine sleeps, the wall clock counts that time.
//! - The holder checks its [`Tenure`] before it acts, and does not pause in between. If it might pause, the protected
//!   resource must reject any [fencing token](Tenure::term) below the greatest that it has seen.
//! - Before the voters restart with a shorter `T`, they all stay down for the old one. A voter abstains only for its
//!   new `T`.
//! - No member forges a grant.
//!
//! Safety does not depend on the failure detector, the network or a disk.
//!
//! The three clock tolerances serve different ends. The bound on *rates* is the one that mutual exclusion needs. For
//! tokens to increase across voter restarts, the wall clocks' *readings* must also differ by less than 0.9 `T`. The
//! bound of `T`/2 is no assumption: voters enforce it, and a candidate that exceeds it retries with a token just above
//! the one that they report.
//!
//! # Examples
//!
//! ```
//! use gossip_core::lease::{Clocks, Leases, Seat};
//! use gossip_core::{Config, Epoch, Instant, Local, Node, NodeId};
//!
//! let clocks = |now: Instant| Clocks::new(now, 1_800_000_000_000 + now.as_micros() / 1_000);
//! let mut now = clocks(Instant::ORIGIN);
//! let local = Local::new(NodeId::from_u128(1), Epoch::default(), 1u8);
//! let mut node = Node::new(now.monotonic, local, Config::lan(), [0; 32])?;
//!
//! let mut leases = Leases::new(&node, Leases::DURATION, &[0; 32])?;
//! leases.take_seat(&mut node, now, Seat::new(0, 1)?)?;
//! leases.acquire(now, "janitor")?;
//! while leases.tenure("janitor").is_none() {
//!     // A driver also carries the node's datagrams, and wakes for the node's deadline.
//!     now = clocks(leases.poll_timeout().unwrap());
//!     leases.handle_timeout(&mut node, now);
//!     while let Some(event) = node.poll_event() {
//!         leases.handle_event(&mut node, now, &event);
//!     }
//! }
//! assert!(leases.tenure("janitor").unwrap().is_held(now));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

// `Leases` only routes calls and events. Every node runs the candidate's side, and a node with a seat also the voter's.
// The two sides share no state, and talk through the node's queries even within one node.
//
// | Side | Module | Job |
// | --- | --- | --- |
// | Candidate | `candidate` | Batches the leases that are due into requests, and handles the replies |
// | Candidate | `round` | Tallies the replies to one request |
// | Candidate | `wanted` | Holds the state of one lease, and plans its next attempt |
// | Voter | `voter` | Declines while it must abstain, and sends offers |
// | Voter | `grants` | Decides on each item of a request |
// | Voter | `queue` | Orders the waiters |
// | Both | `directory` | Finds the voters and the holders in node-owned keys |
// | Both | `message`, `seat`, `timing` | The wire format, the quorum rule, and all timeouts |
mod candidate;
mod directory;
mod error;
mod event;
mod grants;
mod message;
mod queue;
mod round;
mod seat;
mod tenure;
#[cfg(test)]
mod tests;
mod timing;
mod voter;
mod wanted;

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use candidate::Candidate;
use directory::Directory;
pub use error::LeaseError;
pub use event::{LeaseEvent, LeaseWarning};
use message::Action;
pub use seat::Seat;
pub use tenure::{Clocks, Tenure};
use timing::Timing;
use voter::Voter;

use crate::util::log::Prefix;
use crate::{Address, Event, Instant, MemberEvent, Node, NodeId, QueryEvent, Topic};

/// The maximum number of voters. Every request goes to all of them.
const MAX_SEATS: usize = 15;

/// The lease state machine of one node.
///
/// It tracks the leases that the node wants or holds and, if the node is a voter, the leases that it has granted.
///
/// Your driver must pass every node event to [`handle_event`](Self::handle_event), and call
/// [`handle_timeout`](Self::handle_timeout) at the time returned by [`poll_timeout`](Self::poll_timeout). After each
/// call, drain the node's outputs and [`poll_event`](Self::poll_event). Without a seat or a lease, the state machine
/// sends nothing and has no deadline.
#[derive(Clone, Debug)]
pub struct Leases {
    timing: Timing,
    directory: Directory,
    candidate: Candidate,
    voter: Option<Voter>,
    events: VecDeque<LeaseEvent>,
}

/// The state that the candidate and the voter share during a call.
struct Context<'a, A> {
    node: &'a mut Node<A>,
    now: Clocks,
    directory: &'a mut Directory,
    events: &'a mut VecDeque<LeaseEvent>,
}

impl<A: Address> Context<'_, A> {
    fn log_prefix(&self) -> Prefix {
        Prefix { now: self.now.monotonic, node: self.node.local().id() }
    }
}

impl Leases {
    /// The default lease duration, 4 seconds.
    pub const DURATION: Duration = Duration::from_secs(4);

    /// The maximum length of a lease name, in bytes.
    pub const MAX_NAME: usize = 128;

    /// The maximum number of leases that one node can want or hold at a time.
    pub const MAX_LEASES: usize = 256;

    /// The maximum number of leases that a voter grants at a time.
    pub const MAX_GRANTS: usize = 1_024;

    /// Creates the state machine for a node that is not yet a voter.
    ///
    /// `duration` must be the same on all members, and at least eight RTTs. `entropy` has the same requirements as in
    /// [`Node::new`].
    ///
    /// # Errors
    ///
    /// Returns [`LeaseError::Duration`] if `duration` is not between 100 ms and 1 h.
    pub fn new<A: Address>(
        node: &Node<A>,
        duration: Duration,
        entropy: &[u8; 32],
    ) -> Result<Self, LeaseError> {
        if !(Duration::from_millis(100)..=Duration::from_hours(1)).contains(&duration) {
            return Err(LeaseError::Duration);
        }
        // The wire carries milliseconds.
        let timing = Timing { duration: Duration::from_millis(duration.as_millis() as u64) };
        Ok(Self {
            timing,
            directory: Directory::new(node),
            candidate: Candidate::new(timing, entropy),
            voter: None,
            events: VecDeque::new(),
        })
    }

    /// Returns the lease duration.
    #[must_use]
    pub fn duration(&self) -> Duration {
        self.timing.duration
    }

    /// Returns this node's seat, or `None` if it is not a voter.
    #[must_use]
    #[doc(alias = "voter")]
    pub fn seat(&self) -> Option<Seat> {
        self.voter.as_ref().map(|voter| voter.seat)
    }

    /// Returns from when this node votes: one lease duration after it took its seat or was [reseeded](Self::reseed).
    ///
    /// Returns `None` if it has no seat, or while the seat of another live member conflicts with it.
    #[must_use]
    pub fn votes_from<A: Address>(&self, node: &Node<A>) -> Option<Instant> {
        let voter = self.voter.as_ref()?;
        voter.conflict(node, &self.directory).is_none().then(|| voter.grants.abstain_until())
    }

    /// Returns the ordinals of the voters that did not vote, if this node's last request has missed the quorum.
    ///
    /// Requests that ended more than a lease duration ago do not count. The list is empty if no voter is known.
    #[must_use]
    pub fn missing_voters<A: Address>(&self, node: &Node<A>, now: Clocks) -> Option<Vec<usize>> {
        Some(self.candidate.missed_quorum(now.monotonic)?.missing(self.directory.count(node)))
    }

    /// Makes this node a voter, and announces its seat in the node-owned key `gossip/seat`.
    ///
    /// The voter grants nothing for one lease duration, because grants by a previous process may still be valid.
    ///
    /// # Errors
    ///
    /// Returns [`LeaseError::Command`] if the node cannot set the key.
    #[doc(alias = "voter")]
    pub fn take_seat<A: Address>(
        &mut self,
        node: &mut Node<A>,
        now: Clocks,
        seat: Seat,
    ) -> Result<(), LeaseError> {
        directory::announce_seat(node, now.monotonic, seat)?;
        // A driver may have discarded the key events from its setup.
        self.directory = Directory::new(node);
        node.accept_queries(Topic::LEASES);
        self.voter = Some(Voter::new(now, seat, self.timing));
        Ok(())
    }

    /// Starts competing for a lease.
    ///
    /// [`LeaseEvent::Acquired`] is reported once this node holds it. The node renews the lease, and competes again
    /// whenever it loses it, until you call [`release`](Self::release). A second call with the same name has no effect.
    ///
    /// # Errors
    ///
    /// Returns [`LeaseError::Name`] if the name is invalid, and [`LeaseError::TooMany`] if this node already wants or
    /// holds [`MAX_LEASES`](Self::MAX_LEASES) leases.
    pub fn acquire(&mut self, now: Clocks, name: &str) -> Result<(), LeaseError> {
        if !(1..=Self::MAX_NAME).contains(&name.len()) {
            return Err(LeaseError::Name);
        }
        self.candidate.acquire(now.monotonic, name)
    }

    /// Releases a lease, or stops competing for it. No event is reported.
    ///
    /// Stop the protected work first, because another member may hold the lease one RTT later.
    pub fn release<A: Address>(&mut self, node: &mut Node<A>, now: Clocks, name: &str) {
        let cx =
            &mut Context { node, now, directory: &mut self.directory, events: &mut self.events };
        self.candidate.release(cx, name);
    }

    /// Returns the [`Tenure`] of a lease that this node has acquired.
    ///
    /// Use [`Tenure::is_held`] to check that it has not expired.
    #[must_use]
    pub fn tenure(&self, name: &str) -> Option<Tenure> {
        self.candidate.tenure(name)
    }

    /// Returns the live member that most recently announced the lease, and its fencing token.
    ///
    /// The result comes from the node-owned key `gossip/lease/NAME`, and is only a hint for routing and display. It
    /// lags, and names a crashed holder until that member is marked as dead.
    #[must_use]
    pub fn holder<A: Address>(node: &Node<A>, name: &str) -> Option<(NodeId, u64)> {
        directory::holder(node, name)
    }

    /// Returns the live voters and their seats. This scans all members.
    #[must_use]
    pub fn seats<A: Address>(node: &Node<A>) -> Vec<(NodeId, Seat)> {
        Directory::new(node).seats(node).collect()
    }

    /// Iterates over the live voters and their seats, without the scan of [`seats`](Self::seats).
    pub fn voters<A: Address>(&self, node: &Node<A>) -> impl Iterator<Item = (NodeId, Seat)> {
        self.directory.seats(node)
    }

    /// Resets the state machine after the process may have been cloned or restored from a memory image.
    ///
    /// The node loses its leases and, if it is a voter, grants nothing for one lease duration. See also
    /// [`Node::reseed`].
    pub fn reseed<A: Address>(&mut self, node: &mut Node<A>, now: Clocks, entropy: &[u8; 32]) {
        if let Some(voter) = &mut self.voter {
            voter.grants.abstain(now);
        }
        let cx =
            &mut Context { node, now, directory: &mut self.directory, events: &mut self.events };
        self.candidate.reseed(cx, entropy);
    }

    /// Processes a node event.
    ///
    /// Returns `true` if the event belongs to a lease query. Do not pass such an event on to the application.
    ///
    /// Read `now` after the datagram that caused the event has arrived. A grant starts at `now`, so with an earlier
    /// reading it could expire while the holder still holds the lease.
    pub fn handle_event<A: Address>(
        &mut self,
        node: &mut Node<A>,
        now: Clocks,
        event: &Event<A>,
    ) -> bool {
        let Self { directory, candidate, voter, events, .. } = self;
        let cx = &mut Context { node, now, directory, events };
        match event {
            Event::Query(QueryEvent::Asked { question, topic: Topic::LEASES, from, payload }) => {
                // Errors are harmless, because the candidate retries.
                _ = match on_query(cx, candidate, voter.as_mut(), *from, payload) {
                    Some(reply) => node.answer(now.monotonic, *question, &reply),
                    None => node.decline(now.monotonic, *question),
                };
                return true;
            }
            Event::Query(QueryEvent::Answered { id, payload, .. }) => {
                return candidate.on_reply(cx, *id, payload);
            }
            Event::Query(QueryEvent::Finished { id, .. }) => {
                return voter.as_mut().is_some_and(|voter| voter.open_offers.remove(id))
                    || candidate.end_round(cx, *id);
            }
            Event::Member(
                MemberEvent::Failed { member, .. } | MemberEvent::Left { member, .. },
            ) => {
                if let Some(voter) = voter {
                    voter.on_member_departed(cx, member.id());
                }
            }
            Event::Key(event) => {
                directory.on_key(node, event);
                candidate.on_key(node, now.monotonic, event);
            }
            Event::Lagged { .. } => {
                // The lost events may have changed seats, or ended queries that would now stay open indefinitely.
                *cx.directory = Directory::new(cx.node);
                candidate.end_rounds(cx);
                if let Some(voter) = voter {
                    voter.cancel_offers(node);
                }
            }
            _ => return false,
        }
        // The application may have overwritten the key.
        if let Some(seat) = self.seat() {
            _ = directory::announce_seat(node, now.monotonic, seat);
        }
        false
    }

    /// Sends the requests and renewals that are due, and expires leases.
    pub fn handle_timeout<A: Address>(&mut self, node: &mut Node<A>, now: Clocks) {
        let cx =
            &mut Context { node, now, directory: &mut self.directory, events: &mut self.events };
        self.candidate.on_timeout(cx);
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout) next, or `None` if nothing is scheduled.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.candidate.next_timeout()
    }

    /// Removes and returns the oldest queued event.
    #[must_use = "an event is returned once"]
    pub fn poll_event(&mut self) -> Option<LeaseEvent> {
        self.events.pop_front()
    }
}

/// Handles a candidate's request or a voter's offers. Returns the answer, or `None` to decline.
fn on_query<A: Address>(
    cx: &mut Context<'_, A>,
    candidate: &mut Candidate,
    voter: Option<&mut Voter>,
    from: NodeId,
    payload: &[u8],
) -> Option<Vec<u8>> {
    let (request, items) = message::decode(payload)?;
    if let [(_, Action::Offer), ..] = items[..] {
        // An offer needs no answer: the candidate responds with a request of its own.
        for (name, _) in items {
            candidate.on_offer(cx.now.monotonic, name);
        }
        return None;
    }
    voter?.on_request(cx, from, &request, &items)
}
