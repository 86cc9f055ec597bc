//! The source addresses of a host with several addresses and networks. This process plays the seeds.

use std::net::{TcpListener, UdpSocket};

use gossip_driver::{Event, MessageEvent, Update};
use rustix::net::sockopt::{Timeout, set_socket_timeout};

use crate::hosts::Host;
use crate::node::{GREET, GREETING, JOIN, start_over};
use crate::shell;
use crate::world::TIMEOUT;

const SEEDS: &str = "ip address add 10.1.0.9/24 dev first
    ip address add 10.3.0.9/24 dev first
    ip address add 10.2.0.9/24 dev second
    ip route add 10.9.0.0/24 via 10.1.0.1";

const HOST: &str = "ip link set lo up
    ip link set eth0 up
    ip link set eth1 up
    ip address add 10.1.0.1/24 dev eth0
    ip address add 10.1.0.2/24 dev eth0 label eth0:1
    ip address add 10.3.0.1/24 dev eth0
    ip address add 10.9.0.1/32 dev eth0
    ip address add 10.9.0.2/32 dev lo
    ip address add 10.2.0.1/24 dev eth1";

pub(crate) fn source_is_advertised_within_its_network() {
    let (mut host, _output) = Host::spawn(0);
    for (own, peer) in [("first", "eth0"), ("second", "eth1")] {
        let id = host.namespace.pid();
        shell::run(&format!("ip link add name {own} up type veth peer name {peer} netns {id}"));
    }
    SEEDS.lines().for_each(shell::run);
    host.run(HOST);
    for (case, advertised, seed, source) in [
        ("alias", "10.1.0.2", "10.1.0.9", "10.1.0.2"),
        ("floating address", "10.9.0.1", "10.1.0.9", "10.9.0.1"),
        ("service address", "10.9.0.2", "10.1.0.9", "10.9.0.2"),
        ("other interface", "10.1.0.2", "10.2.0.9", "10.2.0.1"),
        ("floating address, other interface", "10.9.0.1", "10.2.0.9", "10.2.0.1"),
        ("other subnet", "10.1.0.2", "10.3.0.9", "10.3.0.1"),
        ("NAT", "192.0.2.1", "10.1.0.9", "10.1.0.1"),
        ("loopback", "127.0.0.1", "10.1.0.9", "10.1.0.1"),
    ] {
        let udp = UdpSocket::bind((seed, 0)).unwrap();
        let seed = udp.local_addr().unwrap();
        let tcp = TcpListener::bind(seed).unwrap();
        host.send_command(&format!("{JOIN} {advertised} {seed}"));

        udp.set_read_timeout(Some(TIMEOUT)).unwrap();
        let (_, from) = udp.recv_from(&mut [0; 1_500]).expect(case);
        assert_eq!(from.ip().to_string(), source, "UDP: {case}");

        // The node probes its silent seed.
        set_socket_timeout(&tcp, Timeout::Recv, Some(TIMEOUT)).unwrap();
        let (_, from) = tcp.accept().expect(case);
        assert_eq!(from.ip().to_string(), source, "TCP: {case}");
    }
}

const ROUTER: &str = "ip address add 10.4.0.9/24 dev cloud
    ip route add 203.0.113.7 via 10.4.0.1";

/// A one-to-one NAT that forwards only packets from the private address.
const NAT: &str = "table ip cloud {
    chain inward {
        type filter hook prerouting priority -300
        iifname cloud ip saddr != 10.4.0.1 drop
        iifname cloud ip saddr set 203.0.113.7
    }
    chain outward {
        type filter hook postrouting priority 300
        oifname cloud ip daddr set 10.4.0.1
    }
}";

const HOST_BEHIND_NAT: &str = "ip link set lo up
    ip link set eth0 up
    ip address add 10.4.0.1/24 dev eth0
    ip address add 203.0.113.7/32 dev lo";

/// Returns whether the NAT can be set up. Some kernels let only the host's root user rewrite packets.
pub(crate) fn is_nat_permitted() -> bool {
    shell::can_load(NAT)
}

pub(crate) fn unanswered_source_is_replaced_behind_nat() {
    let (mut host, _output) = Host::spawn(0);
    let id = host.namespace.pid();
    shell::run(&format!("ip link add name cloud up type veth peer name eth0 netns {id}"));
    ROUTER.lines().for_each(shell::run);
    shell::load(NAT);
    host.run(HOST_BEHIND_NAT);
    for transport in ["udp", "tcp"] {
        let seed = start_over(transport, gossip_tokio::bind("10.4.0.9:0"));
        let mut events = seed.events();
        host.send_command(&format!("{GREET} {transport} 203.0.113.7 {}", seed.local_addr()));
        loop {
            let update = events.wait_timeout(TIMEOUT).expect(transport);
            if let Update::Event(Event::Message(MessageEvent::Received { payload, .. })) = update {
                assert_eq!(payload, GREETING);
                break;
            }
        }
    }
}
