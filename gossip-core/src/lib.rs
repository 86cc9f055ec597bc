//! A sans-IO gossip engine: SWIM cluster membership, failure detection, an eventually consistent key-value store and
//! publish/subscribe.
//!
//! The engine is a state machine, [`Node`], with no sockets, threads, clock or random number source of its own. You
//! feed it the current time and incoming packets, and poll it for outgoing packets, events and its next deadline. It
//! therefore works with any runtime and any network, including microcontrollers (`no_std` with `alloc`) and
//! deterministic simulations.
//!
//! # Which crate do I need?
//!
//! | You want to | Use |
//! | --- | --- |
//! | add a node to an application on an IP network | `gossip-tokio`, `gossip-smol` or `gossip-std-threads` |
//! | support another runtime | `gossip-driver`, which has everything except the sockets |
//! | use a non-IP network, or run without an operating system | this crate |
//! | test your application in virtual time | `gossip-sim` |
//!
//! # Driving a node
//!
//! The code that connects a node to the outside world is called a *driver*. It repeats four steps:
//!
//! 1. Handle every event from [`Node::poll_event`], and send every datagram from [`Node::poll_transmit`].
//! 2. Wait for a datagram, but no longer than the deadline from [`Node::poll_timeout`].
//! 3. If a datagram arrived, pass it to [`Node::handle_datagram`].
//! 4. If the deadline has passed, call [`Node::handle_timeout`].
//!
//! Keep steps 3 and 4 in this order, or a probe can time out while its ack is waiting in the socket buffer. This is a
//! minimal driver for UDP:
//!
//! ```no_run
//! use std::net::{SocketAddr, UdpSocket};
//! use std::time::{Duration, Instant as Clock, SystemTime};
//!
//! use gossip_core::{Config, Epoch, Instant, KeyRing, Local, Node, NodeId};
//!
//! fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let mut args = std::env::args().skip(1);
//!     let socket = UdpSocket::bind(args.next().ok_or("usage: ADDRESS [SEED]...")?)?;
//!     socket.set_write_timeout(Some(Duration::from_millis(1)))?; // a send must not block
//!     let seeds = args.map(|seed| seed.parse()).collect::<Result<Vec<SocketAddr>, _>>()?;
//!     let address = socket.local_addr()?;
//!     let origin = Clock::now();
//!     let now = || Instant::from_micros(origin.elapsed().as_micros() as u64);
//!
//!     let unix_millis = SystemTime::UNIX_EPOCH.elapsed()?.as_millis() as u64;
//!     let epoch = Epoch::new(unix_millis).ok_or("the wall clock is wrong")?; // higher on every start
//!     let mut entropy = [0; 32];
//!     getrandom::fill(&mut entropy)?;
//!     let id = NodeId::from_name(&address.to_string());
//!     let keyring: KeyRing = std::fs::read_to_string("gossip.key")?.parse()?; // see "Security" below
//!     let local = Local::new(id, epoch, address).cluster("orders").key_ring(keyring);
//!     // This driver has no stream transport, so the node must use datagrams only.
//!     let config = Config::lan().with(|config| config.requests.enabled = false);
//!     let mut node = Node::new(now(), local, config, entropy)?;
//!     node.set_wall_clock(now(), unix_millis);
//!     node.set_seeds(now(), seeds); // retried until they respond
//!
//!     let mut buf = [0; 65_535];
//!     loop {
//!         while let Some(event) = node.poll_event() {
//!             println!("{event}");
//!         }
//!         while let Some(transmit) = node.poll_transmit(now(), &mut buf) {
//!             // A send error is equivalent to packet loss.
//!             let _ = socket.send_to(transmit.bytes, transmit.to);
//!         }
//!         let deadline = node.poll_timeout().expect("a running node has a deadline");
//!         let wait = deadline.saturating_duration_since(now()).max(Duration::from_millis(1));
//!         socket.set_read_timeout(Some(wait))?;
//!         if let Ok((len, from)) = socket.recv_from(&mut buf) {
//!             // Rejected datagrams are counted in `node.stats()`.
//!             let _ = node.handle_datagram(now(), &from, &mut buf[..len]);
//!         }
//!         if deadline <= now() {
//!             node.handle_timeout(now());
//!         }
//!     }
//! }
//! ```
//!
//! [`Node`] documents the full contract, including what to do when a clock jumps and how to add a stream transport such
//! as TCP. To use another network, implement [`Address`].
//!
//! # What a node provides
//!
//! Every node runs the membership protocol:
//!
//! - **Member list.** Every node knows every other member, with its address, status and [`Tags`]. The list is a CRDT:
//!   nodes that have received the same updates have the same list, regardless of order and duplicates. See
//!   [`Node::live_members`] and [`MemberEvent`].
//! - **Failure detection.** The detector is based on SWIM (Das et al., DSN 2002) and Lifeguard (Dadgar et al., arXiv
//!   1707.00788). By default, each member has a fixed set of monitors; see [`DetectorKind`].
//! - **Dissemination.** Updates spread as rumours. Every ping also carries a digest of the member list, so anti-entropy
//!   delivers any update that the rumours missed.
//! - **Identity.** Restarts, address changes, clock rollbacks and duplicate ids are handled for you.
//! - **Direct messages and sharding.** [`Node::send`] sends a payload to one member, and [`Node::owner_of`] assigns
//!   work to members by rendezvous hashing.
//!
//! Three optional protocols build on membership. [`Node::new`] attaches all of them. With [`Node::builder`] you choose
//! which to attach, and the linker removes the rest.
//!
//! - **Key-value store.** [`Node::set_key`] writes a node-owned key or a last-write-wins shared key. Every node holds a
//!   full replica, so reads through [`Node::keys`] are local.
//! - **Topics.** [`Node::publish`] broadcasts a message to all members, and subscribers are notified of any gap.
//!   [`Node::query`] collects responses from many members, and [`Node::call`] is an RPC to one member.
//! - **Encryption** (`seal` in the API). A [`KeyRing`] encrypts and authenticates all traffic, and supports key
//!   rotation without downtime.
//!
//! The [`lease`] module adds quorum-based leases with fencing tokens. For networks too large for a full member list,
//! [`Swarm`] is a separate state machine that broadcasts over a partial-view overlay, like gossipsub.
//!
//! # Guarantees
//!
//! - The member list and the key-value store are **eventually consistent**. Once changes stop, nodes that can reach
//!   each other converge, despite lost, duplicated and reordered packets. Until then they may disagree, so neither is
//!   suitable as a lock.
//! - No network input can make a node panic or use unbounded memory. Every collection that peers can fill has a limit,
//!   and [`Stats`] counts what was dropped.
//! - A node is deterministic: the same entropy and the same calls produce the same bytes on every target.
//! - In steady state, a node receives and sends datagrams without allocating.
//!
//! # Security
//!
//! Give every node the same [`KeyRing`], for example from a file created with `(umask 077; openssl rand -base64 32 >
//! gossip.key)`. The core cannot tell which addresses are private, so unlike the adapters it also runs without one, and
//! then admits anyone. If members must not be able to impersonate each other, also use signed mode.
//!
//! # Feature flags
//!
//! No feature is enabled by default.
//!
//! | Feature | Effect |
//! | --- | --- |
//! | `serde` | Implements `Serialize` for members, events and counters. |
//! | `seal-aes` | Adds AES-256-GCM-SIV as an alternative to the default cipher, XChaCha20-Poly1305. |
//! | `seal-ring` | Computes XChaCha20-Poly1305 faster with `ring`, which needs a C compiler. The output is identical. |
//! | `log` | Logs what the protocols decide, through the `log` crate. Without it, the statements cost no code. |
//! | `signed` | Adds signed mode (`Local::signed`), in which a node's id is derived from its public key. |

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
// Without the feature, an identity cannot be constructed and most of this module is unreachable.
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
mod outgoing;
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
#[doc(no_inline)]
pub use events::{KeyEvent, MemberEvent, MessageEvent, QueryEvent, TopicEvent};
pub use id::{Address, Epoch, Incarnation, NodeId, ParseNodeIdError};
pub use journal::topic::{Order, Topic};
pub use keys::store::Scope;
pub use keys::store::limit::{KeyLimit, RefusedWrite};
pub use keys::sync::Barrier;
pub use member::tags::Tags;
pub use member::{Changes, Member, Status};
pub use membership::direct::send::Delivery;
pub use membership::readiness::{Readiness, SearchCause};
pub use node::keys::{Keys, Value};
pub use node::owners::Owners;
pub use node::{Local, Node, NodeBuilder};
pub use outgoing::Timeout;
pub use seal::key::SealKey;
pub use seal::ring::KeyRing;
#[doc(no_inline)]
pub use security::Suite;
#[cfg(feature = "signed")]
pub use signed::Identity;
#[doc(inline)]
pub use stats::Stats;
#[doc(no_inline)]
pub use swarm::Swarm;
pub use time::Instant;
pub use topics::query::Targets;
pub use transport::Transmit;
pub use transport::requests::{Request, RequestId, RequestInfo};

/// Types for encryption and signed mode: encryption keys, modes, certificates and admission policies.
pub mod security {
    pub use crate::id::{ParseSealKeyIdError, SealKeyId};
    pub use crate::seal::handle::SealKeyStatus;
    pub use crate::seal::key::{ParseSealKeyError, Revealed, Suite};
    pub use crate::seal::ring::{ParseKeyRingError, ParseSealModeError, SealError, SealMode};
    #[cfg(feature = "signed")]
    pub use crate::signed::{Admission, Certificate, PublicKey};
}

// Within the crate, these names need no module.
use {config::*, events::*, security::*, stats::*};

/// The maximum size of a member's metadata or encoded [`Tags`], in bytes.
pub const MAX_META: usize = 512;

/// The maximum length of a key in the key-value store, in bytes.
pub const MAX_KEY: usize = 255;

/// The maximum size of an encoded [`Address`], in bytes.
pub const MAX_ADDRESS: usize = 64;
