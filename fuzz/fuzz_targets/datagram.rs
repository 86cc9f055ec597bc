//! Bytes from outside, at any moment of a node's life.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    gossip_fuzz::datagram::datagram(bytes);
});
