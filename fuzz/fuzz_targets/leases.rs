//! Competition for leases, with faults, forged requests and edited responses.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    gossip_fuzz::leases::leases(bytes);
});
