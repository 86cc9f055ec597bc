//! The packets in transit, which cross the links hop by hop in the order of their times.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use super::links::{Hop, Links, Route, micros};

/// The bytes of the IPv4 and UDP headers.
const UDP_HEADERS: usize = 28;

/// The bytes of the IPv4 and TCP headers.
const TCP_HEADERS: usize = 40;

/// A datagram and its source.
pub(super) type Datagram = (SocketAddr, Vec<u8>);

#[derive(Debug)]
pub(super) enum Payload {
    Datagram(Vec<u8>),
    Segment(Segment),
}

/// A TCP segment. Its connection keeps the bytes, and learns of its loss when `arrived` is dropped.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) content: Content,
    /// The time after which a first loss is repaired, if the acks of later segments reveal it.
    pub(super) fast_retransmit: Option<Duration>,
    pub(super) arrived: oneshot::Sender<Ack>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    /// It counts as arrived once its SYN-ACK has.
    Syn,
    SynAck,
    Bytes(usize),
}

impl Content {
    fn len(self) -> usize {
        match self {
            Self::Syn | Self::SynAck => 0,
            Self::Bytes(len) => len,
        }
    }
}

#[derive(Debug)]
pub(super) struct Ack {
    pub(super) len: usize,
    pub(super) was_retransmitted: bool,
    /// The time since the first transmission.
    pub(super) delay: Duration,
}

#[derive(Debug)]
struct Packet {
    route: Route,
    payload: Payload,
    sent_at: u64,
    last_hop: Option<Hop>,
    is_retransmission: bool,
}

impl Packet {
    fn new(sent_at: u64, route: Route, payload: Payload) -> Self {
        Self { route, payload, sent_at, last_hop: None, is_retransmission: false }
    }
}

/// Times are in microseconds.
#[derive(Debug, Default)]
pub(super) struct Packets {
    /// The receive buffer of each UDP socket.
    pub(super) sockets: BTreeMap<SocketAddr, mpsc::Sender<Datagram>>,
    /// By the time at which each reaches its next hop, and a counter that keeps equal times in order.
    in_transit: BTreeMap<(u64, u64), Packet>,
    counter: u64,
}

impl Packets {
    pub(super) fn send(&mut self, now: u64, links: &mut Links, route: Route, payload: Payload) {
        // A queue must see its packets in the order of their times.
        self.advance(now, links);
        self.forward(now, links, Packet::new(now, route, payload));
    }

    /// Returns when to call [`advance`](Self::advance).
    pub(super) fn deadline(&self) -> Option<u64> {
        self.in_transit.first_key_value().map(|((at, _), _)| *at)
    }

    /// Moves all packets up to a time.
    pub(super) fn advance(&mut self, now: u64, links: &mut Links) {
        while let Some(entry) = self.in_transit.first_entry().filter(|it| it.key().0 <= now) {
            let ((at, _), packet) = entry.remove_entry();
            self.forward(at, links, packet);
        }
    }

    /// Passes a packet to its next hop, or to its receiver.
    fn forward(&mut self, now: u64, links: &mut Links, mut packet: Packet) {
        let route = packet.route;
        let Some(hop) = links.next_hop(route, packet.last_hop) else {
            return self.deliver(now, links, packet);
        };
        let size = match &packet.payload {
            Payload::Datagram(_) if hop == Hop::Backbone && links.is_cut(route) => return,
            Payload::Datagram(bytes) => bytes.len() + UDP_HEADERS,
            // Its connection waits at a cut.
            Payload::Segment(segment) => segment.content.len() + TCP_HEADERS,
        };
        if let Some(crossed) = links.cross(now, route, hop, size) {
            packet.last_hop = Some(hop);
            self.schedule(crossed, packet);
        } else if let Payload::Segment(segment) = &mut packet.payload
            && let Some(delay) = segment.fast_retransmit.take()
        {
            packet.last_hop = None;
            packet.is_retransmission = true;
            self.schedule(now + micros(delay), packet);
        }
    }

    fn schedule(&mut self, at: u64, packet: Packet) {
        self.counter += 1;
        self.in_transit.insert((at, self.counter), packet);
    }

    fn deliver(&mut self, now: u64, links: &mut Links, packet: Packet) {
        let Packet { route, payload, sent_at, is_retransmission, .. } = packet;
        match payload {
            Payload::Datagram(bytes) => {
                if let Some(socket) = self.sockets.get(&route.to) {
                    // A full or closed socket drops it.
                    let _ = socket.try_send((route.from, bytes));
                }
            }
            // Answering here keeps the SYN-ACK from waiting for a timer tick.
            Payload::Segment(syn @ Segment { content: Content::Syn, .. }) => {
                let payload = Payload::Segment(Segment { content: Content::SynAck, ..syn });
                self.forward(now, links, Packet::new(now, route.reverse(), payload));
            }
            Payload::Segment(Segment { content, arrived, .. }) => {
                let len = content.len();
                let delay = Duration::from_micros(now - sent_at);
                // The connection may have ended.
                let _ = arrived.send(Ack { len, was_retransmitted: is_retransmission, delay });
            }
        }
    }
}
