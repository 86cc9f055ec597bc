//! The public API of [`Node`], and the path of a packet through its layers.
//!
//! [`input`] validates and decrypts a datagram or frame, and [`route`] decides whether the membership layer or an
//! [`attached`] protocol handles each message. The handlers queue drafts in the outbox, and [`output`] has each
//! protocol encode its own drafts. The other files contain the commands, grouped by subject.

// Rustdoc shows the `impl` blocks in the order of these declarations. Blank lines keep rustfmt from sorting them.
mod builder;
mod input;
mod output;

mod members;
pub(crate) mod owners;
mod zones;

pub(crate) mod keys;
mod topics;

mod outgoing;

mod seal;

mod hooks;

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

/// A cluster node, implemented as a sans-IO state machine.
///
/// `A` is the [`Address`] type of the network. The [crate documentation](crate) has a complete example.
///
/// # Driver contract
///
/// A driver calls an *input* (`handle_*`) when a packet arrives or a deadline passes, and a *command*, such as
/// [`publish`](Self::publish), on behalf of the application. It then drains the *outputs*
/// [`poll_transmit`](Self::poll_transmit), [`poll_request`](Self::poll_request) and [`poll_event`](Self::poll_event),
/// in any order, until each returns `None`. Finally, it waits for the next input or for the deadline from
/// [`poll_timeout`](Self::poll_timeout).
///
/// You may batch several inputs and commands before you drain the outputs. Under load, handle all waiting datagrams
/// first, so that the replies can share datagrams.
///
/// No method blocks, no input causes a panic, and each call does a bounded amount of work.
///
/// # Network
///
/// The network may drop, duplicate, delay, reorder and corrupt datagrams. It must be able to carry datagrams of
/// [`Config::datagram_budget`](crate::Config::datagram_budget) bytes. A stream transport is optional: either handle
/// [`poll_request`](Self::poll_request), or turn off [`RequestsConfig::enabled`](crate::RequestsConfig::enabled).
///
/// A datagram that cannot be delivered must be dropped, and must never hold up others. The node keeps contacting dead
/// members and seeds, so a send queue that waits for address resolution, as smoltcp's does, would silence it.
///
/// # Time
///
/// `now` does not have to be precise, and a value earlier than the previous one is treated as the previous one. If a
/// call comes long after the deadline, the node assumes that it was suspended or overloaded, and extends the timeouts
/// of other members by the same amount. Joins, queries, requests and leaves still time out on schedule.
///
/// Use a monotonic clock that keeps counting while the system sleeps, such as `CLOCK_BOOTTIME` on Linux or
/// `CLOCK_MONOTONIC_RAW` on macOS. `std::time::Instant` stops during sleep on both. If the clock stops, TTLs and
/// timeouts are extended by the time asleep, this node's own keys reappear after they have expired elsewhere, and it
/// can miss messages without reporting a gap. You can avoid this by calling [`set_wall_clock`](Self::set_wall_clock)
/// after every sleep, however short.
///
/// A virtual or hibernated machine can also resume from an earlier memory image. To handle that, compare the wall clock
/// with `now` before each input. If they have diverged by more than a second, or the system has slept, call
/// [`set_wall_clock`](Self::set_wall_clock) and then [`reseed`](Self::reseed).
///
/// # Determinism
///
/// The same entropy and the same calls produce the same outputs, byte for byte, on every target. Clone a node only in
/// tests: the clone generates the same nonces, and its id conflicts with the original's.
#[derive(Clone, Debug)]
pub struct Node<A = core::net::SocketAddr> {
    membership: Box<Membership<A>>,
    attached: Attachments<A>,
    /// The earliest deadline of all layers. It is cached because drivers read it several times per datagram.
    next_deadline: Option<Instant>,
    wall_clock: WallTime,
    /// A reusable buffer for the drafts of a reply frame.
    reply_drafts: Vec<Draft>,
    /// Serves the queue of calls and sends, once it exists. A program that makes none does not link it.
    serve_queue: fn(&mut Self) -> bool,
}

impl<A: Address> Node<A> {
    /// Runs a membership command.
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

    /// Advances the time. A call long after the deadline means that this node was paused, so the deadlines for other
    /// members are extended. The application's deadlines are upper bounds and are not.
    #[inline(never)]
    fn advance(&mut self, now: Instant) {
        let now = now.min(Instant::LAST);
        if now <= self.membership.state.now {
            return;
        }
        let before = core::mem::replace(&mut self.membership.state.now, now);
        let Some(deadline) = self.next_deadline.filter(|deadline| *deadline < now) else { return };
        // Count each pause only once.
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
        // This usually saves a round. But a failed request must return to its lane before another takes its slot.
        if self.membership.state.effects.is_empty() {
            (self.serve_queue)(self);
        }
        loop {
            self.membership.run_effects(&mut self.attached.all());
            // Effects can end operations, and the next ones have effects of their own.
            if !(self.serve_queue)(self) {
                break;
            }
        }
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
            of(ProtocolId::Outgoing),
        ])
    }
}

#[cfg(test)]
mod tests;
