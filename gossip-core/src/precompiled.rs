//! The machines for `SocketAddr`, compiled once, in this crate.
//!
//! Each crate that names `Node<A>` compiles and optimises all of it again, unless a dependency has done so. Even then
//! an optimised build shares only functions that are `#[inline(never)]`, which is why the inputs and outputs of both
//! machines are.

use core::hint::black_box;

use crate::{Node, Swarm};

/// Names the functions through which everything else is reached. Nothing calls it, so the linker drops it.
#[inline(never)]
pub fn instances() {
    black_box([
        <Node>::new as *const (),
        <Node>::handle_datagram as _,
        <Node>::handle_reply as _,
        <Node>::handle_request as _,
        <Node>::handle_request_failed as _,
        <Node>::handle_timeout as _,
        <Node>::poll_request as _,
        <Node>::poll_transmit as _,
        <Swarm>::new as _,
        <Swarm>::handle_datagram as _,
        <Swarm>::handle_timeout as _,
        <Swarm>::poll_transmit as _,
        <Swarm>::publish as _,
    ]);
}
