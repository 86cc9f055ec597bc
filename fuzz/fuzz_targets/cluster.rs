//! Arbitrary messages to all members of a few nodes, with losses, crashes, partitions and newcomers.
#![no_main]

libfuzzer_sys::fuzz_target!(|plan: gossip_fuzz::cluster::Plan| {
    gossip_fuzz::cluster::cluster(&plan);
});
