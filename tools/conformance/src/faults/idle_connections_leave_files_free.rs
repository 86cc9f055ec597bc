use std::fs::File;

use super::open_files::FileLimit;
use crate::Adapter;
use crate::adapter::probeless_config;
use crate::wait::{TIMEOUT, done};

/// The usual limit on macOS. One idle connection for each pair of 14 nodes would take 364 descriptors.
const LIMIT: u64 = 256;

pub(super) fn run(adapter: Adapter) {
    let _limit = FileLimit::new(LIMIT);
    let nodes = adapter.cluster_with(14, probeless_config());
    let _inboxes = Vec::from_iter(nodes.iter().map(|node| node.events()));
    for from in &nodes {
        for to in nodes.iter().filter(|to| to.id() != from.id()) {
            done(from.send_reliable(to.id(), "hello", TIMEOUT)).unwrap();
            File::open("/dev/null").unwrap();
        }
    }
}
