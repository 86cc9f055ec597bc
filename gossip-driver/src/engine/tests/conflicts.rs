//! Two processes with one id.

use gossip_core::NodeId;

use super::*;
use crate::config::UdpMode;

#[test]
fn old_processes_settle_a_conflict_only_if_tls_authenticates_them() {
    for has_tls in [false, true] {
        let nodes = [SEED, "127.0.0.2:1"].map(|address| {
            let builder = paused::builder().cluster("orders").insecure();
            let builder = builder.advertise(address).id(NodeId::from_u128(1)).udp(UdpMode::Off);
            let options = if has_tls { builder.start().over_tls() } else { builder.start() };
            (address.parse().unwrap(), options.prepare().wait().unwrap())
        });
        run(&nodes, Duration::from_secs(120));
        let _join = nodes[1].1.handle.join([SEED]);
        run(&nodes, Duration::from_secs(30));
        let running = nodes.iter().filter(|(_, node)| node.handle.read(|node| !node.is_stopped()));
        assert_eq!(running.count(), if has_tls { 1 } else { 2 });
    }
}
