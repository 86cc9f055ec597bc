use std::io::{Read, Write};
use std::net::TcpStream;

use gossip_core::events::{JoinError};
use gossip_core::{Reject, SealKey, Suite};
use gossip_driver::error::{SeedError};
use gossip_driver::{Warning};
use tracing::Level;

use crate::Adapter;
use crate::adapter::{own_id, short_join_config};
use crate::logs::Log;
use crate::wait::{answered_join, done, warning};

fn key(byte: u8) -> SealKey {
    SealKey::new(Suite::default(), [byte; 32])
}

/// Nodes with the same encryption key join. A node with another key learns why it cannot, and each side logs it once.
pub(super) fn sealed_nodes_tell_wrong_keys(adapter: Adapter) {
    let [here, there] = [own_id(), own_id()].map(|id| (id, Log::of(id)));
    let first = adapter.node(1).id(here.0).key_ring(key(1)).start().unwrap();
    let second = adapter.node(2).key_ring(key(1)).start().unwrap();
    let other =
        adapter.node(3).id(there.0).config(short_join_config()).key_ring(key(2)).start().unwrap();
    let mut events = first.events();
    assert!(done(second.join([first.local_addr()]))[0].result.is_ok());

    let outcomes = answered_join(&other, &[first.local_addr().to_string()]);
    let error = outcomes[0].result.as_ref().unwrap_err();
    assert!(matches!(error, SeedError::Join(JoinError::OtherCluster)), "{error:?}");
    let reason = Reject::UnknownKey(key(2).id());
    let from = other.local_addr();
    assert_eq!(warning(&mut events), Warning::Unreadable { from, reason });
    let line = here.1.has_once(Level::WARN, "rejecting packets from");
    assert!(line.contains(&key(2).id().to_string()), "{line}");
    there.1.has_once(Level::WARN, "encryption key or protocol version does not match");

    // A long frame that cannot be decrypted is rejected after its header.
    let mut stream = TcpStream::connect(first.local_addr()).unwrap();
    stream.write_all(&100_000_u32.to_be_bytes()).unwrap();
    stream.write_all(&[0x11; 100]).unwrap();
    // The node closes the connection, with or without a reset.
    assert_eq!(stream.read(&mut [0]).unwrap_or(0), 0);
    done(first.until(|_| true));
    assert_eq!(first.connection_stats().unreadable, 1);
}
