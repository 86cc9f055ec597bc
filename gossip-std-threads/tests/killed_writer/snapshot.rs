//! A killed process leaves a whole snapshot, from which the next one returns.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use std::{env, thread};

use gossip_std_threads::files::Snapshot;
use gossip_std_threads::members::Epoch;
use gossip_std_threads::{Config, NodeId};

use crate::{FILE, KILLS, TIMEOUT, WRITING, start_writer};

/// Writes snapshots of changing content and length, until the process is killed.
fn write_until_killed(file: &Path) {
    let before = Snapshot::load(file).unwrap().unwrap();
    let port = before.members[0].port();
    println!("\n{WRITING}");
    for number in 1..=u16::MAX {
        // The live member comes first. The others no longer exist.
        let gone = (0..number % 60).map(|host| SocketAddr::from(([127, 0, 1, host as u8], port)));
        let members = before.members.iter().copied().take(1).chain(gone).collect();
        let epoch = Epoch::new(before.epoch.get() + u64::from(number)).unwrap();
        Snapshot::new(before.id, epoch, members).save(file).unwrap();
    }
}

#[test]
fn killed_writer_leaves_an_intact_snapshot() {
    if let Some(file) = env::var_os(FILE) {
        return write_until_killed(file.as_ref());
    }
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("snapshot");
    let mut config = Config::local();
    config.rumors.interval = Duration::from_millis(20);
    let start =
        || gossip_std_threads::bind("127.0.0.1:0").cluster("snapshot").config(config.clone());
    let home = start().start().unwrap();
    let id = NodeId::from_u128(2);
    let mut epoch = Epoch::new(1).unwrap();
    Snapshot::new(id, epoch, vec![home.local_addr()]).save(&file).unwrap();

    for kill in 0..KILLS {
        let mut writer = start_writer("snapshot::killed_writer_leaves_an_intact_snapshot", &file);
        // Each round kills the process at another moment of its writing.
        thread::sleep(Duration::from_micros(kill * 97 % 2_000));
        writer.kill().unwrap();
        writer.wait().unwrap();

        let kept = Snapshot::load(&file).unwrap().expect("it is whole");
        assert!(kept.epoch >= epoch, "never an older one again");
        let node = start().epoch(epoch).snapshot(&file).start().unwrap();
        assert!(node.snapshot_error().is_none());
        epoch = node.local().epoch();
        assert_eq!((node.id(), epoch.get()), (id, kept.epoch.get() + 1));
        let back = home.until(move |node| node.member(&id).is_some_and(|m| m.epoch() == epoch));
        assert_eq!(back.wait_timeout(TIMEOUT), Some(true));
        node.shutdown().wait_timeout(TIMEOUT).unwrap();
    }
}
