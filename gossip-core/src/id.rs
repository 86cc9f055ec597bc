//! Node ids, addresses, epochs and incarnations.

use core::fmt::{self, Debug, Display};
use core::net::{IpAddr, SocketAddr};
use core::str::FromStr;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest, Sha256};
use smallvec::SmallVec;

use crate::MAX_ADDRESS;

/// A 16-byte node id, unique within the cluster.
///
/// Use a UUID, or derive the id from a unique name with [`from_name`](Self::from_name). A node that keeps its id across
/// restarts and address changes remains the same member, and the [`Epoch`] distinguishes its runs.
///
/// An id is displayed and parsed as 32 hexadecimal digits. Parsing ignores hyphens, so it also accepts a UUID. The
/// format `{:.8}` displays the first eight digits, or the last eight if the first eight are all zero.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub [u8; 16]);

impl NodeId {
    /// Creates an id from the big-endian bytes of `value`.
    #[must_use]
    pub const fn from_u128(value: u128) -> Self {
        Self(value.to_be_bytes())
    }

    /// Derives an id from a name, such as a host name. The name must be unique within the cluster.
    ///
    /// The id is the first 16 bytes of the SHA-256 hash of `gossip name` followed by the name. It is the same on every
    /// platform and in every release.
    ///
    /// # Examples
    ///
    /// ```
    /// assert_eq!(gossip_core::NodeId::from_name("web-1").to_string(), "8ea21e9d56a2b25f067750481ff2faec");
    /// ```
    #[must_use]
    pub fn from_name(name: &str) -> Self {
        let hash = Sha256::new_with_prefix(b"gossip name").chain_update(name).finalize();
        Self(core::array::from_fn(|index| hash[index]))
    }

    /// Returns the bytes of the id.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }
}

impl From<[u8; 16]> for NodeId {
    fn from(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }
}

/// The error returned when a string is not a valid [`NodeId`]: 32 hexadecimal digits, with optional hyphens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a node id must be 32 hexadecimal digits")]
#[non_exhaustive]
pub struct ParseNodeIdError;

impl FromStr for NodeId {
    type Err = ParseNodeIdError;

    fn from_str(text: &str) -> Result<Self, ParseNodeIdError> {
        let mut value = 0;
        let mut digits = 0;
        for char in text.chars().filter(|char| *char != '-') {
            let digit = char.to_digit(16).ok_or(ParseNodeIdError)?;
            value = value << 4 | u128::from(digit);
            digits += 1;
        }
        if digits == 32 { Ok(Self::from_u128(value)) } else { Err(ParseNodeIdError) }
    }
}

impl Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = f.precision().unwrap_or(32).min(32);
        let digit = |index: usize| self.0[index / 2] >> (4 * (1 - index % 2)) & 15;
        let is_small = (0..digits).all(|index| digit(index) == 0);
        let first = if is_small { 32 - digits } else { 0 };
        (first..first + digits).try_for_each(|index| write!(f, "{:x}", digit(index)))
    }
}

impl Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NodeId({self})")
    }
}

/// Serialises as a string in human-readable formats, and as 16 bytes otherwise.
impl Serialize for NodeId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for NodeId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            deserializer.deserialize_str(NodeIdVisitor)
        } else {
            <[u8; 16]>::deserialize(deserializer).map(Self)
        }
    }
}

/// A visitor that parses a [`NodeId`].
struct NodeIdVisitor;

impl serde::de::Visitor<'_> for NodeIdVisitor {
    type Value = NodeId;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{ParseNodeIdError}")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<NodeId, E> {
        text.parse().map_err(E::custom)
    }
}

/// The network address of a node.
///
/// On an IP network this is [`SocketAddr`]. On other networks it can be a station number, a hardware address or a type
/// of your own: derive the required traits and write `impl Address for Station {}`. The postcard encoding of an address
/// must not exceed [`MAX_ADDRESS`] bytes.
pub trait Address: Clone + Ord + Debug + Serialize + DeserializeOwned {
    /// Returns the canonical form of this address.
    ///
    /// Override this if one endpoint has several representations. It must be idempotent.
    #[must_use]
    fn canonical(self) -> Self {
        self
    }

    /// Returns whether this canonical address can identify a single node.
    ///
    /// A node refuses to start with an unassignable address, and ignores member records that contain one.
    #[must_use]
    fn is_assignable(&self) -> bool {
        true
    }

    /// Returns a number shared by addresses that are likely to be under one party's control.
    ///
    /// A [`Swarm`](crate::Swarm) spreads its peers across subnets. With `None`, the default, each address is its own
    /// subnet.
    #[must_use]
    fn subnet(&self) -> Option<u64> {
        None
    }
}

