use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use gossip_driver::Warning;
use rustix::net::{AddressFamily, SocketType, connect, socket};

use super::open_files::FileLimit;
use crate::Adapter;
use crate::adapter::id;
use crate::wait::{TIMEOUT, done, joins, message, warning};

pub(super) fn run(adapter: Adapter) {
    let nodes = [1, 2].map(|number| adapter.node(number).start().unwrap());
    joins(&nodes[1], &nodes[0]);
    // The connecting node needs only a file that is open already.
    let file = socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
    let mut received = [0; 1];

    let mut warnings = nodes.each_ref().map(|node| node.events());
    let no_files = FileLimit::new(0);
    connect(&file, &nodes[0].local_addr()).unwrap();
    let mut stream = TcpStream::from(file);
    stream.write_all(b"\0\0\0\x07garbage").unwrap();
    stream.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
    let waits = stream.read(&mut received).unwrap_err().kind();
    assert!(matches!(waits, ErrorKind::WouldBlock | ErrorKind::TimedOut), "{waits}");
    // In this time datagrams come and go, and requests fail.
    let mut events = nodes.each_ref().map(|node| node.events());
    nodes[0].send(id(2), b"still here", gossip_core::Delivery::Datagram).unwrap();
    assert_eq!(message(&mut events[1]), (id(1), b"still here".to_vec()));
    let waiting = nodes[1].send_reliable(id(1), "retried", TIMEOUT);
    // One node cannot accept, and the other cannot dial.
    assert!(warnings.iter_mut().all(|events| warning(events) == Warning::TooManyOpenFiles));
    drop(no_files);
    done(waiting).unwrap();
    assert_eq!(message(&mut events[0]), (id(2), b"retried".to_vec()));

    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    assert_eq!(stream.read(&mut received).unwrap(), 0, "it is served, which is to be cut off");
    for (from, to) in [(0, 1), (1, 0)] {
        nodes[from].send(nodes[to].id(), b"by TCP", gossip_core::Delivery::Request).unwrap();
        assert_eq!(message(&mut events[to]), (nodes[from].id(), b"by TCP".to_vec()));
    }
    for node in &nodes {
        done(node.leave());
    }
}
