#![doc = include_str!("../README.md")]

mod app;
mod checks;
mod clock;
mod cluster;
mod connection;
mod deliveries;
mod fault;
mod host;
mod inject;
mod key_checks;
mod keys_file;
mod knowledge;
mod ledger;
mod log;
mod network;
mod notes;
mod observe;
mod packets;
mod properties;
mod random;
mod random_absences;
mod random_churn;
mod random_deliveries;
mod random_faults;
mod random_messages;
mod requests;
mod run;
mod sim;
pub mod swarm;
mod timeline;
mod topic_checks;
mod traffic;
mod wall_clock;
mod writes;

pub use app::{App, Cx};
pub use cluster::{DetectionTimes, local};
pub use fault::Fault;
pub use keys_file::KeysFile;
pub use log::{LoggedEvent, PacketTap, Place};
pub use network::{Access, AccessStats, Latency, Link, LinkStats, Network};
pub use random_absences::random_absences;
pub use random_churn::random_churn;
pub use random_deliveries::{DeliveryCounts, random_deliveries};
pub use random_faults::random_faults;
pub use random_messages::random_messages;
pub use sim::{Sim, SimConfig};
pub use traffic::Traffic;

/// The network, the time and the randomness of a [`Sim`] without its nodes, to run other state machines
/// in.
pub mod raw {
    pub use crate::network::{Links, Passage};
    pub use crate::random::{Chance, Random};
    pub use crate::timeline::Timeline;
}
