//! The counters of a member of a swarm.

use crate::stats::counters::counters;
use crate::{BroadcastStats, RejectStats};

/// Counters of one member since its start. They only grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Stats {
    /// Datagrams and their bytes.
    pub datagrams: DatagramStats,
    /// Refused datagrams, by reason.
    pub rejected: RejectStats,
    /// Peers.
    pub contacts: ContactStats,
    /// Messages to all members.
    pub broadcast: BroadcastStats,
    /// Messages that this member did not let through.
    pub screening: ScreeningStats,
    /// Events dropped because the application did not poll them in time.
    pub events_lost: u64,
}

impl Stats {
    /// Calls `visit` with the group, name and value of each counter.
    pub fn each(&self, mut visit: impl FnMut(&'static str, &'static str, u64)) {
        self.datagrams.each(|name, value| visit("datagrams", name, value));
        self.rejected.each(|name, value| visit("rejected", name, value));
        self.contacts.each(|name, value| visit("contacts", name, value));
        self.broadcast.each(|name, value| visit("broadcast", name, value));
        self.screening.each(|name, value| visit("screening", name, value));
        visit("events", "lost", self.events_lost);
    }
}

counters! {
    /// Datagrams and their bytes, without UDP and IP headers.
    DatagramStats {
        /// Datagrams returned by `poll_transmit`.
        sent,
        /// Bytes of these datagrams.
        bytes_sent,
        /// Datagrams accepted.
        received,
        /// Bytes of these datagrams.
        bytes_received,
        /// Messages not sent: the queue was full, or they are larger than this member's datagrams.
        dropped,
        /// Messages ignored: their sender is not a peer or is banned, or they answer nothing.
        unsolicited,
    }
}

counters! {
    /// Counters of peers.
    ContactStats {
        /// Members that became peers.
        gained,
        /// Peers that fell silent.
        lost,
        /// Changes of address of peers.
        moved,
        /// Peers that were banned.
        banned,
        /// Members that others named and this one did not ping, because it has pinged too many.
        not_tried,
    }
}

counters! {
    /// Messages that a member did not let through.
    ScreeningStats {
        /// Messages that the application ignored.
        ignored,
        /// Messages that the application rejected.
        rejected,
        /// Copies of origins that this member does not admit.
        not_admitted,
        /// Messages and fragments of payloads above `broadcast.max_payload`.
        too_large,
        /// Copies beyond `max_origin_rate`.
        over_origin_rate,
        /// Copies beyond `max_peer_rate`.
        over_peer_rate,
    }
}
