//! Message dissemination in a swarm. Ordering, gaps and anti-entropy are left to the [journal](crate::journal).
//!
//! - *Delegate*: a member hands a copy to one peer in each subtree of its duty, and to the next one if that is silent.
//!   If all are, it asks neighbours for help.
//! - *Announce*: a peer may acknowledge and then crash, or drop the message. So the member later sends a have to
//!   another peer there. Whoever lacks the message requests it, and announces it further down.

mod ack;
pub(super) mod announce;
pub(super) mod delegate;
mod leaves;
pub(super) mod limits;
pub(super) mod publish;
mod receive;
mod repair;
pub(super) mod verdict;
