//! The tag `zone`, as nodes compare it.

use crate::member::tags;
use crate::util::hash::HashKey;

/// The key of the tag.
const TAG: &str = "zone";

/// A hash of the first segment of a zone's path. It is never zero.
pub(crate) type Region = u16;

/// A zone: the hash of its region, and then one of its whole path. So the zones of a region are neighbours in order.
/// Two names with one hash count as one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Zone(pub(crate) u32);

impl Zone {
    /// The zone of all members without the tag, or with an empty one.
    pub(crate) const NONE: Self = Self(0);

    /// Returns the zone in the metadata of a member.
    pub(crate) fn of(cluster: HashKey, meta: &[u8]) -> Self {
        let path = tags::get(meta, TAG).filter(|path| !path.is_empty());
        path.map_or(Self::NONE, |path| {
            let path = path.as_bytes();
            let region = path.split(|byte| *byte == b'/').next().unwrap_or(path);
            let region = (cluster.hash(region) as Region).max(1);
            Self(u32::from(region) << 16 | u32::from(cluster.hash(path) as u16))
        })
    }

    pub(crate) const fn region(self) -> Region {
        (self.0 >> 16) as Region
    }
}
