//! The snapshot file, which persists a node's identity and peers across restarts.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use crc::{CRC_32_ISCSI, Crc};
use gossip_core::{Epoch, NodeId, Status};
use serde::Deserialize;

use crate::Node;
use crate::error::SnapshotError;
use crate::files::keys_writer::RestoredKeys;
use crate::files::replace::Replacement;
use crate::files::{NEW, read, with_suffix};

/// First byte of a file: the version of its format.
const VERSION: u8 = 1;

/// The byte after the checksum that marks version 2 of the format, which means [`Snapshot::was_last`].
const VERSION_OF_LAST: u8 = 2;

/// The byte after the checksum that marks version 3, which a [`Standing`] follows.
const VERSION_OF_STANDING: u8 = 3;

/// The checksum of the version byte and the fields.
const CHECKSUM: Crc<u32> = Crc::<u32>::new(&CRC_32_ISCSI);

/// Whether the node that wrote a snapshot had been ready. The discriminant is the byte in the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Standing {
    Unready = 0,
    Ready = 1,
    /// Its keys file was damaged, and it has not been ready since.
    LacksKeys = 2,
    /// Version 1 of the format does not say.
    #[default]
    Unknown,
}

/// The state that lets a restarted node keep its identity and rejoin its cluster.
///
/// See [`Builder::snapshot`](crate::Builder::snapshot).
///
/// # Format
///
/// The file holds a version byte (1), the first three fields in [postcard](https://postcard.jamesmunns.com) encoding,
/// and a CRC-32C of those bytes. If [`was_last`](Self::was_last) is set, the byte 2 follows. Otherwise a node appends
/// the byte 3, and then 1 if it has been ready, 2 if it has not since its keys file was damaged, and else 0.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Snapshot {
    /// The node's id.
    pub id: NodeId,
    /// The epoch of the node's last run.
    pub epoch: Epoch,
    /// The addresses to rejoin through: live members first, then dead members.
    pub members: Vec<SocketAddr>,
    /// Whether all peers had left or were forgotten. A restarted node still contacts them, but is ready without them.
    #[serde(skip)]
    pub was_last: bool,
    /// It does not count if `was_last` is set, which implies that the node was ready.
    #[serde(skip)]
    pub(crate) standing: Standing,
}

impl Snapshot {
    /// How often a running node checks whether the file needs rewriting.
    pub const PERIOD: Duration = Duration::from_secs(5);

    /// The maximum number of addresses in a file.
    pub const MAX_MEMBERS: usize = 64;

    /// Maximum size of a file, in bytes: far more than that many members take.
    const MAX_SIZE: u64 = 1 << 14;

    /// Creates a snapshot.
    #[must_use]
    pub fn new(id: NodeId, epoch: Epoch, members: Vec<SocketAddr>) -> Self {
        Self { id, epoch, members, was_last: false, standing: Standing::Unknown }
    }

