//! The socket options of a datagram stream.

use socket2::Socket;

/// Keeps datagrams in the node's queue, where they can expire, and ends a connection whose bytes are not acknowledged.
/// The limit on unsent bytes leaves the congestion window alone. A sandbox may lack either option.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(crate) fn limit_delay(socket: &Socket) {
    let _ = socket.set_tcp_notsent_lowat(16 << 10);
    let _ = socket.set_tcp_user_timeout(Some(super::STALL_TIMEOUT));
}

/// Keeps datagrams in the node's queue, where they can expire. The send buffer also bounds the bytes in flight.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
pub(crate) fn limit_delay(socket: &Socket) {
    let _ = socket.set_send_buffer_size(128 << 10);
}
