//! Snapshot files.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    gossip_fuzz::snapshot::snapshot(bytes);
});
