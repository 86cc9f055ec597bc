//! Message dissemination in a swarm. The [journal](crate::journal) handles ordering, gaps and anti-entropy.
//!
//! A pushed copy *delegates* a subtree: its receiver, the *delegate*, must forward it to all of its own subtrees from a
//! given level on. Without faults, a message takes these steps:
//!
//! 1. [`publish`] numbers it, and [`delegate`] sends a copy to one peer in each subtree.
//! 2. [`receive`] checks the copy against the [`limits`], authenticates it and stores it in the journal, which delivers
//!    it. If the application validates messages, [`validation`] holds it back until then.
//! 3. The receiver delegates its own deeper subtrees in turn, pushes the message to its [`leaves`], and sends an
//!    [`ack`].
//!
//! Four mechanisms stand between a fault and a gap, each slower and more general than the one before:
//!
//! 1. *Failover*: an unacknowledged copy goes to the next peer in the subtree, after a timeout based on the first
//!    peer's RTT.
//! 2. *Help*: if all peers there are silent, the member asks its neighbours to try theirs. After half of all members
//!    crash, this affects one subtree in sixteen.
//! 3. [*Announcement*](announce): a peer may acknowledge a message and then crash or drop it, so the member sends a
//!    have to another peer there a few RTTs later. A member that is missing the message requests it, and announces it
//!    further down.
//! 4. [*Anti-entropy*](repair): members compare their heads, as nodes do.
//!
//! The root of a message sends about twenty copies. A busy origin, or one with a large payload, therefore delegates the
//! whole swarm to its peers in turn, and uploads each datagram once. There is no stability check, because in a large
//! swarm some member is always late. A rate limit replaces it.

mod ack;
pub(super) mod announce;
pub(super) mod delegate;
mod leaves;
pub(super) mod limits;
pub(super) mod publish;
mod receive;
mod repair;
pub(super) mod validation;
