//! The limit on the agent's open files.

use std::sync::OnceLock;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The soft limit where the hard one is infinite, as on macOS, which may refuse more than its `OPEN_MAX`.
const OPEN_MAX: u64 = 10_240;

/// The limit that an agent with streams needs: its node may hold 1,900 sockets, and the API may take half of the limit.
const NEEDED_FOR_STREAMS: u64 = 4_096;

/// The soft limit before it was raised.
static ORIGINAL: OnceLock<u64> = OnceLock::new();

/// Raises the soft limit as far as the system allows: each connection of the node or the API takes a file.
pub(super) fn raise() {
    let limit = getrlimit(Resource::Nofile);
    let highest = limit.maximum.unwrap_or(OPEN_MAX);
    if let Some(current) = limit.current
        && current < highest
    {
        ORIGINAL.get_or_init(|| current);
        // With a lower limit the API accepts fewer connections.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(highest), ..limit });
    }
}

/// Returns the soft limit that child processes get back, if the agent has raised its own.
pub(super) fn original() -> Option<u64> {
    ORIGINAL.get().copied()
}

/// Undoes [`raise`], so that the next program in this process finds the original limit.
pub(super) fn restore() {
    if let current @ Some(_) = original() {
        let _ = setrlimit(Resource::Nofile, Rlimit { current, ..getrlimit(Resource::Nofile) });
    }
}

/// Warns if the streams of a large cluster could exhaust the limit.
pub(super) fn check_for_streams() {
    if let Some(limit) = getrlimit(Resource::Nofile).current
        && limit < NEEDED_FOR_STREAMS
    {
        tracing::warn!(
            "the open-file limit of {limit} is too low for streams in a large cluster: \
             raise the hard limit to {NEEDED_FOR_STREAMS}"
        );
    }
}
