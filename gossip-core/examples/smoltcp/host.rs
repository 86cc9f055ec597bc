//! The driver: a node and its network stack, on any Ethernet device and any clock.

use std::net::{Ipv4Addr, SocketAddr};

use gossip_core::{Config, ConfigError, Epoch, Event, Instant, KeyRing, Local, Node, NodeId};
use smoltcp::iface::{
    self, Interface, PollIngressSingleResult, PollResult, SocketHandle, SocketSet,
};
use smoltcp::phy::Device;
use smoltcp::socket::udp::{PacketBuffer, PacketMetadata, Socket};
use smoltcp::wire::{EthernetAddress, HardwareAddress, Ipv4Cidr};

use crate::arp::Arp;
use crate::echo;
use crate::ethernet::Ethernet;

pub(crate) const PORT: u16 = 7946;

/// The largest UDP payload on Ethernet. A peer may have a larger `datagram_budget` than this node.
const MAX_DATAGRAM: usize = 1_472;

/// The datagrams that can wait for a busy device.
const SEND_QUEUE: usize = 16;

/// The packets that one turn receives, so that a flood of datagrams cannot starve the timers.
const RECEIVE_BATCH: usize = 64;

/// What a host needs to know when it boots.
pub(crate) struct Boot {
    pub(crate) mac: EthernetAddress,
    pub(crate) address: Ipv4Cidr,
    pub(crate) gateway: Option<Ipv4Addr>,
    pub(crate) cluster: String,
    pub(crate) keyring: KeyRing,
    pub(crate) seeds: Vec<SocketAddr>,
    /// Higher than at any earlier boot.
    pub(crate) epoch: Epoch,
    /// From a cryptographic RNG, or nonces become predictable.
    pub(crate) entropy: [u8; 32],
    pub(crate) unix_millis: u64,
}

pub(crate) struct Host<D> {
    pub(crate) node: Node,
    ethernet: Ethernet<D>,
    interface: Interface,
    sockets: SocketSet<'static>,
    udp: SocketHandle,
}

impl<D: Device> Host<D> {
    pub(crate) fn new(now: Instant, device: D, boot: Boot) -> Result<Self, ConfigError> {
        let arp = Arp::new(boot.mac, boot.address, boot.gateway);
        let mut ethernet = Ethernet { device, arp };
        let config = iface::Config::new(HardwareAddress::Ip);
        let mut interface = Interface::new(config, &mut ethernet, stack_time(now));
        interface.update_ip_addrs(|addresses| addresses.extend([boot.address.into()]));

        // `receive` empties the socket after every packet.
        let mut socket = Socket::new(buffer(1), buffer(SEND_QUEUE));
        socket.bind(PORT).expect("the socket is new");
        let mut sockets = SocketSet::new(Vec::new());
        let udp = sockets.add(socket);

        let address = SocketAddr::from((boot.address.address(), PORT));
        let id = NodeId::from_name(&address.ip().to_string());
        let local =
            Local::new(id, boot.epoch, address).cluster(boot.cluster).key_ring(boot.keyring);
        let config = Config::lan().with(|config| config.requests.enabled = false); // no streams
        let mut node = Node::new(now, local, config, boot.entropy)?;
        node.set_wall_clock(now, boot.unix_millis);
        node.set_seeds(now, boot.seeds);
        echo::start(&mut node);
        Ok(Self { node, ethernet, interface, sockets, udp })
    }

    /// Runs one iteration of the driver loop, and returns its events. Call it again when the device has a frame or is
    /// no longer busy, or at the [deadline](Self::deadline).
    pub(crate) fn turn(&mut self, now: Instant) -> Vec<Event<SocketAddr>> {
        // Receive before handling the timeout, or a queued ack counts as late.
        self.receive(now);
        if self.deadline() <= now {
            self.node.handle_timeout(now);
        }
        let mut events = Vec::new();
        while let Some(event) = self.node.poll_event() {
            if let Err(error) = echo::handle(&mut self.node, now, &event) {
                eprintln!("cannot echo: {error}");
            }
            events.push(event);
        }
        self.send(now);
        events
    }

    /// Returns the node's deadline. Neither UDP nor [`Arp`] has a timer.
    pub(crate) fn deadline(&self) -> Instant {
        self.node.poll_timeout().expect("a running node has a deadline")
    }

    fn receive(&mut self, now: Instant) {
        let Self { node, ethernet, interface, sockets, udp } = self;
        let mut buf = [0; MAX_DATAGRAM];
        for _ in 0..RECEIVE_BATCH {
            let polled = interface.poll_ingress_single(stack_time(now), ethernet, sockets);
            if polled == PollIngressSingleResult::None {
                break;
            }
            if let Ok((len, from)) = sockets.get_mut::<Socket<'_>>(*udp).recv_slice(&mut buf) {
                let from = SocketAddr::new(from.endpoint.addr.into(), from.endpoint.port);
                let _ = node.handle_datagram(now, &from, &mut buf[..len]); // counted in its stats
            }
        }
    }

    fn send(&mut self, now: Instant) {
        let Self { node, ethernet, interface, sockets, udp } = self;
        let mut buf = [0; MAX_DATAGRAM];
        loop {
            // Each poll sends one datagram per socket.
            while interface.poll_egress(stack_time(now), ethernet, sockets) != PollResult::None {}
            let Some(transmit) = node.poll_transmit(now, &mut buf) else { break };
            // An IPv6 peer is unreachable and a full queue is congestion. Both are packet loss.
            if let SocketAddr::V4(to) = transmit.to {
                let _ = sockets.get_mut::<Socket<'_>>(*udp).send_slice(transmit.bytes, to);
            }
        }
    }
}

fn buffer(datagrams: usize) -> PacketBuffer<'static> {
    PacketBuffer::new(vec![PacketMetadata::EMPTY; datagrams], vec![0; datagrams * MAX_DATAGRAM])
}

pub(crate) fn stack_time(now: Instant) -> smoltcp::time::Instant {
    smoltcp::time::Instant::from_micros(now.as_micros() as i64)
}
