//! A liar with valid identities in a signed cluster with zones, which must speak for no honest member.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    gossip_fuzz::signed::signed(bytes);
});
