//! Replays the stored fuzzing corpus, which must pass and cover every kind of message.

use std::alloc::System;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use arbitrary::{Arbitrary, Unstructured};
use gossip_core::{Epoch, Stats};
use gossip_driver::streams::WireError;
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};
use testkit::forge::kind::{ANSWER, QUESTION};
use testkit::fuzz::cluster::{self, cluster};
use testkit::fuzz::connections::{self, connections};
use testkit::fuzz::datagram::{Counts, counts, datagram, seeds};
use testkit::fuzz::exchanges::{self, exchanges};
use testkit::fuzz::frames::{self, frames};
use testkit::fuzz::keys_file::{self, keys_file};
use testkit::fuzz::leases::leases;
use testkit::fuzz::node_ops::{self, node_ops};
use testkit::fuzz::reconcile::{self, reconcile};
use testkit::fuzz::sealed::sealed;
use testkit::fuzz::signed::{self, signed};
use testkit::fuzz::snapshot::snapshot;
use testkit::fuzz::socket_addr::{self, socket_addr};
use testkit::fuzz::store::{self, store};
use testkit::fuzz::streams::streams;
use testkit::fuzz::swarm::swarm;
use testkit::liar::{Outcome, liar};
use testkit::swarm::forge::kind;

#[global_allocator]
static HEAP: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// Lets one test run at a time, because the targets count allocations.
fn lock_heap() -> MutexGuard<'static, ()> {
    static RUNNING: Mutex<()> = Mutex::new(());
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}

fn corpus(target: &str) -> Vec<Vec<u8>> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(target);
    let mut files: Vec<_> = fs::read_dir(path).unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();
    files.iter().map(|file| fs::read(file).unwrap()).collect()
}

/// Returns the corpus of a target that takes a plan.
fn plans<P: for<'a> Arbitrary<'a>>(target: &str) -> impl Iterator<Item = P> {
    let plan = |bytes: Vec<u8>| P::arbitrary_take_rest(Unstructured::new(&bytes)).unwrap();
    corpus(target).into_iter().map(plan)
}

/// Returns the sum of the counters of all runs.
fn sum(runs: impl Iterator<Item = Counts>) -> Counts {
    let mut total = Counts::new();
    for (kind, count) in runs.flatten() {
        *total.entry(kind).or_default() += count;
    }
    total
}

/// The message kinds for queries, encryption and wall clocks, which these targets do not use.
const UNUSED: [&str; 4] = ["question", "answer", "gift", "wall_clock"];

/// Asserts that messages of every kind were accepted, apart from `except`, the kinds for keys and the unused kinds.
fn check_reached(total: &Counts, except: &[&str]) {
    let mut kinds = total.iter().filter(|(kind, _)| {
        !kind.starts_with("key") && !UNUSED.contains(kind) && !except.contains(*kind)
    });
    assert!(kinds.all(|(_, count)| *count > 0), "{total:?}");
}

#[test]
fn stored_datagrams_reach_every_kind() {
    let _guard = lock_heap();
    check_reached(&sum(corpus("datagram").iter().map(|bytes| datagram(bytes))), &[]);
}

#[test]
fn recorded_datagrams_reach_every_kind() {
    let _guard = lock_heap();
    check_reached(&sum(seeds().map(|bytes| datagram(&bytes))), &[]);
}

#[test]
fn stored_operations_reach_counters_of_rare_events() {
    let _guard = lock_heap();
    let stats: Vec<_> =
        plans("node_ops").flat_map(|plan: node_ops::Plan| node_ops(&plan)).collect();
    // So few nodes need no digests, sync by datagram, and know all kinds. None has several addresses.
    let total = sum(stats.iter().map(|[before, after]| {
        let before = counts(&before.received);
        let after = counts(&after.received).into_iter();
        // A host that restarted begins again at zero.
        after.map(|(kind, after)| (kind, after.saturating_sub(before[kind]))).collect()
    }));
    check_reached(&total, &["sync_end", "digests", "unknown", "wide_record"]);
    let reached =
        |count: fn(&Stats) -> u64| stats.iter().any(|[before, after]| count(after) > count(before));
    assert!(reached(|stats| stats.detector.deaths_declared));
    assert!(reached(|stats| stats.local.refutations));
    assert!(reached(|stats| stats.traffic.pauses));
    assert!(reached(|stats| stats.repair.syncs));
    assert!(reached(|stats| stats.detector.probes_rescued_by_request));
    assert!(reached(|stats| stats.traffic.requests_failed));
    assert!(reached(|stats| stats.detector.pings_misdirected));
    assert!(reached(|stats| stats.rejected.malformed));
    assert!(reached(|stats| stats.events_lost));
    assert!(reached(|stats| stats.traffic.transmits_dropped));
    assert!(reached(|stats| stats.traffic.requests_dropped));
}

