//! A fuzz target that reads arbitrary bytes as a keys file, and restores them under high and low key limits.

use std::fs;
use std::time::Duration;

use gossip_core::{CommandError, Config, Instant, Node};
use gossip_driver::error::KeysFileError;
use gossip_driver::files::{KeysFile, LogEnd, SavedKeys};

use super::snapshot::{CHECKSUM, folder};
use crate::choices::Choices;
use crate::net::{CLUSTER, id, node};

const NOW: Instant = Instant::from_micros(1_000_000_000);

/// How far a file got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Damaged,
    Malformed,
    Restored(usize),
    /// The keys exceed the low limit with this name.
    Exceeds(&'static str),
}

/// Runs the target. Four bytes choose whether a checksum is added, the two low limits and the file's age.
pub fn keys_file(input: &[u8]) -> Outcome {
    let mut choices = Choices(input);
    let adds_checksum = choices.flag();
    let low = Config::lan().with(|config| {
        config.keys.max = choices.pick(&[64, 1, 0]);
        config.keys.max_bytes = choices.pick(&[4_096, 8, 0]);
    });
    let away = choices.pick(&[Duration::ZERO, Duration::from_hours(1), Duration::MAX]);
    let mut bytes = choices.0.to_vec();
    if adds_checksum {
        bytes.extend(CHECKSUM.checksum(&[CLUSTER.as_bytes(), &bytes].concat()).to_le_bytes());
    }
    let Some(saved) = load(&bytes) else { return Outcome::Damaged };
    let Some(unlimited) = restore(&saved, &Config::lan(), away) else { return Outcome::Malformed };
    let limited = restore(&saved, &low, away).expect("the limits do not make a file malformed");
    for node in [&unlimited, &limited] {
        let mut export = SavedKeys::new(saved.written_at, Vec::new());
        node.export_shared_keys(NOW, &mut export.bytes);
        assert!(restore(&export, node.config(), Duration::ZERO).is_some(), "a malformed export");
    }
    if let Some(limit) = limited.keys().restore_limit() {
        return Outcome::Exceeds(limit);
    }
    for value in unlimited.keys().iter() {
        assert!(limited.keys().get_shared(value.key).is_some(), "a key was skipped silently");
    }
    Outcome::Restored(limited.keys().records())
}

/// Reads a file with these bytes, and checks that saving keeps its contents. Returns `None` if it is damaged.
fn load(bytes: &[u8]) -> Option<SavedKeys> {
    let path = tempfile::NamedTempFile::new_in(folder()).unwrap().into_temp_path();
    fs::write(&path, bytes).unwrap();
    let file = KeysFile::new(&*path, CLUSTER);
    let mut saved = match file.load() {
        Err(KeysFileError::Damaged(_) | KeysFileError::OtherCluster { .. }) => return None,
        loaded => loaded.unwrap().expect("the file exists"),
    };
    saved.end = LogEnd::Intact;
    file.save(&saved).unwrap();
    assert_eq!(file.load().unwrap().as_ref(), Some(&saved));
    Some(saved)
}

/// Returns a new node with the saved keys, or `None` if they are malformed.
fn restore(saved: &SavedKeys, config: &Config, away: Duration) -> Option<Node<u32>> {
    let mut node = node(NOW, id(0), 1, 0, config).node;
    node.set_wall_clock(NOW, saved.written_at);
    if let Err(error) = node.restore_shared_keys(NOW, &saved.bytes, away) {
        assert_eq!(error, CommandError::Malformed);
        assert_eq!(node.keys().records(), 0, "a malformed file was restored in part");
        return None;
    }
    super::store::check_quotas(&node, &config.keys);
    Some(node)
}
