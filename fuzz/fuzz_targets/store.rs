//! Arbitrary writes, losses, restarts and forged records of keys on a few nodes.
#![no_main]

libfuzzer_sys::fuzz_target!(|plan: gossip_fuzz::store::Plan| {
    gossip_fuzz::store::store(&plan);
});
