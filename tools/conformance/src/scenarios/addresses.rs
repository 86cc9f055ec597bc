use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

use gossip_core::{CommandError, Delivery};
use gossip_driver::error::{AddressError, SeedError, SetAddressError};
use gossip_driver::{Error, Gossip};
use rustix::net::sockopt::{Timeout, set_socket_timeout};

use crate::adapter::{own_address, probeless_config};
use crate::peer::{Network, silent};
use crate::ports::with_own_port;
use crate::sources::{first_datagram, receive, replies_from_called_address, wildcards};
use crate::wait::{TIMEOUT, done, joins, message, until};
use crate::{Adapter, Builder};

pub(super) fn dual_stack_socket_reaches_ipv4(adapter: Adapter) {
    if !has_ipv6() {
        return;
    }
    let dual = adapter.bind(with_own_port("[::]")).insecure().advertise("127.0.0.1:0").start().unwrap();
    let other = adapter.node(1).start().unwrap();
    joins(&dual, &other);
    until(&other, |node| node.live_peer_count() == 1);
    assert!(done(dual.settled()));
    for (from, to) in [(&dual, &other), (&other, &dual)] {
        let mut events = to.events();
        from.send(to.id(), b"by TCP", Delivery::Request).unwrap();
        assert_eq!(message(&mut events), (from.id(), b"by TCP".to_vec()));
    }
}

/// Returns whether this machine has IPv6.
fn has_ipv6() -> bool {
    let here = UdpSocket::bind("[::1]:0").is_ok();
    if !here {
        eprintln!("skipped: this host has no IPv6");
    }
    here
}

pub(super) fn ipv6_cluster_works(adapter: Adapter) {
    if !has_ipv6() {
        return;
    }
    let one = adapter.bind(with_own_port("[::1]")).start().unwrap();
    let other = adapter.bind(with_own_port("[::1]")).start().unwrap();
    joins(&one, &other);
    assert!(done(one.settled()));
    let mut events = other.events();
    one.send(other.id(), b"by TCP", gossip_core::Delivery::Request).unwrap();
    assert_eq!(message(&mut events), (one.id(), b"by TCP".to_vec()));
}

/// This is also the one scenario in which the system chooses the ports.
pub(super) fn node_on_all_addresses_is_reached(adapter: Adapter) {
    let seed = adapter.bind("0.0.0.0:0").insecure().advertise("localhost").start().unwrap();
    assert_eq!(seed.local().address().port(), seed.local_addr().port());
    let local = format!("127.0.0.1:{}", seed.local_addr().port());
    let node = adapter.bind("0.0.0.0:0").insecure().seeds([local]).start().unwrap();
    assert!(!node.local().address().ip().is_unspecified());
    assert!(done(node.settled()));
    assert_eq!(node.live_peer_count(), 1);

    let given = adapter.bind("0.0.0.0:0").insecure().advertise("127.0.0.1:0").start().unwrap();
    let address = *given.local().address();
    assert_eq!(address, format!("127.0.0.1:{}", given.local_addr().port()).parse().unwrap());
    joins(&given, &node);
    assert_eq!(*given.local().address(), address, "it stays as the application gave it");

    let lost = adapter.bind("0.0.0.0:0").start();
    assert!(matches!(lost, Err(Error::Address(AddressError::Unspecified(_)))), "nobody finds it");
}

pub(super) fn node_replies_from_called_address(adapter: Adapter) {
    let ping = first_datagram(|seed| adapter.node(1).seeds([seed]).start().unwrap());
    for wildcard in wildcards() {
        let seed = adapter.bind(with_own_port(wildcard)).insecure().advertise("127.0.0.1:0").start().unwrap();
        replies_from_called_address(seed.local_addr().port(), &ping);
    }
}

/// A node drops payloads from another source than the advertised address, so a call elsewhere must not change it.
pub(super) fn nodes_join_at_unadvertised_addresses(adapter: Adapter) {
    for wildcard in wildcards() {
        let [one, other] = [(); 2].map(|()| {
            adapter.bind(with_own_port(wildcard)).insecure().advertise("127.0.0.1:0").start().unwrap()
        });
        let pairs = [(&one, &other), (&other, &one)];
        for (from, to) in pairs {
            let outcomes = done(from.join([format!("127.0.0.2:{}", to.local_addr().port())]));
            assert!(outcomes[0].result.is_ok(), "{outcomes:?}");
        }
        for (from, to) in pairs {
            until(from, |node| node.live_peer_count() == 1);
            until(to, |node| node.live_peer_count() == 1);
            let mut events = to.events();
            from.send(to.id(), b"by UDP", Delivery::Datagram).unwrap();
            assert_eq!(message(&mut events), (from.id(), b"by UDP".to_vec()));
        }
    }
}

/// An address of this host that the system never chooses as a source.
const SECOND: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// Starts a node that advertises [`SECOND`] for each way to bind it.
fn on_second_address(adapter: Adapter) -> impl Iterator<Item = Gossip> {
    let specific = cfg!(target_os = "linux").then_some("127.0.0.2");
    wildcards().chain(specific).map(move |host| {
        adapter
            .bind(with_own_port(host)).insecure()
            .advertise(SECOND)
            .config(probeless_config())
            .start()
            .unwrap()
    })
}

