//! Snapshot files.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use gossip_core::config::OnConflict;
use gossip_core::{Config, Scope, Status};
use gossip_driver::error::SnapshotError;
use gossip_driver::files::Snapshot;
use gossip_driver::{Error, Gossip};
use tokio::time::{Instant, sleep};

use crate::net::{Net, base_config, id};
use crate::wait::{TIMEOUT, done, joins, sees, until};

#[tokio::test(start_paused = true)]
async fn damaged_snapshot_is_moved_aside() {
    let net = Net::new();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    let node = net.unnumbered().snapshot(&file).start().await.unwrap();
    done(node.shutdown()).await;
    let mut bytes = fs::read(&file).unwrap();
    bytes[3] ^= 1;
    fs::write(&file, &bytes).unwrap();

    let clean = net.unnumbered().snapshot(&file).start().await.unwrap();
    assert_ne!(clean.id(), node.id());
    let error = clean.snapshot_error().expect("the error is reported");
    assert!(matches!(&*error, SnapshotError::Damaged(damaged) if *damaged == file));
    assert_eq!(error.to_string(), format!("the snapshot {} is damaged", file.display()));
    assert_eq!(fs::read(folder.path().join("snapshot.damaged")).unwrap(), bytes);
    let kept = Snapshot::load(&file).unwrap().expect("there is a new one");
    assert_eq!(kept.id, clean.id());

    // A file that can be neither read nor written is an error at the start.
    let nowhere = folder.path().join("no such folder").join("snapshot");
    let error = net.unnumbered().snapshot(&nowhere).start().await.unwrap_err();
    assert!(matches!(error, Error::Snapshot(SnapshotError::File { .. })), "{error}");
    assert!(error.to_string().contains("no such folder"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn dead_members_meet_again_through_snapshot() {
    let net = Net::new();
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name);
    let moving = || net.unnumbered().snapshot(file("moves")).config(Config::local());
    let stays_at = net.free_address();
    let staying = || net.bind(stays_at).id(id(2)).snapshot(file("stays")).config(Config::local());
    let moves = moving().start().await.unwrap();
    let stays = staying().start().await.unwrap();
    let leaves = net.node(3).config(Config::local()).start().await.unwrap();
    let crashes = net.node(4).config(Config::local()).start().await.unwrap();
    for other in [&stays, &leaves, &crashes] {
        joins(other, &moves).await;
    }
    until(&moves, |node| node.live_peer_count() == 3).await;

    // One after the other, the node loses all that it knows.
    done(leaves.leave()).await;
    sees(&moves, id(3), Status::Left).await;
    done(stays.shutdown()).await;
    sees(&moves, id(2), Status::Dead).await;
    done(moves.shutdown()).await;
    let kept = Snapshot::load(&file("moves")).unwrap().expect("it is written at the end");
    assert_eq!(kept.members.len(), 2, "not the one that left");
    for address in [crashes.local_addr(), stays_at] {
        assert!(kept.members.contains(&address), "{kept:?}");
    }
    done(crashes.shutdown()).await;

    // No node has an address of the other, except in that file.
    let moves = moving().start().await.unwrap();
    let _stays = staying().start().await.unwrap();
    sees(&moves, id(2), Status::Up).await;
}

#[tokio::test(start_paused = true)]
async fn loser_of_an_id_conflict_leaves_the_snapshot_unchanged() {
    let net = Net::new();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    // Two processes use one file by mistake, and so have one id.
    let config = base_config().with(|config| config.on_conflict = OnConflict::Stop);
    let start = || {
        let builder = net.unnumbered().config(config.clone()).snapshot(&file);
        builder.start()
    };
    let first = start().await.unwrap();
    tokio::time::advance(Duration::from_secs(1)).await;
    let second = start().await.unwrap();
    assert_eq!(first.id(), second.id());
    let written = Snapshot::new(first.id(), first.local().epoch(), Vec::new());
    written.save(&file).unwrap();
    assert!(written.epoch < second.local().epoch());

    drop(second.join([first.local_addr()]));
    assert!(!done(second.until(|_| false)).await, "the newer one stops");
    done(second.shutdown()).await;
    assert_eq!(Snapshot::load(&file).unwrap(), Some(written));
}

/// Returns a snapshot file with the id of `original`, and the folder that holds it.
fn image_of(original: &Gossip) -> (tempfile::TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    Snapshot::new(original.id(), original.local().epoch(), Vec::new()).save(&file).unwrap();
    (folder, file)
}

#[tokio::test(start_paused = true)]
async fn clone_draws_a_new_id_and_stores_it() {
    // The seed is another member, or the original.
    for seed in [0, 1] {
        let net = Net::new();
        let nodes = net.cluster(2).await;
        let original = &nodes[1];
        original.keys().set(Scope::Shared, "shared", "1").unwrap();
        tokio::time::advance(Duration::from_millis(100)).await;
        let (_folder, file) = image_of(original);
        let builder = net.unnumbered().snapshot(&file).seeds([nodes[seed].local_addr()]);
        let clone = builder.start().await.unwrap();
        clone.keys().set(Scope::Own, "role", "clone").unwrap();

        until(&clone, |node| node.local().id() != id(2)).await;
        let new = clone.id();
        assert_eq!((clone.local().id(), original.id()), (new, id(2)));
        until(&clone, |node| node.keys().get_shared(b"shared").is_some()).await;
        let address = original.local_addr();
        for node in [&nodes[0], original, &clone] {
            until(node, move |node| {
                node.live_peer_count() == 2
                    && node.member(&id(2)).is_some_and(|it| *it.address() == address)
                    && node.keys().get(&new, b"role").is_some()
            })
            .await;
        }
        assert_eq!(Snapshot::load(&file).unwrap().unwrap().id, new);
    }
}

#[tokio::test(start_paused = true)]
async fn clone_with_a_set_id_or_a_seat_stops() {
    let net = Net::new();
    let nodes = net.cluster(2).await;
    let original = &nodes[1];
    tokio::time::advance(Duration::from_millis(100)).await;
    for builder in [net.unnumbered().id(id(2)), net.unnumbered().seat(0, 1)] {
        let (_folder, file) = image_of(original);
        let clone = builder.snapshot(&file).seeds([nodes[0].local_addr()]).start().await.unwrap();
        done(clone.stopped()).await;
        let winner = clone.read(|node| node.conflict_winner().copied());
        assert_eq!((clone.id(), winner), (id(2), Some(original.local_addr())));
        let address = original.local_addr();
        until(&nodes[0], move |node| *node.member(&id(2)).unwrap().address() == address).await;
    }
}

#[tokio::test(start_paused = true)]
async fn running_node_writes_snapshot() {
    let net = Net::new();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    let home = net.node(1).start().await.unwrap();
    let node = net.node(2).snapshot(&file).start().await.unwrap();
    joins(&node, &home).await;

    let begin = Instant::now();
    while Snapshot::load(&file).unwrap().unwrap().members != [home.local_addr()] {
        assert!(begin.elapsed() < Snapshot::PERIOD + TIMEOUT, "it is still as at the start");
        sleep(Duration::from_millis(20)).await;
    }
    assert!(node.snapshot_error().is_none());
}
