//! Calls (RPC) and reliable sends to a single member.
//!
//! See [`Gossip::call`](crate::Gossip::call) and [`Gossip::send_reliable`](crate::Gossip::send_reliable). Both apply
//! backpressure and report an outcome.
//!
//! # Design
//!
//! The core queues, limits and retries both. The driver only passes each outcome to the caller that waits for it.
//!
//! The driver reserves space in the subscribers' queues before it passes a request to the core, so it never
//! acknowledges a payload and then drops it. Without space, the reply carries no ack, and the sender can retry without
//! causing a duplicate.

pub(crate) mod callers;

use gossip_core::CommandError;

/// An error returned by [`Gossip::call`](crate::Gossip::call).
///
/// After any error other than `Command` and `Leaving`, the member may have handled the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// The call was not sent: [`TooLarge`](CommandError::TooLarge), [`UnknownMember`](CommandError::UnknownMember) or
    /// [`NotLive`](CommandError::NotLive).
    #[error(transparent)]
    Command(CommandError),
    /// The member has no handler for this topic, or its handler declined or dropped the call. A leaving member also
    /// declines a call that is so old that it may have handled and forgotten it.
    #[error("the member declined the call or has no handler for this topic")]
    Declined,
    /// No response arrived within the timeout.
    #[error("the call timed out")]
    TimedOut,
    /// The member died, left or restarted before responding.
    #[error("the member died, left or restarted before responding")]
    Gone,
    /// This node's event queue overflowed, so the response may have been lost.
    #[error("this node's event queue overflowed, so the response may have been lost")]
    Lagged,
    /// This node has stopped.
    #[error("this node has stopped")]
    Stopped,
    /// The member is leaving. Its application has not received the call and never will, so it is safe to retry on
    /// another member.
    #[error("the member is leaving and did not accept the call")]
    Leaving,
}

/// An error returned by [`Gossip::send_reliable`](crate::Gossip::send_reliable).
///
/// The member may have received the payload only after `Unconfirmed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// The payload was not sent, for one of the reasons listed under [`Gossip::send`](crate::Gossip::send). The reason
    /// is never `Busy`.
    #[error(transparent)]
    Command(CommandError),
    /// The member refused the payload until the timeout, because it is not reading its events or is reading them too
    /// slowly.
    #[error(
        "the member refused the payload until the timeout: it is not reading its events, or is reading them too slowly"
    )]
    Refused,
    /// The timeout expired while the payload was queued behind other sends on this node, or no connection
    /// could be opened.
    #[error(
        "timed out before the payload was sent: too many sends are in flight, or no connection opens"
    )]
    TimedOut,
    /// While the payload was in flight, the timeout expired, the member departed or this node stopped.
    #[error("the member did not acknowledge the payload, but may have received it")]
    Unconfirmed,
}