/// The canonical form converts IPv4-mapped IPv6 addresses to IPv4, and clears the flow information and scope id, which
/// are meaningless on another host. Unspecified, multicast and broadcast addresses and port 0 are not assignable.
impl Address for SocketAddr {
    fn canonical(self) -> Self {
        Self::new(self.ip().to_canonical(), self.port())
    }

    fn is_assignable(&self) -> bool {
        let ip = self.ip();
        let is_broadcast = matches!(ip, IpAddr::V4(ip) if ip.is_broadcast());
        !(ip.is_unspecified() || ip.is_multicast() || is_broadcast || self.port() == 0)
    }

    /// Returns the /24 prefix for IPv4, or the /48 prefix for IPv6.
    fn subnet(&self) -> Option<u64> {
        Some(match self.ip() {
            IpAddr::V4(ip) => u64::from(ip.to_bits() >> 8),
            IpAddr::V6(ip) => 1 << 48 | (ip.to_bits() >> 80) as u64,
        })
    }
}

impl Address for u8 {}
impl Address for u16 {}
impl Address for u32 {}
impl Address for u64 {}
impl Address for [u8; 6] {}
impl Address for [u8; 8] {}

/// The generation number of a node, which must increase with every restart.
///
/// Use the wall clock at startup in milliseconds, or a persistent counter.
///
/// If a node learns that the cluster knows its id at a later epoch, for example after a clock rollback, it advances its
/// own epoch. Nodes reject epochs far beyond [`Epoch::MAX`], so a forged record cannot exhaust the range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct Epoch(u64);

impl Epoch {
    /// The largest epoch that a node can start with: 2^43 - 1, which as Unix milliseconds is in the year 2248.
    pub const MAX: Self = Self((1 << 43) - 1);

    /// The largest epoch on the wire.
    const LAST: Self = Self((1 << 48) - 1);

    /// The largest step beyond [`Epoch::MAX`] that a node accepts. Superseding a claim takes one epoch, so honest nodes
    /// stay within it. An attacker needs almost 2^38 steps to the end of the range.
    const MAX_STEP: u64 = 1 << 10;

    /// Number of steps that a node sends before a record.
    const MAX_STEPS: u64 = 16;

    /// Creates an epoch, or returns `None` if `value` exceeds [`Epoch::MAX`].
    #[must_use]
    pub const fn new(value: u64) -> Option<Self> {
        if value <= Self::MAX.0 { Some(Self(value)) } else { None }
    }

    /// Returns the epoch as a number.
    #[must_use]
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the next epoch, or `None` after the last.
    pub(crate) fn next(self) -> Option<Self> {
        Self::from_wire(self.0 + 1)
    }

    /// Returns the epoch `value` as it may come from the wire.
    pub(crate) const fn from_wire(value: u64) -> Option<Self> {
        if value <= Self::LAST.0 { Some(Self(value)) } else { None }
    }

    /// Returns whether a node accepts a claim of this epoch, of a member that it knows at `known`. Beyond
    /// [`Epoch::MAX`] a known member advances by short steps, so there is always room for the member itself to
    /// supersede a forged claim.
    pub(crate) fn is_plausible(self, known: Option<Self>) -> bool {
        match known {
            Some(known) if known >= Self::MAX => self.0 <= known.0 + Self::MAX_STEP,
            _ => self <= Self::MAX,
        }
    }

    /// Returns whether a node at epoch `own` believes that others know it at this epoch.
    pub(crate) fn is_plausible_of_self(self, own: Self) -> bool {
        self.is_plausible(Some(own.max(Self::MAX)))
    }

    /// Returns the last steps from [`Epoch::MAX`] to this epoch, in their order and without the epoch itself. A node
    /// that receives them accepts this epoch. An epoch up to [`Epoch::MAX`] has no steps.
    pub(crate) fn steps(self) -> impl Iterator<Item = Self> {
        let beyond = self.0.saturating_sub(Self::MAX.0);
        let steps = beyond.div_ceil(Self::MAX_STEP).min(Self::MAX_STEPS);
        (1..=steps).rev().map(move |step| Self(self.0 - beyond.min(step * Self::MAX_STEP)))
    }
}

impl Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(&self.0, f)
    }
}

impl<'de> Deserialize<'de> for Epoch {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_wire(u64::deserialize(deserializer)?).ok_or_else(|| D::Error::custom("epoch"))
    }
}

/// SWIM's incarnation number, extended to be safe across restarts.
///
/// Incarnations are ordered by `epoch`, then `nonce`, then `number`.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Incarnation {
    /// The generation number, which increases with every restart.
    pub epoch: Epoch,
    /// A random number chosen at startup, which distinguishes two processes with the same id and epoch.
    #[serde(with = "postcard::fixint::le")]
    pub nonce: u32,
    /// A counter that increases whenever the node refutes a suspicion or changes its own record.
    pub number: u32,
}