#[test]
fn stored_operations_pass_beside_nodes_without_keys_and_topics() {
    /// The offset of the setup byte that chooses those nodes.
    const SETUP: usize = 5;
    let _guard = lock_heap();
    let inputs = corpus("node_ops").into_iter().filter(|input| input.len() > SETUP);
    for (mut input, light) in inputs.zip([0x11, 0x12, 0x13].into_iter().cycle()) {
        input[SETUP] = input[SETUP] & 0xc0 | light;
        node_ops(&Arbitrary::arbitrary_take_rest(Unstructured::new(&input)).unwrap());
    }
}

#[test]
fn stored_differences_cover_all_anti_entropy_messages() {
    let _guard = lock_heap();
    let runs: Vec<_> = plans("reconcile").map(|plan: reconcile::Plan| reconcile(&plan)).collect();
    let stats: Vec<_> = runs.iter().flat_map(|run| run.stats).collect();
    let total = sum(stats.iter().map(|stats| counts(&stats.sent)));
    let kinds = ["want", "sync", "sync_end", "roots", "digests"];
    assert!(kinds.iter().all(|kind| total[kind] > 0), "{total:?}");
    assert!(total["sync"] > 2 * total["sync_end"], "by datagram as well");
    assert!(stats.iter().any(|stats| stats.traffic.requests_failed > 0));
    assert!(runs.iter().any(|run| run.twice > 0));
    assert!(runs.iter().any(|run| run.lost > 0));
}

/// Forged input makes no node panic, and the honest nodes converge once it stops.
#[test]
fn honest_nodes_converge_after_stored_forgeries() {
    let _guard = lock_heap();
    let mut stats = Vec::new();
    for (number, input) in corpus("liar").iter().enumerate() {
        let (outcome, mut counters) = liar(input);
        assert!(matches!(outcome, Outcome::Agreement(_)), "input {number}: {outcome:?}");
        stats.append(&mut counters);
    }
    // Nobody publishes, has several addresses, or answers for a forged claim.
    let publishing =
        ["copy", "received", "have", "ask", "heads", "stability_check", "stability_answer"];
    let except = [&["unknown", "wide_record", "rank"], &publishing[..]].concat();
    check_reached(&sum(stats.iter().map(|stats| counts(&stats.received))), &except);
    let reached = |count: fn(&Stats) -> u64| stats.iter().map(count).sum::<u64>() > 0;
    assert!(reached(|stats| stats.local.refutations));
    assert!(reached(|stats| stats.members.implausible));
    assert!(reached(|stats| stats.detector.deaths_declared));
    assert!(reached(|stats| stats.traffic.replies_limited));
}

#[test]
fn stored_packets_without_the_encryption_key_are_rejected() {
    let _guard = lock_heap();
    let stats: Vec<_> = corpus("sealed").iter().flat_map(|input| sealed(input)).collect();
    let mut refused = Counts::new();
    for stats in &stats {
        stats.rejected.each(|name, count| *refused.entry(name).or_default() += count);
    }
    let reasons = ["too_short", "unsealed", "unknown_key", "forged", "replayed"];
    assert!(reasons.iter().all(|reason| refused[reason] > 0), "{refused:?}");
}

#[test]
fn stored_signed_forgeries_impersonate_no_honest_member() {
    let _guard = lock_heap();
    let runs: Vec<_> = corpus("signed").iter().map(|input| signed(input)).collect();
    let reached = |count: fn(&signed::Run) -> u32| runs.iter().any(|run| count(run) > 0);
    assert!(reached(|run| run.zones));
    assert!(reached(|run| run.expiring_keys));
    let stats = || runs.iter().flat_map(|run| &run.stats);
    assert!(stats().any(|stats| stats.proofs.forged > 0));
    assert!(stats().any(|stats| stats.proofs.unfounded > 0));
}

