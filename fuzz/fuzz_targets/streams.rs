//! The hello and the framing of a datagram stream.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let _ = gossip_fuzz::streams::streams(bytes);
});
