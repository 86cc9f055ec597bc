//! Arbitrary commands, faults and times on a few nodes.
#![no_main]

libfuzzer_sys::fuzz_target!(|plan: gossip_fuzz::node_ops::Plan| {
    gossip_fuzz::node_ops::node_ops(&plan);
});
