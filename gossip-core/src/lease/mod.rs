//! Leases: at most one member of a cluster holds a name at any time.
//!
//! A few members have a fixed [`Seat`]. A *candidate*, which may be any member, asks all seats by a query. If a
//! majority grants the name, it holds the lease for nine tenths of the lease's duration, and renews it in the same way.
//! This is PaxosLease (arXiv 1209.4187): nothing is stored, because a seat grants nothing for one duration after its
//! start.
//!
//! [`Leases`] is a state machine beside a [`Node`] that has keys and topics. The adapters run one, so their users call
//! `Gossip::lease` instead.
//!
//! # What a lease rests on
//!
//! - No two processes have the same seat, and the seats' counts differ by at most one.
//! - The monotonic clocks of all members run equally fast, within a tenth.
//! - If a monotonic clock stands still while its machine sleeps, the wall clock counts that time.
//! - The holder checks its [`Tenure`] before it acts, and does not pause in between. Where it might, the resource must
//!   refuse a [term](Tenure::term) below the greatest one that it has seen.
//! - No member forges a grant.
//!
//! It does not rest on the failure detector, on the network or on a disk.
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

mod candidate;
mod directory;
mod error;
mod event;
mod grants;
mod message;
mod round;
mod seat;
mod tenure;
#[cfg(test)]
mod tests;

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use candidate::Candidate;
use directory::Directory;
pub use error::LeaseError;
pub use event::{LeaseEvent, LeaseWarning};
use grants::Grants;
use message::Reply;
pub use seat::Seat;
pub use tenure::{Clocks, Tenure};

use crate::{Address, Event, Instant, Node, NodeId, QueryEvent, QuestionId, Topic};

/// The topic of the queries.
const TOPIC: &str = "gossip/lease";

const MAX_SEATS: usize = 15;

/// The leases of one node: those that it wants or holds, and those that it grants if it has a seat.
///
/// The driver passes each event of the node to [`handle_event`](Self::handle_event), and calls
/// [`handle_timeout`](Self::handle_timeout) at [`poll_timeout`](Self::poll_timeout). After each call it drains the node
/// and [`poll_event`](Self::poll_event). Without a seat or a lease the machine sends nothing and has no deadline.
#[derive(Clone, Debug)]
pub struct Leases {
    duration: Duration,
    topic: Topic,
    directory: Directory,
    candidate: Candidate,
    grants: Option<Grants>,
    /// The member whose seat conflicts with this node's, once that is reported.
    conflict: Option<NodeId>,
    events: VecDeque<LeaseEvent>,
}

/// What the candidate needs while it acts.
struct Context<'a, A> {
    node: &'a mut Node<A>,
    now: Clocks,
    directory: &'a Directory,
    events: &'a mut VecDeque<LeaseEvent>,
}

impl Leases {
    /// The usual duration of a lease: 4 seconds.
    pub const DURATION: Duration = Duration::from_secs(4);

    /// Longest name of a lease, in bytes.
    pub const MAX_NAME: usize = 128;

    /// Number of leases that one node may want or hold at a time.
    pub const MAX_LEASES: usize = 256;

    /// Number of leases that a seat grants at a time.
    pub const MAX_GRANTS: usize = 1_024;

    /// Creates the machine for a node, without a seat. `duration` must be equal on all members, and at least eight
    /// RTTs. `entropy` is as for [`Node::new`].
    ///
    /// # Errors
    ///
    /// [`LeaseError::Duration`] unless `duration` is 100 ms to 1 h.
    pub fn new<A: Address>(
        node: &Node<A>,
        duration: Duration,
        entropy: &[u8; 32],
    ) -> Result<Self, LeaseError> {
        if !(Duration::from_millis(100)..=Duration::from_secs(3_600)).contains(&duration) {
            return Err(LeaseError::Duration);
        }
        // The wire carries milliseconds.
        let (duration, topic) =
            (Duration::from_millis(duration.as_millis() as u64), Topic::new(TOPIC));
        Ok(Self {
            duration,
            topic,
            directory: Directory::new(node),
            candidate: Candidate::new(duration, topic, entropy),
            grants: None,
            conflict: None,
            events: VecDeque::new(),
        })
    }

    /// Returns the duration of a lease.
    #[must_use]
    pub fn duration(&self) -> Duration {
        self.duration
    }

    /// Returns the seat of this node.
    #[must_use]
    pub fn seat(&self) -> Option<Seat> {
        self.grants.as_ref().map(Grants::seat)
    }

    /// Takes a seat, and announces it in the own key `gossip/seat`. The seat grants nothing for one duration, because a
    /// former process may have made promises.
    ///
    /// # Errors
    ///
    /// [`LeaseError::Command`] if the node refuses the key.
    pub fn take_seat<A: Address>(
        &mut self,
        node: &mut Node<A>,
        now: Clocks,
        seat: Seat,
    ) -> Result<(), LeaseError> {
        directory::announce_seat(node, now.monotonic, seat)?;
        // A driver may discard the events of its set-up.
        self.directory = Directory::new(node);
        node.accept_queries(self.topic);
        self.grants = Some(Grants::new(now, seat, self.duration));
        Ok(())
    }

    /// Competes for a lease until [`release`](Self::release), and again whenever it is lost. [`LeaseEvent::Acquired`]
    /// follows. A second call changes nothing.
    ///
    /// # Errors
    ///
    /// [`LeaseError::Name`], [`LeaseError::TooMany`].
    pub fn acquire(&mut self, now: Clocks, name: &str) -> Result<(), LeaseError> {
        if !(1..=Self::MAX_NAME).contains(&name.len()) {
            return Err(LeaseError::Name);
        }
        self.candidate.acquire(now.monotonic, name)
    }

