//! The files of every release open whole. A file in `tests/stored` never changes.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use gossip_core::{Config, Epoch, Instant, KeyRing, Local, Node, NodeId};
use gossip_driver::files::{KeysFile, Snapshot};

fn stored(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored").join(name)
}

#[test]
fn snapshot_names_node_and_members() {
    let snapshot = Snapshot::load(&stored("snapshot")).unwrap().unwrap();
    let id = "384161e954be4a808c0ce5fc8e86e072".parse().unwrap();
    let members = vec![([127, 0, 0, 1], 28_662).into()];
    let epoch = Epoch::new(1_798_127_904_882).unwrap();
    assert_eq!(snapshot, Snapshot::new(id, epoch, members));
}

#[test]
fn snapshot_of_version_2_marks_the_last_member() {
    let mut expected = Snapshot::load(&stored("snapshot")).unwrap().unwrap();
    expected.was_last = true;
    assert_eq!(Snapshot::load(&stored("snapshot-2")).unwrap(), Some(expected));
}

/// Returns a node that has restored a keys file as soon as it was written.
fn restored(name: &str) -> Node<SocketAddr> {
    let config = Config::lan();
    let saved = KeysFile::new(stored(name), "shop").load().unwrap().unwrap();
    let local = Local::new(
        NodeId::from_u128(1),
        Epoch::new(1).unwrap(),
        SocketAddr::from(([127, 0, 0, 1], 1)),
    );
    let mut node = Node::new(Instant::ORIGIN, local, config, [0; 32]).unwrap();
    node.set_wall_clock(Instant::ORIGIN, saved.written_at);
    node.restore_shared_keys(Instant::ORIGIN, &saved.bytes, Duration::ZERO).unwrap();
    node
}

#[test]
fn keys_file_restores_all_keys_except_removed_ones() {
    let node = restored("keys");
    assert!(node.keys().restore_lacks_history());
    let value = |key: &str| node.keys().get_shared(key.as_bytes()).map(|found| found.value);
    assert_eq!(value("text"), Some("größer".as_bytes()));
    assert_eq!(value("bytes"), Some(&[0, 1, 255][..]));
    assert_eq!(value("lasting"), Some(&b"ten days"[..]));
    assert_eq!(value("removed"), None);
}

/// Release 0.1.4 wrote this file while it withheld the keys of `keys` from its peers. It kept those in
/// `keys.quarantined` too, which therefore need not be read.
#[test]
fn keys_file_has_the_keys_that_were_in_quarantine() {
    let [original, rewritten] = ["keys", "keys-in-quarantine"].map(restored);
    assert!(!rewritten.keys().restore_lacks_history());
    for key in ["text", "bytes"] {
        let [before, after] = [&original, &rewritten].map(|node| {
            node.keys().get_shared(key.as_bytes()).map(|found| (found.value, found.version))
        });
        assert!(before.is_some() && after == before, "{key}");
    }
    assert!(rewritten.keys().get_shared(b"removed").is_none());
}

#[test]
fn keyring_has_both_keys() {
    let text = std::fs::read_to_string(stored("ring")).unwrap();
    let ring: KeyRing = text.parse().unwrap();
    assert_eq!(ring.keys().len(), 2);
}

#[test]
fn keys_file_of_version_2_has_a_checkpoint_and_a_log() {
    let node = restored("keys-2");
    let keys: Vec<_> = node.keys().iter().map(|it| (it.key, it.value)).collect();
    assert_eq!(keys, [(&b"lasting"[..], &b"ten days"[..]), (b"logged", b"2"), (b"saved", b"1")]);
    assert!(node.keys().expires_at(None, b"lasting").is_some());
}
