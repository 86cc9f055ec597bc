//! What leaves and enters a node: the queues of datagrams and requests, and the limits on replies.

pub(crate) mod draft;
pub(crate) mod outbox;
pub(crate) mod requests;
pub(crate) mod source;
pub(crate) mod unverified;

use alloc::vec::Vec;

use outbox::Outbox;
use requests::Requests;

use crate::member::Table;
use crate::util::hash::ClusterMark;
use crate::{Address, Config, Instant};

/// The queues of one node, and the marks of its datagrams and frames.
#[derive(Clone, Debug)]
pub(crate) struct Transport<A> {
    pub(crate) outbox: Outbox<A>,
    pub(crate) requests: Requests,
    /// The marks of the cluster on each datagram and frame.
    pub(crate) mark: ClusterMark,
    /// Bytes that encryption adds to each datagram.
    pub(crate) overhead: usize,
    /// Memory for lists of items before they are written.
    pub(crate) scratch: Vec<u8>,
}

impl<A: Address> Transport<A> {
    pub(crate) fn new(now: Instant, config: &Config, table: &Table<A>) -> Self {
        Self {
            outbox: Outbox::new(now, config, table.local().short),
            requests: Requests::new(table.secret),
            mark: table.cluster.mark(),
            overhead: 0,
            scratch: Vec::with_capacity(config.datagram_budget),
        }
    }
}

/// A datagram to send.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "a datagram that is not sent is lost"]
pub struct Transmit<'b, A> {
    /// The destination.
    pub to: A,
    /// The datagram: the beginning of the buffer given to [`Node::poll_transmit`](crate::Node::poll_transmit).
    pub bytes: &'b [u8],
}
