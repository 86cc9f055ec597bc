//! The bodies of the fuzz targets for the framing of requests and for the snapshot file. They use the
//! node and its lives from the targets of the core.

#![allow(dead_code, reason = "each target uses a part of it")]

mod core_targets;
pub(crate) mod frames;
pub(crate) mod snapshot;
