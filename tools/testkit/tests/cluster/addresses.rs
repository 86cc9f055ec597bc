//! IP addresses that a node cannot advertise.

use std::net::SocketAddr;

use gossip_core::{CommandError, Config, ConfigError, Epoch, Instant, Local, Node};
use testkit::forge::{Forge, Record};
use testkit::net::{CLUSTER, id};

const NOW: Instant = Instant::from_micros(1_000);

/// Addresses that no node can have.
const NOT_ASSIGNABLE: [&str; 8] = [
    "0.0.0.0:7946",
    "[::]:7946",
    "[::ffff:0.0.0.0]:7946",
    "224.0.0.1:7946",
    "[ff02::1]:7946",
    "255.255.255.255:7946",
    "10.0.0.1:0",
    "[fd00::1]:0",
];

fn on_ip(address: &str) -> Result<Node, ConfigError> {
    let local = Local::new(id(0), Epoch::new(1).unwrap(), address.parse().unwrap());
    Node::new(Instant::ORIGIN, local.cluster(CLUSTER), Config::lan(), [0; 32])
}

#[test]
fn node_rejects_unassignable_local_address() {
    for text in NOT_ASSIGNABLE {
        assert_eq!(on_ip(text).unwrap_err(), ConfigError::NotAssignable, "{text}");
        let error = on_ip("10.0.0.1:1").unwrap().set_address(NOW, text.parse().unwrap());
        assert_eq!(error, Err(CommandError::NotAssignable), "{text}");
    }
    let error = ConfigError::NotAssignable.to_string();
    assert_eq!(error, "cannot advertise this address; use one at which peers can reach this node");
}

#[test]
fn record_without_assignable_address_is_refused() {
    let mut node = on_ip("10.0.0.1:1").unwrap();
    let from = "10.0.0.2:1".parse().unwrap();
    let forge = Forge::new(CLUSTER);
    let mut receive = |number, address: &str| {
        let mut record = Record::new(id(2), 0);
        record.point.number = number;
        let address = address.parse::<SocketAddr>().unwrap();
        let mut messages = Vec::new();
        record.put_at(postcard::to_slice(&address, &mut [0; 32]).unwrap(), &mut messages);
        let mut datagram = forge.datagram(forge.short(id(2)), &messages);
        node.handle_datagram(NOW, &from, &mut datagram).unwrap();
        (node.live_peer_count(), node.stats().members.not_assignable)
    };
    for (count, text) in (1..).zip(NOT_ASSIGNABLE) {
        assert_eq!(receive(0, text), (0, count), "{text}");
    }
    assert_eq!(receive(1, "10.0.0.2:1"), (1, 8));
    assert_eq!(receive(2, "0.0.0.0:1"), (1, 9));
    let known = node.member(&id(2)).unwrap();
    assert_eq!((known.address(), known.incarnation().number), (&from, 1));
}
