//! Members of a swarm on a bad network, with a contact that lies.
#![no_main]

#[path = "../../gossip-core/tests/fuzz/mod.rs"]
mod bodies;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    bodies::swarm::swarm(bytes);
});
