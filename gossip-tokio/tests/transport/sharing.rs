//! Calls and reliable sends that fill a link leave room for other traffic, in virtual time.

use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use gossip_tokio::Gossip;
use gossip_tokio::testing::{Link, Network};
use tokio::io::{AsyncWriteExt, copy, sink};
use tokio::time::{Instant, sleep, timeout};

use crate::network::connect;
use crate::nodes::{address, cluster, udp_cluster};

const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

fn network() -> Network {
    let network = Network::new(1);
    network.set_latency(10 * MS);
    network
}

/// Keeps 64 calls of 1,000 bytes open, each until one fails. Returns the count of successes.
fn keep_calling(caller: &Gossip, callee: &Gossip) -> Arc<AtomicU32> {
    let mut questions = callee.questions("get");
    tokio::spawn(async move {
        while let Some(question) = questions.next().await {
            let _ = question.answer("done");
        }
    });
    let count = Arc::new(AtomicU32::new(0));
    for _ in 0..64 {
        let (caller, to, count) = (caller.clone(), callee.id(), Arc::clone(&count));
        tokio::spawn(async move {
            while caller.call(to, "get", [7; 1_000], 10 * SECOND).await.is_ok() {
                count.fetch_add(1, Relaxed);
            }
        });
    }
    count
}

/// Returns the median time of a query, which bypasses the window and so shows the link's queue.
async fn query_time(node: &Gossip) -> Duration {
    let mut times = Vec::new();
    for _ in 0..21 {
        let start = Instant::now();
        let mut answers = node.query("unknown").ask().unwrap();
        while answers.next().await.is_some() {}
        times.push(start.elapsed());
        sleep(SECOND / 3).await;
    }
    times.sort_unstable();
    times[10]
}

#[tokio::test(start_paused = true)]
async fn bulk_sends_leave_room_for_the_datagram_streams() {
    let network = network();
    let nodes = cluster(&network, 5).await;
    network.set_rate_limit([address(1)], Some(Link::mbit(5.0).queue(100 * MS)));
    sleep(10 * SECOND).await;
    for receiver in &nodes[1..] {
        let mut events = receiver.events();
        tokio::spawn(async move { while events.next().await.is_some() {} });
        for _ in 0..16 {
            let (sender, to) = (nodes[0].clone(), receiver.id());
            tokio::spawn(async move {
                while sender.send_reliable(to, [7; 20_000], 30 * SECOND).await.is_ok() {}
            });
        }
    }
    sleep(30 * SECOND).await;
    let time = query_time(&nodes[0]).await;
    assert!(time < SECOND, "{time:?}");
    assert!(nodes[0].stats().traffic.frame_bytes_sent > 20_000_000);
}

#[tokio::test(start_paused = true)]
async fn calls_keep_half_a_fair_share_beside_foreign_tcp_flows() {
    for queue in [100, 400] {
        let network = network();
        let nodes = udp_cluster(&network, 2).await;
        let hosts = [1, 11, 12, 13, 14].map(address);
        network.set_rate_limit(hosts, Some(Link::mbit(5.0).queue(queue * MS)));
        for host in 11..=14 {
            let (mut near, mut far) = connect(&network, host, host + 10).await.unwrap();
            tokio::spawn(timeout(40 * SECOND, async move {
                while near.write_all(&[7; 10_000]).await.is_ok() {}
            }));
            tokio::spawn(async move { copy(&mut far, &mut sink()).await });
        }
        let count = keep_calling(&nodes[0], &nodes[1]);
        sleep(40 * SECOND).await;
        // The link carries about 22,500 calls in that time, and five flows share it.
        assert!(count.load(Relaxed) > 2_250, "{count:?} calls with a queue of {queue} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn calls_regain_their_rate_on_a_longer_path() {
    let network = network();
    let nodes = udp_cluster(&network, 2).await;
    let count = keep_calling(&nodes[0], &nodes[1]);
    sleep(SECOND).await;
    network.set_latency(100 * MS);
    sleep(10 * SECOND).await;
    count.store(0, Relaxed);
    sleep(5 * SECOND).await;
    // Each of the 64 callers completes five calls per second.
    assert!(count.load(Relaxed) > 1_500, "{count:?}");
}
