//! Two processes with one id.

use std::net::UdpSocket;

use gossip_core::NodeId;

use super::*;
use crate::PreparedStreams;
use crate::config::UdpMode;

#[test]
fn old_processes_settle_a_conflict_only_if_tls_authenticates_them() {
    for has_tls in [false, true] {
        let nodes = [SEED, "127.0.0.2:1"].map(|address| {
            let builder = paused::builder().cluster("orders").insecure();
            let builder = builder.advertise(address).id(NodeId::from_u128(1)).udp(UdpMode::Off);
            let options = if has_tls { builder.start().over_tls() } else { builder.start() };
            let PreparedStreams { handle, guard, tcp, .. } =
                options.prepare_streams().wait().unwrap();
            // `run` carries the packets, so the socket stays unused.
            let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
            (address.parse().unwrap(), Prepared { handle, guard, udp, tcp })
        });
        run(&nodes, Duration::from_secs(120));
        let _join = nodes[1].1.handle.join([SEED]);
        run(&nodes, Duration::from_secs(30));
        let running = nodes.iter().filter(|(_, node)| node.handle.read(|node| !node.is_stopped()));
        assert_eq!(running.count(), if has_tls { 1 } else { 2 });
    }
}
