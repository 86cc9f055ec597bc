//! A log may panic on any thread, as `println!` does once its pipe is closed. No caller may hang then.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use conformance::Listener;
use gossip_std_threads::Error;

const TIMEOUT: Duration = Duration::from_secs(60);

static IS_CLOSED: AtomicBool = AtomicBool::new(false);

#[test]
fn failing_log_ends_all_waiting() {
    tracing::subscriber::set_global_default(Listener(
        tracing::Level::INFO,
        |_: &tracing::Event<'_>| {
            assert!(!IS_CLOSED.load(Ordering::Relaxed), "the pipe is closed");
        },
    ))
    .unwrap();
    let parent = tempfile::tempdir().unwrap();
    let folder = parent.path().join("data");
    fs::create_dir(&folder).unwrap();
    let start = || {
        let file = folder.join("snapshot");
        gossip_std_threads::bind("127.0.0.1:0").snapshot(file).start()
    };
    let node = start().unwrap();
    IS_CLOSED.store(true, Ordering::Relaxed);
    assert!(matches!(start(), Err(Error::System(_))));

    // The node warns that it cannot write its snapshot. Unlike a removal, renaming cannot race with a write.
    fs::rename(&folder, parent.path().join("moved")).unwrap();
    assert_eq!(node.shutdown().wait_timeout(TIMEOUT), Some(()));
}
