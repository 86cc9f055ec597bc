//! Connections from hosts that are not members.

use std::io::{ErrorKind, Read};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpStream};
use std::time::Duration;

use rustix::net::{AddressFamily, SocketType, bind, connect, socket};

use crate::wait::TIMEOUT;

/// An address of this host that no node uses. Only on Linux has a host more than one.
pub(crate) const NON_MEMBER: Ipv4Addr =
    if cfg!(target_os = "linux") { Ipv4Addr::new(127, 0, 0, 2) } else { Ipv4Addr::LOCALHOST };

/// Connects from this address.
#[track_caller]
pub(crate) fn connect_from(source: Ipv4Addr, to: SocketAddr) -> TcpStream {
    let socket = socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
    bind(&socket, &SocketAddrV4::new(source, 0)).unwrap();
    connect(&socket, &to).unwrap();
    TcpStream::from(socket)
}

/// Reads until the node closes the connection. Returns the bytes read.
#[track_caller]
pub(crate) fn read_until_closed(stream: &mut TcpStream) -> Vec<u8> {
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut received = Vec::new();
    if let Err(error) = stream.read_to_end(&mut received) {
        // A reset counts as a close.
        assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{error}");
    }
    received
}

/// Waits for at most `limit` until the node closes a connection on which it sends nothing. Returns
/// whether it did.
#[track_caller]
pub(crate) fn closes_within(stream: &mut TcpStream, limit: Duration) -> bool {
    stream.set_read_timeout(Some(limit)).unwrap();
    match stream.read(&mut [0]) {
        Ok(received) => {
            assert_eq!(received, 0);
            true
        }
        Err(error) => match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => false,
            ErrorKind::ConnectionReset => true,
            _ => panic!("{error}"),
        },
    }
}
