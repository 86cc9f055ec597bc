//! The way of messages through a swarm. Their order, their gaps and the anti-entropy that finds what is lost are the
//! business of the [journal](crate::journal).
//!
//! - *Delegate*: a member hands a copy to one contact in each subtree of its duty, and to the next one if that is
//!   silent. If all are, it asks relatives for help.
//! - *Check*: a contact may acknowledge and then crash, or drop the message. So the member later names the message to
//!   another contact there. Whoever lacks it asks, and names it further down.

mod ack;
pub(super) mod announce;
pub(super) mod delegate;
mod leaves;
pub(super) mod limits;
pub(super) mod publish;
mod receive;
mod repair;
pub(super) mod verdict;
