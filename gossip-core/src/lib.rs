//! A gossip engine as one state machine: cluster membership, failure detection and dissemination
//! for any runtime and any network.
//!
//! [`Node`] has no clock, socket, thread or entropy of its own. A driver tells it the time and passes
//! incoming bytes to it. The node returns the datagrams to send, the events, and the time of its
//! next deadline. The adapters `gossip-tokio`, `gossip-smol` and `gossip-std-threads` are such
//! drivers. This is a complete small one:
//!
//! ```no_run
//! use std::net::{SocketAddr, UdpSocket};
//! use std::time::{Duration, Instant as Clock};
//!
//! use gossip_core::{Config, Epoch, Instant, Local, Node, NodeId};
//!
//! fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let mut args = std::env::args().skip(1);
//!     let socket = UdpSocket::bind(args.next().ok_or("give an address to bind, then seeds")?)?;
//!     let seeds = args.map(|seed| seed.parse()).collect::<Result<Vec<SocketAddr>, _>>()?;
//!     let address = socket.local_addr()?;
//!     let origin = Clock::now();
//!     let now = || Instant::from_micros(origin.elapsed().as_micros() as u64);
//!
//!     // The id survives restarts, the epoch grows with each, and the seed is fresh entropy.
//!     let id = NodeId::from_u128(u128::from(address.port()) << 112);
//!     let local = Local::new(id, Epoch::new(1).unwrap(), address).cluster("orders");
//!     // This driver carries datagrams only.
//!     let config = Config::lan().with(|config| config.requests.enabled = false);
//!     let seed = [42; 32];
//!     let mut node = Node::new(now(), local, config, seed)?;
//!     node.set_seeds(now(), seeds); // contacted until they answer
//!
//!     let mut buf = [0; 65_535];
//!     loop {
//!         while let Some(transmit) = node.poll_transmit(now(), &mut buf) {
//!             // An error here is like a datagram lost by the network.
//!             let _ = socket.send_to(transmit.bytes, transmit.to);
//!         }
//!         while let Some(event) = node.poll_event() {
//!             println!("{event}");
//!         }
//!         let deadline = node.poll_timeout().expect("a node that has not left has a deadline");
//!         let wait = deadline.saturating_duration_since(now()).max(Duration::from_millis(1));
//!         socket.set_read_timeout(Some(wait))?;
//!         if let Ok((len, from)) = socket.recv_from(&mut buf) {
//!             // The node counts what it refuses.
//!             let _ = node.handle_datagram(now(), &from, &mut buf[..len]);
//!         }
//!         if deadline <= now() {
//!             node.handle_timeout(now());
//!         }
//!     }
//! }
//! ```
//!
//! # What a node does
//!
//! Every node has the **membership**:
//!
//! - **Members.** Every node knows every other. The *record* of a member is an element of a join-semilattice: tables
//!   that have seen the same messages are equal, whatever their order and number.
//! - **Failure detection.** SWIM (Das et al., DSN 2002) with Lifeguard (Dadgar et al., arXiv 1707.00788), and by
//!   default fixed watchers on rings: see [`DetectorKind`]. A node that was paused does not hold the pause against
//!   others.
//! - **Dissemination.** A node pushes a changed record while it is young and advertises it when it is old. Every ping
//!   carries a digest of the table, so anti-entropy repairs what rumours miss.
//! - **Identity.** The node handles restarts, changes of address, a clock that went back, and two processes with one
//!   id. There is no trait to implement.
//!
//! Three **protocols** stand on it. [`Node::new`] attaches all of them, and [`Node::builder`] only those that a program
//! asks for, so that the others are not linked:
//!
//! - **Replicated keys.** [`Node::set_key`] writes a key that one member owns, or one that all share and whose last
//!   write wins. All nodes read them locally through [`Node::keys`], and they are eventually consistent.
//! - **Topics.** [`Node::publish`] sends a message to all members along a tree, in order and with visible gaps.
//!   [`Node::query`] asks many members, and names those that do not answer.
//! - **Encryption** (`seal` in the API), with a [`KeyRing`] whose keys can be rotated while the cluster runs.
//!
//! Where there are too many members for each to know all others, [`Swarm`] carries messages with a few dozen peers per
//! member.
//!
//! # Guarantees
//!
//! - No input from the wire makes a node panic or grow without bound. Every collection that others
//!   can fill has a cap, and [`Stats`] counts what did not fit.
//! - The same seed and the same calls give the same bytes, on every target.
//! - In steady state a node handles and sends datagrams without allocation.
//! - Only the name of the cluster authenticates datagrams, unless there is a [`KeyRing`] or the nodes sign.
//!   Run such a cluster on a network that you trust.
//!
//! # Features of the crate
//!
//! All are off by default.
//!
//! - `serde` implements `Serialize` for members, events, verdicts and counters.
//! - `seal-aes` adds the cipher AES-256-GCM-SIV for keys of the seal.
//! - `signed` adds clusters whose members sign what they claim: `Local::signed` takes an `Identity`, and the
//!   id of a node follows from its key. So no member can speak for another.
//!
//! The crate is `no_std` and needs `alloc`.

