//! Clusters over an application's transport that fails, under a paused clock.

use std::time::Duration;

use futures_util::future::try_join_all;
use gossip_tokio::testing::Network;
use gossip_tokio::topics::TopicUpdate;
use gossip_tokio::{Config, Delivery, Event, Gossip, Update, Warning};
use tokio::time::{Instant, sleep};

use crate::custom::Custom;
use crate::nodes::{address, cluster, node, start_all};
use crate::{TIMEOUT, converge, done, metric, suspects, warning};

#[tokio::test(start_paused = true)]
async fn streams_are_renewed_each_hour_without_loss() {
    let nodes = cluster(&Network::new(1), 3).await;
    let mut events: Vec<_> = nodes.iter().map(Gossip::events).collect();
    sleep(Duration::from_secs(3_700)).await;
    for (node, events) in nodes.iter().zip(&mut events) {
        assert_eq!(suspects(events), []);
        let metrics = ["dialed", "failed", "datagrams_dropped", "outgoing", "incoming"];
        assert_eq!(metrics.map(|name| metric(node, name)), [4, 0, 0, 2, 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn proxy_that_cuts_connections_causes_no_suspicion_and_no_gap() {
    let network = Network::new(1);
    // More nodes than one source has slots.
    let nodes = start_all((1..=8).map(|number| Custom::proxied().node(&network, number))).await;
    let mut events: Vec<_> = nodes.iter().map(Gossip::events).collect();
    let mut subscription = nodes[7].topic("orders").subscribe();
    for number in 0..200_u8 {
        nodes[0].topic("orders").publish([number]).await.unwrap();
        if number % 20 == 0 {
            network.reset_connections();
        }
        let received = done(subscription.next()).await;
        assert!(
            matches!(&received, Some(TopicUpdate::Message(it)) if *it.payload == [number]),
            "{received:?}"
        );
        sleep(Duration::from_millis(100)).await;
    }
    assert!(metric(&nodes[0], "failed") >= 10);
    assert!(events.iter_mut().all(|events| suspects(events).is_empty()));
}

#[tokio::test(start_paused = true)]
async fn stalled_member_has_a_bounded_queue_and_delays_no_other() {
    let network = Network::new(1);
    let nodes = cluster(&network, 4).await;
    let mut events = nodes[0].events();
    let mut subscription = nodes[1].topic("bulk").subscribe();
    network.partition([address(4)]);
    let mut longest_queue = 0;
    for _ in 0..2_000 {
        let _ = nodes[0].send(nodes[3].id(), &[0; 1_000], Delivery::Datagram);
        done(nodes[0].topic("bulk").publish([0; 1_000])).await.unwrap();
        assert!(matches!(done(subscription.next()).await, Some(TopicUpdate::Message(_))));
        longest_queue = longest_queue.max(metric(&nodes[0], "queued_bytes"));
    }
    assert!((200 << 10..260 << 10).contains(&longest_queue), "{longest_queue}");
    assert!(metric(&nodes[0], "datagrams_dropped") > 1_000);
    converge(&nodes[..3]).await;
    assert!(suspects(&mut events).iter().all(|suspect| *suspect == address(4)));
}

#[tokio::test(start_paused = true)]
async fn streams_recover_after_a_partition_of_any_length() {
    for seconds in [2, 10, 30, 300] {
        let network = Network::new(1);
        let nodes = cluster(&network, 5).await;
        sleep(Duration::from_secs(30)).await;
        network.partition([address(5)]);
        sleep(Duration::from_secs(seconds)).await;
        network.heal();
        sleep(Duration::from_secs(15)).await;
        for (from, to) in (0..4).flat_map(|other| [(other, 4), (4, other)]) {
            assert!(
                datagram_arrives(&nodes[from], &nodes[to]).await,
                "{from} to {to} after {seconds} s"
            );
        }
    }
}

/// Returns whether a datagram arrives that is sent once, and never through another member.
async fn datagram_arrives(from: &Gossip, to: &Gossip) -> bool {
    let mut events = to.events();
    from.send(to.id(), b"direct", Delivery::Datagram).unwrap();
    sleep(Duration::from_millis(100)).await;
    std::iter::from_fn(|| events.try_next())
        .any(|it| matches!(it, Update::Event(Event::Message(_))))
}

#[tokio::test(start_paused = true)]
async fn cluster_forms_although_a_dial_outlasts_the_queue() {
    let network = Network::new(1);
    let slow = Custom::with_dial_time(Duration::from_millis(1_100));
    let nodes = try_join_all(
        (1..=12).map(|number| slow.node(&network, number).config(Config::wan()).start()),
    );
    let nodes = nodes.await.unwrap();
    let begin = Instant::now();
    converge(&nodes).await;
    assert!(begin.elapsed() < Duration::from_secs(15), "{:?}", begin.elapsed());
    assert!(nodes.iter().all(|node| metric(node, "failed") == 0));
}

#[tokio::test(start_paused = true)]
async fn node_that_cannot_be_dialed_warns() {
    let network = Network::new(1);
    let _seed = Custom::proxied().node(&network, 1).start().await.unwrap();
    let node = Custom::proxied().node(&network, 2).advertise(address(9)).start().await.unwrap();
    let expected = Warning::NotDialed { seed: address(1), advertised: address(9) };
    assert_eq!(warning(&mut node.events()).await, expected);
}

#[tokio::test(start_paused = true)]
async fn node_without_requests_has_streams_and_serves_no_request() {
    let network = Network::new(1);
    let config = Config::lan().with(|config| config.requests.enabled = false);
    let nodes =
        [node(&network, 1).config(config), node(&network, 2)].map(|builder| builder.start());
    let nodes = try_join_all(nodes).await.unwrap();
    converge(&nodes).await;
    let _events = nodes[0].events();
    assert!(nodes[1].send_reliable(nodes[0].id(), "bulk", TIMEOUT).await.is_err());
    assert_eq!(nodes[0].stats().traffic.requests_received, 0);
}

#[tokio::test(start_paused = true)]
async fn stopping_node_serves_nothing_while_it_drains_and_drops_its_transport() {
    let network = Network::new(1);
    let nodes = cluster(&network, 3).await;
    network.partition([address(3)]);
    for _ in 0..200 {
        nodes[0].send(nodes[2].id(), &[0; 1_000], Delivery::Datagram).unwrap();
    }
    let _inbox = nodes[0].events();
    let begin = Instant::now();
    let stopping = nodes[0].shutdown();
    sleep(Duration::from_millis(300)).await;
    assert!(
        nodes[1].send_reliable(nodes[0].id(), "late", Duration::from_millis(500)).await.is_err()
    );
    stopping.await;
    assert!((1_000..1_010).contains(&begin.elapsed().as_millis()), "{:?}", begin.elapsed());
    assert!(network.listen(address(1)).is_ok(), "its address is free");
}