    /// Ends the tenure of a lease, or the wait for it, without an event. Call it only after the work has stopped:
    /// another member may hold the lease one RTT later.
    pub fn release<A: Address>(&mut self, node: &mut Node<A>, now: Clocks, name: &str) {
        self.act(node, now, |candidate, cx| candidate.release(cx, name));
    }

    /// Returns the tenure of a lease that this node has acquired. [`Tenure::is_held`] tells whether it still lasts.
    #[must_use]
    pub fn tenure(&self, name: &str) -> Option<Tenure> {
        self.candidate.tenure(name)
    }

    /// Returns the live member that last announced a lease in its own key `gossip/lease/NAME`, and its term. This is a
    /// hint for routing and display: it lags, and names a crashed holder until that is declared dead.
    #[must_use]
    pub fn holder<A: Address>(node: &Node<A>, name: &str) -> Option<(NodeId, u64)> {
        directory::holder(node, name)
    }

    /// Returns the live members that have announced a seat. It looks at all members.
    #[must_use]
    pub fn seats<A: Address>(node: &Node<A>) -> Vec<(NodeId, Seat)> {
        Directory::new(node).seats(node).collect()
    }

    /// Handles the news that the memory of this process may have been copied or restored; see [`Node::reseed`]. The
    /// node loses its leases, and its seat grants nothing for one duration.
    pub fn reseed<A: Address>(&mut self, node: &mut Node<A>, now: Clocks, entropy: &[u8; 32]) {
        if let Some(grants) = &mut self.grants {
            grants.fall_silent(now);
        }
        self.act(node, now, |candidate, cx| candidate.reseed(cx, entropy));
    }

    /// Handles an event of the node. Returns whether it belongs to the queries of leases, and so to nobody else.
    ///
    /// Read `now` after the datagram that caused the event has arrived. A grant counts from `now`, so with an earlier
    /// reading it could end before the holder's tenure.
    pub fn handle_event<A: Address>(
        &mut self,
        node: &mut Node<A>,
        now: Clocks,
        event: &Event<A>,
    ) -> bool {
        match event {
            Event::Query(QueryEvent::Asked { question, topic, payload, .. }) => {
                let is_ours = *topic == self.topic && self.grants.is_some();
                if is_ours {
                    self.on_request(node, now, *question, payload);
                }
                return is_ours;
            }
            Event::Query(QueryEvent::Answered { id, payload, .. }) => {
                return self.act(node, now, |candidate, cx| candidate.on_reply(cx, *id, payload));
            }
            Event::Query(QueryEvent::Finished { id, .. }) => {
                return self.act(node, now, |candidate, cx| candidate.end_round(cx, *id));
            }
            Event::Key(event) => {
                self.directory.on_key(node, event);
                self.candidate.on_key(node, now.monotonic, event);
            }
            Event::Lagged { .. } => {
                self.directory = Directory::new(node);
                self.act(node, now, Candidate::end_rounds);
            }
            _ => return false,
        }
        // The application may have overwritten the key.
        if let Some(seat) = self.seat() {
            _ = directory::announce_seat(node, now.monotonic, seat);
        }
        false
    }

    /// Renews, asks for and expires leases, as far as that is due.
    pub fn handle_timeout<A: Address>(&mut self, node: &mut Node<A>, now: Clocks) {
        self.act(node, now, Candidate::on_timeout);
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout).
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        self.candidate.next_timeout()
    }

    /// Returns the next event, oldest first.
    #[must_use = "an event is returned once"]
    pub fn poll_event(&mut self) -> Option<LeaseEvent> {
        self.events.pop_front()
    }

    fn act<A: Address, T>(
        &mut self,
        node: &mut Node<A>,
        now: Clocks,
        action: impl FnOnce(&mut Candidate, &mut Context<'_, A>) -> T,
    ) -> T {
        let Self { candidate, directory, events, .. } = self;
        action(candidate, &mut Context { node, now, directory, events })
    }

    /// Answers a candidate, or declines.
    fn on_request<A: Address>(
        &mut self,
        node: &mut Node<A>,
        now: Clocks,
        question: QuestionId,
        payload: &[u8],
    ) {
        // A candidate that gets no answer asks again.
        _ = match self.decide(node, now, payload) {
            Some(reply) => node.answer(now.monotonic, question, &reply),
            None => node.decline(now.monotonic, question),
        };
    }

    fn decide<A: Address>(
        &mut self,
        node: &Node<A>,
        now: Clocks,
        payload: &[u8],
    ) -> Option<Vec<u8>> {
        let grants = self.grants.as_mut().filter(|grants| !grants.is_silent(now.monotonic))?;
        let (own, seat) = (node.local().id(), grants.seat());
        let mut others = self.directory.seats(node).filter(|(member, _)| *member != own);
        let conflict = others.find(|(_, other)| seat.conflicts_with(*other));
        let reported = core::mem::replace(&mut self.conflict, conflict.map(|(member, _)| member));
        if let Some((member, other)) = conflict {
            if reported != Some(member) {
                let warning = LeaseWarning::SeatConflict { seat, member, other };
                self.events.push_back(LeaseEvent::Warning(warning));
            }
            return None;
        }
        let (request, items) = message::decode(payload)?;
        let reply = Reply { ordinal: seat.ordinal() as u8, count: seat.count() as u8 };
        Some(message::encode(&reply, &grants.decide(now.monotonic, &request, &items)?))
    }
}
