//! Platform support for batched datagram I/O and source address selection.

#[cfg(not(target_os = "linux"))]
mod fallback;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "linux")]
mod pktinfo;

use std::net::SocketAddr;

#[cfg(not(target_os = "linux"))]
pub(crate) use fallback::Offload;
#[cfg(target_os = "linux")]
pub(crate) use linux::Offload;

use super::sources::Source;

/// What one call has read: a datagram, or several [segments](super::batch::Segments).
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecvMeta {
    pub(crate) from: SocketAddr,
    /// The local address, if the socket has several and the system reports it.
    pub(crate) to: Option<Source>,
    pub(crate) len: usize,
    /// Bytes of each datagram but the last.
    pub(crate) size: usize,
}