impl Incarnation {
    /// Returns the next incarnation: of this generation or, where the number would overflow, of the next epoch. Returns
    /// `None` after the last.
    pub(crate) fn next(self) -> Option<Self> {
        match self.number.checked_add(1) {
            Some(number) => Some(Self { number, ..self }),
            None => Some(Self { epoch: self.epoch.next()?, number: 0, ..self }),
        }
    }

    /// Returns what all incarnations of one generation have in common.
    pub(crate) fn generation(self) -> (Epoch, u32) {
        (self.epoch, self.nonce)
    }
}

/// Displays the epoch, nonce and number, as in `1700000000000-a4a3a2a1.3`.
impl Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:08x}.{}", self.epoch, self.nonce, self.number)
    }
}

/// A keyed hash of a [`NodeId`] in four bytes, which names the node on the wire. Two nodes may share
/// one, so a lookup by it is a hint, and no decision rests on it alone.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub(crate) struct ShortId(#[serde(with = "postcard::fixint::le")] pub(crate) u32);

impl ShortId {
    /// Reads a short id from a list of them.
    pub(crate) fn from_bytes(bytes: [u8; 4]) -> Self {
        Self(u32::from_le_bytes(bytes))
    }
}

/// A list of short ids. A few of them, the usual case, need no heap.
pub(crate) type ShortIds = SmallVec<ShortId, 4>;

/// The id of an encryption key ([`SealKey`](crate::SealKey)).
///
/// The id is a four-byte hash, displayed and parsed as eight hexadecimal digits. It is not secret, and appears in every
/// encrypted datagram.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SealKeyId(pub(crate) [u8; 4]);

impl Display for SealKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", u32::from_be_bytes(self.0))
    }
}

impl Debug for SealKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SealKeyId({self})")
    }
}

/// Serialises as a string.
impl Serialize for SealKeyId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The error returned when a string is not a valid [`SealKeyId`]: eight hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an encryption key id must be 8 hexadecimal digits")]
#[non_exhaustive]
pub struct ParseSealKeyIdError;

impl FromStr for SealKeyId {
    type Err = ParseSealKeyIdError;

    fn from_str(text: &str) -> Result<Self, ParseSealKeyIdError> {
        let is_id = text.len() == 8 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
        match u32::from_str_radix(text, 16) {
            Ok(number) if is_id => Ok(Self(number.to_be_bytes())),
            _ => Err(ParseSealKeyIdError),
        }
    }
}

/// Returns the size of an address on the wire, or `usize::MAX` if it exceeds [`MAX_ADDRESS`].
pub(crate) fn encoded_len(address: &impl Serialize) -> usize {
    postcard::to_slice(address, &mut [0; MAX_ADDRESS]).map_or(usize::MAX, |bytes| bytes.len())
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn short_node_id_shows_digits_that_differ() {
        let short = |id| alloc::format!("{:.8}", NodeId::from_u128(id));
        assert_eq!(short(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef), "01234567");
        assert_eq!([short(0), short(1), short(1 << 32)], ["00000000", "00000001", "00000000"]);
        assert_eq!(short(7 << 96), "00000007");
        assert_eq!(
            alloc::format!("{:.0}|{:.99}", NodeId([1; 16]), NodeId([1; 16])),
            alloc::format!("|{}", NodeId([1; 16]))
        );
    }

    #[test]
    fn node_ids_serialise_as_text_or_bytes() {
        use serde::de::IntoDeserializer;
        use serde::de::value::{Error, StrDeserializer};

        struct NodeIdVisitor(NodeId);
        impl Display for NodeIdVisitor {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.serialize(f)
            }
        }
        let id = NodeId::from_u128(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef);
        let text = NodeIdVisitor(id).to_string();
        assert_eq!(text, "0123456789abcdef0123456789abcdef");
        let deserializer: StrDeserializer<'_, Error> = text.as_str().into_deserializer();
        assert_eq!(NodeId::deserialize(deserializer), Ok(id));
        let mut bytes = [0; 16];
        assert_eq!(postcard::to_slice(&id, &mut bytes).unwrap(), id.as_bytes());
        assert_eq!(postcard::from_bytes(id.as_bytes()), Ok(id));
    }

    #[test]
    fn node_ids_round_trip_through_text() {
        let id = NodeId::from_u128(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef);
        assert_eq!(id.to_string().parse(), Ok(id));
        assert_eq!("01234567-89ab-cdef-0123-456789abcdef".parse(), Ok(id));
        for bad in ["", "0123", "0123456789abcdef0123456789abcdefg", &id.to_string()[1..]] {
            assert_eq!(bad.parse::<NodeId>(), Err(ParseNodeIdError), "{bad}");
        }
    }
}
