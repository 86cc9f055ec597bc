//! Warnings about files, and those raised at startup.

use std::fs;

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
            engine.save_keys();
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