#![no_std]
#![cfg_attr(docsrs, feature(doc_cfg))]
#![warn(clippy::std_instead_of_core, clippy::alloc_instead_of_core, clippy::std_instead_of_alloc)]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod stats;
mod topics;
mod transport;
mod util;
// Without the feature no value of an identity exists, and most of this is unreachable.
pub mod config;
mod congestion;
mod error;
pub mod events;
mod id;
#[cfg(feature = "inspect")]
#[doc(hidden)]
pub mod inspect;
mod journal;
mod keys;
pub mod lease;
mod member;
mod membership;
mod node;
#[cfg(all(feature = "precompiled", not(test)))]
#[doc(hidden)]
pub mod precompiled;
mod replica;
mod seal;
#[cfg_attr(not(feature = "signed"), allow(dead_code, unreachable_pub))]
mod signed;
pub mod swarm;
mod time;
mod wire;

#[doc(inline)]
pub use config::Config;
pub use error::{CommandError, ConfigError, Reject};
#[doc(inline)]
pub use events::Event;
pub use id::{Address, Epoch, Incarnation, NodeId, ParseNodeIdError};
pub use journal::topic::{Order, Topic};
pub use keys::convergence::Barrier;
pub use keys::store::Scope;
pub use keys::store::limit::KeyLimit;
pub use member::tags::Tags;
pub use member::{Changes, Member, Status};
pub use membership::direct::send::Delivery;
pub use node::keys::{Keys, Value};
pub use node::owners::Owners;
pub use node::{Local, Node, NodeBuilder};
pub use seal::key::SealKey;
pub use seal::ring::KeyRing;
#[cfg(feature = "signed")]
pub use signed::Identity;
#[doc(inline)]
pub use stats::Stats;
#[doc(no_inline)]
pub use swarm::Swarm;
pub use time::Instant;
pub use topics::query::Targets;
pub use transport::Transmit;
pub use transport::requests::{Bottleneck, Request, RequestId};

/// Secret keys and identities: the parts of a [`KeyRing`], and who admits whom.
pub mod security {
    pub use crate::id::{ParseSealKeyIdError, SealKeyId};
    pub use crate::seal::handle::SealKeyStatus;
    pub use crate::seal::key::{ParseSealKeyError, Revealed, Suite};
    pub use crate::seal::ring::{ParseKeyRingError, ParseSealModeError, SealError, SealMode};
    #[cfg(feature = "signed")]
    pub use crate::signed::{Admission, Certificate, PublicKey};
}

// All names work without their modules, too.
#[doc(no_inline)]
pub use {config::*, events::*, security::*, stats::*};

/// Largest metadata of a member, in bytes.
pub const MAX_META: usize = 512;

/// Largest key, in bytes.
pub const MAX_KEY: usize = 255;

/// Largest encoded [`Address`], in bytes.
pub const MAX_ADDRESS: usize = 64;
