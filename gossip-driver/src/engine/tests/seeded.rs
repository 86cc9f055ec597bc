//! What an RNG seed must not repeat.

use gossip_core::{SealKey, Suite};

use super::*;
use crate::testing::SESSION_NAME;

/// Returns the session name in the first datagram of a node whose options and clocks are always the same.
fn session(prepare: fn(&Gossip)) -> Vec<u8> {
    let key = SealKey::new(Suite::default(), [1; 32]);
    let mut options = paused::builder().advertise("127.0.0.2:7946").key_ring(key).start();
    options.rng_seed = Some(7);
    options.wall_clock = Some(std::time::UNIX_EPOCH);
    let node = options.prepare().wait().unwrap();
    prepare(&node.handle);
    drop(node.handle.join([SEED]));
    let mut buf = [0; Engine::MAX_DATAGRAM];
    node.guard.engine().poll_transmit(&mut buf).unwrap().bytes[SESSION_NAME].to_vec()
}

#[test]
fn equal_rng_seeds_repeat_no_nonce() {
    assert_ne!(session(|_| ()), session(|_| ()));
    assert_ne!(session(|node| node.seal().reseed()), session(|node| node.seal().reseed()));
}
