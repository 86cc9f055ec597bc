//! Downloads, calls and other exchanges on any preset and MTU, with messages edited in transit.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    gossip_fuzz::exchanges::exchanges(bytes);
});
