//! Protocol-independent containers, hashes, random numbers, backoff, RTT estimation and logging.

pub(crate) mod backoff;
pub(crate) mod deadline;
pub(crate) mod event_queue;
pub(crate) mod hash;
mod heap;
pub(crate) mod index_map;
pub(crate) mod log;
pub(crate) mod oldest;
pub(crate) mod queue;
pub(crate) mod rng;
pub(crate) mod rtt;
pub(crate) mod sequence_map;
pub(crate) mod small_vec;
pub(crate) mod sorted_map;
pub(crate) mod text;
