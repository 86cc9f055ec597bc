//! The logic that all adapters share, tested on an in-memory network with a paused clock.

mod admission;
mod calls;
mod connections;
mod joins;
mod keys;
mod leases;
mod lifecycle;
mod net;
mod pages;
mod queries;
mod ready;
mod requests;
mod shards;
mod snapshots;
mod topics;
mod wait;
mod warnings;
