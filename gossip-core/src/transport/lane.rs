//! The unit of queueing and of congestion control for application data.

use core::time::Duration;

use super::slots::{Class, Traffic, Usage};
use crate::{NodeId, Topic};

/// Calls, responses or reliable sends that wait in one queue, and count as one flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Lane {
    pub(crate) to: NodeId,
    pub(crate) class: Class,
    /// Whether its payloads travel in datagrams, and so need no request.
    pub(crate) is_datagram: bool,
    /// `None` for reliable sends. A handler can thus make calls on another topic while its own is full.
    pub(crate) topic: Option<Topic>,
    /// The logarithm of the timeout. In one queue, long timeouts would starve short ones.
    timeout_class: u8,
}

impl Lane {
    pub(crate) fn new(
        usage: Usage,
        max_datagram: usize,
        topic: Option<Topic>,
        timeout: Duration,
    ) -> Self {
        let Usage { to, class, len } = usage;
        let is_datagram = class.traffic != Traffic::Send && len <= max_datagram;
        let timeout_class = timeout.as_secs().max(1).ilog2() as u8;
        Self { to, class, is_datagram, topic, timeout_class }
    }

    pub(crate) fn usage(self, len: usize) -> Usage {
        Usage { to: self.to, class: self.class, len }
    }
}