#[test]
fn stored_keys_converge() {
    let _guard = lock_heap();
    let stats: Vec<_> = plans("store").flat_map(|plan: store::Plan| store(&plan)).collect();
    let total = sum(stats.iter().map(|stats| counts(&stats.sent)));
    let mut kinds = total.iter().filter(|(kind, _)| kind.starts_with("key"));
    assert!(kinds.all(|(_, count)| *count > 0), "{total:?}");
    let mut reached = Counts::new();
    for stats in &stats {
        stats.keys.each(|name, count| *reached.entry(name).or_default() += count);
    }
    // An owner refutes forged keys before they exceed its quota. The tests of hostile members cover that counter.
    reached.remove("over_quota");
    assert!(reached.values().all(|count| *count > 0), "{reached:?}");
}

#[test]
fn stored_messages_reach_all_or_leave_gaps() {
    let _guard = lock_heap();
    let runs: Vec<_> = plans("cluster").map(|plan: cluster::Plan| cluster(&plan)).collect();
    let sum = |count: fn(&cluster::Outcome) -> usize| runs.iter().map(count).sum::<usize>();
    let reached = [sum(|run| run.reported), sum(|run| run.gaps), sum(|run| run.large)];
    assert!(reached.iter().all(|count| *count > 0), "{reached:?}");
    let mut counters = Counts::new();
    for stats in runs.iter().flat_map(|run| &run.stats) {
        stats.broadcast.each(|name, count| *counters.entry(name).or_default() += count);
    }
    // These take forgeries, or a backlog of copies or a thousand holes, which so few nodes never have. The simulator
    // tests `unsent`.
    counters.retain(|name, _| !["forged", "not_passed_on", "refused", "unsent"].contains(name));
    assert!(counters.values().all(|count| *count > 0), "{counters:?}");
}

#[test]
fn stored_swarms_preserve_invariants() {
    let _guard = lock_heap();
    let runs: Vec<_> = corpus("swarm").iter().map(|input| swarm(input)).collect();
    for kind in (kind::PING..=kind::HELP).chain([kind::HEADS]) {
        assert!(
            runs.iter().any(|run| run.believed.contains(&kind)),
            "no forgery of kind {kind:#x}"
        );
    }
    let mut counters = Counts::new();
    for stats in runs.iter().flat_map(|run| &run.stats) {
        stats.each(|group, name, count| {
            if group != "rejected" {
                *counters.entry(name).or_default() |= count;
            }
        });
    }
    // These take floods or signatures, which the heap tests and the simulator cover.
    let rare = ["not_passed_on", "refused", "over_origin_rate", "over_peer_rate", "not_admitted"];
    counters.retain(|name, _| !rare.contains(name));
    assert!(counters.values().all(|count| *count > 0), "{counters:?}");
}

#[test]
fn stored_packets_cover_all_address_forms() {
    let _guard = lock_heap();
    let runs: Vec<_> =
        plans("socket_addr").map(|plan: socket_addr::Plan| socket_addr(&plan)).collect();
    let reached = |count: fn(&socket_addr::Run) -> u32| runs.iter().any(|run| count(run) > 0);
    assert!(reached(|run| run.accepted));
    assert!(reached(|run| run.refused));
    assert!(reached(|run| run.v4));
    assert!(reached(|run| run.v6));
    assert!(reached(|run| run.mapped));
    assert!(runs.iter().any(|run| run.longest > 65_535), "longer than any datagram");
}

#[test]
fn stored_frames_cover_every_outcome() {
    let _guard = lock_heap();
    let runs: Vec<_> = corpus("frames").iter().map(|bytes| frames(bytes)).collect();
    let reached = |count: fn(&frames::Run) -> u32| runs.iter().any(|run| count(run) > 0);
    assert!(reached(|run| run.answered));
    assert!(reached(|run| run.replies));
    assert!(reached(|run| run.genuine_replies));
    assert!(reached(|run| run.refused));
    assert!(reached(|run| run.too_long));
    assert!(reached(|run| run.incomplete));
}

#[test]
fn stored_streams_cover_both_address_families_and_every_hello_error() {
    let _guard = lock_heap();
    let results: Vec<_> = corpus("streams").iter().map(|bytes| streams(bytes)).collect();
    let senders = || results.iter().flatten().flatten().map(|(sender, _)| sender);
    assert!(senders().any(|it| it.is_ipv4()) && senders().any(|it| it.is_ipv6()));
    assert!(results.contains(&Err(WireError::Malformed)));
    assert!(results.iter().any(|result| matches!(result, Err(WireError::Version(_)))));
    assert!(results.iter().any(|result| matches!(result, Err(WireError::Address(_)))));
}

