//! The node: the public methods, and the way of a packet through its layers.
//!
//! [`input`] opens a datagram or frame, and [`route`] says whether the membership or an [`attached`] protocol handles
//! each message. The handlers leave drafts in the outbox, which [`output`] has their protocols write. The other files
//! hold the commands, by subject.

// Rustdoc shows the `impl` blocks in the order of these declarations. Blank lines keep rustfmt from sorting them.
mod builder;
mod input;
mod output;

mod members;
pub(crate) mod owners;
mod zones;

pub(crate) mod keys;
mod topics;

mod seal;

mod attached;
#[cfg(any(test, feature = "inspect"))]
pub(crate) mod decode;
mod local;
mod route;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use attached::{Attachments, ProtocolId};
pub use builder::NodeBuilder;
pub use local::Local;

use crate::membership::Membership;
use crate::membership::protocol::Protocols;
use crate::time::WallTime;
use crate::transport::draft::Draft;
use crate::{Address, Instant, time};

/// One node of a cluster: a state machine without clock, socket, thread or entropy of its own.
///
/// # Contract
///
/// The driver calls an *input* (`handle_*`) when bytes arrive or a deadline passes. It calls a
/// *command* when the application wants something. After such calls it drains the *outputs*
/// [`poll_transmit`](Self::poll_transmit), [`poll_request`](Self::poll_request) and
/// [`poll_event`](Self::poll_event) in any order, each until it returns `None`. Then it waits for
/// the next input, or until [`poll_timeout`](Self::poll_timeout). It may batch several inputs and
/// commands before it drains.
///
/// No call blocks, no input panics, and the work of each is bounded.
///
/// `now` need not be exact. A value earlier than the last one is treated as the last one. If a call
/// comes much later than `poll_timeout` asked for, the node assumes that it was itself suspended or
/// overloaded, and gives other members as much more time. Joins, queries, requests and leaving end in
/// time all the same.
///
/// `now` should count the time for which the machine sleeps, as `CLOCK_BOOTTIME` does on Linux.
/// `std::time::Instant` does not on Linux and macOS. With such a clock the node cannot notice a sleep: its TTLs
/// and timeouts last longer by the time slept, and its own keys return after they have expired on other members.
///
/// The same entropy and the same calls give the same outputs, byte for byte, on every target. A clone is
/// for tests: it draws the same nonces, and two nodes with one id duel.
#[derive(Clone, Debug)]
pub struct Node<A = core::net::SocketAddr> {
    membership: Box<Membership<A>>,
    attached: Attachments<A>,
    /// The earliest deadline of all layers. Drivers ask for it several times per datagram, and it changes at most once.
    next_deadline: Option<Instant>,
    wall_clock: WallTime,
    /// Memory for the drafts of a reply frame.
    reply_drafts: Vec<Draft>,
}

impl<A: Address> Node<A> {
    /// Runs a command of the membership.
    fn command<T>(
        &mut self,
        now: Instant,
        command: impl FnOnce(&mut Membership<A>, &mut Protocols<'_, A>) -> T,
    ) -> T {
        self.advance(now);
        let outcome = command(&mut self.membership, &mut self.attached.all());
        self.run_effects();
        outcome
    }

    /// Moves the time forward. If the driver comes much later than the deadline, the pause is this
    /// node's own and extends the deadlines of others. Those of the application are the latest end.
    #[inline(never)]
    fn advance(&mut self, now: Instant) {
        let now = now.min(Instant::LAST);
        if now <= self.membership.state.now {
            return;
        }
        let before = core::mem::replace(&mut self.membership.state.now, now);
        let Some(deadline) = self.next_deadline.filter(|deadline| *deadline < now) else { return };
        // A pause counts once.
        let late = now.saturating_duration_since(deadline.max(before));
        if late >= self.membership.pause_threshold() {
            self.on_pause(late);
        }
    }

    #[cold]
    fn on_pause(&mut self, pause: Duration) {
        self.membership.postpone(&mut self.attached.all(), pause);
        self.run_effects();
    }

    /// Runs the queued effects and computes the next deadline. Every input and command ends with it.
    #[inline(never)]
    fn run_effects(&mut self) {
        self.membership.run_effects(&mut self.attached.all());
        self.next_deadline = self.compute_deadline();
    }

    fn compute_deadline(&self) -> Option<Instant> {
        let state = &self.membership.state;
        if state.is_stopped {
            return None;
        }
        let of = |id| self.attached.get(id)?.next_timeout(state);
        time::earliest([
            self.membership.next_timeout(),
            of(ProtocolId::Keys),
            of(ProtocolId::Topics),
        ])
    }
}

#[cfg(test)]
mod tests;
