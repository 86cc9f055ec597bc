//! A fuzz target that reads arbitrary bytes as a snapshot file.

use std::path::PathBuf;
use std::{env, fs};

use crc::{CRC_32_ISCSI, Crc};
use gossip_driver::error::SnapshotError;
use gossip_driver::files::Snapshot;

use super::bounds;

/// The checksum at the end of a file.
pub(super) const CHECKSUM: Crc<u32> = Crc::<u32>::new(&CRC_32_ISCSI);

/// Length of the shortest encoded address: family, IPv4 address and port.
const MIN_ADDRESS_LEN: usize = 6;

/// Bytes that a decoder may reserve for the members that a file announces.
const RESERVED: usize = 1 << 20;

/// Bytes that reading a file may allocate besides those for the members: a fixed part, and a part per byte.
const READING: usize = 4 << 10;
const PER_BYTE: usize = 64;

/// The byte after the checksum that marks the snapshot of a cluster's last member.
const WAS_LAST: u8 = 2;

/// Runs the target. Returns the snapshot if the file is intact.
///
/// The lowest bit of the first byte decides whether a valid checksum is appended to the rest. If the next bit is set,
/// the upper six follow as one more byte.
pub fn snapshot(bytes: &[u8]) -> Option<Snapshot> {
    let (&choice, contents) = bytes.split_first()?;
    let mut contents = contents.to_vec();
    if choice & 1 == 0 {
        contents.extend(CHECKSUM.checksum(&contents).to_le_bytes());
    }
    if choice & 2 != 0 {
        contents.push(choice >> 2);
    }
    let snapshot = load(&contents)?;
    assert!(!snapshot.was_last || contents.ends_with(&[WAS_LAST]), "the file has no such mark");
    assert!(
        snapshot.members.len() <= contents.len() / MIN_ADDRESS_LEN,
        "more members than the file can hold"
    );
    let encoded = save(&snapshot);
    assert!(encoded.len() <= contents.len(), "the file has a shorter encoding than the saved one");
    assert_eq!(load(&encoded).as_ref(), Some(&snapshot));
    Some(snapshot)
}

/// Returns the bytes of a saved snapshot.
fn save(snapshot: &Snapshot) -> Vec<u8> {
    let file = tempfile::NamedTempFile::new_in(folder()).unwrap();
    snapshot.save(file.path()).unwrap();
    fs::read(file.path()).unwrap()
}

/// Reads a file with these bytes. Returns `None` if it is damaged.
fn load(bytes: &[u8]) -> Option<Snapshot> {
    let file = tempfile::NamedTempFile::new_in(folder()).unwrap();
    fs::write(file.path(), bytes).unwrap();
    let (loaded, allocated) = bounds::allocated(|| Snapshot::load(file.path()));
    assert!(allocated <= RESERVED + READING + PER_BYTE * bytes.len(), "{allocated} bytes");
    match loaded {
        Ok(snapshot) => Some(snapshot.expect("the file exists")),
        Err(SnapshotError::Damaged(path)) => {
            assert_eq!(path, file.path());
            None
        }
        Err(error) => panic!("{error}"),
    }
}

/// Returns a folder for files: in memory where the system has one, because that is 50 times as fast.
pub(super) fn folder() -> PathBuf {
    let memory = PathBuf::from("/dev/shm");
    if memory.is_dir() { memory } else { env::temp_dir() }
}
