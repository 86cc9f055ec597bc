//! Joining through seeds.

use std::time::Duration;

use conformance::Log;
use gossip_core::events::JoinError;
use gossip_core::{CommandError, MAX_META, Status};
use gossip_driver::Warning;
use gossip_driver::error::SeedError;
use tokio::time::timeout;
use tracing::Level;

use crate::net::{Net, id, own_id, probeless_config};
use crate::wait::{TIMEOUT, done, joins, sees, until, warning};

#[tokio::test(start_paused = true)]
async fn cancelled_join_leaves_no_trace() {
    let net = Net::new();
    let nobody = net.free_address();
    let one = net.node(1).start().await.unwrap();
    let other = net.node(2).start().await.unwrap();
    for _ in 0..100 {
        drop(one.join([nobody]));
    }
    assert!(timeout(Duration::from_millis(1), one.join([nobody])).await.is_err());

    // Only the waiting was cancelled: the join itself continues.
    drop(one.join([other.local_addr()]));
    until(&one, |node| node.live_peer_count() == 1).await;
    joins(&one, &other).await;
}

#[tokio::test(start_paused = true)]
async fn dead_seed_does_not_delay_join() {
    let net = Net::new();
    let nodes = net.cluster(2).await;
    let nobody = net.free_address();
    let late = net.node(3).start().await.unwrap();
    let outcomes = done(late.join([nodes[0].local_addr(), nobody, nodes[1].local_addr()])).await;
    let ids: Vec<_> = outcomes.iter().map(|outcome| outcome.result.as_ref().ok()).collect();
    assert_eq!(ids, [Some(&nodes[0].id()), None, Some(&nodes[1].id())]);
    assert!(matches!(outcomes[1].result, Err(SeedError::Join(_))));
    until(&late, |node| node.live_peer_count() == 2).await;
}

#[tokio::test(start_paused = true)]
async fn late_joiner_learns_all_members() {
    let net = Net::new();
    let nodes = net.cluster(4).await;
    // More than one datagram holds.
    let meta = [7; MAX_META];
    for node in &nodes {
        node.set_meta(&meta).unwrap();
    }
    let late = net.node(5).meta("late").start().await.unwrap();
    joins(&late, &nodes[2]).await;
    until(&late, move |node| {
        node.members().filter(|member| member.meta() == meta.as_slice()).count() == 4
    })
    .await;
    let id = late.id();
    for node in &nodes {
        until(node, move |node| node.member(&id).is_some_and(|member| member.meta() == b"late"))
            .await;
    }
    let too_large = late.set_meta(&[0; MAX_META + 1]);
    assert_eq!(too_large, Err(CommandError::TooLarge { limit: MAX_META }));
}

#[tokio::test(start_paused = true)]
async fn leave_waits_for_no_join() {
    let net = Net::new();
    let mut config = probeless_config();
    config.leave_timeout = 10 * TIMEOUT;
    config.join.timeout = 10 * TIMEOUT;
    let nodes = net.cluster_with(2, config).await;
    let nobody = net.free_address();
    let joining = nodes[1].join([nobody]);
    done(nodes[1].leave()).await;
    sees(&nodes[0], id(2), Status::Left).await;
    let outcomes = done(joining).await;
    assert!(matches!(outcomes[0].result, Err(SeedError::Stopped)), "{outcomes:?}");
}

#[tokio::test(start_paused = true)]
async fn leaving_node_begins_no_join() {
    let net = Net::new();
    let mut config = probeless_config();
    config.leave_timeout = 10 * TIMEOUT;
    config.join.timeout = 10 * TIMEOUT;
    let nodes = net.cluster_with(2, config).await;
    done(nodes[0].shutdown()).await;

    // No member is there to acknowledge it.
    let leaving = nodes[1].leave();
    let nobody = net.free_address();
    let seeds = [nobody.to_string(), "localhost:1".to_owned()];
    let outcomes = done(nodes[1].join(seeds)).await;
    for outcome in outcomes {
        assert!(matches!(outcome.result, Err(SeedError::Stopped)), "{outcome:?}");
    }
    done(nodes[1].shutdown()).await;
    done(leaving).await;
}

#[tokio::test(start_paused = true)]
async fn seed_of_another_cluster_is_reported() {
    let net = Net::new();
    let [log_here, log_there] = [own_id(), own_id()].map(|id| (id, Log::of(id)));
    let here = net.node(1).id(log_here.0).cluster("here").start().await.unwrap();
    let there = net.node(2).id(log_there.0).cluster("there").start().await.unwrap();
    let mut events_here = here.events();
    let mut events_there = there.events();
    let nobody = net.free_address();
    let outcomes = done(there.join([here.local_addr(), nobody])).await;
    assert_eq!(outcomes[0].seed, here.local_addr().to_string());
    let errors: Vec<_> = outcomes.iter().map(|seed| seed.result.as_ref().unwrap_err()).collect();
    assert!(
        matches!(
            errors[..],
            [SeedError::Join(JoinError::OtherCluster), SeedError::Join(JoinError::NoAnswer)]
        ),
        "{errors:?}"
    );
    assert_eq!(here.live_peer_count(), 0);
    assert!(here.stats().rejected.cluster > 0);

    // Each of both sides tells its application and its log.
    let expected = Warning::OtherCluster { from: there.local_addr() };
    assert_eq!(warning(&mut events_here).await, expected);
    log_here.1.has_once(Level::WARN, "it belongs to another cluster");
    let seeds = vec![(here.local_addr(), JoinError::OtherCluster)];
    let warnings = [warning(&mut events_there).await, warning(&mut events_there).await];
    assert!(warnings.contains(&Warning::NoSeed { seeds }), "{warnings:?}");
    log_there
        .1
        .has_once(Level::WARN, "cluster name, encryption key or protocol version does not match");
    log_there.1.has_once(Level::WARN, "no answer in time");
}
