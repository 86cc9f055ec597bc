//! A killed process leaves a whole file of shared keys, from which the next one restores them.
//! The other member gives back what the file does not have.

use std::path::Path;
use std::time::Duration;
use std::{env, thread};

use gossip_driver::files::{KeysFile, SavedKeys};
use gossip_std_threads::{Config, Gossip, NodeId, Scope};

use crate::{FILE, KILLS, TIMEOUT, WRITING, start_writer};

/// Number of keys in a file: a write takes long enough to be killed.
const KEYS: u32 = 64;

/// The key that changes while the writer is away from its cluster.
const MISSED: &str = "missed";

fn file(path: &Path) -> KeysFile {
    KeysFile::new(path, "")
}

fn start(id: u128, path: &Path) -> Gossip {
    let mut config = Config::local();
    config.join.timeout = TIMEOUT;
    config.rumors.interval = Duration::from_millis(20);
    config.repair.interval = Duration::from_millis(20);
    let builder = gossip_std_threads::bind("127.0.0.1:0").config(config);
    builder.id(NodeId::from_u128(id)).keys_file(path).start().unwrap()
}

/// Writes files of changing length, until the process is killed. Each has all keys of a round.
fn write_until_killed(path: &Path) {
    let node = gossip_std_threads::bind("127.0.0.1:0").config(Config::local()).start().unwrap();
    let written_at = file(path).load().unwrap().unwrap().written_at;
    for round in 0..=u64::MAX {
        let value = vec![round as u8; 1 + (round % 7) as usize * 300];
        for key in 0..KEYS {
            node.keys().set(Scope::Shared, key.to_le_bytes(), &value).unwrap();
        }
        let mut bytes = Vec::new();
        node.read(|node| node.export_shared_keys(gossip_core::Instant::ORIGIN, &mut bytes));
        file(path).save(&SavedKeys::new(written_at, bytes)).unwrap();
        if round == 0 {
            println!("\n{WRITING}");
        }
    }
}

#[test]
fn killed_writer_leaves_an_intact_keys_file() {
    if let Some(path) = env::var_os(FILE) {
        return write_until_killed(path.as_ref());
    }
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("keys");
    let home = start(1, &folder.path().join("home"));
    start(2, &path).shutdown().wait_timeout(TIMEOUT).unwrap();
    for kill in 0..KILLS {
        let mut writer = start_writer("keys_file::killed_writer_leaves_an_intact_keys_file", &path);
        home.keys().set(Scope::Shared, MISSED, kill.to_le_bytes()).unwrap();
        // Each round kills the process at another moment of its writing.
        thread::sleep(Duration::from_micros(3_000 + kill * 97 % 5_000));
        writer.kill().unwrap();
        writer.wait().unwrap();

        let node = start(2, &path);
        assert!(node.keys().file_error().is_none(), "{:?}", node.keys().file_error());
        let held = node.keys().all().into_iter().filter(|held| held.key != MISSED.as_bytes());
        let values: Vec<_> = held.map(|held| held.value).collect();
        assert!(values.iter().all(|value| *value == values[0]), "they are of one round");
        assert_eq!(values.len(), KEYS as usize);
        drop(node.join([home.local_addr()]));
        let missed = node.until(move |node| {
            let missed = node.keys().get_shared(MISSED.as_bytes());
            missed.is_some_and(|held| held.value == kill.to_le_bytes())
        });
        assert_eq!(missed.wait_timeout(TIMEOUT), Some(true), "the other member gives it back");
        node.shutdown().wait_timeout(TIMEOUT).unwrap();
    }
}
