//! Captures of all forms, written by the crate that reads them.

use etherparse::PacketBuilder;
use pcap_file::pcap::{PcapHeader, PcapPacket, PcapWriter};
use pcap_file::pcapng::PcapNgWriter;
use pcap_file::pcapng::blocks::enhanced_packet::EnhancedPacketBlock;
use pcap_file::pcapng::blocks::interface_description::InterfaceDescriptionBlock;

use super::super::tests::{open, vector};
use super::*;

const TIME: Duration = Duration::from_micros(1_800_000_000_123_456);

/// Returns an IP packet with a payload.
fn packet(payload: &[u8], is_udp: bool) -> Vec<u8> {
    let ip = PacketBuilder::ipv4([10, 0, 0, 1], [10, 0, 0, 2], 64);
    let mut bytes = [0; 1_500];
    let len = if is_udp {
        ip.udp(7946, 7947).write_to_slice(&mut bytes, payload)
    } else {
        ip.tcp(7946, 7947, 1, 1).write_to_slice(&mut bytes, payload)
    };
    bytes[..len.unwrap()].to_vec()
}

/// Returns a packet as each kind of link brings it.
fn links(ip: &[u8]) -> [(DataLink, Vec<u8>); 5] {
    let behind = |head: &[u8]| [head, ip].concat();
    let mut any = [0; 20];
    any[0] = 8;
    let ethernet = [0; 12].into_iter().chain([8, 0]).collect::<Vec<_>>();
    // The type of the loopback interface, 772, comes second.
    let cooked = [0, 0, 3, 4, 0, 6, 0, 0, 0, 0, 0, 0, 0, 0, 8, 0];
    [
        (DataLink::RAW, ip.to_vec()),
        (DataLink::NULL, behind(&[2, 0, 0, 0])),
        (DataLink::ETHERNET, behind(&ethernet)),
        (DataLink::LINUX_SLL, behind(&cooked)),
        (DataLink::LINUX_SLL2, behind(&any)),
    ]
}

#[test]
fn datagram_is_found_on_every_link_type() {
    let ping = vector("ping.hex");
    for (link, bytes) in links(&packet(&ping, true)) {
        let whole = Packet { time: TIME, link, bytes: &bytes, length: bytes.len() as u32 };
        let captured = captured(&whole, &open(None)).unwrap();
        assert_eq!(captured.time, "2027-01-15T08:00:00.123456Z");
        assert_eq!(captured.datagram.from, "10.0.0.1:7946".parse().unwrap());
        assert_eq!(captured.datagram.to, "10.0.0.2:7947".parse().unwrap());
        assert_eq!(captured.explanation.messages[0].name, "ping", "{link:?}");
        let cut = Packet { bytes: &bytes[..bytes.len() - 1], ..whole };
        assert_eq!(datagram(&cut), Err(Skipped::CutShort), "{link:?}");
    }
}

#[test]
fn datagram_is_found_in_bare_packet() {
    let ping = vector("ping.hex");
    assert_eq!(payload(packet(&ping, true)), ping);
    assert_eq!(payload(ping.clone()), ping);
}

#[test]
fn timestamp_is_clamped_to_year_9999() {
    let bytes = packet(&vector("ping.hex"), true);
    let length = bytes.len() as u32;
    let late = Packet { time: Duration::MAX, link: DataLink::RAW, bytes: &bytes, length };
    assert_eq!(captured(&late, &open(None)).unwrap().time, "9999-12-31T23:59:59.000000Z");
}

#[test]
fn other_packets_are_skipped_with_reason() {
    let ping = vector("ping.hex");
    let reason = |bytes: &[u8], inspector: &Inspector| {
        let length = bytes.len() as u32;
        captured(&Packet { time: TIME, link: DataLink::RAW, bytes, length }, inspector).err()
    };
    let any = open(None);
    assert_eq!(reason(&packet(&ping, false), &any), Some(Skipped::Tcp));
    assert_eq!(reason(&packet(b"a query to a DNS server", true), &any), Some(Skipped::Foreign));
    assert_eq!(reason(b"no packet", &any), Some(Skipped::Other));
    let mut fragment = packet(&ping, true);
    fragment[6] |= 0x20; // more fragments follow
    assert_eq!(reason(&fragment, &any), Some(Skipped::Fragment));
    assert_eq!(reason(&packet(&ping, true), &open(Some("vectors"))), None);
    assert_eq!(reason(&packet(&ping, true), &open(Some("orders"))), Some(Skipped::Foreign));
}

/// Returns the times of the packets in a capture, and its error.
fn times(capture: &[u8]) -> (Vec<Duration>, Option<String>) {
    let format = Format::of(*capture.first_chunk().unwrap()).unwrap();
    let mut times = Vec::new();
    let end = read(format, capture, |packet| {
        assert_eq!((packet.link, packet.bytes), (DataLink::RAW, &b"packet"[..]));
        times.push(packet.time);
        Ok(())
    });
    (times, end.err().map(|fault| fault.to_string()))
}

#[test]
fn pcap_and_pcapng_are_read_up_to_a_damaged_end() {
    // The upper bits indicate that each frame ends with a checksum.
    let datalink = DataLink::Unknown(u32::from(DataLink::RAW) | 0x2400_0000);
    let header = PcapHeader { datalink, ..PcapHeader::default() };
    let mut writer = PcapWriter::with_header(Vec::new(), header).unwrap();
    let packet = PcapPacket::new(TIME, 6, &b"packet"[..]).unwrap();
    for _ in 0..2 {
        writer.write_packet(&packet).unwrap();
    }
    let pcap = writer.into_inner();

    let mut writer = PcapNgWriter::new(Vec::new()).unwrap();
    let interface = InterfaceDescriptionBlock::new(DataLink::RAW, 0);
    writer.write_pcapng_block(interface).unwrap();
    for _ in 0..2 {
        let data = b"packet"[..].into();
        let options = Vec::new();
        let block = EnhancedPacketBlock {
            interface_id: 0,
            timestamp: TIME,
            original_len: 6,
            data,
            options,
        };
        writer.write_pcapng_block(block).unwrap();
    }
    for capture in [pcap, writer.into_inner()] {
        assert_eq!(times(&capture), (vec![TIME; 2], None));
        let (kept, fault) = times(&capture[..capture.len() - 3]);
        assert_eq!(kept, [TIME]);
        assert!(fault.unwrap().contains("damaged or truncated"));
    }
}
