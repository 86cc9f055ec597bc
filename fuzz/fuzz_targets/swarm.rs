//! Members of a swarm on a bad network, with a contact that lies.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    gossip_fuzz::swarm::swarm(bytes);
});
