use std::fs;

use gossip_core::{CommandError, Scope};
use gossip_driver::{Error};
use gossip_driver::error::{KeysFileError};

use crate::Adapter;
use crate::adapter::id;
use crate::ports::with_own_port;
use crate::wait::{done, until};

pub(super) fn keys_file_survives_restart(adapter: Adapter) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("keys");
    let start = || adapter.node(1).cluster("orders").keys_file(&file).start();
    let first = start().unwrap();
    first.keys().set(Scope::Shared, "kept", "1").unwrap();
    first.keys().set(Scope::Shared, "removed", "1").unwrap();
    first.keys().set(Scope::Own, "own", "1").unwrap();
    assert_eq!(first.keys().remove(Scope::Shared, "removed"), Ok(true));
    done(first.shutdown());

    let second = start().unwrap();
    assert!(second.keys().file_error().is_none());
    assert_eq!(second.keys().get_shared("kept").unwrap().value, b"1");
    assert!(second.keys().get_shared("removed").is_none());
    assert!(second.keys().get(&id(1), "own").is_none(), "the application sets it again");
    assert_eq!(second.read(|node| node.keys().records()), 2, "the tombstone is there");
    done(second.leave());

    let mut bytes = fs::read(&file).unwrap();
    bytes[3] ^= 1;
    fs::write(&file, &bytes).unwrap();
    let third = start().unwrap();
    let error = third.keys().file_error().expect("the error is reported");
    assert!(matches!(&*error, KeysFileError::Damaged(damaged) if *damaged == file), "{error}");
    assert!(third.keys().all().is_empty());
    assert_eq!(fs::read(folder.path().join("keys.unused")).unwrap(), bytes);

    // A file that can be neither read nor written is an error at the start.
    let nowhere = folder.path().join("no such folder").join("keys");
    let error = adapter.bind(with_own_port("127.0.0.1")).keys_file(&nowhere).start().unwrap_err();
    assert!(matches!(error, Error::KeysFile(KeysFileError::File { .. })), "{error}");
    assert!(error.to_string().contains("no such folder"), "{error}");
}

/// Size of the value, in bytes.
const SIZE: usize = 500 << 10;

pub(super) fn large_value_arrives(adapter: Adapter) {
    let nodes = adapter.cluster(3);
    let value: Vec<u8> = (0..SIZE).map(|index| (index % 251) as u8).collect();
    nodes[0].keys().set(Scope::Own, "large", &value).unwrap();
    for node in &nodes[1..] {
        until(node, |node| node.keys().get(&id(1), b"large").is_some());
        assert!(node.keys().get(&id(1), "large").unwrap().value == value);
    }
    let error = nodes[0].keys().set(Scope::Own, "larger", vec![0; 2 << 20]).unwrap_err();
    let CommandError::TooLarge { limit } = error else { panic!("{error:?}") };
    assert!((SIZE..=1 << 20).contains(&limit), "{limit}");
    assert_eq!(error.to_string(), format!("larger than the limit of {limit} bytes"));
}
