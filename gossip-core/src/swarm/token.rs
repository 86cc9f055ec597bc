//! Stateless tokens that a reply echoes. The echo validates the sender's address and gives an RTT sample.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::util::hash::HashKey;
use crate::{Address, Instant, MAX_ADDRESS};

/// Time after which a token expires. It limits both the RTT to a peer and the time in which an echo can be replayed.
const LIFETIME: Duration = Duration::from_secs(10);

/// Domain separators for the other [hashes](hash) of an address. No timestamp is so large.
pub(super) const SESSION_DOMAIN: u64 = u64::MAX;
pub(super) const BAN_DOMAIN: u64 = u64::MAX - 1;
pub(super) const MIGRATION_DOMAIN: u64 = u64::MAX - 2;

/// A keyed hash of an address. Unlike the address it fits into a [`Ticket`](super::Ticket).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct AddressHash(pub(super) u64);

/// A keyed hash of the creation time and the destination in the high 32 bits, and the truncated time in the low 32
/// bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Token(#[serde(with = "postcard::fixint::le")] pub(crate) u64);

impl Token {
    pub(super) fn new(secret: HashKey, now: Instant, to: &impl Address) -> Self {
        let micros = now.as_micros();
        Self((hash(secret, micros, to) << 32) | (micros & 0xffff_ffff))
    }

    /// Returns the RTT, which is the age of this token, if it was made for this address and has not expired.
    pub(super) fn verify(
        self,
        secret: HashKey,
        now: Instant,
        from: &impl Address,
    ) -> Option<Duration> {
        let age =
            Duration::from_micros((now.as_micros() as u32).wrapping_sub(self.0 as u32).into());
        (age <= LIFETIME && self == Self::new(secret, now.saturating_sub(age), from)).then_some(age)
    }
}

/// Returns a keyed hash of a number and an address.
pub(super) fn hash(secret: HashKey, number: u64, address: &impl Address) -> u64 {
    let mut bytes = [0; 10 + MAX_ADDRESS];
    secret.hash(postcard::to_slice(&(number, address), &mut bytes).unwrap_or_default())
}
