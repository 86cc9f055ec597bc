#![doc = include_str!("../README.md")]
//!
//! # Testing your application
//!
//! Implement [`App`] for the part of your application that reacts to the cluster, and start the nodes with
//! [`Sim::with_apps`]. Then state an invariant with [`Sim::always`], and inject [`Fault`]s:
//!
//! ```
//! use std::time::Duration;
//!
//! use gossip_core::{Config, Event};
//! use gossip_sim::{App, Cx, Fault, Sim, SimConfig};
//!
//! /// Tracks the number of live peers.
//! struct Peers(usize);
//!
//! impl App for Peers {
//!     fn on_event(&mut self, cx: &mut Cx<'_>, _: &Event<u32>) {
//!         self.0 = cx.node().live_peer_count();
//!     }
//! }
//!
//! let mut sim = Sim::with_apps(5, SimConfig::new(1), &Config::lan(), |_| Peers(0));
//! for node in 0..5 {
//!     sim.set_seeds(node, [0, 1]);
//! }
//!
//! // The simulation panics if a node's count is wrong for 30 seconds.
//! let is_correct = |sim: &Sim| {
//!     let peers = sim.present().count() - 1;
//!     match sim.apps::<Peers>().find(|(_, app)| app.0 != peers) {
//!         Some((node, app)) => Err(format!("node {node} counts {} peers", app.0)),
//!         None => Ok(()),
//!     }
//! };
//! sim.always(is_correct, Duration::from_secs(30));
//!
//! sim.schedule(Duration::from_secs(10), Fault::Crash(3));
//! sim.schedule(Duration::from_secs(60), Fault::Restart(3));
//! sim.run_for(Duration::from_mins(2));
//! ```
//!
//! Faults are plain data, so [proptest](https://docs.rs/proptest) can generate a sequence of them and shrink it to a
//! minimal failing case, as the `job_scheduler` example shows. If you also generate the seed, use
//! `any::<u64>().no_shrink()`, because a smaller seed does not produce a simpler run.
//!
//! # What you can simulate
//!
//! | Subject | Start with |
//! | --- | --- |
//! | latency, loss, duplication and reordering | [`Network`] |
//! | crashes, pauses, sleep, partitions, address changes and clock skew | [`Fault`] |
//! | bandwidth, queueing, competing TCP flows, path MTU and send buffers | [`Access`] |
//! | a link between sites, or a bus | [`SharedLink`] |
//! | healthy members that are marked as dead | [`Sim::forbid_false_deaths`] |
//! | processing time, which is zero by default | [`Sim::set_datagram_time`] |
//! | lost writes and resurrected keys | [`Sim::check_writes`], [`Sim::keep_keys_files`] |
//! | lost messages | [`Sim::check_deliveries`] |
//! | leases | [`Sim::set_seats`], [`Cx::acquire_lease`] |
//! | nodes with only some protocols | [`Protocols`] |
//! | swarms, NATs and members that drop messages | [`swarm`] |
//!
//! Bandwidth is unlimited by default. Streams follow a model of TCP with a handshake, slow start and retransmissions.
//!
//! # Randomised protocol tests
//!
//! These functions test the protocol itself. Each generates a whole run from a seed, and panics if an invariant is
//! violated. For about a third of the seeds, the first five also give nodes random subsets of the protocols.
//!
//! | Function | Scenario | Checks that |
//! | --- | --- | --- |
//! | [`random_faults`] | node, clock and network faults | member lists and keys converge |
//! | [`random_messages`] | publishers at full speed, with loss and failures | every reachable member gets every message |
//! | [`random_deliveries`] | many publishers, with restarts, pauses and partitions | each message arrives once and in order, or is reported as a gap |
//! | [`random_absences`] | sleep, restarts with old keys files, clock skew | no removed key reappears, and no key is lost |
//! | [`random_churn`] | churn, long partitions, heavy writes, TTLs | nodes converge quickly, and the last write wins |
//! | [`random_partitions`] | outages of a shared link, with pauses and crashes | undisturbed members never mark each other as dead |
//! | [`random_leases`] | failing holders and voters, clock drift, a changing number of voters | a lease never has two holders, and ends up with a stable one |
//! | [`random_lease_turns`] | rolling restarts, query floods, one failing member or wrong clock | undisturbed members keep their leases and get their turns |
//!
//! [`swarm::random_deliveries`] checks the same delivery guarantees for swarms.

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
pub use network::{
    Access, AccessStats, Latency, Link, LinkStats, Network, SharedLink, SharedLinkStats,
};
pub use report::log::{LoggedEvent, PacketTap, Place};
pub use scenarios::{
    DeliveryCounts, LeaseCounts, random_absences, random_churn, random_deliveries, random_faults,
    random_lease_turns, random_leases, random_messages, random_partitions,
};
pub use sim::{DetectionTimes, Sim, SimConfig, local};

/// The network, event queue and random number generator behind [`Sim`], for simulating other state machines.
pub mod raw {
    pub use crate::network::{LinkState, Links, Passage};
    pub use crate::random::{Chance, Random};
    pub use crate::timeline::Timeline;
}
