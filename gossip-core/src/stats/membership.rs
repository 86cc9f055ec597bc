//! Counters of the membership protocol.

use super::counters::{counters, message_counters};
use crate::wire::kind::{
    ACK, ADVERTS, DIGESTS, INDIRECT_ACK, JOIN, KEY_ADVERTS, KEY_DIGESTS, KEY_ROOTS, KEY_SYNC,
    KEY_SYNC_END, NACK, PAYLOAD, PING, PING_REQUEST, RANK, RECORD, ROOTS, SEQUENCED_PAYLOAD,
    STANDING, SYNC, SYNC_END, WANT, WELCOME, WIDE_RECORD,
};

counters! {
    /// Member list counters.
    MemberStats {
        /// Received records that changed the member list.
        records_learned,
        /// Received records that were already known.
        records_known,
        /// Records too large for this node's [`datagram_budget`](crate::Config::datagram_budget).
        records_oversize,
        /// New members rejected because the member list was full.
        refused,
        /// Members evicted from a full member list in favour of new members.
        dropped,
        /// Records rejected because their epoch was implausible.
        implausible,
        /// Records rejected because their address was not [assignable](crate::Address::is_assignable).
        not_assignable,
    }
}

message_counters! {
    /// Wire messages for the member list.
    MemberMessages {
        /// Member records.
        record = RECORD,
        /// Requests for member records.
        want = WANT,
        /// Member records in the extended format, which allows additional address types.
        wide_record = WIDE_RECORD,
    }
}

counters! {
    /// Counters for this node's own member record.
    LocalStats {
        /// Reports received that this node's current incarnation is suspect or dead.
        accusations,
        /// Refutations of such reports.
        refutations,
        /// Records and suspicions that this node could not override because its incarnation was at the maximum.
        unrefutable,
    }
}

message_counters! {
    /// Wire messages about the receiver's own member record.
    ClaimMessages {
        /// Messages that give the sender's view of the receiver.
        standing = STANDING,
        /// Replies to another process with the same id.
        rank = RANK,
    }
}

counters! {
    /// Failure detector counters.
    DetectorStats {
        /// Probes started.
        probes,
        /// Probes that got no response.
        probes_failed,
        /// Failed probes whose target was heard from afterwards, which is a sign of congestion.
        spurious_timeouts,
        /// Probes that succeeded over a stream after their datagrams were lost.
        probes_rescued_by_request,
        /// Received pings addressed to another node, or to an earlier generation of this node.
        pings_misdirected,
        /// Suspicions not raised because no member was responding to this node.
        accusations_withheld,
        /// Monitors that this node prompted to probe it because a scheduled probe did not arrive.
        watchers_called,
        /// Suspicions raised by this node.
        suspicions_raised,
        /// Members marked as dead by this node.
        deaths_declared,
        /// Members that this node presumed dead while it was isolated.
        deaths_presumed,
        /// Deaths reported by other members that were treated as suspicions for lack of evidence.
        deaths_doubted,
        /// Deaths reported by other members that came unexpectedly, so this node first pinged the member.
        deaths_checked,
        /// Members that this node suspected because a different member responded at their address.
        members_replaced,
        /// Indirect probes that this node refused to relay because too many were in progress.
        relays_dropped,
    }
}

message_counters! {
    /// Wire messages for failure detection.
    DetectorMessages {
        /// Pings.
        ping = PING,
        /// Acks.
        ack = ACK,
        /// Requests for an indirect probe.
        ping_request = PING_REQUEST,
        /// Acks forwarded by a relay.
        indirect_ack = INDIRECT_ACK,
        /// Reports from a relay that the target did not respond.
        nack = NACK,
    }
}

counters! {
    /// Rumour counters.
    RumorStats {
        /// Rumours dropped because too many were active. Anti-entropy delivers these updates instead.
        dropped,
        /// Advertised records not requested because too many requests were outstanding.
        wants_dropped,
    }
}

message_counters! {
    /// Wire messages for rumours.
    RumorMessages {
        /// Lists of advertised member records.
        adverts = ADVERTS,
        /// Lists of advertised keys.
        key_adverts = KEY_ADVERTS,
    }
}

counters! {
    /// Anti-entropy counters.
    RepairStats {
        /// Syncs started with another member.
        syncs,
        /// Full record exchanges, needed when records with equal versions differ.
        exchanges,
        /// Records and digests dropped because the rate-limited queue was full. The receivers request them again.
        deferred,
    }
}

message_counters! {
    /// Wire messages for anti-entropy.
    RepairMessages {
        /// Lists of the member records in a range.
        sync = SYNC,
        /// End markers of replies to `sync`.
        sync_end = SYNC_END,
        /// Digests of the 16 top-level ranges of the member list.
        roots = ROOTS,
        /// Digests of the 16 subranges under a prefix of the member list.
        digests = DIGESTS,
        /// Lists of the keys in a range.
        key_sync = KEY_SYNC,
        /// End markers of replies to `key_sync`.
        key_sync_end = KEY_SYNC_END,
        /// Digests of the 16 top-level ranges of the key-value store.
        key_roots = KEY_ROOTS,
        /// Digests of the 16 subranges under a prefix of the key-value store.
        key_digests = KEY_DIGESTS,
    }
}

message_counters! {
    /// Wire messages for joining.
    JoinMessages {
        /// Join requests.
        join = JOIN,
        /// Responses to join requests.
        welcome = WELCOME,
    }
}

counters! {
    /// Counters for direct messages, sent with [`Node::send`](crate::Node::send).
    DirectStats {
        /// Payloads rejected because they were addressed to another node, or to an earlier generation of this node.
        payloads_refused,
        /// Payloads rejected because their source did not match the claimed sender.
        payloads_misattributed,
        /// Payloads rejected by the rate limit for unverified senders.
        payloads_limited,
        /// Attempts of reliable sends that were dropped, because the payload had arrived or its sender had given up.
        payloads_repeated,
    }
}

message_counters! {
    /// Wire messages for [`Node::send`](crate::Node::send).
    DirectMessages {
        /// Application payloads.
        payload = PAYLOAD | SEQUENCED_PAYLOAD,
    }
}
