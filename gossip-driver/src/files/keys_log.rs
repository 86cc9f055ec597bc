//! Writes the keys file: appends batches of changes, and builds checkpoints beside it.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::disk::Disk;
use super::keys_file::VERSION;
use super::replace::Replacement;
use super::{KeysFile, NEW, SavedKeys, frame};
use crate::error::KeysFileError;

/// The number of bytes of a checkpoint after which it is synced. One large sync at its end would stall the log.
const SYNC_BYTES: u64 = 4 << 20;

/// What to write next. It is taken under the node's lock, and written without it.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    pub(super) number: u64,
    pub(super) written_at: u64,
    /// The changes since the last batch.
    pub(super) changes: Vec<u8>,
    /// Whether the changes go to the log, and not only to a checkpoint.
    pub(super) appends: bool,
    pub(super) page: Option<Page>,
}

/// A page of a checkpoint.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) bytes: Vec<u8>,
    pub(super) is_first: bool,
    pub(super) is_last: bool,
}

/// A copy of the file as the start found it, which must be on disk before a checkpoint replaces the file.
#[derive(Debug)]
pub(super) struct Backup {
    pub(super) path: PathBuf,
    pub(super) bytes: Vec<u8>,
}

/// The open keys file.
#[derive(Debug)]
pub(crate) struct KeysLog {
    file: KeysFile,
    /// `None` once it has been written.
    backup: Option<Backup>,
    /// `None` until a checkpoint has succeeded.
    log: Option<Frames>,
    checkpoint: Option<(Replacement, Frames)>,
}

impl KeysLog {
    pub(super) fn new(file: KeysFile, backup: Option<Backup>) -> Self {
        Self { file, backup, log: None, checkpoint: None }
    }

    /// Writes a batch. After an error, only a new checkpoint can follow, because a failed sync may have lost data
    /// that the next one does not report.
    pub(crate) fn write(&mut self, batch: &Batch) -> Result<(), KeysFileError> {
        self.try_write(batch).map_err(|source| {
            self.log = None;
            self.checkpoint = None;
            self.file.failed("write", source)
        })
    }

    fn try_write(&mut self, batch: &Batch) -> io::Result<()> {
        if batch.appends {
            let log = self.log.as_mut().expect("a checkpoint precedes the log");
            log.write(batch.written_at, &[&batch.changes])?;
            log.sync()?;
            ensure_at(self.file.path(), &log.file)?;
        }
        let Some(page) = &batch.page else { return Ok(()) };
        if page.is_first {
            // An abandoned checkpoint deletes its temporary file, which has the name of the next.
            self.checkpoint = None;
        }
        let (replacement, mut frames) = match self.checkpoint.take() {
            Some(checkpoint) => checkpoint,
            None => self.begin_checkpoint(batch.written_at)?,
        };
        // An empty frame would end the checkpoint.
        if !batch.changes.is_empty() || !page.bytes.is_empty() {
            frames.write(batch.written_at, &[&batch.changes, &page.bytes])?;
        }
        if page.is_last {
            frames.write(batch.written_at, &[])?;
            replacement.commit()?;
            self.log = Some(frames);
            return Ok(());
        }
        if frames.len - frames.synced >= SYNC_BYTES {
            frames.sync()?;
        }
        self.checkpoint = Some((replacement, frames));
        Ok(())
    }

    fn begin_checkpoint(&mut self, written_at: u64) -> io::Result<(Replacement, Frames)> {
        if let Some(Backup { path, bytes }) = &self.backup {
            Replacement::write_whole(path, NEW, bytes)?;
            self.backup = None;
        }
        let disk = Arc::clone(&self.file.disk);
        let replacement = Replacement::begin(Arc::clone(&disk), self.file.path(), NEW)?;
        let file = Arc::clone(replacement.file());
        disk.write(&file, &[VERSION])?;
        let mut frames = Frames { disk, file, len: 1, synced: 0 };
        frames.write(written_at, &[self.file.cluster.as_bytes()])?;
        Ok((replacement, frames))
    }
}

impl KeysFile {
    /// Replaces the file atomically.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be written.
    pub fn save(&self, saved: &SavedKeys) -> Result<(), KeysFileError> {
        let page = Page { bytes: saved.bytes.clone(), is_first: true, is_last: true };
        let batch = Batch { written_at: saved.written_at, page: Some(page), ..Batch::default() };
        KeysLog::new(self.clone(), None).write(&batch)
    }
}

/// Fails if an open file has been deleted, moved or replaced, so that a restart would not find what was written to it.
#[cfg(unix)]
fn ensure_at(path: &Path, file: &File) -> io::Result<()> {
    use std::os::unix::fs::MetadataExt;

    let [named, open] = [path.metadata()?, file.metadata()?].map(|it| (it.dev(), it.ino()));
    if named == open { Ok(()) } else { Err(io::Error::other("another file has replaced it")) }
}

#[cfg(not(unix))]
fn ensure_at(path: &Path, _file: &File) -> io::Result<()> {
    path.metadata().map(drop)
}

/// A file that grows by frames.
#[derive(Debug)]
struct Frames {
    disk: Arc<dyn Disk>,
    file: Arc<File>,
    len: u64,
    synced: u64,
}

impl Frames {
    fn write(&mut self, written_at: u64, body: &[&[u8]]) -> io::Result<()> {
        let frame = frame::encode(self.len, written_at, body);
        self.disk.write(&self.file, &frame)?;
        self.len += frame.len() as u64;
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        self.disk.sync(&self.file)?;
        self.synced = self.len;
        Ok(())
    }
}
