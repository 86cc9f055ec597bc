//! Topics on limited links.

use std::time::Duration;

use gossip_tokio::testing::{Link, Network};
use gossip_tokio::{Update, Warning};
use tokio::time::{Instant, interval};

use crate::nodes::{address, udp_cluster};

const MS: Duration = Duration::from_millis(1);

#[tokio::test(start_paused = true)]
async fn bulk_topic_leaves_room_for_smaller_payloads() {
    let network = Network::new(1);
    let nodes = udp_cluster(&network, 2).await;
    network.set_rate_limit([address(1)], Some(Link::mbit(8.0).queue(100 * MS)));
    let files = nodes[0].topic("files");
    tokio::spawn(async move { while files.publish(vec![7; 500_000]).await.is_ok() {} });
    let begin = Instant::now();
    let mut ticks = interval(50 * MS);
    for _ in 0..100 {
        ticks.tick().await;
        nodes[0].topic("events").publish([7; 1_200]).await.unwrap();
    }
    assert!(begin.elapsed() < 6_000 * MS, "{:?}", begin.elapsed());
}

#[tokio::test(start_paused = true)]
async fn leave_warns_of_the_messages_that_it_abandons() {
    for (mbit, expected) in [(1.0, Some(1)), (100.0, None)] {
        let network = Network::new(1);
        let nodes = udp_cluster(&network, 2).await;
        network.set_rate_limit([address(1)], Some(Link::mbit(mbit).queue(100 * MS)));
        let mut events = nodes[0].events();
        nodes[0].topic("files").publish(vec![7; 1_000_000]).await.unwrap();
        nodes[0].leave().await;
        let unsent = std::iter::from_fn(|| events.try_next()).find_map(|update| match update {
            Update::Warning(Warning::MessagesUnsent { count }) => Some(count),
            _ => None,
        });
        assert_eq!(unsent, expected);
    }
}
