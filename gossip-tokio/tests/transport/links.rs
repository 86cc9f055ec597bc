//! Loss, jitter, rate limits and broken connections on the in-memory network.

use std::time::Duration;

use futures_util::FutureExt;
use gossip_tokio::testing::{Link, Network};
use gossip_tokio::{Delivery, Event, Gossip, MessageEvent, Transport, Update};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};

use crate::TIMEOUT;
use crate::network::connect;
use crate::nodes::{address, udp_cluster};

const MS: Duration = Duration::from_millis(1);

/// Sends numbered datagrams of about 1,000 bytes on the wire, with a pause after each. Returns the numbers that arrive,
/// each with its time since the first was sent.
async fn datagrams(
    from: &Gossip,
    to: &Gossip,
    count: u16,
    pause: Duration,
) -> Vec<(u16, Duration)> {
    let mut events = to.events();
    let begin = Instant::now();
    let send = async {
        for number in 0..count {
            from.send(to.id(), &number.to_le_bytes().repeat(475), Delivery::Datagram).unwrap();
            if !pause.is_zero() {
                sleep(pause).await;
            }
        }
    };
    let mut arrivals = Vec::new();
    let receive = async {
        while let Ok(Some(update)) = timeout(2_000 * MS, events.next()).await {
            if let Update::Event(Event::Message(MessageEvent::Received { payload, .. })) = update {
                arrivals.push((u16::from_le_bytes([payload[0], payload[1]]), begin.elapsed()));
            }
        }
    };
    tokio::join!(send, receive);
    arrivals
}

/// Sends a megabyte on a new connection, and returns the goodput in Mbit/s.
async fn transfer(network: &Network, from: u8, to: u8) -> f64 {
    let (mut near, mut far) = connect(network, from, to).await.unwrap();
    let sent: Vec<u8> = (0..1_000_000_u32).map(|index| (index % 251) as u8).collect();
    let mut received = vec![0; sent.len()];
    let begin = Instant::now();
    tokio::try_join!(near.write_all(&sent), far.read_exact(&mut received)).unwrap();
    assert!(received == sent);
    8.0 / begin.elapsed().as_secs_f64()
}

#[tokio::test(start_paused = true)]
async fn loss_drops_its_share_of_datagrams() {
    let network = Network::new(1);
    let nodes = udp_cluster(&network, 2).await;
    assert_eq!(datagrams(&nodes[0], &nodes[1], 100, 10 * MS).await.len(), 100);
    network.set_loss(0.2);
    let arrived = datagrams(&nodes[0], &nodes[1], 1_000, 10 * MS).await.len();
    assert!((760..840).contains(&arrived), "{arrived}");
}

#[tokio::test(start_paused = true)]
async fn cut_drops_datagrams_permanently() {
    let network = Network::new(1);
    let nodes = udp_cluster(&network, 2).await;
    network.cut(address(1), address(2));
    let heal = async {
        sleep(150 * MS).await;
        network.heal();
    };
    let (arrivals, ()) = tokio::join!(datagrams(&nodes[0], &nodes[1], 3, 100 * MS), heal);
    assert_eq!(arrivals, [(2, 201 * MS)]);
}

#[tokio::test(start_paused = true)]
async fn pair_has_its_own_latency_and_jitter_reorders_datagrams() {
    let network = Network::new(1);
    network.set_latency_between(address(2), address(1), 30 * MS);
    let nodes = udp_cluster(&network, 3).await;
    assert_eq!(datagrams(&nodes[0], &nodes[2], 1, MS).await, [(0, MS)]);
    let burst = datagrams(&nodes[0], &nodes[1], 20, Duration::ZERO).await;
    assert_eq!(burst, Vec::from_iter((0..20).map(|number| (number, 30 * MS))));

    network.set_jitter(10 * MS);
    let burst = datagrams(&nodes[0], &nodes[1], 20, Duration::ZERO).await;
    assert_eq!(burst.len(), 20);
    assert!(!burst.is_sorted_by_key(|(number, _)| number));
    assert!(burst.iter().all(|(_, time)| (30 * MS..=40 * MS).contains(time)), "{burst:?}");
}

#[tokio::test(start_paused = true)]
async fn full_queue_drops_the_rest_of_a_burst_in_each_direction() {
    let network = Network::new(1);
    let nodes = udp_cluster(&network, 2).await;
    // A datagram takes 8 ms.
    network.set_rate_limit([address(1)], Some(Link::mbit(1.0).queue(100 * MS)));
    for (from, to) in [(0, 1), (1, 0)] {
        let burst = datagrams(&nodes[from], &nodes[to], 50, Duration::ZERO).await;
        assert!(burst.iter().map(|(number, _)| *number).eq(0..13), "{burst:?}");
        assert!((102 * MS..108 * MS).contains(&burst[12].1), "{burst:?}");
    }
    network.set_rate_limit([address(1)], None);
    assert_eq!(datagrams(&nodes[0], &nodes[1], 50, Duration::ZERO).await.len(), 50);
}