pub(super) fn second_address_is_source_of_datagrams(adapter: Adapter) {
    for node in on_second_address(adapter) {
        let (seed, address) = silent();
        let _join = node.join([address]);
        assert_eq!(receive(&seed.udp).1, *node.local().address());
    }
}

pub(super) fn second_address_is_source_of_connections(adapter: Adapter) {
    for node in on_second_address(adapter) {
        let member = adapter.bind(own_address()).config(probeless_config()).start().unwrap();
        joins(&node, &member);
        assert!(done(node.settled()));
        done(member.shutdown());
        let listener = TcpListener::bind(member.local_addr()).unwrap();
        set_socket_timeout(&listener, Timeout::Recv, Some(TIMEOUT)).unwrap();
        // The first sends may take connections that the member has closed.
        let _sends = [(); 8].map(|()| node.send_reliable(member.id(), b"by TCP", TIMEOUT));
        assert_eq!(listener.accept().unwrap().1.ip(), SECOND);
    }
}

pub(super) fn second_address_loses_no_reliable_send(adapter: Adapter) {
    for node in on_second_address(adapter) {
        let member = adapter.node(1).start().unwrap();
        joins(&node, &member);
        until(&member, |node| node.live_peer_count() == 1);
        let mut events = member.events();
        let payloads = Vec::from_iter((0..200).map(|number| vec![number; 100]));
        let send = |payload| node.send_reliable(member.id(), payload, TIMEOUT);
        let sends = Vec::from_iter(payloads.iter().map(send));
        for send in sends {
            done(send).unwrap();
        }
        let mut received = Vec::from_iter(payloads.iter().map(|_| message(&mut events).1));
        received.sort();
        assert_eq!(received, payloads);
    }
}

pub(super) fn taken_port_is_named_in_error(adapter: Adapter) {
    let first = adapter.node(1).start().unwrap();
    let error = adapter.bind(first.local_addr()).start().unwrap_err();
    assert!(matches!(error, Error::Bind { address, .. } if address == first.local_addr()));
    let socket = if adapter.network == Network::Udp { "UDP" } else { "TCP" };
    assert_eq!(error.to_string(), format!("cannot bind {} ({socket})", first.local_addr()));
}

const UNREACHABLE: [&str; 4] =
    ["255.255.255.255:7946", "224.0.0.1:7946", "[ff02::1]:7946", "[fe80::1%1]:7946"];

pub(super) fn unreachable_address_is_refused(adapter: Adapter) {
    for address in UNREACHABLE {
        let error =
            adapter.bind(with_own_port("127.0.0.1")).insecure().advertise(address).start().unwrap_err();
        assert!(matches!(error, Error::Address(_)), "{error}");
        assert!(error.to_string().contains(address), "{error}");
    }

    let node = adapter.node(1).start().unwrap();
    let before = node.local();
    for address in UNREACHABLE.into_iter().chain(["0.0.0.0:7946", "[::]:7946", "127.0.0.1:0"]) {
        let error = node.set_address(address.parse().unwrap()).unwrap_err();
        assert!(matches!(error, SetAddressError::Address(_)), "{error}");
        assert!(error.to_string().contains(address), "{error}");
    }
    assert_eq!(node.local(), before, "nothing changed");
    let unspecified: SocketAddr = "[::]:7946".parse().unwrap();
    let error = node.set_address(unspecified);
    assert_eq!(error, Err(AddressError::Unspecified(unspecified).into()));
    done(node.shutdown());
    let error = node.set_address("127.0.0.1:7946".parse().unwrap());
    assert_eq!(error, Err(CommandError::Stopped.into()));
}

/// Checks that the start fails, and names this text.
fn names(builder: Builder, name: &str) {
    let error = builder.start().unwrap_err();
    assert!(matches!(error, Error::NoPort { .. }), "{error}");
    let expected = format!(
        "invalid address `{name}`: expected a host, host:port or [IPv6 address]:port, with a port from 1 to 65535"
    );
    assert_eq!(error.to_string(), expected);
}

pub(super) fn wrong_port_is_named_in_error(adapter: Adapter) {
    names(adapter.bind("127.0.0.1:"), "127.0.0.1:");
    names(adapter.node(1).advertise("fd00::1:7946"), "fd00::1:7946");
    names(adapter.node(1).seeds(["127.0.0.1", "hello:http"]), "hello:http");
    names(adapter.node(1).seeds(["127.0.0.1:0"]), "127.0.0.1:0");

    let node = adapter.node(1).advertise("127.0.0.1").start().unwrap();
    assert_eq!(*node.local().address(), node.local_addr(), "it has the port of the socket");
    let own = node.local_addr().to_string();
    let outcomes = done(node.join(["hello:", &own]));
    assert!(matches!(outcomes[0].result, Err(SeedError::NoPort)), "{outcomes:?}");
    assert!(matches!(outcomes[1].result, Ok(id) if id == node.id()), "{outcomes:?}");
}
