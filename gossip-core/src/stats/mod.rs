//! Counters, as returned by [`Node::stats`](crate::Node::stats).

pub(crate) mod broadcast;
pub(crate) mod counters;
mod keys;
mod membership;
mod query;
mod security;

pub use broadcast::{BroadcastMessages, BroadcastStats};
use counters::counters;
pub use keys::{KeyMessages, KeyStats};
pub use membership::{
    ClaimMessages, DetectorMessages, DetectorStats, DirectMessages, DirectStats, JoinMessages,
    LocalStats, MemberMessages, MemberStats, RepairMessages, RepairStats, RumorMessages,
    RumorStats,
};
pub use query::{QueryMessages, QueryStats};
pub use security::{ProofStats, SealMessages, SealStats};

use crate::Reject;
use crate::wire::kind::{
    BROADCAST_KINDS, CLAIM_KINDS, DETECTOR_KINDS, DIRECT_KINDS, JOIN_KINDS, KEY_KINDS,
    MEMBER_KINDS, PADDING, QUERY_KINDS, REPAIR_KINDS, RUMOR_KINDS, SEAL_KINDS, group,
};

/// The counters of a node. They start at zero and never decrease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Stats {
    /// Packet and byte counts.
    pub traffic: TrafficStats,
    /// Wire messages sent, by kind.
    pub sent: MessageStats,
    /// Wire messages received, by kind.
    pub received: MessageStats,
    /// Rejected datagrams and frames, by reason.
    pub rejected: RejectStats,
    /// Member list.
    pub members: MemberStats,
    /// Failure detector.
    pub detector: DetectorStats,
    /// Rumours.
    pub rumors: RumorStats,
    /// Anti-entropy.
    pub repair: RepairStats,
    /// Key-value store.
    pub keys: KeyStats,
    /// This node's own member record.
    pub local: LocalStats,
    /// Direct messages.
    pub direct: DirectStats,
    /// Publish/subscribe.
    pub broadcast: BroadcastStats,
    /// Queries and calls.
    pub query: QueryStats,
    /// Encryption.
    pub seal: SealStats,
    /// Signatures.
    pub proofs: ProofStats,
    /// Events dropped because the application did not poll them in time.
    pub events_lost: u64,
}

impl Stats {
    /// Calls `visit` with the group, name and value of each counter.
    ///
    /// This skips [`sent`](Self::sent) and [`received`](Self::received). Use [`MessageStats::each`] for those.
    pub fn each(&self, mut visit: impl FnMut(&'static str, &'static str, u64)) {
        self.traffic.each(|name, value| visit("traffic", name, value));
        self.rejected.each(|name, value| visit("rejected", name, value));
        self.members.each(|name, value| visit("members", name, value));
        self.detector.each(|name, value| visit("detector", name, value));
        self.rumors.each(|name, value| visit("rumors", name, value));
        self.repair.each(|name, value| visit("repair", name, value));
        self.keys.each(|name, value| visit("keys", name, value));
        self.local.each(|name, value| visit("local", name, value));
        self.direct.each(|name, value| visit("direct", name, value));
        self.broadcast.each(|name, value| visit("broadcast", name, value));
        self.query.each(|name, value| visit("query", name, value));
        self.seal.each(|name, value| visit("seal", name, value));
        self.proofs.each(|name, value| visit("proofs", name, value));
        visit("events", "lost", self.events_lost);
    }
}

counters! {
    /// Packet and byte counts. Byte counts exclude UDP and IP headers.
    TrafficStats {
        /// Datagrams returned by [`poll_transmit`](crate::Node::poll_transmit).
        datagrams_sent,
        /// Total size of the datagrams sent.
        datagram_bytes_sent,
        /// Datagrams received and accepted.
        datagrams_received,
        /// Total size of the datagrams accepted.
        datagram_bytes_received,
        /// Requests returned by [`poll_request`](crate::Node::poll_request).
        requests_sent,
        /// Incoming requests served.
        requests_received,
        /// Outgoing requests that failed or timed out.
        requests_failed,
        /// Total size of the request and reply frames sent.
        frame_bytes_sent,
        /// Total size of the request and reply frames accepted.
        frame_bytes_received,
        /// Outgoing datagrams dropped because the queue was full.
        transmits_dropped,
        /// Datagrams not sent because the unverified destination had not responded to earlier ones.
        withheld,
        /// Requests not sent because too many were in flight, and large responses that were shed under overload.
        requests_dropped,
        /// Replies truncated by the amplification limit, which protects against spoofed source addresses.
        replies_limited,
        /// Local pauses, such as suspension or overload, that this node detected and compensated for in its timeouts.
        pauses,
    }
}

