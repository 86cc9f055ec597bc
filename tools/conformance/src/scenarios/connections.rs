use std::net::{SocketAddr, TcpListener};

use gossip_core::events::{ConnectionOutcome};

use super::pooling::redirect;
use crate::Adapter;
use crate::adapter::id;
use crate::peer::silent;
use crate::ports::with_own_port;
use crate::wait::{done, until};

/// Stops a member that advertises `address` and all other peers, and waits until a probe's connection to that member
/// has this outcome.
fn probe_reports(adapter: Adapter, peers: usize, address: SocketAddr, expected: ConnectionOutcome) {
    let nodes = adapter.cluster(1 + peers);
    redirect(&nodes[1], address, &nodes[..1]);
    for peer in &nodes[1..] {
        done(peer.shutdown());
    }
    until(&nodes[0], move |node| {
        node.why(&id(2)).and_then(|reason| reason.probe?.connection) == Some(expected)
    });
}

pub(super) fn refused_connection_is_evidence(adapter: Adapter) {
    let closed = silent().1;
    // Two peers leave the node isolated, and only then does it wait for a refusal that takes as long as on Windows.
    probe_reports(adapter, 2, closed, ConnectionOutcome::Refused);
}

pub(super) fn accepted_connection_is_evidence(adapter: Adapter) {
    // As for a stopped process, the kernel accepts connections that nothing reads.
    let listener = TcpListener::bind(with_own_port("127.0.0.1")).unwrap();
    probe_reports(adapter, 1, listener.local_addr().unwrap(), ConnectionOutcome::Accepted);
}
