//! Statements of `docs/guarantees.md` and `docs/security.md` that depend on the driver.

use std::fmt::{Debug, Write as _};
use std::fs;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use gossip_core::{Config, Delivery, Scope, SealKey, Suite};
use tracing::field::Field;
use tracing::{Event, Level};

use super::{Engine, Nodes, SEED, cluster, gossip, run, start};
use crate::files::Snapshot;
use crate::testing::SESSION_NAME;
use crate::testing::listener::Listener;
use crate::testing::logged::with_log;
use crate::{Builder, Options, TopicUpdate};

const SECOND: Duration = Duration::from_secs(1);

fn key(byte: u8) -> SealKey {
    SealKey::new(Suite::default(), [byte; 32])
}

/// Starts two encrypted nodes, and lets them join. `set` configures the second one.
fn encrypted_pair(set: impl FnOnce(Builder<Options>) -> Builder<Options>) -> Nodes {
    let nodes = vec![
        start(SEED, |builder| builder.key_ring(key(0xab))),
        start("127.0.0.2:7946", |builder| set(builder.key_ring(key(0xab)).seeds([SEED]))),
    ];
    run(&nodes, 5 * SECOND);
    nodes
}

/// Returns the session name in the next datagram of node 1.
fn session(nodes: &Nodes) -> Vec<u8> {
    gossip(nodes, 1).send(gossip(nodes, 0).id(), b"", Delivery::Datagram).unwrap();
    let mut buf = [0; Engine::MAX_DATAGRAM];
    nodes[1].1.guard.engine().poll_transmit(&mut buf).unwrap().bytes[SESSION_NAME].to_vec()
}

#[test]
fn node_reseeds_on_request_after_a_clock_jump_and_after_an_id_conflict() {
    let mut nodes = encrypted_pair(|builder| builder);
    let first = session(&nodes);
    run(&nodes, 5 * SECOND);
    assert_eq!(session(&nodes), first);

    gossip(&nodes, 1).seal().reseed();
    let requested = session(&nodes);
    assert_ne!(requested, first);

    nodes[1].1.guard.engine().link.clock.advance_wall_clock(5 * SECOND);
    run(&nodes, SECOND);
    let jumped = session(&nodes);
    assert_ne!(jumped, requested);

    // The clone is node 1 of this list, and has a session with the seed before it learns of the conflict.
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    let original = gossip(&nodes, 1).local();
    Snapshot::new(original.id(), original.epoch(), Vec::new()).save(&file).unwrap();
    let clone = start("127.0.0.3:7946", |it| it.key_ring(key(0xab)).seeds([SEED]).snapshot(&file));
    nodes.insert(1, clone);
    run(&nodes[..2], SECOND / 2);
    let cloned = session(&nodes);
    run(&nodes, 30 * SECOND);
    assert_ne!(gossip(&nodes, 1).id(), original.id());
    assert_ne!(session(&nodes), cloned);
}

#[test]
fn encryption_keys_stay_out_of_logs_debug_output_and_files() {
    let folder = tempfile::tempdir().unwrap();
    let files = ["snapshot", "keys"].map(|name| folder.path().join(name));
    let log = Arc::<Mutex<String>>::default();
    let collected = Arc::clone(&log);
    let collect = move |event: &Event<'_>| {
        event.record(&mut |_: &Field, value: &dyn Debug| {
            writeln!(collected.lock().unwrap(), "{value:?}").unwrap();
        });
    };
    let (old, new) = (key(0xab), key(0xcd).shareable());
    let debug = with_log(Listener(Level::TRACE, collect), || {
        let mut debug = String::new();
        let nodes = encrypted_pair(|builder| {
            debug = format!("{builder:?}");
            builder.snapshot(&files[0]).keys_file(&files[1])
        });
        let node = gossip(&nodes, 1);
        node.keys().set(Scope::Shared, "a", "1").unwrap();
        node.seal().add(new.clone()).unwrap();
        // This saves the files before a background write is due.
        run(&nodes, 2 * SECOND);
        nodes[1].1.guard.engine().save_snapshot();
        nodes[1].1.guard.engine().save_last_keys();
        debug + &format!("{node:?}") + &node.read(|node| format!("{node:?}"))
    });

    let log = log.lock().unwrap().clone();
    assert!(log.contains("started"), "{log}");
    let [snapshot, keys] = files.map(|file| fs::read(file).unwrap());
    for (key, byte) in [(old, 0xab_u8), (new, 0xcd)] {
        let texts = [
            key.reveal().to_string(),
            format!("{byte}, ").repeat(8),
            format!("{byte:x}").repeat(8),
        ];
        for form in texts.map(String::into_bytes).into_iter().chain([vec![byte; 8]]) {
            for output in [log.as_bytes(), debug.as_bytes(), &snapshot, &keys] {
                assert!(!output.windows(form.len()).any(|bytes| bytes == form));
            }
        }
    }
}

#[test]
fn query_times_out_after_five_seconds_by_default() {
    let nodes = cluster(2, &Config::lan());
    let _unread = gossip(&nodes, 1).questions("disk?");
    let answers = gossip(&nodes, 0).query("disk?").ask().unwrap();
    run(&nodes, SECOND * 9 / 2);
    assert_eq!(answers.end(), None);
    run(&nodes, SECOND);
    assert!(answers.end().is_some());
}

#[test]
fn subscriber_buffers_16_mib_by_default() {
    let nodes = cluster(1, &Config::lan());
    let topic = gossip(&nodes, 0).topic("images");
    let mut subscription = topic.subscribe();
    for _ in 0..20 {
        topic.try_publish(vec![7; 1_000_000]).unwrap();
        run(&nodes, 2 * SECOND);
    }
    let updates = std::iter::from_fn(|| subscription.try_next());
    let is_message: Vec<_> = updates.map(|it| matches!(it, TopicUpdate::Message(_))).collect();
    assert_eq!(is_message, [&[true; 16][..], &[false]].concat());
}
