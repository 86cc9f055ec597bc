//! What these targets use of those of the core.

#[path = "../../../gossip-core/tests/fuzz/bounds.rs"]
pub(crate) mod bounds;
#[path = "../../../gossip-core/tests/fuzz/life.rs"]
pub(crate) mod life;
#[path = "../../../gossip-core/tests/support/mod.rs"]
pub(crate) mod support;
