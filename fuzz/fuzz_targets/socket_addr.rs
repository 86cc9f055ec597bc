//! Packets with addresses of all forms, for a node on an IP network.
#![no_main]

libfuzzer_sys::fuzz_target!(|plan: gossip_fuzz::socket_addr::Plan| {
    gossip_fuzz::socket_addr::socket_addr(&plan);
});
