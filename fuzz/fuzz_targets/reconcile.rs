//! Two nodes with different tables, over a network that loses, repeats and reorders.
#![no_main]

libfuzzer_sys::fuzz_target!(|plan: gossip_fuzz::reconcile::Plan| {
    gossip_fuzz::reconcile::reconcile(&plan);
});
