//! An outsider beside a sealed cluster, which must change nothing.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    gossip_fuzz::sealed::sealed(bytes);
});
