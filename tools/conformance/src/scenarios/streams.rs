use std::io::Write;
use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use gossip_driver::frame;

use crate::Adapter;
use crate::adapter::{tolerant_config, id};
use crate::connect::{NON_MEMBER, closes_within, connect_from, read_until_closed};
use crate::ports::with_own_port;
use crate::wait::{TIMEOUT, done, joins, message};

/// Length of a frame. The budget holds one of them, not two.
const LENGTH: u32 = 10 << 20;

/// Bytes at the beginning of a frame that name its cluster.
const HEADER_LEN: usize = 9;

pub(super) fn frames_above_budget_are_cut_off(adapter: Adapter) {
    let mut config = tolerant_config();
    config.requests.max_frame = 16 << 20;
    let node = adapter.node(1).config(config).start().unwrap();
    let mut frame = LENGTH.to_be_bytes().to_vec();
    // A frame with other marks would be cut off at its beginning.
    frame.extend_from_slice(&node.read(|node| node.clone().empty_frame())[..HEADER_LEN]);
    frame.resize(frame.len() + LENGTH as usize - HEADER_LEN - 1, 0);
    let mut streams = [0, 1].map(|_| {
        let mut stream = TcpStream::connect(node.local_addr()).unwrap();
        // The node may close the connection meanwhile.
        let _ = stream.write_all(&frame);
        stream
    });
    let closed = (0..2).cycle().find(|&index| {
        closes_within(&mut streams[index], Duration::from_millis(20))
    });
    let other = &mut streams[1 - closed.unwrap()];
    other.write_all(b"\0").unwrap();
    assert_eq!(read_until_closed(other), frame::REFUSAL);
    assert_eq!(node.connection_stats().over_budget, 1);
    let mut rejected = 0;
    node.stats().each(|group, _, value| rejected += if group == "rejected" { value } else { 0 });
    assert_eq!(rejected, 1, "the other frame is complete");
}

/// Reads until the node closes the connection. Returns the bytes read.
fn cut_off(mut stream: TcpStream, sent: &[u8]) -> Vec<u8> {
    stream.write_all(sent).unwrap();
    read_until_closed(&mut stream)
}

pub(super) fn hostile_stream_is_cut_off(adapter: Adapter) {
    let mut config = tolerant_config();
    config.requests.timeout = Duration::from_millis(200);
    let node = adapter.node(1).config(config).start().unwrap();
    let address = node.local_addr();
    let connect = || TcpStream::connect(address).unwrap();

    let too_long = cut_off(connect(), &u32::MAX.to_be_bytes());
    let garbage = cut_off(connect(), b"\0\0\0\x07garbage");
    let never_ends = cut_off(connect(), b"\0\0\0\x09never");
    assert_eq!((too_long, garbage, never_ends), (vec![], vec![], vec![]));

    // More silent connections than the node serves at once.
    let idle: Vec<_> = (0..100).map(|_| connect()).collect();
    let stranger = UdpSocket::bind(with_own_port("127.0.0.1")).unwrap();
    for length in [0, 1, 5, 1_200, 60_000] {
        stranger.send_to(&vec![0xa5; length], address).unwrap();
    }
    let other = adapter.node(2).start().unwrap();
    joins(&other, &node);
    for stream in idle {
        assert_eq!(cut_off(stream, b""), b"");
    }
    assert!(done(other.settled()));
}

/// Time for which a node without a free slot leaves new connections in the listen backlog.
const BACKLOG_WAIT: Duration = Duration::from_millis(100);

/// Index of a connection beyond the 16 of a member's address that a node never evicts.
const UNPROTECTED: usize = 24;

/// Without the pause, a burst of requests would evict each other.
pub(super) fn full_node_pauses_its_listener(adapter: Adapter) {
    let nodes = adapter.cluster(2);
    let begin = Instant::now();
    let connect = |_| connect_from(Ipv4Addr::LOCALHOST, nodes[0].local_addr());
    let mut silent: Vec<_> = (0..100).map(connect).collect();
    read_until_closed(&mut silent[UNPROTECTED]);
    assert!(begin.elapsed() >= BACKLOG_WAIT);
}

pub(super) fn silent_connections_keep_no_member_out(adapter: Adapter) {
    let begin = Instant::now();
    // The last address is that of the members themselves.
    for (source, count) in [(NON_MEMBER, 64), (NON_MEMBER, 600), (Ipv4Addr::LOCALHOST, 64)] {
        let nodes = adapter.cluster(2);
        let mut events = nodes[0].events();
        let to = nodes[0].local_addr();
        let mut silent: Vec<_> = (0..count).map(|_| connect_from(source, to)).collect();
        // The member's connection is unprotected if it shares the source, and a stall may make it too slow.
        let attempts = if source == Ipv4Addr::LOCALHOST { 3 } else { 1 };
        let is_delivered = |_| done(nodes[1].send_reliable(id(1), b"by TCP", TIMEOUT)).is_ok();
        assert!((0..attempts).any(is_delivered), "{count} silent connections from {source}");
        assert_eq!(message(&mut events), (id(2), b"by TCP".to_vec()));
        read_until_closed(&mut silent[UNPROTECTED]);
        let stats = nodes[0].connection_stats();
        assert!(stats.displaced + stats.too_slow > 0, "{stats:?}");
    }
    let took = begin.elapsed();
    assert!(took < TIMEOUT / 4, "the member waited for a timeout: {took:?}");
}

/// Time for the first bytes of a request.
const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn trickling_stream_is_cut_off(adapter: Adapter) {
    let config = tolerant_config();
    let timeout = config.requests.timeout;
    let node = adapter.node(1).config(config).start().unwrap();
    let connect = || TcpStream::connect(node.local_addr()).unwrap();
    let begin = Instant::now();
    let (mut silent, mut stalled, mut trickling) = (connect(), connect(), connect());
    stalled.write_all(b"\0\0\xff\xffnever").unwrap();
    trickling.write_all(b"\0\0\xff\xff").unwrap();
    while !closes_within(&mut trickling, Duration::from_millis(100)) {
        // The node may have closed the connection since.
        let _ = trickling.write_all(b"x");
    }
    let took = begin.elapsed();
    assert!(FIRST_BYTE_TIMEOUT <= took && took < timeout / 2, "{took:?}");
    for stream in [&mut silent, &mut stalled] {
        assert!(closes_within(stream, timeout / 2));
    }
    assert_eq!(node.connection_stats().too_slow, 3);
}
