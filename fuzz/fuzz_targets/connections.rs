//! Frames and trailers on the reused connections of the driver, as client and as server.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    gossip_fuzz::connections::connections(bytes);
});
