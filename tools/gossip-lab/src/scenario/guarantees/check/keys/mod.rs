//! Readiness, barriers and the values of keys.

mod barriers;
mod model;
mod readiness;
mod values;

use self::barriers::{barrier_completes, barrier_has_its_peers, barrier_survives_a_crash};
use self::model::{Model, NEVER};
use self::readiness::{Start, ready_completes, ready_has_the_keys, ready_is_prompt};
use self::values::Successor;
use super::Sentence::{Goal, Guarantee};
use super::progress::{Sample, latency_recovers};
use super::{Check, Run, Verdict};

const READY: &str = "ready completes once the node has the members and the existing keys. It is never ready without them while a \
     ready member is in reach, or a seed is silent.";

const BARRIER: &str = "it completes once three peers (or all, if fewer) have this node's earlier writes, and this \
                       node has theirs. Once one peer acks, it skips unreachable or full peers.";

const EXPIRY: &str = "A key with a TTL expires on all nodes together.";

pub(super) const CHECKS: &[Check] = &[
    Check { name: "keys/ready-early", sentence: Guarantee(READY), evaluate: ready_has_the_keys },
    Check { name: "keys/ready-never", sentence: Guarantee(READY), evaluate: ready_completes },
    Check {
        name: "keys/ready-late",
        sentence: Goal("On a healthy network, a new cluster is ready within seconds."),
        evaluate: |run| ready_is_prompt(run, Start::Founder),
    },
    Check {
        name: "keys/newcomer-ready-late",
        sentence: Goal("On a healthy network, a newcomer is ready within seconds."),
        evaluate: |run| ready_is_prompt(run, Start::Newcomer),
    },
    Check {
        name: "keys/ready-while-tags-change",
        sentence: Goal("Changing tags do not delay readiness."),
        evaluate: |run| ready_is_prompt(run, Start::NewcomerWhileTagsChange),
    },
    Check {
        name: "keys/barrier-early",
        sentence: Guarantee(BARRIER),
        evaluate: barrier_has_its_peers,
    },
    Check { name: "keys/barrier-never", sentence: Guarantee(BARRIER), evaluate: barrier_completes },
    Check {
        name: "keys/barrier-durable",
        sentence: Guarantee(
            "Once it returns true, the keys file, if any, and a peer have the node's earlier writes.",
        ),
        evaluate: barrier_survives_a_crash,
    },
    Check {
        name: "keys/monotonic",
        sentence: Guarantee("Reads are monotonic per key until it is removed or expires"),
        evaluate: |run| values::reads_never_go_back(run, Successor::Value),
    },
    Check {
        name: "keys/resurrection",
        sentence: Guarantee("Removed keys do not reappear"),
        evaluate: |run| values::reads_never_go_back(run, Successor::Removal),
    },
    Check {
        name: "keys/last-writer-wins",
        sentence: Guarantee(
            "Shared keys are last-writer-wins. … Between concurrent writes, the wall clock silently decides.",
        ),
        evaluate: values::last_writer_wins,
    },
    Check {
        name: "keys/expiry-uncovers",
        sentence: Guarantee("A write that has expired never uncovers an older value."),
        evaluate: values::expiry_uncovers_nothing,
    },
    Check {
        name: "keys/expiry",
        sentence: Guarantee(EXPIRY),
        evaluate: |run| values::keys_expire_together(run, false),
    },
    Check {
        name: "keys/expiry-after-slow-transfer",
        sentence: Guarantee(EXPIRY),
        evaluate: |run| values::keys_expire_together(run, true),
    },
    Check {
        name: "keys/vanishing",
        sentence: Guarantee("Every node holds a full replica. … A dead owner's keys remain"),
        evaluate: values::no_key_vanishes,
    },
    Check {
        name: "keys/owner",
        sentence: Guarantee(
            "Node-owned keys (Scope::Own) disappear when their owner leaves, restarts",
        ),
        evaluate: values::owned_keys_go_with_their_owner,
    },
    Check {
        name: "keys/restore",
        sentence: Guarantee(
            "appends each change of a shared key to its keys file within about 20 ms",
        ),
        evaluate: values::saved_keys_survive,
    },
    Check {
        name: "keys/latency-recovers",
        sentence: Goal("Soon after a fault that filled no link, writes spread as fast as before."),
        evaluate: writes_spread_again,
    },
    Check {
        name: "keys/convergence",
        sentence: Guarantee(
            "Once changes stop, nodes that can reach each other converge on the same members and keys",
        ),
        evaluate: values::stores_converge,
    },
];

fn writes_spread_again(run: &Run<'_>) -> Verdict {
    let arrivals = &Model::new(run).arrivals().earliest;
    let writes = run.history.writes.iter().enumerate().filter(|(_, write)| !write.is_removal());
    let samples = writes.flat_map(|(number, write)| {
        let readers = run
            .processes()
            .filter(|&to| to != write.process && run.process(to).is_ready_by(write.at));
        readers.map(move |to| {
            let ended = Some(arrivals[to][number].max(write.at)).filter(|&at| at != NEVER);
            Sample { from: write.process, to, begun: write.at, ended }
        })
    });
    latency_recovers(run, samples)
}
