//! Arbitrary bytes as a keys file, under high and low key limits.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    gossip_fuzz::keys_file::keys_file(bytes);
});
