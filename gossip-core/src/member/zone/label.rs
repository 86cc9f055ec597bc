//! The hashed form of the `zone` tag.

use crate::member::tags;
use crate::util::hash::HashKey;

const TAG: &str = "zone";

/// A hash of the first segment of a zone's path. It is never zero.
pub(crate) type Region = u16;

/// A 16-bit hash of the region followed by a 16-bit hash of the whole path, so that a region's zones sort together.
/// Names whose hashes collide count as one zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Zone(pub(crate) u32);

impl Zone {
    /// The zone of all members without the tag, or with an empty one.
    pub(crate) const NONE: Self = Self(0);

    /// Returns the zone in the metadata of a member.
    pub(crate) fn of(cluster: HashKey, meta: &[u8]) -> Self {
        let path = tags::get(meta, TAG).unwrap_or_default().as_bytes();
        if path.is_empty() {
            return Self::NONE;
        }
        let region = path.split(|byte| *byte == b'/').next().unwrap_or(path);
        let region = (cluster.hash(region) as Region).max(1);
        Self(u32::from(region) << 16 | u32::from(cluster.hash(path) as u16))
    }

    pub(crate) const fn region(self) -> Region {
        (self.0 >> 16) as Region
    }
}
