//! The schedule on which a running node writes its snapshot.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use gossip_core::{Instant, Status};

use crate::error::SnapshotError;
use crate::files::snapshot::Standing;
use crate::files::{Snapshot, is_disk_full};
use crate::{Node, trace};

/// The snapshot file of a node, and its content.
pub(crate) struct SnapshotWriter {
    pub(crate) path: PathBuf,
    /// The content of the file, unless the last write has failed.
    written: Snapshot,
    has_failed: bool,
    /// Whether the node has been ready in this run, so that the members in the file are superseded.
    is_ready: bool,
    /// The member list's fingerprint and the number of restored members when the file was last found up to date. This
    /// avoids scanning a large member list.
    checked: Option<(u64, usize)>,
    /// When to check whether the file is out of date; `None` while a thread writes it.
    pub(crate) deadline: Option<Instant>,
    /// Whether the file was damaged at the start.
    pub(crate) was_damaged: bool,
    /// The last error.
    pub(crate) error: Option<Arc<SnapshotError>>,
}

impl SnapshotWriter {
    /// Writes the snapshot of a new generation, before any other node learns of it.
    ///
    /// # Errors
    ///
    /// The file cannot be written. A full disk is an error only if the next start would otherwise choose the same
    /// epoch, as `may_reuse_epoch` says.
    pub(crate) fn start(
        now: Instant,
        path: PathBuf,
        snapshot: Snapshot,
        damaged: Option<SnapshotError>,
        may_reuse_epoch: bool,
    ) -> Result<Self, SnapshotError> {
        if let Some(error) = &damaged {
            trace::snapshot(snapshot.id, error);
        }
        let result = match snapshot.save(&path) {
            Err(error) if !is_disk_full(&error) => return Err(error),
            Err(error) if may_reuse_epoch => {
                trace::epoch_not_stored(snapshot.id);
                return Err(error);
            }
            result => result,
        };
        let mut writer = Self::new(now, path, snapshot.clone(), damaged);
        writer.finish_write(now, snapshot, result);
        Ok(writer)
    }

    /// Creates the schedule of a file that holds `written`.
    fn new(now: Instant, path: PathBuf, written: Snapshot, error: Option<SnapshotError>) -> Self {
        let deadline = Some(now + Snapshot::PERIOD);
        Self {
            path,
            written,
            has_failed: false,
            is_ready: false,
            checked: None,
            deadline,
            was_damaged: error.is_some(),
            error: error.map(Arc::new),
        }
    }

    /// Returns the error of the last write, if it failed.
    pub(crate) fn write_error(&self) -> Option<&SnapshotError> {
        if self.has_failed { self.error.as_deref() } else { None }
    }

    /// Returns whether the file lists no member, although it can be written.
    pub(crate) fn lacks_members(&self) -> bool {
        self.written.members.is_empty() && !self.has_failed
    }

    /// Brings the next check forward, unless a write is in progress.
    pub(crate) fn check_now(&mut self, now: Instant) {
        self.deadline = self.deadline.map(|_| now);
    }

    /// Records that the node is ready, and that its keys are on disk.
    pub(crate) fn on_ready(&mut self, now: Instant) {
        if !std::mem::replace(&mut self.is_ready, true) {
            self.checked = None;
            self.check_now(now);
        }
    }

    /// Returns whether to write the file now.
    pub(crate) fn is_stale(&mut self, now: Instant, node: &Node, restored: &[SocketAddr]) -> bool {
        if self.deadline.is_none_or(|deadline| deadline > now) {
            return false;
        }
        let state = Some((node.fingerprint(), restored.len()));
        let stale =
            self.has_failed || (self.checked != state && self.next(node, restored) != self.written);
        self.checked = if stale { None } else { state };
        self.deadline = (!stale).then_some(now + Snapshot::PERIOD);
        stale
    }

    /// Returns the snapshot that the file should hold. A node that lists no live or dead peer keeps the members of the
    /// file. So does an isolated node, which may have forgotten members that are alive.
    pub(crate) fn next(&self, node: &Node, restored: &[SocketAddr]) -> Snapshot {
        let kept = if node.is_isolated() { &self.written.members } else { restored };
        let mut snapshot = Snapshot::of(node, kept);
        snapshot.standing = if self.is_ready { Standing::Ready } else { self.written.standing };
        let is_alone =
            node.live_peer_count() == 0 && node.members().all(|it| it.status() != Status::Dead);
        if is_alone && !node.is_isolated() {
            snapshot.members.clone_from(&self.written.members);
            snapshot.was_last =
                !snapshot.members.is_empty() && (self.is_ready || self.written.was_last);
        }
        snapshot
    }

    pub(crate) fn finish_write(
        &mut self,
        now: Instant,
        written: Snapshot,
        result: Result<(), SnapshotError>,
    ) {
        self.deadline = Some(now + Snapshot::PERIOD);
        self.has_failed = result.is_err();
        match result {
            Ok(()) => self.written = written,
            Err(error) => self.error = Some(Arc::new(error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use gossip_core::{Config, Epoch, Local, NodeId};

    use super::*;

    #[test]
    fn file_is_written_when_out_of_date() {
        let local =
            Local::new(NodeId::from_u128(1), Epoch::default(), "10.0.0.1:1".parse().unwrap());
        let node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
        let restored = ["10.0.0.2:1".parse().unwrap()];
        let current = Snapshot::of(&node, &restored);
        let mut snapshot_writer =
            SnapshotWriter::new(Instant::ORIGIN, "snapshot".into(), current.clone(), None);

        let deadline = snapshot_writer.deadline.unwrap();
        assert_eq!(deadline, Instant::ORIGIN + Snapshot::PERIOD);
        assert!(!snapshot_writer.is_stale(Instant::ORIGIN, &node, &restored), "not yet");
        assert!(!snapshot_writer.is_stale(deadline, &node, &restored), "it is up to date");
        assert_eq!(snapshot_writer.deadline, Some(deadline + Snapshot::PERIOD));

        snapshot_writer.written.epoch = Epoch::MAX;
        snapshot_writer.checked = None;
        let deadline = snapshot_writer.deadline.unwrap();
        assert!(snapshot_writer.is_stale(deadline, &node, &restored));
        assert_eq!(snapshot_writer.deadline, None, "not again while it is being done");
        let full = SnapshotError::Damaged("snapshot".into());
        snapshot_writer.finish_write(deadline, current.clone(), Err(full));
        assert!(snapshot_writer.write_error().is_some());
        snapshot_writer.written = current.clone();
        let deadline = snapshot_writer.deadline.unwrap();
        assert!(
            snapshot_writer.is_stale(deadline, &node, &restored),
            "only a write ends a failure"
        );
        snapshot_writer.finish_write(deadline, current.clone(), Ok(()));
        assert!(snapshot_writer.write_error().is_none());
        assert!(!snapshot_writer.is_stale(snapshot_writer.deadline.unwrap(), &node, &restored));
    }

    #[test]
    fn node_without_peers_keeps_the_stored_members() {
        let local =
            Local::new(NodeId::from_u128(1), Epoch::default(), "10.0.0.1:1".parse().unwrap());
        let node = Node::new(Instant::ORIGIN, local, Config::lan(), [0; 32]).unwrap();
        let mut written = Snapshot::of(&node, &[]);
        written.members.push("10.0.0.2:1".parse().unwrap());
        let snapshot_writer =
            SnapshotWriter::new(Instant::ORIGIN, "snapshot".into(), written.clone(), None);
        assert_eq!(snapshot_writer.next(&node, &[]), written);
    }
}