    /// Reads the file at `path`, or returns `None` if it does not exist.
    ///
    /// At most [`MAX_MEMBERS`](Self::MAX_MEMBERS) addresses are loaded.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read or is damaged.
    pub fn load(path: &Path) -> Result<Option<Self>, SnapshotError> {
        let bytes = match read(path, Self::MAX_SIZE + 1) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            bytes => bytes.map_err(|source| failed(path, "read", source))?,
        };
        match decode(&bytes) {
            Some((mut snapshot, rest)) if bytes.len() as u64 <= Self::MAX_SIZE => {
                snapshot.was_last = rest == [VERSION_OF_LAST];
                snapshot.standing = match rest {
                    [VERSION_OF_STANDING, 0] => Standing::Unready,
                    [VERSION_OF_STANDING, 1] => Standing::Ready,
                    [VERSION_OF_STANDING, 2] => Standing::LacksKeys,
                    _ => Standing::Unknown,
                };
                snapshot.members.truncate(Self::MAX_MEMBERS);
                Ok(Some(snapshot))
            }
            _ => Err(SnapshotError::Damaged(path.to_owned())),
        }
    }

    /// Replaces the file at `path` [atomically](crate::files).
    ///
    /// Only the first [`MAX_MEMBERS`](Self::MAX_MEMBERS) addresses are stored.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be written.
    pub fn save(&self, path: &Path) -> Result<(), SnapshotError> {
        let members = &self.members[..self.members.len().min(Self::MAX_MEMBERS)];
        let mut bytes = encode(self.id, self.epoch, members);
        if self.was_last {
            bytes.push(VERSION_OF_LAST);
        } else if self.standing != Standing::Unknown {
            bytes.extend([VERSION_OF_STANDING, self.standing as u8]);
        }
        Replacement::write_whole(path, NEW, &bytes).map_err(|source| failed(path, "write", source))
    }

    /// Reads the file at `path`, or moves a damaged one aside.
    pub(crate) fn recover(
        path: &Path,
    ) -> Result<(Option<Self>, Option<SnapshotError>), SnapshotError> {
        match Self::load(path) {
            Err(damaged @ SnapshotError::Damaged(_)) => {
                let aside = with_suffix(path, ".damaged");
                fs::rename(path, aside).map_err(|source| failed(path, "move aside", source))?;
                Ok((None, Some(damaged)))
            }
            loaded => Ok((loaded?, None)),
        }
    }

    /// Lowers the standing to what the restored keys justify, and settles an unknown one.
    pub(crate) fn review_standing(&mut self, keys: RestoredKeys) {
        let was_ready = self.standing == Standing::Ready
            || (self.standing == Standing::Unknown && keys == RestoredKeys::Some);
        // Without its keys, a node must not outvote a silent seed that may have them.
        let has_all_keys = keys != RestoredKeys::NoFile || self.members.is_empty();
        self.standing = if keys == RestoredKeys::Damaged || self.standing == Standing::LacksKeys {
            Standing::LacksKeys
        } else if self.was_last || (was_ready && has_all_keys) {
            Standing::Ready
        } else {
            Standing::Unready
        };
        self.was_last &= self.standing == Standing::Ready;
    }

    /// Takes a snapshot of a running node: a sample of its live members, then as many dead and `restored` members as
    /// fit. After an outage of the whole cluster, a dead member may be the only one that this node can find again.
    pub(crate) fn of(node: &Node, restored: &[SocketAddr]) -> Self {
        let local = node.local();
        let mut live = Vec::new();
        let mut dead = Vec::new();
        let mut left = HashSet::new();
        for member in node.members().filter(|member| member.id() != local.id()) {
            let address = *member.address();
            match member.status() {
                status if status.is_live() => live.push(address),
                Status::Dead => dead.push(address),
                _ => drop(left.insert(address)),
            }
        }
        let restored = restored.iter().copied().filter(|address| !left.contains(address));
        let mut members = Vec::new();
        add(&mut members, live);
        add(&mut members, dead);
        add(&mut members, restored);
        Self::new(local.id(), local.epoch(), members)
    }
}

/// Adds as many of these addresses as fit, sampled evenly.
fn add(members: &mut Vec<SocketAddr>, addresses: impl IntoIterator<Item = SocketAddr>) {
    let mut known: HashSet<_> = members.iter().copied().collect();
    let new: Vec<_> = addresses.into_iter().filter(|address| known.insert(*address)).collect();
    let room = Snapshot::MAX_MEMBERS - members.len();
    if room > 0 {
        members.extend(new.iter().step_by(new.len().div_ceil(room).max(1)));
    }
}

/// Returns the version byte, the fields and their checksum.
fn encode(id: NodeId, epoch: Epoch, members: &[SocketAddr]) -> Vec<u8> {
    let mut bytes = postcard::to_vec(&(VERSION, id, epoch, members)).expect("a vector has room");
    bytes.extend(CHECKSUM.checksum(&bytes).to_le_bytes());
    bytes
}

/// Returns the snapshot and the bytes after its checksum, or `None` if the file is damaged.
fn decode(bytes: &[u8]) -> Option<(Snapshot, &[u8])> {
    let ((version, snapshot), rest) = postcard::take_from_bytes::<(u8, _)>(bytes).ok()?;
    let checksum = CHECKSUM.checksum(&bytes[..bytes.len() - rest.len()]);
    let rest = rest.strip_prefix(&checksum.to_le_bytes())?;
    (version == VERSION).then_some((snapshot, rest))
}

fn failed(path: &Path, action: &'static str, source: io::Error) -> SnapshotError {
    SnapshotError::File { path: path.to_owned(), action, source }
}

#[cfg(test)]
mod tests {
    use gossip_core::{Config, Instant, Local};

    use super::*;

    fn address(number: u16) -> SocketAddr {
        ([10, 0, 0, 1], number).into()
    }

