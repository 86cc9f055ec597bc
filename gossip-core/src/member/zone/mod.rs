//! Zones: the `zone` tag gives a member's location as a path, such as `eu-west/a`, whose first segment is the region.
//!
//! A node probes the same eight members all the time, which is too few for Vivaldi coordinates. Latency mostly depends
//! on the region, so one member per region, the *surveyor*, measures the RTTs to all regions and publishes them in a
//! hidden key. Every node derives the surveyor from its zone index, so no election is needed.
//!
//! A broadcast or key write enters each zone once, and an indirect probe uses a relay in its target's zone. None of
//! this runs if no member has the tag.
//!
//! Direct probes, query responses, and the replication of members ignore zones. When a member changes its tag, a
//! message published at that moment may reach some members about a second late, through anti-entropy.

pub(crate) mod index;
pub(crate) mod label;
pub(crate) mod rtts;
