//! A loop over operations that complete immediately does not starve the other tasks of its thread.

use std::time::Duration;

use gossip_tokio::{Gossip, Pending};

const BURST: usize = 2_000;

async fn start() -> Gossip {
    gossip_tokio::bind("127.0.0.1:0").start().await.unwrap()
}

async fn assert_loop_yields<T>(operation: impl Fn() -> Pending<T>) {
    let other = tokio::spawn(async {});
    for _ in 0..BURST {
        operation().await;
    }
    assert!(other.is_finished());
}

#[tokio::test]
async fn publishing_node_answers_a_join() {
    let first = start().await;
    let second = start().await;
    let _joining = second.join([first.local_addr()]);
    for _ in 0..100 * BURST {
        first.topic("readings").publish("21.5").await.unwrap();
        if first.live_peer_count() == 1 {
            return;
        }
    }
    panic!("the node answered no join");
}

#[cfg(feature = "typed")]
#[tokio::test]
async fn typed_publish_loop_yields() {
    let gossip = start().await;
    let topic = gossip.topic("readings").typed::<u32>();
    assert_loop_yields(|| topic.publish(&21)).await;
}

#[tokio::test]
async fn publish_loop_of_a_stopped_swarm_yields() {
    let swarm = gossip_tokio::swarm("127.0.0.1:0").start().await.unwrap();
    swarm.shutdown().await;
    assert_loop_yields(|| swarm.publish("21.5")).await;
}

#[tokio::test]
async fn retries_to_an_unknown_member_yield() {
    let gossip = start().await;
    let unknown = start().await.id();
    let timeout = Duration::from_secs(1);
    assert_loop_yields(|| gossip.call(unknown, "echo", b"", timeout)).await;
    assert_loop_yields(|| gossip.send_reliable(unknown, b"", timeout)).await;
}