    fn snapshot() -> Snapshot {
        let members = (1..4).map(address).collect();
        Snapshot::new(NodeId::from_u128(7), Epoch::new(8).unwrap(), members)
    }

    #[test]
    fn snapshot_survives_saving_and_loading() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("snapshot");
        assert_eq!(Snapshot::load(&file).unwrap(), None);
        for _ in 0..2 {
            snapshot().save(&file).unwrap();
            assert_eq!(Snapshot::load(&file).unwrap(), Some(snapshot()));
        }
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 1, "nothing else is left");
    }

    #[test]
    fn any_damage_is_detected() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("snapshot");
        snapshot().save(&file).unwrap();
        let whole = fs::read(&file).unwrap();
        let flipped = (0..8 * whole.len()).map(|bit| {
            let mut bytes = whole.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            bytes
        });
        let cut = (0..whole.len()).map(|len| whole[..len].to_vec());
        for bytes in flipped.chain(cut).chain([vec![0; whole.len()]]) {
            fs::write(&file, &bytes).unwrap();
            assert!(matches!(Snapshot::load(&file), Err(SnapshotError::Damaged(_))), "{bytes:?}");
        }
    }

    #[test]
    fn file_holds_limited_number_of_members() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("snapshot");
        let all = || (1..=Snapshot::MAX_MEMBERS as u16 + 9).map(address).collect::<Vec<_>>();
        let mut crowded = snapshot();
        crowded.members = all();
        crowded.save(&file).unwrap();
        crowded.members.truncate(Snapshot::MAX_MEMBERS);
        assert_eq!(Snapshot::load(&file).unwrap().as_ref(), Some(&crowded));

        let write = |members: &[_]| fs::write(&file, encode(crowded.id, crowded.epoch, members));
        write(&all()).unwrap();
        assert_eq!(Snapshot::load(&file).unwrap().as_ref(), Some(&crowded), "by another program");
        write(&vec![address(1); 100_000]).unwrap();
        assert!(matches!(Snapshot::load(&file), Err(SnapshotError::Damaged(_))));
    }

    #[cfg(unix)]
    #[test]
    fn only_owner_reads_a_new_file() {
        use std::os::unix::fs::PermissionsExt as _;

        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("snapshot");
        let left = with_suffix(&file, NEW);
        fs::write(&left, "").unwrap();
        fs::set_permissions(left, fs::Permissions::from_mode(0o666)).unwrap();
        snapshot().save(&file).unwrap();
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn file_errors_name_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let error = Snapshot::load(folder.path()).unwrap_err().to_string();
        assert_eq!(error, format!("cannot read the snapshot {}", folder.path().display()));
        let error = snapshot().save(&folder.path().join("no/snapshot")).unwrap_err().to_string();
        assert!(error.starts_with("cannot write the snapshot "), "{error}");
    }

    #[test]
    fn addresses_are_added_while_there_is_room() {
        let mut members = Vec::new();
        add(&mut members, (0..40).map(address));
        add(&mut members, (20..40).chain(100..150).chain(100..150).map(address));
        let spread = (100..150).step_by(3);
        assert_eq!(members, (0..40).chain(spread).map(address).collect::<Vec<_>>());
        add(&mut members, (200..300).map(address));
        add(&mut members, [address(300)]);
        assert!(members.len() <= Snapshot::MAX_MEMBERS, "{}", members.len());
    }

    #[test]
    fn restored_members_stay_until_replaced() {
        let local = Local::new(NodeId::from_u128(7), Epoch::new(9).unwrap(), address(9));
        let mut node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
        let restored = [address(1), address(2)];
        assert_eq!(Snapshot::of(&node, &restored).members, restored);

        let mut buf = [0; 2_000];
        for number in 100..300 {
            let (id, at) = (NodeId::from_u128(number.into()), address(number));
            let local = Local::new(id, Epoch::default(), at);
            let mut other = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
            other.join(Instant::ORIGIN, [address(9)]);
            let len = other.poll_transmit(Instant::ORIGIN, &mut buf).unwrap().bytes.len();
            node.handle_datagram(Instant::ORIGIN, &at, &mut buf[..len]).unwrap();
            if number == 100 {
                let members = [address(100), address(1), address(2)];
                assert_eq!(Snapshot::of(&node, &restored).members, members);
            }
        }
        let members = Snapshot::of(&node, &[]).members.len();
        assert!((Snapshot::MAX_MEMBERS / 2..=Snapshot::MAX_MEMBERS).contains(&members));
    }
}
