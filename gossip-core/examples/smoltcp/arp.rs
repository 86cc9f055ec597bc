//! IPv4 over Ethernet with ARP (RFC 826), in which an undeliverable packet never holds up others.
//!
//! A gossip node keeps sending to dead hosts, and smoltcp's ARP (0.12 to 0.14) cannot cope with that:
//!
//! | smoltcp | This module |
//! | --- | --- |
//! | An unresolved datagram blocks its socket indefinitely. | It is held for a second, and is then dropped. |
//! | One request per second for the whole interface, which dead hosts use up. | One per second for each neighbour. |
//! | A gateway's entry expires every minute, even while in use. | It stays in use during its refresh. |
//! | The cache holds 8 neighbours by default. | It holds 64. |
//!
//! The module is sans-IO, needs no timer, and is `no_std`, so the Embassy example uses it too.

use alloc::collections::VecDeque;
use alloc::vec;
use alloc::vec::Vec;
use core::net::Ipv4Addr;

use smoltcp::time::{Duration, Instant};
use smoltcp::wire::{
    ArpOperation, ArpPacket, ArpRepr, ETHERNET_HEADER_LEN, EthernetAddress, EthernetFrame,
    EthernetProtocol, EthernetRepr, Ipv4Cidr, Ipv4Packet,
};

/// The size of the cache. Each entry holds at most one packet. Beyond it, a send first waits for an ARP reply.
const MAX_NEIGHBORS: usize = 64;

/// The minimum time between two requests for one address (RFC 1122, 2.3.2.1), and how long a packet waits for a reply.
const RETRY: Duration = Duration::from_secs(1);

/// The age at which an entry is refreshed, in case its address has moved to another machine.
const REFRESH: Duration = Duration::from_secs(60);

/// The link layer of one interface.
pub(crate) struct Arp {
    mac: EthernetAddress,
    address: Ipv4Cidr,
    gateway: Option<Ipv4Addr>,
    /// The least recently used neighbour is at the front.
    neighbors: VecDeque<Neighbor>,
    /// Frames for the device. Nothing bounds this queue, so drain it before you accept more input.
    pub(crate) outgoing: VecDeque<Vec<u8>>,
}

struct Neighbor {
    ip: Ipv4Addr,
    state: State,
    next_request: Instant,
}

enum State {
    /// Only the latest packet waits (RFC 1122, 2.3.2.2).
    Unresolved(Option<Vec<u8>>),
    Resolved(EthernetAddress),
}

impl Arp {
    pub(crate) fn new(mac: EthernetAddress, address: Ipv4Cidr, gateway: Option<Ipv4Addr>) -> Self {
        Self { mac, address, gateway, neighbors: VecDeque::new(), outgoing: VecDeque::new() }
    }

    /// Takes an IP packet from the stack, and sends, holds or drops it.
    pub(crate) fn send(&mut self, now: Instant, packet: Vec<u8>) {
        let Some(ip) = self.next_hop(&packet) else { return };
        let unknown = Neighbor { ip, state: State::Unresolved(None), next_request: now };
        let mut neighbor = self.remove(now, ip).unwrap_or(unknown);
        if neighbor.next_request <= now {
            neighbor.next_request = now + RETRY;
            self.emit_arp(ArpOperation::Request, EthernetAddress::BROADCAST, ip);
        }
        match &mut neighbor.state {
            State::Resolved(mac) => self.emit(*mac, EthernetProtocol::Ipv4, &packet),
            State::Unresolved(waiting) => *waiting = Some(packet),
        }
        self.insert(neighbor);
    }

    /// Takes a frame from the device, and returns its IP packet if it has one for the stack.
    pub(crate) fn receive(&mut self, now: Instant, frame: &[u8]) -> Option<Vec<u8>> {
        let frame = EthernetFrame::new_checked(frame).ok()?;
        if frame.dst_addr() != self.mac && !frame.dst_addr().is_broadcast() {
            return None;
        }
        match frame.ethertype() {
            EthernetProtocol::Ipv4 => Some(frame.payload().to_vec()),
            EthernetProtocol::Arp => {
                let packet = ArpPacket::new_checked(frame.payload()).ok()?;
                self.handle_arp(now, ArpRepr::parse(&packet).ok()?);
                None
            }
            _ => None,
        }
    }

    /// Returns the neighbour that takes a packet. Gossip is unicast, so broadcasts and multicasts have none.
    fn next_hop(&self, packet: &[u8]) -> Option<Ipv4Addr> {
        let to = Ipv4Packet::new_checked(packet).ok()?.dst_addr();
        if to.is_multicast() || to.is_broadcast() || Some(to) == self.address.broadcast() {
            return None;
        }
        if self.address.contains_addr(&to) { Some(to) } else { self.gateway }
    }

    fn handle_arp(&mut self, now: Instant, arp: ArpRepr) {
        let ArpRepr::EthernetIpv4 {
            operation,
            source_hardware_addr: mac,
            source_protocol_addr: ip,
            target_protocol_addr: target,
            ..
        } = arp
        else {
            return;
        };
        if !mac.is_unicast() {
            return;
        }
        let is_for_us = target == self.address.address();
        if is_for_us && operation == ArpOperation::Request {
            self.emit_arp(ArpOperation::Reply, mac, ip);
        }
        // Any ARP packet updates an existing entry, which is how a standby gateway announces its takeover.
        match self.remove(now, ip) {
            Some(Neighbor { state: State::Unresolved(Some(packet)), .. }) => {
                self.emit(mac, EthernetProtocol::Ipv4, &packet);
            }
            None if !is_for_us => return,
            _ => {}
        }
        self.insert(Neighbor { ip, state: State::Resolved(mac), next_request: now + REFRESH });
    }

    /// Takes an entry out of the cache, after dropping all unanswered requests and their packets.
    fn remove(&mut self, now: Instant, ip: Ipv4Addr) -> Option<Neighbor> {
        self.neighbors.retain(|neighbor| {
            matches!(neighbor.state, State::Resolved(_)) || now < neighbor.next_request
        });
        let index = self.neighbors.iter().position(|neighbor| neighbor.ip == ip)?;
        self.neighbors.remove(index)
    }

    fn insert(&mut self, neighbor: Neighbor) {
        if self.neighbors.len() == MAX_NEIGHBORS {
            self.neighbors.pop_front();
        }
        self.neighbors.push_back(neighbor);
    }

    fn emit_arp(&mut self, operation: ArpOperation, mac: EthernetAddress, ip: Ipv4Addr) {
        let arp = ArpRepr::EthernetIpv4 {
            operation,
            source_hardware_addr: self.mac,
            source_protocol_addr: self.address.address(),
            target_hardware_addr: mac,
            target_protocol_addr: ip,
        };
        let mut packet = vec![0; arp.buffer_len()];
        arp.emit(&mut ArpPacket::new_unchecked(&mut packet));
        self.emit(mac, EthernetProtocol::Arp, &packet);
    }

    fn emit(&mut self, to: EthernetAddress, ethertype: EthernetProtocol, payload: &[u8]) {
        let header = EthernetRepr { src_addr: self.mac, dst_addr: to, ethertype };
        let mut frame = EthernetFrame::new_unchecked(vec![0; ETHERNET_HEADER_LEN + payload.len()]);
        header.emit(&mut frame);
        frame.payload_mut().copy_from_slice(payload);
        self.outgoing.push_back(frame.into_inner());
    }
}
