//! Zones: the tag `zone` says where a member is, as a path such as `eu-west/a`. Its first segment is the region.
//!
//! One member of each region measures the RTTs to all regions, and publishes them in a key. Messages cross to each zone
//! once, and a probe has a relay in the zone of its target. Where no member has the tag, none of this runs.

pub(crate) mod index;
pub(crate) mod label;
pub(crate) mod rtts;
