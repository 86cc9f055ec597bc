//! Options that do not fit a transport.

use gossip_tokio::error::TransportError;
use gossip_tokio::testing::Network;
use gossip_tokio::{Builder, Error, Tcp, UdpMode, bind, unbound};

use crate::nodes::address;

pub(crate) async fn error(builder: Builder) -> TransportError {
    match builder.start().await {
        Err(Error::Transport(error)) => error,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn conflicting_options_are_refused() {
    let port = || Network::new(1).listen(address(1)).unwrap();
    let bound = || bind("127.0.0.1:0");
    let unbound = || unbound(address(1));
    assert_eq!(error(unbound()).await, TransportError::Missing);
    assert_eq!(error(bound().udp(UdpMode::Off)).await, TransportError::Missing);
    assert_eq!(error(unbound().over(Tcp::new())).await, TransportError::NeedsSocket);
    assert_eq!(error(unbound().over(port()).udp(UdpMode::Send)).await, TransportError::UnboundUdp);
    assert_eq!(error(bound().over(port())).await, TransportError::NeedsNoSocket);
}

#[tokio::test]
async fn unbound_node_needs_an_address_that_others_can_dial() {
    for local in ["0.0.0.0:0", "10.0.0.1:0", "224.0.0.1:443"] {
        let port = Network::new(1).listen(address(1)).unwrap();
        let result = unbound(local).over(port).start().await;
        assert!(matches!(result, Err(Error::Address(_))), "{local}: {result:?}");
    }
}
