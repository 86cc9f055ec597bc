//! The faults, addresses and clocks of the in-memory network.

use std::time::{Duration, UNIX_EPOCH};

use gossip_tokio::testing::Network;
use gossip_tokio::{Error, Transport};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::{Instant, sleep, timeout};

use crate::TIMEOUT;
use crate::nodes::{address, cluster, node};

const SECOND: Duration = Duration::from_secs(1);

/// Returns both ends of a new connection, or `None` if the dial hangs.
pub(crate) async fn connect(
    network: &Network,
    from: u8,
    to: u8,
) -> Option<(DuplexStream, DuplexStream)> {
    let dialer = network.listen(address(from)).unwrap();
    let listener = network.listen(address(to)).unwrap();
    let dialed = timeout(TIMEOUT, dialer.connect(address(to))).await.ok()?;
    Some((dialed.unwrap(), listener.accept().await.unwrap().0))
}

/// Returns the links between three addresses that work.
async fn links(network: &Network) -> Vec<(u8, u8)> {
    let mut links = Vec::new();
    for (a, b) in [(1, 2), (1, 3), (2, 3)] {
        let works = connect(network, a, b).await.is_some();
        assert_eq!(connect(network, b, a).await.is_some(), works);
        links.extend(works.then_some((a, b)));
    }
    links
}

#[tokio::test(start_paused = true)]
async fn faults_accumulate_and_the_latest_call_wins() {
    let network = Network::new(1);
    network.cut(address(2), address(1));
    assert_eq!(links(&network).await, [(1, 3), (2, 3)]);
    network.partition([address(3)]);
    assert_eq!(links(&network).await, []);
    network.restore(address(1), address(2));
    network.restore(address(1), address(3));
    assert_eq!(links(&network).await, [(1, 2), (1, 3)]);
    network.partition([address(1), address(2)]);
    assert_eq!(links(&network).await, [(1, 2)]);
    network.cut(address(1), address(2));
    network.heal();
    assert_eq!(links(&network).await.len(), 3);
}

#[tokio::test(start_paused = true)]
async fn brief_cut_delays_bytes_and_long_cut_loses_them() {
    let network = Network::new(1);
    let (mut near, mut far) = connect(&network, 1, 2).await.unwrap();
    for (cut, arrives) in [(SECOND / 2, true), (2 * SECOND, false)] {
        near.write_u8(7).await.unwrap();
        network.cut(address(1), address(2));
        assert!(timeout(cut, far.read_u8()).await.is_err());
        network.heal();
        assert_eq!(timeout(TIMEOUT, far.read_u8()).await.is_ok(), arrives);
    }
}

#[tokio::test(start_paused = true)]
async fn connection_that_lost_bytes_ends_once_both_ends_are_dropped() {
    let network = Network::new(1);
    let (mut near, mut far) = connect(&network, 1, 2).await.unwrap();
    network.cut(address(1), address(2));
    assert!(timeout(TIMEOUT, near.write_all(&vec![0; 1 << 20])).await.is_err(), "the window fills");
    drop(near);
    assert!(timeout(TIMEOUT, far.read_u8()).await.is_err(), "the close does not cross the cut");
    assert_eq!(network.open_connections(), 1);
    drop(far);
    sleep(2 * SECOND).await;
    assert_eq!(network.open_connections(), 0);
}

#[tokio::test(start_paused = true)]
async fn writes_in_flight_overlap_and_outlive_their_sender() {
    let network = Network::new(1);
    network.set_latency(Duration::from_millis(40));
    let (mut near, mut far) = connect(&network, 1, 2).await.unwrap();
    let begin = Instant::now();
    for byte in 0..10 {
        near.write_u8(byte).await.unwrap();
        sleep(Duration::from_millis(1)).await;
    }
    drop(near);
    let mut bytes = Vec::new();
    far.read_to_end(&mut bytes).await.unwrap();
    assert_eq!(bytes, Vec::from_iter(0..10));
    assert_eq!(begin.elapsed(), Duration::from_millis(50));
}

#[tokio::test(start_paused = true)]
async fn nodes_measure_the_default_latency() {
    let nodes = cluster(&Network::new(1), 2).await;
    sleep(120 * SECOND).await;
    let rtt = nodes[0].rtt(&nodes[0].id(), &nodes[1].id()).unwrap();
    assert!((1_500..2_500).contains(&rtt.as_micros()), "{rtt:?}");
}

#[tokio::test(start_paused = true)]
async fn address_is_taken_while_its_node_runs_and_only_on_its_network() {
    let network = Network::new(1);
    let first = node(&network, 1).start().await.unwrap();
    assert!(matches!(node(&network, 1).start().await, Err(Error::Bind { .. })));
    assert!(node(&Network::new(1), 1).start().await.is_ok());
    first.shutdown().await;
    assert_ne!(node(&network, 1).start().await.unwrap().id(), first.id());
}

#[tokio::test(start_paused = true)]
async fn wall_clock_is_read_at_the_start_unless_it_is_given() {
    let network = Network::new(1);
    let late = node(&network, 2);
    let given = node(&network, 3).wall_clock(UNIX_EPOCH + 1_800_000_000 * SECOND);
    let mut epochs = Vec::new();
    for builder in [node(&network, 1), late, given] {
        epochs.push(builder.start().await.unwrap().local().epoch().get());
        sleep(90 * SECOND).await;
    }
    assert_eq!(epochs, [1_893_456_000_000, 1_893_456_090_000, 1_800_000_000_000]);
}

#[test]
#[should_panic(expected = "not `0.0.0.0:7946`")]
fn wildcard_address_is_refused() {
    let _ = Network::new(1).bind("0.0.0.0:7946");
}
