//! A liar among honest nodes, which must agree when it falls silent.
#![no_main]

use gossip_fuzz::liar::{Outcome, liar};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let (outcome, _) = liar(bytes);
    assert!(matches!(outcome, Outcome::Agreement(_)), "{outcome:?}");
});
