//! The parts of [`Stats`].

pub(crate) mod broadcast;
pub(crate) mod counters;
mod detector;
mod direct;
mod join;
mod keys;
mod local;
mod member;
mod proofs;
mod query;
mod repair;
mod rumor;
mod seal;

pub use broadcast::{BroadcastMessages, BroadcastStats};
use counters::counters;
pub use detector::{DetectorMessages, DetectorStats};
pub use direct::{DirectMessages, DirectStats};
pub use join::JoinMessages;
pub use keys::{KeyMessages, KeyStats};
pub use local::{ClaimMessages, LocalStats};
pub use member::{MemberMessages, MemberStats};
pub use proofs::ProofStats;
pub use query::{QueryMessages, QueryStats};
pub use repair::{RepairMessages, RepairStats};
pub use rumor::{RumorMessages, RumorStats};
pub use seal::{SealMessages, SealStats};

use crate::Reject;
use crate::wire::kind::{
    BROADCAST_KINDS, CLAIM_KINDS, DETECTOR_KINDS, DIRECT_KINDS, JOIN_KINDS, KEY_KINDS,
    MEMBER_KINDS, PADDING, QUERY_KINDS, REPAIR_KINDS, RUMOR_KINDS, SEAL_KINDS, group,
};

/// Counters of one node since its start. They only grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Stats {
    /// Datagrams, frames and their bytes.
    pub traffic: TrafficStats,
    /// Messages sent, by kind.
    pub sent: MessageStats,
    /// Messages received, by kind.
    pub received: MessageStats,
    /// Refused datagrams and frames, by reason.
    pub rejected: RejectStats,
    /// Member table.
    pub members: MemberStats,
    /// Failure detector.
    pub detector: DetectorStats,
    /// Rumours.
    pub rumors: RumorStats,
    /// Repair.
    pub repair: RepairStats,
    /// Replicated keys.
    pub keys: KeyStats,
    /// This node's own claim.
    pub local: LocalStats,
    /// Messages between applications.
    pub direct: DirectStats,
    /// Messages to all members.
    pub broadcast: BroadcastStats,
    /// Queries.
    pub query: QueryStats,
    /// The seal.
    pub seal: SealStats,
    /// Signatures.
    pub proofs: ProofStats,
    /// Events dropped because the application did not poll them in time.
    pub events_lost: u64,
}

impl Stats {
    /// Calls `visit` with the group, name and value of each counter, except those of single kinds
    /// of messages ([`MessageStats::each`]).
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
    /// Datagrams, frames and their bytes. Byte counts exclude UDP and IP headers.
    TrafficStats {
        /// Datagrams returned by `poll_transmit`.
        datagrams_sent,
        /// Bytes of these datagrams.
        datagram_bytes_sent,
        /// Datagrams accepted.
        datagrams_received,
        /// Bytes of these datagrams.
        datagram_bytes_received,
        /// Requests returned by `poll_request`.
        requests_sent,
        /// Requests of other nodes answered.
        requests_received,
        /// Own requests that failed or timed out.
        requests_failed,
        /// Bytes of request frames and reply frames written.
        frame_bytes_sent,
        /// Bytes of request frames and reply frames accepted.
        frame_bytes_received,
        /// Datagrams dropped because the queue was full.
        transmits_dropped,
        /// Datagrams withheld from addresses that have not answered earlier ones.
        withheld,
        /// Requests not made because too many were in flight.
        requests_dropped,
        /// Replies cut short because the receiver's address is not verified, so that a forged source
        /// address cannot turn this node into an amplifier.
        replies_limited,
        /// Pauses of this node (suspension, overload) that it noticed and did not hold against other
        /// members.
        pauses,
    }
}

counters! {
    /// Refused datagrams and frames, by reason; see [`Reject`].
    RejectStats {
        /// Shorter than an envelope.
        too_short,
        /// Longer than the limit.
        too_long,
        /// Datagrams of another major version, or with unknown flags.
        version,
        /// From another cluster.
        cluster,
        /// Damaged, by the check.
        damaged,
        /// Without a seal.
        unsealed,
        /// Sealed with an unknown key.
        unknown_key,
        /// With a wrong seal.
        forged,
        /// Received before.
        replayed,
        /// With a malformed message.
        malformed,
        /// A reply to no request in flight.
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

/// Messages by kind; `docs/protocol.md` describes each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct MessageStats {
    /// Messages of the failure detector.
    pub detector: DetectorMessages,
    /// Records and requests for them.
    pub member: MemberMessages,
    /// Messages of rumours.
    pub rumor: RumorMessages,
    /// Messages of repair.
    pub repair: RepairMessages,
    /// Messages of joining.
    pub join: JoinMessages,
    /// Messages between applications.
    pub direct: DirectMessages,
    /// Messages about the receiver's own claim.
    pub claim: ClaimMessages,
    /// Keys and requests for them.
    pub store: KeyMessages,
    /// Copies of messages to all members, and their acknowledgements, names and requests.
    pub broadcast: BroadcastMessages,
    /// Questions and answers.
    pub query: QueryMessages,
    /// Keys of the seal.
    pub seal: SealMessages,
    /// Padding.
    pub padding: u64,
    /// Messages of kinds unknown to this version, which it skips.
    pub unknown: u64,
}

impl MessageStats {
    /// Calls `visit` with the module, name and value of each counter.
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
