use std::{fs, thread};
use std::time::{Duration, Instant};

use gossip_core::{OnConflict, Status};
use gossip_driver::{Error, Snapshot, SnapshotError};

use crate::Adapter;
use crate::adapter::{tolerant_config, id, own_address, fast_detection_config};
use crate::wait::{TIMEOUT, done, joins, sees, until};

pub(super) fn damaged_snapshot_is_moved_aside(adapter: Adapter) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    let node = adapter.bind("127.0.0.1:0").snapshot(&file).start().unwrap();
    done(node.shutdown());
    let mut bytes = fs::read(&file).unwrap();
    bytes[3] ^= 1;
    fs::write(&file, &bytes).unwrap();

    let clean = adapter.bind("127.0.0.1:0").snapshot(&file).start().unwrap();
    assert_ne!(clean.id(), node.id());
    let error = clean.snapshot_error().expect("the error is reported");
    assert!(matches!(&*error, SnapshotError::Damaged(damaged) if *damaged == file));
    assert_eq!(error.to_string(), format!("the snapshot {} is damaged", file.display()));
    assert_eq!(fs::read(folder.path().join("snapshot.damaged")).unwrap(), bytes);
    let kept = Snapshot::load(&file).unwrap().expect("there is a new one");
    assert_eq!(kept.id, clean.id());

    // A file that can be neither read nor written is an error at the start.
    let nowhere = folder.path().join("no such folder").join("snapshot");
    let error = adapter.bind("127.0.0.1:0").snapshot(&nowhere).start().unwrap_err();
    assert!(matches!(error, Error::Snapshot(SnapshotError::File { .. })), "{error}");
    assert!(error.to_string().contains("no such folder"), "{error}");
}

pub(super) fn dead_members_meet_again_through_snapshot(adapter: Adapter) {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name);
    let moving = || adapter.bind("127.0.0.1:0").snapshot(file("moves")).config(fast_detection_config());
    let stays_at = own_address();
    let staying = || adapter.bind(stays_at).id(id(2)).snapshot(file("stays")).config(fast_detection_config());
    let (moves, stays) = (moving().start().unwrap(), staying().start().unwrap());
    let leaves = adapter.node(3).config(fast_detection_config()).start().unwrap();
    let crashes = adapter.node(4).config(fast_detection_config()).start().unwrap();
    for other in [&stays, &leaves, &crashes] {
        joins(other, &moves);
    }
    until(&moves, |node| node.live_peer_count() == 3);

    // One after the other, the node loses all that it knows.
    done(leaves.leave());
    sees(&moves, id(3), Status::Left);
    done(stays.shutdown());
    sees(&moves, id(2), Status::Dead);
    done(moves.shutdown());
    let kept = Snapshot::load(&file("moves")).unwrap().expect("it is written at the end");
    assert_eq!(kept.members.len(), 2, "not the one that left");
    for address in [crashes.local_addr(), stays_at.into()] {
        assert!(kept.members.contains(&address), "{kept:?}");
    }
    done(crashes.shutdown());

    // No node has an address of the other, except in that file.
    let (moves, _stays) = (moving().start().unwrap(), staying().start().unwrap());
    sees(&moves, id(2), Status::Up);
}

pub(super) fn loser_of_conflict_keeps_snapshot(adapter: Adapter) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    // Two processes use one file by mistake, and so have one id.
    let config = tolerant_config().with(|config| config.on_conflict = OnConflict::Stop);
    let start = || {
        let builder = adapter.bind("127.0.0.1:0").config(config.clone()).snapshot(&file);
        builder.start().unwrap()
    };
    let (first, second) = (start(), start());
    assert_eq!(first.id(), second.id());
    let epoch = second.local().epoch();
    assert!(first.local().epoch() < epoch);

    drop(second.join([first.local_addr()]));
    assert!(!done(first.until(|_| false)), "the older one stops");
    done(first.shutdown());
    let kept = Snapshot::load(&file).unwrap().expect("the newer one wrote it");
    assert!(kept.epoch >= epoch, "{} is not {}", kept.epoch.get(), epoch.get());
}

pub(super) fn node_rejoins_through_snapshot(adapter: Adapter) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    let home = adapter.node(1).start().unwrap();

    // The options give neither id nor epoch: they come from chance, the wall clock and the file.
    let first = adapter.bind("127.0.0.1:0").snapshot(&file).start().unwrap();
    let before = first.local().epoch();
    joins(&first, &home);
    done(first.shutdown());
    let kept = Snapshot::load(&file).unwrap().expect("it is written at the end");
    assert_eq!((kept.id, kept.epoch), (first.id(), before));
    assert_eq!(kept.members, [home.local_addr()]);

    // A clock that went back changes nothing.
    let restarted = adapter.bind("127.0.0.1:0").epoch(crate::adapter::epoch(1)).snapshot(&file);
    let restarted = restarted.start().unwrap();
    assert_eq!(restarted.id(), first.id());
    assert_eq!(restarted.local().epoch().get(), before.get() + 1);
    until(&restarted, |node| node.member(&id(1)).is_some());
    let (id, address) = (restarted.id(), restarted.local_addr());
    until(&home, move |node| node.member(&id).is_some_and(|m| *m.address() == address));
    assert!(restarted.snapshot_error().is_none());

    // If it were killed now, without another write, it would still find its cluster.
    let kept = Snapshot::load(&file).unwrap().expect("it is written at the start");
    assert_eq!((kept.epoch.get(), kept.members), (before.get() + 1, vec![home.local_addr()]));
}

pub(super) fn running_node_writes_snapshot(adapter: Adapter) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    let home = adapter.node(1).start().unwrap();
    let node = adapter.node(2).snapshot(&file).start().unwrap();
    joins(&node, &home);

    let begin = Instant::now();
    while Snapshot::load(&file).unwrap().unwrap().members != [home.local_addr()] {
        assert!(begin.elapsed() < Snapshot::PERIOD + TIMEOUT, "it is still as at the start");
        thread::sleep(Duration::from_millis(20));
    }
    assert!(node.snapshot_error().is_none());
}
