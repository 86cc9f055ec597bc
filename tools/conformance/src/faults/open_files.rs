//! Lowers the open-file limit of this process.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// A guard that restores the limit when it is dropped.
pub(super) struct FileLimit(Rlimit);

impl FileLimit {
    pub(super) fn new(limit: u64) -> Self {
        let before = getrlimit(Resource::Nofile);
        setrlimit(Resource::Nofile, Rlimit { current: Some(limit), ..before }).unwrap();
        Self(before)
    }
}

impl Drop for FileLimit {
    fn drop(&mut self) {
        setrlimit(Resource::Nofile, self.0).unwrap();
    }
}
