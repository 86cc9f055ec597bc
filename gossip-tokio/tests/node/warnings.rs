//! Warnings, and their log lines.

use std::fs;
use std::time::Duration;

use conformance::Log;
use gossip_core::events::JoinError;
use gossip_core::{CommandError, Scope};
use gossip_driver::events::DropReason;
use gossip_driver::{Gossip, TopicUpdate, Warning};
use tracing::Level;

use crate::net::{Net, base_config, own_id};
use crate::wait::{done, joins, warning};

#[tokio::test(start_paused = true)]
async fn absent_seed_warns_once() {
    let net = Net::new();
    let id = own_id();
    let log = Log::of(id);
    let nobody = net.free_address();
    let mut config = base_config();
    config.join.timeout = Duration::from_millis(200);
    let node = net.node(1).id(id).config(config).cluster("a").seeds([nobody]);
    let node = node.start().await.unwrap();
    let mut events = node.events();
    let expected = Warning::NoSeed { seeds: vec![(nobody, JoinError::NoAnswer)] };
    assert_eq!(warning(&mut events).await, expected);
    for _ in 0..2 {
        assert!(done(node.join([nobody])).await[0].result.is_err());
    }
    log.has_once(Level::WARN, "cannot join through these seeds");

    // A node with a member can do without the seed.
    let id = own_id();
    let log = Log::of(id);
    let other = net.node(2).id(id).cluster("a").start().await.unwrap();
    joins(&other, &node).await;
    assert!(done(other.join([nobody])).await[0].result.is_err());
    log.has_no_warning();
}

#[tokio::test(start_paused = true)]
async fn unwritable_keys_file_warns_once() {
    let net = Net::new();
    let id = own_id();
    let log = Log::of(id);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("keys");
    let node = net.node(1).id(id).keys_file(&file).start().await.unwrap();
    let mut events = node.events();
    folder.close().unwrap();
    node.keys().set(Scope::Shared, "limits/web", "100").unwrap();
    let reported = warning(&mut events).await;
    assert!(
        matches!(&reported, Warning::FileNotWritten { path, .. } if *path == file),
        "{reported:?}"
    );
    assert!(node.keys().file_error().is_some());
    // The last write fails for the same reason.
    done(node.shutdown()).await;
    assert_eq!(events.try_next(), None);
    log.has_once(Level::WARN, "cannot write the keys file");
}

#[tokio::test(start_paused = true)]
async fn damaged_file_warns_once() {
    let net = Net::new();
    let id = own_id();
    let log = Log::of(id);
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("snapshot");
    fs::write(&path, "no snapshot").unwrap();
    let node = net.node(1).id(id).snapshot(&path).start().await.unwrap();
    assert_eq!(warning(&mut node.events()).await, Warning::FileDamaged { path });
    done(node.shutdown()).await;
    log.has_once(Level::WARN, "is damaged");
}

#[tokio::test(start_paused = true)]
async fn key_limit_is_named_and_logged_once() {
    let net = Net::new();
    let id = own_id();
    let log = Log::of(id);
    let config = base_config().with(|config| config.keys.max_per_member = 2);
    let node = net.node(1).id(id).config(config).start().await.unwrap();
    let keys = node.keys();
    let written = ["a", "b", "c", "d"].map(|key| keys.set(Scope::Own, key, "1").err());
    assert_eq!(written, [None, None, Some(CommandError::StoreFull), Some(CommandError::StoreFull)]);
    let limit = keys.exceeded_limit(Scope::Own, "c", "1").expect("it was refused");
    assert_eq!((limit.setting, limit.value), ("keys.max_per_member", 2));
    assert_eq!(keys.exceeded_limit(Scope::Shared, "c", "1"), None);
    done(node.shutdown()).await;
    log.has_once(Level::WARN, "key limit reached: this member owns 2 keys (`keys.max_per_member`)");
}

fn counter(node: &Gossip, name: &str) -> u64 {
    let metric = node.metrics().into_iter().find(|metric| format!("{}_total", metric.name) == name);
    metric.expect("the counter").samples[0].value as u64
}

#[tokio::test(start_paused = true)]
async fn dropped_events_warn_and_count() {
    let net = Net::new();
    let id = own_id();
    let log = Log::of(id);
    let node = net.node(1).id(id).start().await.unwrap();
    // The snapshot fills the buffer.
    let _slow = node.events_with_capacity(1);
    let mut quick = node.events();
    for key in ["a", "b", "c"] {
        node.keys().set(Scope::Shared, key, "1").unwrap();
    }
    assert_eq!(counter(&node, "gossip_dropped_events_total"), 3);
    assert_eq!(node.current_warnings(), [Warning::Dropped(DropReason::SlowEventReader)]);
    log.has_once(Level::WARN, "dropped events");
    assert_eq!(std::iter::from_fn(|| quick.try_next()).count(), 4, "no warning is among them");

    tokio::time::advance(base_config().join.timeout * 3).await;
    assert_eq!(node.current_warnings(), []);
}

#[tokio::test(start_paused = true)]
async fn gap_warns_and_counts() {
    let net = Net::new();
    let id = own_id();
    let log = Log::of(id);
    let config = base_config().with(|config| config.broadcast.window = Duration::from_secs(2));
    let mut nodes = net.cluster_with(2, config.clone()).await;
    nodes.push(net.node(3).id(id).config(config).start().await.unwrap());
    let [publisher, _, subscriber] = &nodes[..] else { unreachable!() };
    joins(subscriber, publisher).await;
    let mut updates = subscriber.topic("news").subscribe();
    done(publisher.topic("news").publish("first")).await.unwrap();
    assert!(matches!(done(updates.next()).await, Some(TopicUpdate::Message(_))));

    net.network.partition([subscriber.local_addr()]);
    done(publisher.topic("news").publish("lost")).await.unwrap();
    // This outlasts the retention of the message.
    tokio::time::sleep(Duration::from_secs(10)).await;
    net.network.heal();
    done(publisher.topic("news").publish("last")).await.unwrap();
    assert!(matches!(done(updates.next()).await, Some(TopicUpdate::Gap { .. })));
    assert_eq!(counter(subscriber, "gossip_dropped_ranges_total"), 1);
    assert!(subscriber.current_warnings().contains(&Warning::Dropped(DropReason::Gap)));
    log.has_once(Level::WARN, "could not be recovered in time");
}