counters! {
    /// Rejected datagrams and frames, by reason. See [`Reject`] for details.
    RejectStats {
        /// Packets shorter than the header.
        too_short,
        /// Packets over the size limit.
        too_long,
        /// Packets with an unsupported major version or unknown flags.
        version,
        /// Packets from another cluster.
        cluster,
        /// Packets with a wrong checksum.
        damaged,
        /// Plaintext packets where encryption was required.
        unsealed,
        /// Packets encrypted with an unknown key.
        unknown_key,
        /// Encrypted packets that failed authentication.
        forged,
        /// Replayed packets.
        replayed,
        /// Packets with a malformed message.
        malformed,
        /// Replies to a request that was not in flight.
        unexpected,
    }
}

impl RejectStats {
    pub(crate) fn count(&mut self, reject: Reject) {
        match reject {
            Reject::TooShort => self.too_short += 1,
            Reject::TooLong => self.too_long += 1,
            Reject::Version(_) | Reject::Flags(_) => self.version += 1,
            Reject::Cluster => self.cluster += 1,
            Reject::Damaged => self.damaged += 1,
            Reject::Unsealed => self.unsealed += 1,
            Reject::UnknownKey(_) => self.unknown_key += 1,
            Reject::Forged(_) => self.forged += 1,
            Reject::Replayed => self.replayed += 1,
            Reject::Malformed { .. } => self.malformed += 1,
            Reject::Unexpected => self.unexpected += 1,
            Reject::Stopped => {}
        }
    }
}

/// Wire messages by kind. The repository describes each kind in `docs/protocol.md` and `docs/protocol/`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct MessageStats {
    /// Failure detection.
    pub detector: DetectorMessages,
    /// Member list.
    pub member: MemberMessages,
    /// Rumours.
    pub rumor: RumorMessages,
    /// Anti-entropy.
    pub repair: RepairMessages,
    /// Joining.
    pub join: JoinMessages,
    /// Direct messages.
    pub direct: DirectMessages,
    /// Messages about the receiver's own member record.
    pub claim: ClaimMessages,
    /// Key-value store.
    pub store: KeyMessages,
    /// Publish/subscribe.
    pub broadcast: BroadcastMessages,
    /// Queries and calls.
    pub query: QueryMessages,
    /// Encryption key distribution.
    pub seal: SealMessages,
    /// Padding.
    pub padding: u64,
    /// Messages of a kind that this version does not know and skips.
    pub unknown: u64,
}

impl MessageStats {
    /// Calls `visit` with the group, name and value of each counter.
    pub fn each(&self, mut visit: impl FnMut(&'static str, &'static str, u64)) {
        self.detector.each(|name, value| visit("detector", name, value));
        self.member.each(|name, value| visit("member", name, value));
        self.rumor.each(|name, value| visit("rumor", name, value));
        self.repair.each(|name, value| visit("repair", name, value));
        self.join.each(|name, value| visit("join", name, value));
        self.direct.each(|name, value| visit("direct", name, value));
        self.claim.each(|name, value| visit("claim", name, value));
        self.store.each(|name, value| visit("store", name, value));
        self.broadcast.each(|name, value| visit("broadcast", name, value));
        self.query.each(|name, value| visit("query", name, value));
        self.seal.each(|name, value| visit("seal", name, value));
        visit("wire", "padding", self.padding);
        visit("wire", "unknown", self.unknown);
    }

    /// Counts messages of one kind.
    pub(crate) fn count(&mut self, kind: u8, count: u64) {
        let known = match group(kind) {
            DETECTOR_KINDS => self.detector.counter(kind),
            MEMBER_KINDS => self.member.counter(kind),
            RUMOR_KINDS => self.rumor.counter(kind),
            REPAIR_KINDS => self.repair.counter(kind),
            JOIN_KINDS => self.join.counter(kind),
            DIRECT_KINDS => self.direct.counter(kind),
            CLAIM_KINDS => self.claim.counter(kind),
            KEY_KINDS => self.store.counter(kind),
            BROADCAST_KINDS => self.broadcast.counter(kind),
            QUERY_KINDS => self.query.counter(kind),
            SEAL_KINDS => self.seal.counter(kind),
            _ if kind == PADDING => Some(&mut self.padding),
            _ => None,
        };
        *known.unwrap_or(&mut self.unknown) += count;
    }
}