#[tokio::test(start_paused = true)]
async fn connections_share_the_link_of_a_site_and_only_when_they_cross_it() {
    let network = Network::new(1);
    network.set_latency(10 * MS);
    network.set_rate_limit([1, 2, 3, 4].map(address), Some(Link::mbit(2.0)));
    let alone = transfer(&network, 1, 5).await;
    assert!((1.8..2.0).contains(&alone), "{alone}");

    let (one, other, inside) =
        tokio::join!(transfer(&network, 1, 5), transfer(&network, 2, 6), transfer(&network, 3, 4));
    assert!((0.85..1.0).contains(&one.min(other)), "{one} {other}");
    assert!((50.0..53.0).contains(&inside), "64 KiB per 10 ms: {inside}");
}

#[tokio::test(start_paused = true)]
async fn connection_retransmits_lost_packets_and_slows_down() {
    let network = Network::new(1);
    network.set_latency(10 * MS);
    network.set_jitter(2 * MS);
    let lossless = transfer(&network, 1, 2).await;
    network.set_loss(0.05);
    let lossy = transfer(&network, 1, 2).await;
    assert!(lossless > 40.0 && (1.0..6.0).contains(&lossy), "{lossless} {lossy}");
}

#[tokio::test(start_paused = true)]
async fn lost_handshake_is_retransmitted_after_a_second() {
    let network = Network::new(1);
    network.set_loss(1.0);
    let begin = Instant::now();
    let recover = async {
        sleep(1_500 * MS).await;
        network.set_loss(0.0);
    };
    assert!(tokio::join!(connect(&network, 1, 2), recover).0.is_some());
    assert_eq!(begin.elapsed(), 3_002 * MS);
}

#[tokio::test(start_paused = true)]
async fn handshake_takes_one_rtt_even_if_the_latency_falls_between_timer_ticks() {
    let network = Network::new(1);
    network.set_latency(3 * MS / 2);
    let begin = Instant::now();
    connect(&network, 1, 2).await.unwrap();
    assert_eq!(begin.elapsed(), 3 * MS);
}

#[tokio::test(start_paused = true)]
async fn forgotten_connection_is_silent_and_a_reset_one_ends() {
    let network = Network::new(1);
    let (mut near, mut far) = connect(&network, 1, 2).await.unwrap();
    network.forget_connections();
    near.write_u8(7).await.unwrap();
    far.write_u8(7).await.unwrap();
    assert!(timeout(TIMEOUT, far.read_u8()).await.is_err());
    assert!(timeout(TIMEOUT, near.read_u8()).await.is_err());

    let (mut near, mut far) = connect(&network, 1, 2).await.unwrap();
    near.write_u8(7).await.unwrap();
    assert_eq!(far.read_u8().await.unwrap(), 7);
    network.reset_connections();
    assert!(far.read_u8().await.is_err());
    assert!(near.write_u8(7).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn connection_makes_progress_through_a_queue_of_one_packet() {
    let network = Network::new(1);
    network.set_rate_limit([address(1)], Some(Link::mbit(1.0).queue(10 * MS)));
    let goodput = transfer(&network, 1, 2).await;
    assert!(goodput > 0.08, "{goodput}");
}

#[tokio::test(start_paused = true)]
async fn new_rate_limit_does_not_send_a_packet_in_flight_back() {
    let network = Network::new(1);
    network.set_latency(40 * MS);
    let (mut near, mut far) = connect(&network, 1, 2).await.unwrap();
    let begin = Instant::now();
    near.write_u8(7).await.unwrap();
    sleep(20 * MS).await;
    network.set_rate_limit([address(1)], Some(Link::mbit(1.0)));
    far.read_u8().await.unwrap();
    assert_eq!(begin.elapsed(), 40 * MS);
}

#[test]
fn idle_runtime_does_not_hold_up_the_connections_of_another() {
    let runtime = || {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.enable_time().start_paused(true).build().unwrap()
    };
    let network = Network::new(1);
    let idle = runtime();
    let dialer = network.listen(address(1)).unwrap();
    // Its clock runs ahead. It sends the first packet, and is then never driven again.
    idle.block_on(async { sleep(2 * TIMEOUT).await });
    assert!(idle.block_on(async { dialer.connect(address(2)).now_or_never() }).is_none());
    let transfer = async { timeout(TIMEOUT, transfer(&network, 3, 4)).await };
    assert!(runtime().block_on(transfer).is_ok());
}
