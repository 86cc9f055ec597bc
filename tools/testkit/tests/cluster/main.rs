//! Small clusters on a test network, a file per subject. They are one program, because each program of its
//! own takes seconds to build.

mod absence;
mod addresses;
mod batching;
mod guarantees;
mod key_transfer;
mod keys;
mod keys_hostile;
mod lifecycle;
mod lying_relays;
mod members_hostile;
mod newer_minor_version;
mod protocols;
mod swarm;