#[test]
fn stored_snapshot_files_are_intact_or_damaged() {
    let _guard = lock_heap();
    let files: Vec<_> = corpus("snapshot").iter().map(|bytes| snapshot(bytes)).collect();
    let intact: Vec<_> = files.iter().flatten().collect();
    assert!(intact.len() < files.len(), "some are damaged");
    let mut members = intact.iter().flat_map(|snapshot| &snapshot.members);
    assert!(members.clone().any(|address| address.is_ipv4()));
    assert!(members.any(|address| address.is_ipv6()));
    assert!(intact.iter().any(|snapshot| snapshot.epoch > Epoch::MAX));
    assert!(intact.iter().any(|snapshot| snapshot.was_last));
}

#[test]
fn stored_keys_files_cover_every_outcome() {
    use keys_file::Outcome::{Damaged, Exceeds, Malformed, Restored};

    let _guard = lock_heap();
    let runs: Vec<_> = corpus("keys_file").iter().map(|input| keys_file(input)).collect();
    for outcome in [Damaged, Malformed, Restored(3), Exceeds("keys.max"), Exceeds("keys.max_bytes")]
    {
        assert!(runs.contains(&outcome), "{outcome:?}");
    }
}

#[test]
fn stored_connections_cover_reuse_and_every_error() {
    use connections::Outcome::{Client, Server};

    let _guard = lock_heap();
    let runs: Vec<_> = corpus("connections").iter().map(|input| connections(input)).collect();
    assert!(runs.iter().any(|run| matches!(run, Client { dialed: 2.., reused: 2.., failed: 2.. })));
    assert!(runs.iter().any(|run| matches!(run, Server { kept_alive: 20, error: None, .. })));
    assert!(runs.iter().any(|run| matches!(run, Server { has_last_reply: true, .. })));
    // A truncated frame, an oversized one, and an unreadable one from a non-member.
    for kind in [ErrorKind::UnexpectedEof, ErrorKind::InvalidData, ErrorKind::Other] {
        assert!(runs.iter().any(|run| matches!(run, Server { error, .. } if *error == Some(kind))));
    }
}

#[test]
fn stored_exchanges_use_every_mtu_and_edit_every_kind() {
    let _guard = lock_heap();
    let runs: Vec<_> = corpus("exchanges").iter().map(|input| exchanges(input)).collect();
    for mtu in exchanges::MTUS {
        assert!(runs.iter().any(|run| run.mtu == mtu), "MTU {mtu}");
    }
    for kind in exchanges::KINDS {
        assert!(runs.iter().any(|run| run.edited.contains(&kind)), "kind {kind:#x}");
    }
    assert!(runs.iter().any(|run| run.edited.is_empty()), "no run had to converge");
    assert!(runs.iter().any(|run| run.has_response));
    assert!(runs.iter().any(|run| run.has_refused_call));
    assert!(runs.iter().any(|run| run.has_refused_key));
    assert!(runs.iter().any(|run| run.has_presumed_death));
    assert!(runs.iter().any(|run| run.has_backoff));
    assert!(runs.iter().any(|run| run.has_retried_send));
    assert!(runs.iter().any(|run| run.has_refused_dry_run));
    assert!(runs.iter().any(|run| run.has_join_status));
    assert!(runs.iter().any(|run| run.has_versioned_want));
    assert!(runs.iter().any(|run| run.has_batched_copy));
}

#[test]
fn stored_lease_requests_get_every_decision() {
    let _guard = lock_heap();
    let runs: Vec<_> = corpus("leases").iter().map(|input| leases(input)).collect();
    // Decision 3 takes more than a thousand leases.
    for decision in [0, 1, 2, 4, 5] {
        assert!(runs.iter().any(|run| run.decisions.contains(&decision)), "decision {decision}");
    }
    for kind in [QUESTION, ANSWER] {
        assert!(runs.iter().any(|run| run.edited.contains(&kind)), "kind {kind:#x}");
    }
    assert!(runs.iter().any(|run| run.edited.is_empty() && run.acquired > 1 && run.lost > 0));
}
