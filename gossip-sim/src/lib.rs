#![doc = include_str!("../README.md")]

mod fault;
mod host;
mod invariants;
mod network;
mod random;
mod report;
mod scenarios;
mod sim;
pub mod swarm;
mod timeline;

pub use fault::Fault;
pub use host::app::{App, Cx};
pub use host::keys_file::KeysFile;
pub use host::protocols::Protocols;
pub use network::traffic::Traffic;
pub use network::{Access, AccessStats, Latency, Link, LinkStats, Network};
pub use report::log::{LoggedEvent, PacketTap, Place};
pub use scenarios::{
    DeliveryCounts, LeaseCounts, random_absences, random_churn, random_deliveries, random_faults,
    random_leases, random_messages,
};
pub use sim::{DetectionTimes, Sim, SimConfig, local};

/// The network, the time and the randomness of a [`Sim`] without its nodes, to run other state machines
/// in.
pub mod raw {
    pub use crate::network::{Links, Passage};
    pub use crate::random::{Chance, Random};
    pub use crate::timeline::Timeline;
}
