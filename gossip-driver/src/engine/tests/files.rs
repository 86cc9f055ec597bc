//! Warnings about files, and those raised at startup.

use std::fs;
use std::path::Path;

use super::*;
use crate::Events;
use crate::testing::logged::capture_warnings;

fn warnings(events: &mut Events) -> Vec<Warning> {
    let warning = |update| if let Update::Warning(warning) = update { Some(warning) } else { None };
    std::iter::from_fn(|| events.try_next()).filter_map(warning).collect()
}

#[test]
fn failed_writes_are_reported_once_until_one_succeeds() {
    let parent = tempfile::tempdir().unwrap();
    let folder = parent.path().join("data");
    let files = [folder.join("snapshot"), folder.join("keys")];
    fs::create_dir(&folder).unwrap();
    let (_, node) = start(SEED, |builder| builder.snapshot(&files[0]).keys_file(&files[1]));
    let mut events = node.handle.events();
    let mut save = || {
        let engine = node.guard.engine();
        let ((), logged) = capture_warnings(|| {
            engine.save_snapshot();
            engine.save_last_keys();
        });
        let warnings = warnings(&mut events);
        assert_eq!(logged, warnings.iter().map(Warning::to_string).collect::<Vec<_>>());
        let path = |warning| match warning {
            Warning::FileNotWritten { path, .. } => path,
            other => panic!("{other:?}"),
        };
        warnings.into_iter().map(path).collect::<Vec<_>>()
    };
    for _ in 0..2 {
        fs::remove_dir_all(&folder).unwrap();
        assert_eq!(save(), files);
        assert!(save().is_empty(), "the reason is the same");
        assert_eq!(node.handle.write_failures().len(), 2);
        fs::create_dir(&folder).unwrap();
        assert!(save().is_empty());
        assert_eq!(node.handle.write_failures(), []);
    }
}

#[test]
fn damaged_files_are_reported_to_an_early_subscriber() {
    let folder = tempfile::tempdir().unwrap();
    let files = ["snapshot", "keys"].map(|name| folder.path().join(name));
    files.iter().for_each(|file| fs::write(file, "damaged").unwrap());
    let nodes = [start(SEED, |builder| builder.snapshot(&files[0]).keys_file(&files[1]))];
    nodes[0].1.handle.bootstrap();
    run(&nodes, Duration::from_secs(1));
    let mut events = nodes[0].1.handle.events();
    let ((), logged) = capture_warnings(|| run(&nodes, Duration::from_secs(20)));
    assert_eq!(warnings(&mut events), files.map(|path| Warning::FileDamaged { path }));
    assert_eq!(logged, [""; 0], "the start has logged them");
}

#[test]
fn startup_warnings_reach_every_early_subscriber_and_no_late_one() {
    // An IPv4 socket cannot reach this seed, which the node reports before `start` returns.
    let nodes = [start(SEED, |builder| builder.seeds(["[::1]:1"]))];
    run(&nodes, Duration::from_secs(1));
    for _ in 0..2 {
        let warnings = warnings(&mut nodes[0].1.handle.events());
        assert!(matches!(warnings[..], [Warning::Unresolved { .. }]), "{warnings:?}");
    }
    run(&nodes, Duration::from_secs(5));
    assert_eq!(warnings(&mut nodes[0].1.handle.events()), []);
}

fn saved_value(path: &Path, key: &str) -> Option<Vec<u8>> {
    let copy = path.with_extension("copy");
    fs::copy(path, &copy).unwrap();
    let (_, node) = start("127.0.0.99:1", |builder| builder.keys_file(copy));
    node.handle.keys().get_shared(key).map(|it| it.value)
}

