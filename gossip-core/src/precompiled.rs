//! Instantiates [`Node`] and [`Swarm`] for `SocketAddr` once, in this crate.
//!
//! Every crate that uses `Node<A>` compiles and optimises all of it again, unless a dependency has already done so.
//! Even then, an optimised build shares only `#[inline(never)]` functions, which is why the inputs and outputs of both
//! state machines have that attribute.

use core::hint::black_box;

use crate::{Node, Swarm};

/// References the entry points from which all other code is reachable. It is never called, so the linker removes it.
#[inline(never)]
pub fn instances() {
    black_box([
        <Node>::new as *const (),
        <Node>::handle_connection as _,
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
