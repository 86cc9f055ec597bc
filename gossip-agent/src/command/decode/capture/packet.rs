//! Extracts the UDP datagram from a captured packet.

use std::net::{IpAddr, SocketAddr};

use etherparse::{EtherType, NetSlice, SlicedPacket, TransportSlice};
use pcap_file::DataLink;
use serde::Serialize;

use super::Packet;

/// Length of the loopback header on BSD and macOS.
const LOOPBACK_HEADER_LEN: usize = 4;

/// Header lengths of Linux cooked captures (`tcpdump -i any`).
/// The EtherType is in the last two bytes of version 1, and in the first two of version 2.
const SLL_HEADER_LEN: usize = 16;
const SLL2_HEADER_LEN: usize = 20;

/// A UDP datagram.
#[derive(Debug, PartialEq, Serialize)]
pub(super) struct Datagram<'a> {
    pub(super) from: SocketAddr,
    pub(super) to: SocketAddr,
    #[serde(skip)]
    pub(super) payload: &'a [u8],
}

/// Reason why a packet is not explained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Skipped {
    /// A datagram of another cluster or program.
    Foreign,
    Tcp,
    Fragment,
    /// The capture holds only the start of the packet.
    CutShort,
    Other,
}

impl Skipped {
    /// Returns the reason in words that follow a number of packets.
    pub(super) fn description(self) -> &'static str {
        match self {
            Self::Foreign => "UDP, from other clusters or applications",
            Self::Tcp => "TCP, which may include the cluster's streams",
            Self::Fragment => "fragmented",
            Self::CutShort => "truncated: capture whole packets with `tcpdump -s 0`",
            Self::Other => "neither UDP nor TCP",
        }
    }
}

/// Returns the datagram in a packet.
pub(super) fn datagram<'a>(packet: &Packet<'a>) -> Result<Datagram<'a>, Skipped> {
    let bytes = packet.bytes;
    let is_truncated = bytes.len() < packet.length as usize;
    let unparsed = if is_truncated { Skipped::CutShort } else { Skipped::Other };
    let sliced = match packet.link {
        DataLink::ETHERNET => SlicedPacket::from_ethernet(bytes),
        DataLink::LINUX_SLL => {
            let (head, rest) = bytes.split_at_checked(SLL_HEADER_LEN).ok_or(unparsed)?;
            SlicedPacket::from_ether_type(EtherType(u16::from_be_bytes([head[14], head[15]])), rest)
        }
        DataLink::LINUX_SLL2 => {
            let (head, rest) = bytes.split_at_checked(SLL2_HEADER_LEN).ok_or(unparsed)?;
            SlicedPacket::from_ether_type(EtherType(u16::from_be_bytes([head[0], head[1]])), rest)
        }
        DataLink::NULL | DataLink::LOOP => {
            SlicedPacket::from_ip(bytes.get(LOOPBACK_HEADER_LEN..).ok_or(unparsed)?)
        }
        DataLink::RAW | DataLink::IPV4 | DataLink::IPV6 => SlicedPacket::from_ip(bytes),
        _ => return Err(Skipped::Other),
    };
    let sliced = sliced.map_err(|_| unparsed)?;
    let [source, destination]: [IpAddr; 2] = match &sliced.net {
        Some(NetSlice::Ipv4(ip)) => {
            [ip.header().source_addr().into(), ip.header().destination_addr().into()]
        }
        Some(NetSlice::Ipv6(ip)) => {
            [ip.header().source_addr().into(), ip.header().destination_addr().into()]
        }
        _ => return Err(Skipped::Other),
    };
    match sliced.transport {
        Some(TransportSlice::Udp(udp)) => Ok(Datagram {
            from: (source, udp.source_port()).into(),
            to: (destination, udp.destination_port()).into(),
            payload: udp.payload(),
        }),
        Some(TransportSlice::Tcp(_)) => Err(Skipped::Tcp),
        None if sliced.is_ip_payload_fragmented() => Err(Skipped::Fragment),
        _ => Err(Skipped::Other),
    }
}