#[test]
fn replicated_write_reaches_the_file_unasked() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("keys");
    let nodes = [
        start(SEED, |builder| builder.keys_file(&path)),
        start("127.0.0.2:1", |it| it.seeds([SEED])),
    ];
    run(&nodes, Duration::from_secs(2));
    nodes[1].1.handle.keys().set(Scope::Shared, "a", "1").unwrap();
    run(&nodes, 3 * STEP);
    assert_eq!(saved_value(&path, "a").unwrap(), b"1");

    let bytes = fs::read(&path).unwrap();
    run(&nodes, Config::lan().keys.grace / 4);
    assert_eq!(fs::read(&path).unwrap(), bytes, "an idle node writes nothing");
}

#[test]
fn dropping_the_last_handle_flushes_without_the_driver() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("keys");
    let (_, Prepared { handle, guard: _guard, .. }) =
        start(SEED, |builder| builder.keys_file(&path));
    handle.keys().set(Scope::Shared, "a", "1").unwrap();
    drop(handle);
    assert_eq!(saved_value(&path, "a").unwrap(), b"1");
}

/// Starts a node with the file `keys` in a folder, removes that folder, and sets the key `a`.
fn with_unsaved_key(folder: &Path) -> (SocketAddr, Prepared) {
    let node = start(SEED, |builder| builder.keys_file(folder.join("keys")));
    fs::remove_dir_all(folder).unwrap();
    node.1.handle.keys().set(Scope::Shared, "a", "1").unwrap();
    node
}

#[test]
fn stopped_node_leaves_the_file_to_its_successor() {
    let folder = tempfile::tempdir().unwrap();
    let (_, Prepared { handle, guard, .. }) = with_unsaved_key(folder.path());
    drop(guard);
    fs::create_dir(&folder).unwrap();
    handle.engine().clock().advance(Duration::from_secs(60));
    assert!(handle.keys().flush().wait().is_err());
    drop(handle);
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
}

#[test]
fn flush_fails_and_barrier_waits_until_the_file_can_be_written() {
    let folder = tempfile::tempdir().unwrap();
    let nodes = [with_unsaved_key(folder.path())];
    let keys = nodes[0].1.handle.keys();
    assert!(keys.flush().wait().is_err());
    let [early, barrier] = [(); 2].map(|()| keys.settled());
    let flush = keys.flush();
    run(&nodes, Duration::from_secs(5));
    assert!(flush.wait_timeout(Duration::ZERO).unwrap().is_err());
    assert_eq!(early.wait_timeout(Duration::ZERO), None);

    fs::create_dir(&folder).unwrap();
    run(&nodes, Duration::from_secs(3));
    assert_eq!(barrier.wait_timeout(Duration::ZERO), Some(true));
    assert_eq!(saved_value(&folder.path().join("keys"), "a").unwrap(), b"1");
}

#[test]
fn writes_continue_after_a_log_subscriber_panics() {
    let folder = tempfile::tempdir().unwrap();
    let nodes = [with_unsaved_key(folder.path())];
    let keys = nodes[0].1.handle.keys();
    let panicking = Listener(tracing::Level::WARN, |_: &tracing::Event<'_>| panic!("a broken log"));
    assert!(with_log(panicking, || keys.flush().wait()).is_err());

    fs::create_dir(&folder).unwrap();
    run(&nodes, Duration::from_secs(3));
    assert_eq!(saved_value(&folder.path().join("keys"), "a").unwrap(), b"1");
}

#[test]
fn first_peer_is_saved_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("snapshot");
    let nodes = [start(SEED, |it| it.snapshot(&path)), start("127.0.0.2:1", |it| it.seeds([SEED]))];
    run(&nodes, Duration::from_secs(1));
    assert_eq!(crate::files::Snapshot::load(&path).unwrap().unwrap().members, [nodes[1].0]);
}

#[test]
fn write_that_begins_after_the_shutdown_leaves_the_snapshot_alone() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    let (_, node) = start(SEED, |builder| builder.snapshot(&file));
    let engine = node.guard.engine();
    engine.shared.lock().shut_down_node();
    engine.end();
    fs::write(&file, "the next generation").unwrap();
    engine.save_snapshot();
    assert_eq!(fs::read(&file).unwrap(), b"the next generation");
}
