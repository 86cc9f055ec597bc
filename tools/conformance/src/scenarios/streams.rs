use std::collections::VecDeque;
use std::io::Write;
use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use gossip_driver::frame;

use crate::Adapter;
use crate::adapter::{id, probeless_config, tolerant_config};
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
    let closed =
        (0..2).cycle().find(|&index| closes_within(&mut streams[index], Duration::from_millis(20)));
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

/// More connections than a node has slots for.
const FLOOD: usize = 300;

/// Without the pause, a burst of requests would evict each other.
pub(super) fn full_node_pauses_its_listener(adapter: Adapter) {
    let nodes = adapter.cluster(2);
    let begin = Instant::now();
    let connect = |_| connect_from(Ipv4Addr::LOCALHOST, nodes[0].local_addr());
    let mut silent: Vec<_> = (0..FLOOD).map(connect).collect();
    read_until_closed(&mut silent[0]);
    assert!(begin.elapsed() >= BACKLOG_WAIT);
}

pub(super) fn silent_connections_keep_no_member_out(adapter: Adapter) {
    let begin = Instant::now();
    // The last address is that of the members themselves.
    for source in [NON_MEMBER, Ipv4Addr::LOCALHOST] {
        let nodes = adapter.cluster(2);
        let mut events = nodes[0].events();
        let to = nodes[0].local_addr();
        let mut silent: Vec<_> = (0..FLOOD).map(|_| connect_from(source, to)).collect();
        done(nodes[1].send_reliable(id(1), b"by TCP", TIMEOUT)).unwrap();
        assert_eq!(message(&mut events), (id(2), b"by TCP".to_vec()));
        read_until_closed(&mut silent[0]);
        assert!(nodes[0].connection_stats().displaced > 0);
    }
    let took = begin.elapsed();
    assert!(took < TIMEOUT / 4, "the member waited for a timeout: {took:?}");
}

/// A retry would hide an eviction, so the attempts are counted.
pub(super) fn continuous_flood_fails_no_attempt(adapter: Adapter) {
    let nodes = adapter.cluster_with(5, probeless_config());
    let _inbox = nodes[0].events();
    let connect = |_| connect_from(NON_MEMBER, nodes[0].local_addr());
    let mut silent = VecDeque::from_iter((0..FLOOD).map(connect));
    // Each sender has yet to open its connections.
    for sender in &nodes[1..] {
        let sends = [(); 16].map(|()| sender.send_reliable(id(1), "job", TIMEOUT));
        // The flood is as fast as the node evicts it.
        for number in 0..FLOOD {
            silent.push_back(connect(number));
            read_until_closed(&mut silent.pop_front().unwrap());
        }
        assert_eq!(sends.map(done), [Ok(()); 16]);
        assert_eq!(sender.stats().sent.direct.payload, 16);
    }
}

pub(super) fn trickling_stream_is_cut_off(adapter: Adapter) {
    let mut config = tolerant_config();
    config.requests.timeout = Duration::from_millis(150);
    let time_limit = config.requests.max_timeout();
    let node = adapter.node(1).config(config).start().unwrap();
    let connect = || TcpStream::connect(node.local_addr()).unwrap();
    let begin = Instant::now();
    let mut silent = connect();
    let mut stalled = connect();
    let mut trickling = connect();
    stalled.write_all(b"\0\0\xff\xffnever").unwrap();
    trickling.write_all(b"\0\0\xff\xff").unwrap();
    while !closes_within(&mut trickling, Duration::from_millis(100)) {
        assert!(begin.elapsed() < TIMEOUT);
        // The node may have closed the connection since.
        let _ = trickling.write_all(b"x");
    }
    assert!(begin.elapsed() >= time_limit);
    for stream in [&mut silent, &mut stalled] {
        assert!(closes_within(stream, TIMEOUT));
    }
    assert_eq!(node.connection_stats().too_slow, 3);
}
