//! Keys that are reserved for the protocol. Applications can neither read nor write them, except for those with
//! the prefix `gossip/`.

/// The key in which a member announces its keyring.
pub(crate) const KEYRING: &[u8] = b"\0seal";

/// The key in which a member publishes the RTTs from its region.
pub(crate) const ZONE_RTTS: &[u8] = b"\0zones";

/// A key that a member of 0.1.4 may own, and that applications must not see.
const RESTORED: &[u8] = b"\0restored";

/// The prefix of a holder's key, before the name of the lease. Its value is the term, in decimal.
pub(crate) const HOLDER_PREFIX: &[u8] = b"gossip/lease/";

/// The prefix of the node-owned keys of seats, leases and health checks.
pub(super) const SYSTEM_PREFIX: &[u8] = b"gossip/";

pub(crate) fn is_reserved(key: &[u8]) -> bool {
    key == KEYRING || key == ZONE_RTTS || key == RESTORED
}
