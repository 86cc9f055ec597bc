//! Ports that are used only once.
//!
//! Nodes keep contacting a member that has stopped. With port 0, the system could give its port to another scenario.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::Mutex;

/// Below the default ephemeral ports of Linux, macOS and Windows.
const PORTS: Range<u16> = 10_000..32_768;

/// Returns `host:port` with an [`own_port`].
pub(crate) fn with_own_port(host: &str) -> String {
    format!("{host}:{}", own_port())
}

/// Returns a free port that this process has not used. It is random, so that parallel processes rarely collide.
pub(crate) fn own_port() -> u16 {
    static USED: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
    let start = PORTS.start + RandomState::new().hash_one(0) as u16 % (PORTS.end - PORTS.start);
    let mut ports = (start..PORTS.end).chain(PORTS.start..start);
    ports.find(|&port| USED.lock().unwrap().insert(port) && is_free(port)).expect("a port is free")
}

fn is_free(port: u16) -> bool {
    let address = (Ipv4Addr::UNSPECIFIED, port);
    UdpSocket::bind(address).is_ok() && TcpListener::bind(address).is_ok()
}
