//! Reading and watching keys.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use gossip_core::{Config, Scope, Status};
use gossip_driver::keys::{KeyChange, KeyWatch};

use crate::net::{Net, id};
use crate::wait::{done, sees, until};

#[tokio::test(start_paused = true)]
async fn dead_owner_keeps_its_keys() {
    let net = Net::new();
    let nodes = net.cluster_with(3, Config::local()).await;
    nodes[1].keys().set(Scope::Own, "service", "2").unwrap();
    until(&nodes[0], |node| node.keys().get(&id(2), b"service").is_some()).await;
    let mut watch = nodes[0].keys().watch("");
    assert!(matches!(done(watch.next()).await, Some(KeyChange::Set(set)) if set.value == b"2"));
    assert_eq!(done(watch.next()).await, Some(KeyChange::Ready));

    done(nodes[1].shutdown()).await;
    sees(&nodes[0], id(2), Status::Dead).await;
    let held = nodes[0].keys().get(&id(2), "service").expect("it stays");
    assert_eq!((held.value.as_slice(), held.owner_status), (&b"2"[..], Some(Status::Dead)));

    nodes[0].forget(id(2)).unwrap();
    let owner = Some(id(2));
    let key = b"service".to_vec();
    let removed = KeyChange::Removed { owner, key };
    assert_eq!(done(watch.next()).await, Some(removed));
    assert_eq!(nodes[0].keys().of(&id(2)), []);
}

/// Waits for the next change: a key, and its value unless it is gone.
async fn change(watch: &mut KeyWatch) -> (String, Option<Vec<u8>>) {
    let text = |key: Vec<u8>| String::from_utf8(key).unwrap();
    match done(watch.next()).await.expect("there is one") {
        KeyChange::Set(set) => (text(set.key), Some(set.value)),
        KeyChange::Removed { key, .. } => (text(key), None),
        other => panic!("{other:?}"),
    }
}

fn value(key: &str, value: &[u8]) -> (String, Option<Vec<u8>>) {
    (key.to_owned(), Some(value.to_vec()))
}

#[tokio::test(start_paused = true)]
async fn key_watch_sees_snapshot_and_changes() {
    let net = Net::new();
    let nodes = net.cluster(3).await;
    let [writer, reader] = [&nodes[1], &nodes[2]].map(|node| node.keys());
    writer.set(Scope::Own, "service/web", "10.0.0.2:80").unwrap();
    writer.set(Scope::Own, "other", "").unwrap();
    nodes[0].keys().set(Scope::Shared, "service/config", "first").unwrap();
    until(&nodes[2], |node| node.keys().iter().count() == 3).await;
    assert!(done(reader.settled()).await);
    assert_eq!((reader.all().len(), reader.of(&id(2)).len()), (3, 2));
    let held = reader.get(&id(2), "service/web").unwrap();
    assert_eq!((held.owner, held.value.as_slice()), (Some(id(2)), &b"10.0.0.2:80"[..]));
    assert!(held.owner_status.is_some_and(|status| status.is_live()));

    let mut watch = reader.watch("service/");
    let mut first = [change(&mut watch).await, change(&mut watch).await];
    first.sort();
    assert_eq!(first, [value("service/config", b"first"), value("service/web", b"10.0.0.2:80")]);
    assert_eq!(watch.try_next(), Some(KeyChange::Ready));
    assert_eq!(watch.try_next(), None);

    // The last value comes, whatever the subscriber missed.
    writer.set(Scope::Shared, "service/config", "second").unwrap();
    writer.set(Scope::Shared, "service/config", "third").unwrap();
    until(&nodes[2], |node| {
        node.keys().get_shared(b"service/config").is_some_and(|held| held.value == b"third")
    })
    .await;
    assert_eq!(change(&mut watch).await, value("service/config", b"third"));
    assert_eq!(watch.try_next(), None);
    assert_eq!(writer.remove(Scope::Own, "service/web"), Ok(true));
    assert_eq!(change(&mut watch).await, ("service/web".to_owned(), None));

    let mut cx = Context::from_waker(Waker::noop());
    assert_eq!(pin!(watch.next()).poll(&mut cx), Poll::Pending);
    done(nodes[2].shutdown()).await;
    assert_eq!(pin!(watch.next()).poll(&mut cx), Poll::Ready(None));
    assert_eq!(done(watch.next()).await, None);
}

#[tokio::test(start_paused = true)]
async fn prefix_finds_keys_of_all_owners() {
    let net = Net::new();
    let nodes = net.cluster_with(3, Config::local()).await;
    for (node, count) in nodes.iter().zip([1, 2, 4]) {
        node.keys().set(Scope::Own, "hits/web", [count]).unwrap();
        node.keys().set(Scope::Own, "hits", [100]).unwrap();
    }
    let keys = nodes[0].keys();
    keys.set(Scope::Shared, "hits/all", [8]).unwrap();
    until(&nodes[0], |node| node.keys().iter().count() == 7).await;
    done(nodes[2].shutdown()).await;
    sees(&nodes[0], id(3), Status::Dead).await;

    let owners: Vec<_> = keys.with_prefix("hits/").iter().map(|entry| entry.owner).collect();
    assert_eq!(owners, [None, Some(id(1)), Some(id(2)), Some(id(3))]);
    let dead = keys.fold_prefix("hits/", 0, |sum, entry| match entry.owner_status {
        Some(Status::Dead) => sum + entry.value[0],
        _ => sum,
    });
    assert_eq!(keys.fold_prefix("hits/", 0, |sum, entry| sum + entry.value[0]), 15);
    assert_eq!(dead, 4);
}
